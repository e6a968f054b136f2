// Reads and writes single files in the folder of keys, whatever they contain.
//
// A read follows no symbolic link out of the folder. A write is atomic, and leaves the file closed
// to other users. An error for a missing permission says what the operator has to run. No error
// contains a secret. key_files.hpp describes which files the folder has.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <sys/types.h>
#include <vector>

#include "detector/base/result.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd {

// If root creates the key files, this group may read them, provided that it exists. The folder
// belongs to the user of the same name, so that the agent can write it in a key rotation.
inline constexpr const char* kKeyGroup = "memberd";

// The user that the agent runs as, if one is installed.
std::optional<uid_t> agent_user();

// Makes the folder if it is missing, with the owner and the group that kKeyGroup describes.
Status make_key_folder(const std::string& directory);

// Reads a file of the key folder. All readers must use this function: the agent's user owns the
// folder, and could make root read any file through a symbolic link (untrusted_folder.hpp).
Result<std::string> read_key_file(const std::string& path, std::size_t bytes_max);

// The same for a file of lines, without its comments. Nothing if there is no such file.
Result<std::optional<std::vector<TextLine>>> read_key_lines(const std::string& path,
                                                            std::size_t bytes_max);

// The error for an unparsable line. A reader must never skip such a line, which may retire a key.
Error damaged_line(const std::string& path, const TextLine& line, std::string_view example);

// For root: lets the group read the folder's files, and closes them to other users. Leaves out
// symbolic links.
Status share_key_files(const std::string& directory);

// Writes a file that only root and the group may read. A reader sees the old or the new one.
Status write_key_file(const std::string& path, const std::string& text);

struct KeyFile {
    std::string text;
    mode_t mode = 0;
};

// Like read_key_file(), but also returns the file's permissions.
Result<KeyFile> read_with_mode(const std::string& path, std::size_t bytes_max);

std::vector<TextLine> without_comments(std::string_view text);

enum class KeyPath {
    File,
    Folder
};

// The errors for a failed system call. `number` is its errno.
Error key_error(const std::string& what, int number);
Error unreadable(KeyPath kind, const std::string& path, int number);

}  // namespace memberd
