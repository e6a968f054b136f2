#include "membership/os/atomic_file.hpp"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include "membership/os/folder_owner.hpp"

namespace memberd {

const FileCalls& system_file_calls() {
    static const FileCalls calls{
        [](const char* path, int flags, mode_t mode) { return ::open(path, flags, mode); },
        [](int fd, void* data, std::size_t size) { return ::read(fd, data, size); },
        [](int fd, const void* data, std::size_t size) { return ::write(fd, data, size); },
        [](int fd) { return ::fsync(fd); },
        [](int fd) { return ::close(fd); },
        [](const char* from, const char* to) { return ::rename(from, to); }};
    return calls;
}

FileDraft::FileDraft(std::string path, mode_t mode, const FileCalls& calls)
    : FileDraft(std::move(path), "", mode, calls) {}

// The draft is always created anew, because in /tmp another user may have put a link at its path.
FileDraft::FileDraft(std::string path,
                     const std::string& writer,
                     mode_t mode,
                     const FileCalls& calls)
    : path_(std::move(path)),
      draft_(path_ + (writer.empty() ? "" : '.' + writer) + ".new"),
      calls_(calls) {
    ::unlink(draft_.c_str());
    fd_ = calls_.open(draft_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (fd_ < 0) {
        status_ = fail(path_);
    }
}

FileDraft::~FileDraft() {
    if (fd_ >= 0) {
        calls_.close(fd_);
        ::unlink(draft_.c_str());  // Frees its space on a disk that may be full.
    }
}

Status FileDraft::write(std::string_view text) {
    while (status_ && !text.empty()) {
        const ssize_t put = calls_.write(fd_, text.data(), text.size());
        if (put > 0) {
            text.remove_prefix(static_cast<std::size_t>(put));
        } else if (put == 0 || errno != EINTR) {
            errno = put == 0 ? ENOSPC : errno;
            status_ = fail(path_);
        }
    }
    return status_;
}

Status FileDraft::commit() {
    if (status_ && calls_.fsync(fd_) != 0) {
        status_ = fail(path_);
    }
    const Status taken = commit_without_sync();
    return taken ? sync_directory() : taken;
}

Status FileDraft::commit_without_sync() {
    if (!status_) {
        return status_;
    }
    // Some network file systems report a full disk only in close().
    if (calls_.close(std::exchange(fd_, -1)) != 0 ||
        calls_.rename(draft_.c_str(), path_.c_str()) != 0) {
        status_ = fail(path_);
        ::unlink(draft_.c_str());
    }
    return status_;
}

// The new name is part of the directory, so that must be synced too.
Status FileDraft::sync_directory() {
    const std::string directory = folder_of_path(path_);
    const int fd = calls_.open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    if (fd < 0) {
        return fail(directory);
    }
    Status result = calls_.fsync(fd) == 0 ? Status() : fail(directory);
    calls_.close(fd);
    return result;
}

Status FileDraft::fail(const std::string& path) {
    return Error{ErrorCode::System,
                 path + " can't be written: " + std::generic_category().message(errno)};
}

Status replace_file(const std::string& path, std::string_view text, mode_t mode) {
    FileDraft draft(path, mode);
    const Status written = draft.write(text);
    return written ? draft.commit() : written;
}

}  // namespace memberd
