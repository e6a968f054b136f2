#include "membership/os/runtime_dir.hpp"

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "membership/local_protocol.hpp"
#include "membership/os/folder_owner.hpp"

namespace memberd {
namespace {

// Tells permanent errors from those worth a retry, such as a disk that isn't mounted yet.
ErrorCode kind_of(int number) {
    switch (number) {
        case ENOTDIR:
        case ENAMETOOLONG:
        case ELOOP:
            return ErrorCode::BadInput;
        case EACCES:
        case EPERM:
            return ErrorCode::System;
        default:
            return ErrorCode::Unavailable;
    }
}

Error system_error(const std::string& doing, int number) {
    return Error{kind_of(number), doing + ": " + std::generic_category().message(number)};
}

// "process 17", from the process id in the lock file, or "another process" if it can't be read.
std::string holder_of(int fd) {
    char text[32] = {};
    const ssize_t size = pread(fd, text, sizeof text - 1, 0);
    const std::string digits(text, std::strspn(text, "0123456789"));
    return size > 0 && !digits.empty() ? "process " + digits : "another process";
}

// In /tmp, another user may have created the directory before us.
Status check_owner(const std::string& path) {
    struct stat status{};

    if (lstat(path.c_str(), &status) != 0) {
        return system_error("looking at " + path, errno);
    }
    if (!S_ISDIR(status.st_mode) || status.st_uid != geteuid() || (status.st_mode & 022) != 0) {
        return Error{ErrorCode::BadInput,
                     "runtime directory " + path +
                         " is not a directory that only this user can write to; remove it or "
                         "choose another --runtime-dir"};
    }
    return Status();
}

// Returns 0 or an errno. Tries several times, because a program that cleans up may hold the lock
// for a moment.
int lock_soon(int fd) {
    constexpr int kTries = 5;
    constexpr useconds_t kPauseMicroseconds = 20'000;
    for (int i = 0; i < kTries; ++i) {
        if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
            return 0;
        }
        if (errno != EWOULDBLOCK) {
            return errno;
        }
        usleep(kPauseMicroseconds);
    }
    return EWOULDBLOCK;
}

void remove_sockets(const std::string& path) {
    unlink((path + "/services.sock").c_str());
    unlink(local::control_path(path).c_str());
    unlink(local::events_path(path).c_str());
}

// Makes the directory that all users may read, whatever the umask.
Result<std::string> make_readers_dir(const std::string& runtime_dir) {
    const std::string path = runtime_dir + local::kReadersDir;
    if (!local::check_runtime_dir_length(path)) {
        return std::string();
    }
    if ((mkdir(path.c_str(), 0755) != 0 && errno != EEXIST) || chmod(path.c_str(), 0755) != 0) {
        return system_error("making directory " + path, errno);
    }
    remove_sockets(path);
    return path;
}

bool is_default_in_tmp(const std::string& path) {
    return path == "/tmp/memberd-" + std::to_string(geteuid());
}

// New directories get `mode`, except for the default directory in /tmp.
Result<LockFile> make_and_lock(const std::string& path, unsigned mode) {
    const bool in_tmp = is_default_in_tmp(path);
    if (Status made = make_directories(path, in_tmp ? 0700 : mode); !made) {
        return made.error();
    }
    if (in_tmp) {
        if (Status owned = check_owner(path); !owned) {
            return owned.error();
        }
    }
    return LockFile::acquire(path, "runtime directory");
}

}  // namespace

Status make_directories(const std::string& path, unsigned mode) {
    for (std::size_t slash = path.find('/', 1); true; slash = path.find('/', slash + 1)) {
        const std::string part = path.substr(0, slash);
        // umask may clear bits of `mode`. That is the operator's choice.
        if (mkdir(part.c_str(), mode) != 0 && errno != EEXIST) {
            return system_error("making directory " + part, errno);
        }
        if (slash == std::string::npos) {
            break;
        }
    }

    struct stat status{};

    if (stat(path.c_str(), &status) != 0) {
        return system_error("looking at " + path, errno);
    }
    if (!S_ISDIR(status.st_mode)) {
        return system_error("making directory " + path, ENOTDIR);
    }
    return Status();
}

Result<LockFile> LockFile::acquire(const std::string& directory, const std::string& what) {
    const std::string path = directory + "/lock";
    const int directory_fd = open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory_fd < 0) {
        return system_error("opening " + directory, errno);
    }
    int fd = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0640);
    const int number = errno;
    if (fd < 0 && number == EROFS) {
        fd = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    }
    LockFile lock(directory_fd, fd);
    if (fd < 0) {
        return system_error("opening " + path, number);
    }
    for (const int locked : {fd, directory_fd}) {
        if (const int failure = lock_soon(locked); failure == EWOULDBLOCK) {
            return Error{ErrorCode::Conflict,
                         fmt::format("{} {} is in use by {}", what, directory, holder_of(fd))};
        } else if (failure != 0) {
            return system_error("locking " + path, failure);
        }
    }
    give_to_folder_owner(fd, path);
    const std::string id = std::to_string(getpid()) + "\n";
    // The lock works even if the process id can't be written, for example because the disk is full.
    [[maybe_unused]] const bool is_written =
        ftruncate(fd, 0) == 0 && pwrite(fd, id.data(), id.size(), 0) >= 0;
    return lock;
}

bool LockFile::is_in(const std::string& directory) const {
    struct stat held{};

    struct stat there{};

    return stat(directory.c_str(), &there) == 0 && fstat(directory_.get(), &held) == 0 &&
           held.st_ino == there.st_ino && held.st_dev == there.st_dev;
}

void LockFile::copy_permissions_to(const LockFile& other) const {
    struct stat held{};

    // Without the group, the same mode would admit other users than before.
    if (fstat(directory_.get(), &held) == 0 &&
        fchown(other.directory_.get(), static_cast<uid_t>(-1), held.st_gid) == 0) {
        fchmod(other.directory_.get(), held.st_mode & 07777U);
    }
}

Result<RuntimeDir> RuntimeDir::acquire(const std::string& path) {
    if (Status fits = local::check_runtime_dir_length(path); !fits) {
        return fits.error();
    }
    Result<LockFile> lock = make_and_lock(path, 0750);
    if (!lock) {
        return lock.error();
    }
    remove_sockets(path);
    Result<std::string> readers_path = make_readers_dir(path);
    if (!readers_path) {
        return readers_path.error();
    }
    return RuntimeDir(path, *std::move(readers_path), *std::move(lock));
}

RuntimeDir::RuntimeDir(std::string path, std::string readers_path, LockFile lock)
    : path_(std::move(path)),
      readers_path_(std::move(readers_path)),
      lock_(std::move(lock)) {}

RuntimeDir::RuntimeDir(RuntimeDir&& other) noexcept
    : path_(std::exchange(other.path_, {})),
      readers_path_(std::exchange(other.readers_path_, {})),
      lock_(std::move(other.lock_)) {}

Status RuntimeDir::recreate() const {
    const bool is_replaced = access(path_.c_str(), F_OK) == 0;
    const Result<LockFile> lock = make_and_lock(path_, 0700);
    if (!lock) {
        return lock.error();
    }
    if (!is_replaced && !is_default_in_tmp(path_)) {
        lock_.copy_permissions_to(*lock);
    }
    return {};
}

RuntimeDir::~RuntimeDir() {
    if (!path_.empty() && !lock_.is_in(path_)) {
        return;  // The directory was replaced, and its sockets may belong to another agent.
    }
    if (!path_.empty()) {
        remove_sockets(path_);
    }
    if (!readers_path_.empty()) {
        remove_sockets(readers_path_);
    }
}

}  // namespace memberd
