// Finds out whether a supervisor's writes to the lease store stay so slow that they endanger a
// takeover. The witnesses keep the holder running then, so nothing else would show it. No clock.
//
// A write lasts until the store's next answer, whatever the number of attempts. So an election or
// an outage is one slow write, and only several, over some time, are a finding.
#pragma once

#include <algorithm>
#include <bitset>
#include <chrono>
#include <cstddef>
#include <utility>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/leases/rules/store.hpp"

namespace memberd::failover {

class SlowWrites {
  public:
    // The finding begins when half of the latest writes were slow, and the first slow one is this
    // old. It ends when none of them is slow.
    static constexpr Duration kSlowFor = std::chrono::seconds(10);
    // The finding also ends after this time without a write, as when the holder has moved away.
    static constexpr Duration kForgottenAfter = std::chrono::seconds(12);

    void on_sent(Instant now, const Transaction& transaction) {
        if (transaction.writes.empty() || sent_at_ != kNever) {
            return;
        }
        if (now >= answered_at_ + kForgottenAfter) {
            *this = {};
        }
        sent_at_ = now;
    }

    void on_reply(Instant now, const StoreReply& reply) {
        if (reply.is_refused) {
            *this = {};  // A refusal is a finding of its own.
        } else if (reply.is_answered && sent_at_ != kNever) {
            on_write_ended(now, now - std::exchange(sent_at_, kNever) >= kStoreAnswerLimit);
        }
    }

    [[nodiscard]] bool is_lasting(Instant now) const {
        return is_lasting_ && now < answered_at_ + kForgottenAfter;
    }

  private:
    static constexpr std::size_t kWritesCounted = 8;

    void on_write_ended(Instant now, bool is_slow) {
        answered_at_ = now;
        are_slow_ <<= 1U;
        are_slow_[0] = is_slow;
        if (are_slow_.none()) {
            slow_since_ = kNever;
            is_lasting_ = false;
        } else if (is_slow) {
            slow_since_ = std::min(slow_since_, now);
            is_lasting_ = is_lasting_ || (2 * are_slow_.count() >= kWritesCounted &&
                                          now - slow_since_ >= kSlowFor);
        }
    }

    std::bitset<kWritesCounted> are_slow_;  // the latest write first
    Instant sent_at_ = kNever;              // of the write that has no answer yet
    Instant answered_at_;
    Instant slow_since_ = kNever;  // the end of the first slow write
    bool is_lasting_ = false;
};

}  // namespace memberd::failover
