// Reads small files, and splits them into lines however an editor, Windows or a deployment tool has
// saved them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"

namespace memberd {

// Both fail with TooLarge, or with System and only the system's reason, such as "Is a directory".
Result<std::string> read_to_end(int fd, std::size_t bytes_max);
Result<std::string> read_file(const std::string& path, std::size_t bytes_max = SIZE_MAX);

// Empty if the file can't be read.
std::string text_of_file(const std::string& path);

// The entries of a folder, in any order, as far as it can be read.
std::vector<std::filesystem::path> files_in(const std::filesystem::path& folder);

std::string_view without_byte_order_mark(std::string_view text);

struct TextLine {
    std::size_t number = 0;  // from 1, as an editor counts
    std::string text;        // trimmed(), and never empty
    std::string untrimmed;   // for a line that ends with a name or a password, whose spaces count
};

// The lines that aren't blank. LF, CRLF and CR end a line. Leaves out a byte order mark.
// Stored keys, passwords and lists of work items get their meaning from this rule and trimmed().
std::vector<TextLine> text_lines(std::string_view text);

// The same for a file. Empty if it can't be read.
std::vector<TextLine> text_lines_of_file(const std::string& path);

// Without white space at both ends.
std::string_view trimmed(std::string_view text);

}  // namespace memberd
