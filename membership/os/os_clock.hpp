// Reads the operating system's clocks. No other file does: tests/layers.py checks that.
//
// os_now() is CLOCK_BOOTTIME, which keeps running while the machine is suspended. So the agent
// notices a suspension as a pause, and deadlines hold. NTP or an operator may step the wall clock,
// so it is only for display and files, and for the generation that the agent starts with.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "detector/base/time.hpp"
#include "membership/base/wall_time.hpp"

namespace memberd {

Instant os_now();

// Identifies the clock of os_now(). Times of another machine or boot can't be compared with it.
std::string os_clock_id();

// Identifies this boot of the machine or container: the first 64 bits of the kernel's random
// boot_id, with the highest bit set. 0 if unknown.
std::uint64_t os_machine_boot();

// How long poll() may wait to be back at `until`: milliseconds, rounded up, at least 0. -1 for
// kNever.
int poll_timeout(Instant now, Instant until);

Duration os_cpu_time();

WallTime os_wall_time();

// The same moment on both clocks.
struct Moment {
    Instant at;
    WallTime wall;
};

Moment os_moment();

WallTime wall_time_of(Instant then, const Moment& now);
Instant instant_of(WallTime then, const Moment& now);

// The tolerance between the two clocks: they aren't read at the same instant, and files store whole
// seconds.
inline constexpr Duration kClockPrecision = std::chrono::seconds(2);

// By how much the wall clock was stepped forward between these moments; negative for back, and zero
// if it wasn't.
Duration clock_change(const Moment& before, const Moment& now);

}  // namespace memberd
