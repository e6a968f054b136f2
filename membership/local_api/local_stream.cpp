#include "membership/local_api/local_stream.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <grp.h>
#include <pwd.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <utility>

#include "detector/base/random.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr std::chrono::milliseconds kReconnectFirst = 50ms;
constexpr int kReconnectDoublings = 3;
// Report "permission denied" only after this many failed connects: the agent may just be starting.
constexpr int kRefusalsMin = 3;
constexpr std::size_t kUnreadBytesMax = std::size_t{1} << 20U;

// ZMTP 3.0, https://rfc.zeromq.org/spec/23: a greeting, then frames. The first byte of a frame says
// what it is.
constexpr std::size_t kGreetingBytes = 64;
constexpr std::uint8_t kLongFrame = 2;
constexpr std::uint8_t kCommandFrame = 4;

std::string frame_of(std::uint8_t kind, std::string_view body) {
    std::string frame(1, static_cast<char>(kind | kLongFrame));
    for (int shift = 56; shift >= 0; shift -= 8) {
        frame += static_cast<char>(body.size() >> static_cast<unsigned>(shift));
    }
    return frame.append(body);
}

std::string user_name(uid_t id) {
    std::array<char, 4096> buffer{};
    passwd entry{};
    passwd* found = nullptr;
    ::getpwuid_r(id, &entry, buffer.data(), buffer.size(), &found);
    return found == nullptr ? "" : found->pw_name;
}

std::string group_name(gid_t id) {
    std::array<char, 4096> buffer{};
    group entry{};
    group* found = nullptr;
    ::getgrgid_r(id, &entry, buffer.data(), buffer.size(), &found);
    return found == nullptr ? "" : found->gr_name;
}

}  // namespace

void LocalStream::run_once() {
    if (!fd_ && Clock::now() >= retry_at_) {
        connect();
    }
    received_.erase(0, std::exchange(taken_, 0));
    flush();
    std::array<char, 65'536> buffer;  // NOLINT(cppcoreguidelines-pro-type-member-init)
    while (fd_ && received_.size() < kUnreadBytesMax) {
        const ssize_t count = ::recv(fd_.get(), buffer.data(), buffer.size(), 0);
        if (count < 0 && errno == EINTR) {
            continue;
        }
        if (count < 0 && errno == EAGAIN) {
            return;
        }
        if (count <= 0) {
            disconnect();
            return;
        }
        failures_ = 0;
        received_.append(buffer.data(), static_cast<std::size_t>(count));
    }
}

std::string_view LocalStream::received() const {
    return std::string_view(received_).substr(taken_);
}

bool LocalStream::send(std::string_view bytes) {
    if (!fd_) {
        return false;
    }
    unsent_ += bytes;
    flush();
    return static_cast<bool>(fd_);
}

void LocalStream::flush() {
    while (has_unsent()) {
        const ssize_t count = ::send(fd_.get(), unsent_.data(), unsent_.size(), MSG_NOSIGNAL);
        if (count >= 0) {
            unsent_.erase(0, static_cast<std::size_t>(count));
        } else if (errno == EAGAIN) {
            return;
        } else if (errno != EINTR) {
            disconnect();
        }
    }
}

// Returns 0 or an errno.
int LocalStream::connect_to(const std::string& path) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    if (path.size() >= sizeof address.sun_path) {
        return ENAMETOOLONG;
    }
    std::memcpy(address.sun_path, path.data(), path.size());
    const auto* const to = reinterpret_cast<const sockaddr*>(&address);
    return ::connect(fd_.get(), to, sizeof address) == 0 ? 0 : errno;
}

void LocalStream::connect() {
    received_.clear();
    taken_ = 0;
    unsent_.clear();
    fd_.reset(open_ ? open_() : ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    error_ = !fd_ ? errno : open_ ? 0 : connect_to(path_);
    if (error_ == EACCES && !other_path_.empty() && connect_to(other_path_) == 0) {
        error_ = 0;
    }
    if (error_ != 0) {
        disconnect();
        return;
    }
    ++connections_;
    watch_with(epoll_fd_);
}

// The pause before the next attempt grows and is random, so that the clients of an agent don't all
// come back at once after it has restarted.
void LocalStream::disconnect() {
    if (fd_) {
        // close() alone would leave the socket in the epoll set while a forked child has a copy.
        ::epoll_ctl(epoll_fd_, EPOLL_CTL_DEL, fd_.get(), nullptr);
        fd_.reset();
    }
    const auto now = Clock::now();
    const auto pause = kReconnectFirst * (1U << static_cast<unsigned>(failures_));
    const auto chance = mix64(static_cast<std::uint64_t>(now.time_since_epoch().count()) ^
                              (static_cast<std::uint64_t>(::getpid()) << 40U));
    retry_at_ = now + pause / 2 +
                std::chrono::milliseconds(chance % static_cast<std::uint64_t>(pause.count()));
    failures_ = std::min(failures_ + 1, kReconnectDoublings);
}

void LocalStream::leave_to_parent() {
    fd_.reset();
    epoll_fd_ = -1;
    failures_ = 0;
    retry_at_ = {};
}

void LocalStream::watch_with(int epoll_fd) {
    epoll_fd_ = epoll_fd;
    epoll_event interest{};
    interest.events = EPOLLIN;
    if (epoll_fd >= 0 && fd_) {
        ::epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd_.get(), &interest);
    }
}

std::string LocalStream::refusal() const {
    struct stat found{};

    if ((error_ != EACCES && error_ != EPERM) || failures_ < kRefusalsMin) {
        return "";
    }
    const std::string directory = path_.substr(0, path_.rfind('/'));
    const bool is_seen = ::stat(directory.c_str(), &found) == 0;
    const std::string user = user_name(::geteuid());
    const std::string owner = is_seen ? user_name(found.st_uid) : "";
    const std::string group = is_seen ? group_name(found.st_gid) : "";
    if (user.empty() || owner.empty() || group.empty()) {
        return "this user may not talk to the agent in " + directory +
               ": it needs the agent's group";
    }
    const std::string refused = user + " may not talk to the agent in " + directory;
    if (found.st_gid == 0 || (found.st_mode & S_IXGRP) == 0) {
        return refused + ": only " + owner + " may";
    }
    return refused + ". Run `sudo usermod -aG " + group + " " + user + "`, then log in again";
}

std::optional<local::MessageBytes> ZmqStream::receive() {
    if (auto message = next()) {
        return message;
    }
    stream.run_once();
    if (greeted_ != stream.connections()) {
        greet();
    }
    return next();
}

bool ZmqStream::send(const local::MessageBytes& message) {
    const std::string_view body(reinterpret_cast<const char*>(message.data()), message.size());
    return is_ready() && stream.send(frame_of(0, body));
}

void ZmqStream::greet() {
    greeted_ = stream.connections();
    has_greeting_ = false;
    is_ready_ = false;
    std::string greeting("\xff\0\0\0\0\0\0\0\0\x7f\x03\0NULL", 16);
    greeting.resize(kGreetingBytes);
    const std::string type = kind_ == Kind::Dealer ? "DEALER" : "SUB";
    const std::string size{0, 0, 0, static_cast<char>(type.size())};
    stream.send(greeting + frame_of(kCommandFrame, "\x05READY\x0bSocket-Type" + size + type));
}

std::optional<local::MessageBytes> ZmqStream::next() {
    if (!has_greeting_ && stream.received().size() >= kGreetingBytes) {
        has_greeting_ = true;
        stream.pop(kGreetingBytes);
    }
    while (has_greeting_) {
        const std::string_view data = stream.received();
        const auto byte = [&](std::size_t i) { return static_cast<std::uint8_t>(data[i]); };
        const std::size_t head = data.empty() || (byte(0) & kLongFrame) == 0 ? 2 : 9;
        if (data.size() < head) {
            return std::nullopt;
        }
        std::uint64_t size = 0;
        for (std::size_t i = 1; i < head; ++i) {
            size = size << 8U | byte(i);
        }
        if (size > local::kMessageBytesMax) {
            stream.pop(data.size());
            stream.disconnect();
            return std::nullopt;
        }
        if (data.size() < head + size) {
            return std::nullopt;
        }
        const std::string_view body = data.substr(head, size);
        const bool is_command = (byte(0) & kCommandFrame) != 0;
        stream.pop(head + size);
        if (!is_command) {
            return local::MessageBytes(body.begin(), body.end());
        }
        if (!std::exchange(is_ready_, true) && kind_ == Kind::Subscriber) {
            stream.send(frame_of(0, "\x01"));
        }
    }
    return std::nullopt;
}

}  // namespace memberd
