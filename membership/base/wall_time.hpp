// Times of the wall clock, for display and files. os/os_clock.hpp reads that clock.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <optional>
#include <string>
#include <string_view>

#include "detector/base/time.hpp"

namespace memberd {

// In microseconds, because a user or a peer may name any year, and nanoseconds end in 2262. Mixing
// it with a Duration converts to nanoseconds, so use time_after() and time_between() for that.
using WallTime = std::chrono::sys_time<std::chrono::microseconds>;

// Rounds up, so that a whole second that was converted to an Instant and back stays in its second.
constexpr WallTime time_after(WallTime time, Duration length) {
    return time + std::chrono::ceil<WallTime::duration>(length);
}

// At most 200 years in either direction, so that the result can be added to an Instant.
constexpr Duration time_between(WallTime from, WallTime to) {
    constexpr WallTime::duration kLongest = std::chrono::years(200);
    return std::clamp(to - from, -kLongest, kLongest);
}

constexpr std::int64_t unix_seconds(WallTime time) {
    return time.time_since_epoch() / std::chrono::seconds(1);
}

constexpr std::int64_t unix_milliseconds(WallTime time) {
    return time.time_since_epoch() / std::chrono::milliseconds(1);
}

// The time since 1970, for the gossip engine and for the files that store nanoseconds.
constexpr Duration unix_time(WallTime time) {
    return time_between(WallTime(), time);
}

constexpr WallTime from_unix_time(Duration since_1970) {
    return WallTime(std::chrono::floor<WallTime::duration>(since_1970));
}

// RFC 3339 with microseconds, in UTC: "2024-05-01T12:00:00.000001Z".
std::string rfc3339(WallTime time);

// Reads RFC 3339, such as "2026-01-02T03:04:05.678901Z" or "2026-01-02T04:04:05+01:00". Returns
// nothing for any other text.
std::optional<WallTime> parse_time(std::string_view text);

// The same for a time that an agent has written. Any other text counts as long ago.
WallTime wall_time_in(std::string_view text);

// Reads a point in time: "14:30" or "14:30:05" (the latest such moment), "2026-01-02",
// "2026-01-02 14:30", or RFC 3339. Without a zone, it is local time.
std::optional<WallTime> parse_moment(std::string_view text, WallTime now);

std::tm in_local_zone(WallTime time);

}  // namespace memberd
