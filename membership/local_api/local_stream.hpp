// Connections to the Unix sockets of the agent.
//
// Clients don't use libzmq, whose threads and locks don't survive fork(). They speak ZeroMQ's
// simple wire protocol over a plain socket. Part of the client package. Use each object from one
// thread at a time.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "detector/base/owned_fd.hpp"
#include "membership/local_protocol.hpp"

namespace memberd {

// A connection that reconnects whenever it closes. A system error, even "too many open files", only
// closes it until the next attempt. No function blocks.
class LocalStream {
  public:
    using Clock = std::chrono::steady_clock;

    // If this user may not use the socket at `path`, uses the one at `other_path`, if given.
    explicit LocalStream(std::string path, std::string other_path = {})
        : path_(std::move(path)),
          other_path_(std::move(other_path)) {}

    // `open` returns a connection, or -1.
    explicit LocalStream(std::function<int()> open) : open_(std::move(open)) {}

    LocalStream(const LocalStream&) = delete;
    LocalStream& operator=(const LocalStream&) = delete;

    ~LocalStream() { disconnect(); }

    // Reconnects if that is due, sends queued bytes, and reads what has arrived.
    void run_once();

    // What has arrived. Call pop() with the number of bytes that are no longer needed.
    [[nodiscard]] std::string_view received() const;

    void pop(std::size_t bytes) { taken_ += bytes; }

    // Returns false if there is no connection.
    bool send(std::string_view bytes);
    // Connects at once, without waiting for retry_at(). Requires that there is no connection.
    void connect();
    void disconnect();

    // For a child after fork(): closes the connection, which its parent still uses.
    void leave_to_parent();

    // Adds the connection to this epoll descriptor, now and whenever it is made again.
    void watch_with(int epoll_fd);

    [[nodiscard]] int fd() const { return fd_.get(); }

    [[nodiscard]] bool has_unsent() const { return fd_ && !unsent_.empty(); }

    [[nodiscard]] const std::string& path() const { return path_; }

    [[nodiscard]] std::uint64_t connections() const { return connections_; }

    // When run_once() connects again, if there is no connection.
    [[nodiscard]] Clock::time_point retry_at() const { return retry_at_; }

    // Why the last attempt to connect has failed, as in errno. 0 if it hasn't.
    [[nodiscard]] int error() const { return error_; }

    // Why this user lacks permission to connect, and the command that grants it; or "".
    [[nodiscard]] std::string refusal() const;

  private:
    [[nodiscard]] int connect_to(const std::string& path);
    void flush();

    const std::string path_;
    const std::string other_path_;
    const std::function<int()> open_;
    OwnedFd fd_;
    int epoll_fd_ = -1;
    std::string received_;
    std::size_t taken_ = 0;  // of received_
    std::string unsent_;
    std::uint64_t connections_ = 0;
    Clock::time_point retry_at_{};
    int failures_ = 0;  // since the agent last said something
    int error_ = 0;     // of the last attempt to connect
};

// A connection to a ZeroMQ socket of the agent.
class ZmqStream {
  public:
    enum class Kind : std::uint8_t {
        Dealer,
        Subscriber,  // to everything
    };

    // Falls back to the agent's read-only socket if this user may not use the one at `path`.
    ZmqStream(const std::string& path, Kind kind)
        : stream(path, local::path_for_readers(path)),
          kind_(kind) {}

    std::optional<local::MessageBytes> receive();

    [[nodiscard]] bool is_ready() const {
        return is_ready_ && stream.fd() >= 0 && greeted_ == stream.connections();
    }

    // Returns false if there is no connection yet.
    bool send(const local::MessageBytes& message);

    LocalStream stream;

  private:
    std::optional<local::MessageBytes> next();
    void greet();

    const Kind kind_;
    std::uint64_t greeted_ = 0;  // the connection on which the agent was greeted
    bool has_greeting_ = false;  // of the agent
    bool is_ready_ = false;
};

}  // namespace memberd
