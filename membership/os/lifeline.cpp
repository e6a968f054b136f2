#include "membership/os/lifeline.hpp"

#include <array>
#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

namespace memberd {

Result<Lifeline> Lifeline::open(const std::string& path) {
    Lifeline lifeline(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY));

    struct stat status {};

    if (lifeline.fd_ < 0 || fstat(lifeline.fd_, &status) != 0) {
        const std::string reason = std::generic_category().message(errno);
        return Error{ErrorCode::BadInput,
                     fmt::format("--lifeline {} can't be opened: {}", path, reason)};
    }
    if (!S_ISFIFO(status.st_mode)) {
        return Error{ErrorCode::BadInput,
                     fmt::format("--lifeline {} is no FIFO; make one with mkfifo", path)};
    }
    return lifeline;
}

Lifeline::Lifeline(Lifeline&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}

Lifeline::~Lifeline() {
    if (fd_ >= 0) {
        close(fd_);
    }
}

bool Lifeline::has_ended() const {
    std::array<char, 512> discarded{};
    return fd_ >= 0 && read(fd_, discarded.data(), discarded.size()) == 0;
}

}  // namespace memberd
