// Requests to a line-based socket of the agent, such as services.sock: one at a time, and each has
// a reply of one line. Part of the client package. Use from one thread at a time.
//
//     if (requests.run_once()) ...           // The agent may have restarted: tell it everything.
//     while (auto reply = requests.next_reply()) ...
//     if (requests.is_ready()) requests.send("...\n");
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "membership/local_api/local_stream.hpp"

namespace memberd {

class LocalRequests {
  public:
    explicit LocalRequests(std::string path) : stream(std::move(path)) {}

    explicit LocalRequests(std::function<int()> open) : stream(std::move(open)) {}

    // Reconnects if that is due, sends queued bytes, and reads. Returns true after a reconnect:
    // requests on the old connection will get no reply.
    bool run_once();

    std::optional<std::string> next_reply();

    // There is a connection, and no request waits for its reply.
    [[nodiscard]] bool is_ready() const { return stream.fd() >= 0 && !is_waiting_; }

    // `line` ends with a line feed.
    void send(std::string_view line) { is_waiting_ = stream.send(line); }

    LocalStream stream;

  private:
    std::uint64_t connection_ = 0;  // the latest that run_once() has reported as new
    bool is_waiting_ = false;
};

}  // namespace memberd
