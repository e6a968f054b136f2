// Formats numbers and times for the terminal: short, with a unit and about three digits.
//
// Pure functions, except that clock_text() and date_text() use the local time zone.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "detector/base/time.hpp"
#include "membership/config/words.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {

// "03:04:05.678" and "2026-01-02 03:04:05" in the local time zone.
std::string clock_text(WallTime time);
std::string date_text(WallTime time);

// "0.213 ms", "12.3 ms", "1.24 s".
std::string round_trip_text(double ms);

// "0.02", "8.10", "123".
std::string phi_text(double phi);

// A fraction in percent: 0.123 gives "12.3%". Below 0.1 %, there are two decimals.
std::string share_text(double share);

// The same for sentences, without decimals: "12 %", or "<1 %".
std::string percent_text(double share);

// At most three decimals, without trailing zeros: "1", "0.5".
std::string weight_text(double weight);

}  // namespace memberd::ctl
