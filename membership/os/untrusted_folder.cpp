#include "membership/os/untrusted_folder.hpp"

#include <array>
#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

#include <climits>

#include "membership/os/text_lines.hpp"

namespace memberd {
namespace {

constexpr int kLinksFollowedMax = 16;
constexpr int kOpenAlways = O_CLOEXEC | O_NONBLOCK | O_NOCTTY;

// Resolves one name at a time. A link is checked and read through the same descriptor, so the
// folder's owner can't exchange it in between.
int open_through_links_of_root(int folder, const std::string& path, int flags, int links_left) {
    const std::size_t name_end = path.starts_with('/') ? 1 : path.find('/');
    const std::string name = path.substr(0, name_end);
    const std::size_t rest_begin = path.find_first_not_of('/', name_end);
    const std::string rest = rest_begin == std::string::npos ? "" : path.substr(rest_begin);
    const OwnedFd entry(::openat(folder, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));

    struct stat status{};

    if (entry.get() < 0 || ::fstat(entry.get(), &status) != 0) {
        return -1;
    }
    if (!S_ISLNK(status.st_mode)) {
        return rest.empty() ? ::openat(folder, name.c_str(), flags | O_NOFOLLOW)
                            : open_through_links_of_root(entry.get(), rest, flags, links_left);
    }
    if (status.st_uid != 0 || links_left == 0) {
        errno = ELOOP;
        return -1;
    }
    std::array<char, PATH_MAX> target{};
    if (::readlinkat(entry.get(), "", target.data(), target.size() - 1) < 0) {
        return -1;
    }
    return open_through_links_of_root(folder, target.data() + ('/' + rest), flags, links_left - 1);
}

}  // namespace

OwnedFd open_below(const std::string& folder, const std::string& path, int flags) {
    if (::geteuid() != 0) {
        return OwnedFd(::open((folder + '/' + path).c_str(), flags | kOpenAlways));
    }
    const OwnedFd top(::open(folder.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    return OwnedFd(top.get() < 0 ? -1
                                 : open_through_links_of_root(top.get(), path, flags | kOpenAlways,
                                                              kLinksFollowedMax));
}

Result<std::string> read_regular_file(const OwnedFd& file,
                                      const std::string& path,
                                      std::size_t bytes_max) {
    struct stat status{};

    if (::fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode)) {
        return Error{ErrorCode::BadInput, path + " is not a regular file"};
    }
    Result<std::string> text = read_to_end(file.get(), bytes_max);
    if (text) {
        return text;
    }
    return text.error().code == ErrorCode::TooLarge
               ? Error{ErrorCode::TooLarge, path + " is too large"}
               : Error{ErrorCode::BadInput, path + " can't be read: " + text.error().text};
}

std::string open_error_text(int number) {
    return number == ELOOP && ::geteuid() == 0
               ? "root follows a symbolic link there only if the link belongs to root"
               : std::generic_category().message(number);
}

}  // namespace memberd
