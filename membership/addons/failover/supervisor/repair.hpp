// When a standby repeats its driver's demotion. A standby that stays unfit beside a healthy primary
// is itself at fault: an operator has promoted it, or its link is stuck or has an old password.
#pragma once

#include <algorithm>

#include "detector/base/time.hpp"

namespace memberd::failover {

class Repair {
  public:
    // Returns true if a repair is due. `is_needed`: the standby check fails, and the holder is
    // healthy.
    bool advance(Instant now, bool is_needed) {
        backoff_ = is_needed ? backoff_ : kFirst;
        due_at_ = !is_needed ? kNever : due_at_ == kNever ? now + backoff_ : due_at_;
        return now >= due_at_;
    }

    // A demotion that has passed may have begun a long sync, so the next one waits twice as long.
    void on_demotion_ended(bool has_passed) {
        backoff_ = has_passed ? std::min(2 * backoff_, kLongest) : kFirst;
        due_at_ = kNever;
    }

    [[nodiscard]] Instant wake_at() const { return due_at_; }

  private:
    static constexpr Duration kFirst = std::chrono::seconds(3);
    static constexpr Duration kLongest = std::chrono::minutes(5);

    Duration backoff_ = kFirst;
    Instant due_at_ = kNever;
};

}  // namespace memberd::failover
