// Opens files in a folder that a less privileged user can write to, such as the keyring.
//
// The user `memberd` could put a symbolic link there, and so make root's memberctl read or write
// any file. So root follows only links that belong to root, such as those of a Kubernetes Secret.
// Other users follow all links.
#pragma once

#include <cstddef>
#include <string>

#include "detector/base/owned_fd.hpp"
#include "detector/base/result.hpp"

namespace memberd {

// Like open() of `folder`/`path`, but it never waits for a FIFO. Links in `folder` itself are
// trusted. On an error the descriptor is -1, and errno is ELOOP for a link that was refused.
OwnedFd open_below(const std::string& folder, const std::string& path, int flags);

// Reads a regular file that open_below() has opened. Errors: TooLarge, and BadInput for all else.
// `path` is for their texts.
Result<std::string> read_regular_file(const OwnedFd& file,
                                      const std::string& path,
                                      std::size_t bytes_max);

// The text for an errno of open_below().
std::string open_error_text(int number);

}  // namespace memberd
