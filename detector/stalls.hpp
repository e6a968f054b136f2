// The recent times in which this process didn't run. They don't count as a peer's silence, because
// the process could neither ping the peer nor read its ack (PROTOCOL.md, "Local health").
#pragma once

#include <algorithm>
#include <cstddef>
#include <deque>

#include "detector/base/time.hpp"

namespace memberd {

// Invariant: the stalls are in the order of time and don't overlap, so no time counts twice.
class Stalls {
  public:
    // The process has stood still for `gap` until now. Returns the part that no earlier call
    // covered.
    Duration add(Instant now, Duration gap) {
        const Duration known = since(now - gap);
        Instant began = now - gap;
        for (; !stalls_.empty() && stalls_.back().ended >= began; stalls_.pop_back()) {
            began = std::min(began, stalls_.back().began);
        }
        stalls_.push_back({began, now});
        if (stalls_.size() > kKept) {
            stalls_.pop_front();
        }
        return gap - known;
    }

    // How long the process has stood still since `time`. O(stalls since then).
    [[nodiscard]] Duration since(Instant time) const {
        Duration sum{};
        for (auto stall = stalls_.rbegin(); stall != stalls_.rend() && stall->ended > time;
             ++stall) {
            sum += stall->ended - std::max(stall->began, time);
        }
        return sum;
    }

  private:
    static constexpr std::size_t kKept = 256;

    struct Stall {
        Instant began;
        Instant ended;
    };

    std::deque<Stall> stalls_;
};

}  // namespace memberd
