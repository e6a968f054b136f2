// The timers of one engine. Timers with the same time fire in the order in which they were set.
//
// A timer can't be cancelled. When it fires, its owner checks whether there is still something to
// do.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "detector/base/time.hpp"

namespace memberd {

enum class TimerKind : std::uint8_t {
    Sweep,
    Flush,
    Contact,
    JoinRetry,
    LeaveRetry,
    NameCheck,
    ListCheck,
    PendingDeath,
    ReturnAttempt,
    Detection,
    CallerProbe,
    ServiceNews,
    OldServices,
    OwnServices,  // announces this member's services again, shortly after its join
    Holds,
    Unconfirmed,
};

struct Timer {
    Instant at;
    std::uint64_t order = 0;  // breaks the tie between timers with the same time
    TimerKind kind = TimerKind::Sweep;
    std::uint32_t key = 0;  // tells the timer's owner which of its members or pings is due
};

class TimerQueue {
  public:
    void set(Instant at, TimerKind kind, std::uint32_t key = 0) {
        heap_.push_back({at, next_order_++, kind, key});
        std::ranges::push_heap(heap_, fires_later);
    }

    [[nodiscard]] Instant next() const { return heap_.empty() ? kNever : heap_.front().at; }

    // Removes the first timer if it is due at `now`.
    bool pop(Instant now, Timer& timer) {
        if (heap_.empty() || heap_.front().at > now) {
            return false;
        }
        timer = heap_.front();
        std::ranges::pop_heap(heap_, fires_later);
        heap_.pop_back();
        return true;
    }

    [[nodiscard]] std::size_t size() const { return heap_.size(); }

  private:
    static bool fires_later(const Timer& a, const Timer& b) {
        return a.at != b.at ? a.at > b.at : a.order > b.order;
    }

    std::vector<Timer> heap_;
    std::uint64_t next_order_ = 0;
};

}  // namespace memberd
