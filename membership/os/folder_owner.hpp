// Gives what root creates in the agent's directories to their owner, so that an agent of that user
// can still use it after one run as root. Under any other user, no owner changes.
#pragma once

#include <string>
#include <sys/types.h>

namespace memberd {

// Gives the new, still empty file at `path`, open as `fd`, the owner and group of its folder. A
// file system that refuses is no error: the file works for this run.
void give_to_folder_owner(int fd, const std::string& path);

// Like mkdir(). A failure shows when the caller writes a file there.
void make_folder_for_owner(const std::string& path, mode_t mode);

// "/var/lib/memberd" for "/var/lib/memberd/state".
std::string folder_of_path(const std::string& path);

// The name of this process's user, or its number if it has no name.
std::string effective_user();

}  // namespace memberd
