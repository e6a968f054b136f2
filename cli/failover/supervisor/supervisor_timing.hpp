// The constants that several files of Supervisor share.
#pragma once

#include <chrono>
#include <optional>

#include "cli/failover/supervisor/supervisor.hpp"

namespace memberd::failover {

inline constexpr Duration kHookTimeout = std::chrono::seconds(30);
// Other candidates take a free lease at once, so this is enough of a head start.
inline constexpr Duration kOthersFirst = std::chrono::seconds(5);
// A failing check may fail on every machine, so it moves a service only once in this time.
inline constexpr Duration kStaysAfterMove = std::chrono::minutes(10);
// At a shutdown, the supervisor waits no longer for a dead disk.
inline constexpr Duration kLeaveSurvivors = std::chrono::seconds(10);
inline constexpr Supervisor::Outcome kFailure{std::nullopt, 125};

}  // namespace memberd::failover
