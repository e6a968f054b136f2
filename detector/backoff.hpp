// Decides when a member that lacks CPU time stops accusing silent peers.
//
// In a mass failure, on the small side of a partition, and while the sides merge, a member must
// make dozens of handshakes. If it lacks CPU time, they delay its acks by many seconds. Each
// indirect probe adds a handshake, so suspecting such a member would get it declared dead
// (README.md, "Backoff").
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>

#include "detector/time.hpp"

namespace memberd {

// The times of the last N events of one kind.
template <std::size_t N>
class LatestEvents {
  public:
    LatestEvents() { times_.fill(Instant::min()); }

    void add(Instant now) {
        std::rotate(times_.begin(), times_.begin() + 1, times_.end());
        times_.back() = now;
    }

    [[nodiscard]] Instant oldest() const { return times_.front(); }

  private:
    std::array<Instant, N> times_{};
};

class Backoff {
  public:
    struct Subjects {
        std::size_t count = 0;   // without the temporary ones
        std::size_t silent = 0;  // suspects that don't refuse connections
        std::size_t refusing = 0;
        std::size_t answering = 0;  // those that have answered all pings
    };

    // Call this for each timer, with the time by which it is late.
    void add_timer(Instant now, Duration lateness) {
        if (lateness >= kLateMin) {
            late_timers_.add(now);
        }
    }

    // A member has refuted its death.
    void add_return(Instant now) { returns_.add(now); }

    [[nodiscard]] bool lacks_cpu(Instant now) const {
        return now < late_timers_.oldest() + kLateTimerKept;
    }

    // Returns true while the member backs off.
    bool update(Instant now, const Subjects& subjects) {
        // The small side stays in its backoff when its timers are on time again: that is its
        // effect.
        is_small_side_ = is_small_side_ && now < until_
                             ? 2 * subjects.answering <= subjects.count
                             : lacks_cpu(now) && 4 * subjects.silent >= 3 * subjects.count;
        mass_failure_at_ = subjects.refusing >= 2 ? now : mass_failure_at_;
        const bool is_busy =
            now < returns_.oldest() + kReturnKept || now < mass_failure_at_ + kMassFailureKept;
        // The gap between two backoffs lets a member that always lacks CPU time detect failures.
        if (now >= active_at_ + kGap) {
            until_ = now + kLength;
        }
        const bool is_active = now < until_ && (is_small_side_ || (is_busy && lacks_cpu(now)));
        active_at_ = is_active ? now : active_at_;
        return is_active;
    }

  private:
    static constexpr Duration kLateMin = std::chrono::milliseconds(100);
    static constexpr Duration kLateTimerKept = std::chrono::seconds(30);
    static constexpr Duration kReturnKept = std::chrono::seconds(20);
    static constexpr Duration kMassFailureKept = std::chrono::seconds(8);
    static constexpr Duration kLength = std::chrono::seconds(90);
    static constexpr Duration kGap = std::chrono::seconds(30);

    LatestEvents<3> late_timers_;
    LatestEvents<4> returns_;
    bool is_small_side_ = false;
    Instant mass_failure_at_ = Instant::min();
    Instant active_at_ = Instant::min();  // the last time
    Instant until_ = Instant::min();
};

}  // namespace memberd
