// How long the agent may take to answer each kind of slow request (LOCAL_API.md section 5).
#pragma once

#include <chrono>

#include "detector/base/time.hpp"

namespace memberd::ctl {

inline constexpr Duration kPingTakes = std::chrono::seconds{3};
inline constexpr Duration kJoinTakes = std::chrono::seconds{9};
inline constexpr Duration kSaveTakes = std::chrono::seconds{3};
inline constexpr Duration kLeaveTakes = std::chrono::seconds{45};  // with 36 s of handoffs

}  // namespace memberd::ctl
