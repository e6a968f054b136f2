// The time that an instance may take for a step, and its stage while a callback is beyond that
// limit. README.md, "A stuck callback", has the reason for each stage.
//
// The peers wait kLimitMargin longer than the instance allows itself, so they hear of a stuck
// callback before they time it out.
#pragma once

#include <algorithm>
#include <cstdint>

#include "membership/client/handoff/timeouts.hpp"

namespace memberd::handoff {

// The stages of an instance whose callback has exceeded its time limit.
enum class Stuck : std::uint8_t {
    No,
    Awaited,    // The peers wait for the callback.
    Fetchable,  // The instance joins rounds without callbacks, so new owners can fetch.
    Absent,     // The peers go on without the instance.
};

class TimeLimit {
  public:
    explicit TimeLimit(Milliseconds configured)
        : configured_(std::min(configured, kLimitMax)),
          limit_(configured_) {}

    // The time that this instance allows itself.
    [[nodiscard]] Milliseconds own() const { return std::max(limit_, kOwnLimitMin); }

    // The time that its peers allow it. 0 once it has given up, so that no peer awaits it.
    [[nodiscard]] Milliseconds published() const {
        return stuck_ == Stuck::Absent ? Milliseconds(0) : own() + kLimitMargin;
    }

    // Each overdue callback doubles the limit, or a slow `take` would never succeed.
    void increase() { limit_ = std::min(2 * own(), kLimitMax); }

    // Call this when the keys have arrived.
    void reset() { limit_ = configured_; }

    [[nodiscard]] Stuck stage() const { return stuck_; }

    [[nodiscard]] bool is_stuck() const { return stuck_ != Stuck::No; }

    void set_stage(Stuck stage) { stuck_ = stage; }

  private:
    friend struct HandoffInspector;

    Milliseconds configured_;
    Milliseconds limit_;
    Stuck stuck_ = Stuck::No;
};

}  // namespace memberd::handoff
