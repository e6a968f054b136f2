// The time at which unit tests begin. It is not 0, because real clocks never show 0 either.
#pragma once

#include "detector/base/time.hpp"

namespace memberd {

inline constexpr Instant kStart{std::chrono::seconds(1000)};

}  // namespace memberd
