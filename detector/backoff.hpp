// Decides when a member that lacks CPU time stops accusing silent peers, because of a partition.
//
// On the small side of a partition, and while the sides merge, a member must make dozens of
// handshakes. If it lacks CPU time, they delay its acks by many seconds. Each indirect probe adds a
// handshake, so suspecting such a member would get it declared dead (README.md, "Backoff").
#pragma once

#include <array>
#include <cstddef>

#include "detector/time.hpp"

namespace memberd {

class Backoff {
  public:
    struct Signs {
        std::size_t subjects = 0;            // without the temporary ones
        std::size_t silent = 0;              // of these: suspects that don't refuse connections
        std::size_t answering = 0;           // of these: those whose last ping was answered
        Instant merged_at = Instant::min();  // the last news from the other side of a partition
    };

    // Call this for each timer, with the time by which it is late.
    void add_timer(Instant now, Duration lateness) {
        if (lateness >= kLateMin) {
            late_timers_ = {now, late_timers_[0], late_timers_[1]};
        }
    }

    [[nodiscard]] bool lacks_cpu(Instant now) const { return now < late_timers_.back() + kKept; }

    // Returns true while the member backs off.
    bool update(Instant now, const Signs& signs) {
        if (2 * signs.answering > signs.subjects) {
            small_side_until_ = Instant::min();
        }
        if (!lacks_cpu(now)) {
            return false;
        }
        begin_if(4 * signs.silent >= 3 * signs.subjects, now, small_side_until_);
        if (now < small_side_until_) {
            late_timers_.fill(now);  // Only the backoff keeps them on time.
        }
        begin_if(now < signs.merged_at + kKept, now, merge_until_);
        return now < small_side_until_ || now < merge_until_;
    }

  private:
    static constexpr Duration kLateMin = std::chrono::milliseconds(100);
    static constexpr Duration kKept = std::chrono::seconds(30);
    static constexpr Duration kLength = std::chrono::seconds(60);

    // The gap between two backoffs lets a member that always lacks CPU time detect failures.
    static void begin_if(bool has_reason, Instant now, Instant& until) {
        if (has_reason && now >= until + kKept) {
            until = now + kLength;
        }
    }

    // When the last three late timers fired, the newest first.
    std::array<Instant, 3> late_timers_{Instant::min(), Instant::min(), Instant::min()};
    Instant small_side_until_ = Instant::min();
    Instant merge_until_ = Instant::min();
};

}  // namespace memberd
