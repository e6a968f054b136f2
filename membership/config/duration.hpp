// Durations in settings, on command lines and in Consul's API: 500ms, 5s, 1.5m, 1h30m or 2d.
//
// The grammar is that of Go's time.ParseDuration(). It also has the unit d, and exponents, which
// programs print for small numbers. No duration is negative.
#pragma once

#include <optional>
#include <string_view>

#include "detector/base/time.hpp"

namespace memberd {

// Returns nothing for any other text, and for more than 100 years.
std::optional<Duration> parse_duration(std::string_view text);

// The same, but returns a year for any longer duration. Consul's clients write "never" that way.
std::optional<Duration> parse_clamped_duration(std::string_view text);

}  // namespace memberd
