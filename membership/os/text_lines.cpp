#include "membership/os/text_lines.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <fcntl.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include "detector/base/owned_fd.hpp"

namespace memberd {

Result<std::string> read_to_end(int fd, std::size_t bytes_max) {
    std::string text;
    std::array<char, 4096> buffer{};
    while (text.size() <= bytes_max) {
        const ssize_t size = ::read(fd, buffer.data(), buffer.size());
        if (size == 0) {
            return text;
        }
        if (size > 0) {
            text.append(buffer.data(), static_cast<std::size_t>(size));
        } else if (errno != EINTR) {
            return Error{ErrorCode::System, std::generic_category().message(errno)};
        }
    }
    return Error{ErrorCode::TooLarge, "it is too large"};
}

Result<std::string> read_file(const std::string& path, std::size_t bytes_max) {
    const OwnedFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (file.get() < 0) {
        return Error{ErrorCode::System, std::generic_category().message(errno)};
    }
    return read_to_end(file.get(), bytes_max);
}

std::string text_of_file(const std::string& path) {
    Result<std::string> text = read_file(path);
    return text ? *std::move(text) : "";
}

std::string_view without_byte_order_mark(std::string_view text) {
    constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
    return text.substr(text.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0);
}

std::vector<TextLine> text_lines(std::string_view text) {
    text = without_byte_order_mark(text);
    std::vector<TextLine> lines;
    for (std::size_t number = 1; !text.empty(); ++number) {
        const std::string_view line = text.substr(0, text.find_first_of("\r\n"));
        text.remove_prefix(line.size());
        text.remove_prefix(text.starts_with("\r\n") ? 2 : std::min<std::size_t>(1, text.size()));
        if (const std::string_view words = trimmed(line); !words.empty()) {
            lines.push_back({number, std::string(words), std::string(line)});
        }
    }
    return lines;
}

std::vector<TextLine> text_lines_of_file(const std::string& path) {
    return text_lines(text_of_file(path));
}

std::string_view trimmed(std::string_view text) {
    // Also trim the no-break space, which text copied from web pages often has.
    constexpr std::array<std::string_view, 6> kSpaces{" ", "\t", "\r", "\v", "\f", "\xc2\xa0"};
    for (bool is_done = false; !is_done;) {
        is_done = true;
        for (const std::string_view space : kSpaces) {
            if (text.starts_with(space)) {
                text.remove_prefix(space.size());
                is_done = false;
            } else if (text.ends_with(space)) {
                text.remove_suffix(space.size());
                is_done = false;
            }
        }
    }
    return text;
}

std::vector<std::filesystem::path> files_in(const std::filesystem::path& folder) {
    std::vector<std::filesystem::path> result;
    std::error_code error;
    for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end;
         entry.increment(error)) {
        result.push_back(entry->path());
    }
    return result;
}

}  // namespace memberd
