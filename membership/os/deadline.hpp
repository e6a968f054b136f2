// The end of something that lasts over restarts, such as a maintenance.
//
// While the agent runs, the deadline is on the boot clock, because NTP or an operator may step the
// wall clock. Boot time is meaningless after a reboot. So a file also stores UTC, and must be
// rewritten after each step of the wall clock.
#pragma once

#include <optional>

#include "detector/base/time.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {

class Deadline {
  public:
    Deadline() = default;  // never

    explicit Deadline(Instant at) : at_(at) {}

    // From the times in a file. The files of early releases have only one of the two.
    Deadline(const Moment& now, std::optional<Instant> at, std::optional<WallTime> utc);

    [[nodiscard]] Instant at() const { return at_; }

    // Requires that the deadline isn't kNever.
    [[nodiscard]] WallTime utc(const Moment& now) const { return wall_time_of(at_, now); }

    // Call this after a step of the wall clock.
    void clock_was_set(const Moment& now);

  private:
    Instant at_ = kNever;
    // Set for a deadline from before the last boot. After a boot, the wall clock may be wrong until
    // it is first stepped, so clock_was_set() then recomputes `at_` from this time.
    std::optional<WallTime> utc_;
};

}  // namespace memberd
