#include "membership/os/folder_owner.hpp"

#include <algorithm>
#include <array>
#include <fcntl.h>
#include <pwd.h>
#include <sys/stat.h>
#include <tuple>
#include <unistd.h>

#include "detector/base/owned_fd.hpp"

namespace memberd {

// The folder's owner can put a link or another file at `path`. So root gives away only an entry of
// that very folder, and no file that has content or a second name.
void give_to_folder_owner(int fd, const std::string& path) {
    if (fd < 0 || ::geteuid() != 0) {
        return;
    }
    using FileStatus = struct stat;
    FileStatus owner{};
    FileStatus entry{};
    FileStatus file{};
    const OwnedFd folder(::open(folder_of_path(path).c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    const std::string name = path.substr(path.rfind('/') + 1);
    if (folder && ::fstat(folder.get(), &owner) == 0 && owner.st_uid != 0 &&
        ::fstat(fd, &file) == 0 &&
        ::fstatat(folder.get(), name.c_str(), &entry, AT_SYMLINK_NOFOLLOW) == 0 &&
        entry.st_dev == file.st_dev && entry.st_ino == file.st_ino &&
        (S_ISDIR(file.st_mode) || (file.st_nlink == 1 && file.st_size == 0))) {
        std::ignore = ::fchown(fd, owner.st_uid, owner.st_gid);
    }
}

void make_folder_for_owner(const std::string& path, mode_t mode) {
    if (::mkdir(path.c_str(), mode) == 0) {
        const OwnedFd made(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
        give_to_folder_owner(made.get(), path);
    }
}

std::string folder_of_path(const std::string& path) {
    const std::size_t slash = path.rfind('/');
    return slash == std::string::npos ? "." : path.substr(0, std::max<std::size_t>(slash, 1));
}

std::string effective_user() {
    passwd entry{};
    passwd* found = nullptr;
    std::array<char, 4096> buffer{};
    ::getpwuid_r(::geteuid(), &entry, buffer.data(), buffer.size(), &found);
    return found == nullptr ? std::to_string(::geteuid()) : found->pw_name;
}

}  // namespace memberd
