// What the status and `memberctl why` both say about a member's agent.
#pragma once

#include <string_view>

#include "gossip/wire/endpoint.hpp"

namespace memberd {

// Follows the member's name.
inline constexpr std::string_view kCrashLoopText =
    " owns no keys, because its agent has crashed again and again.";

// How to find out what is wrong with an agent. One on a loopback address often belongs to a trial,
// and was started in a terminal.
inline constexpr std::string_view kAgentAdvice = "systemctl status memberd";
inline constexpr std::string_view kLoopbackAgentAdvice =
    "read its agent's output; if systemd runs it: systemctl status memberd";

// `address` is HOST:PORT.
inline bool is_loopback_address(std::string_view address) {
    const auto endpoint = parse_endpoint(address);
    return endpoint && endpoint->is_loopback();
}

}  // namespace memberd
