// File descriptors that close themselves. They are here because both the transport and the client
// library need them; the protocol code must not use them.
#pragma once

#include <cerrno>
#include <fcntl.h>
#include <unistd.h>
#include <utility>

namespace memberd {

class OwnedFd {
  public:
    OwnedFd() = default;

    // Takes the result of a call like open(), which may be -1.
    explicit OwnedFd(int fd) : fd_(fd) {}

    OwnedFd(OwnedFd&& other) noexcept : fd_(other.release()) {}

    OwnedFd& operator=(OwnedFd&& other) noexcept {
        reset(other.release());
        return *this;
    }

    ~OwnedFd() { reset(); }

    explicit operator bool() const { return fd_ >= 0; }

    [[nodiscard]] int get() const { return fd_; }

    int release() { return std::exchange(fd_, -1); }

    // Closes the present descriptor. Keeps errno, so that a caller can still report an earlier
    // failure. Safe in a child after fork().
    void reset(int fd = -1) {
        if (const int old = std::exchange(fd_, fd); old >= 0) {
            const int error = errno;
            ::close(old);
            errno = error;
        }
    }

  private:
    int fd_ = -1;
};

struct Pipe {
    OwnedFd reader;
    OwnedFd writer;

    // Returns false, and sets errno, if it fails. exec closes both ends.
    [[nodiscard]] bool open() {
        int ends[2] = {-1, -1};
        const bool is_open = ::pipe2(ends, O_CLOEXEC) == 0;
        reader.reset(ends[0]);
        writer.reset(ends[1]);
        return is_open;
    }
};

}  // namespace memberd
