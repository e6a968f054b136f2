// What applications see while this member is alone, or its small group is cut off.
//
// The member can't know whether the others have failed or it is partitioned from them. It shows
// them as dead, so that applications can go on. But it changes no claim and gossips no death, so
// that nothing false spreads when the partition heals. Such members are *missing*. Meanwhile the
// observer rings leave them out, so that the group works as a cluster of its own
// (DETECTION.md, "Local health").
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "gossip/core/core.hpp"

namespace memberd {

// A group is small if the live members are more than this many times as many.
inline constexpr std::size_t kSmallGroupPart = 8;
// At this rate a member opens connections that are answered or refused at once. The transport keeps
// 128 connections, so none is closed before its answer.
inline constexpr int kQuickCallsInPeriod = 80;

class Isolation {
  public:
    explicit Isolation(Core& core) : core_(core) {}

    // Shows these live members as dead. O(n).
    void begin(std::span<const Row> members);
    // A missing member has turned up, and has run all the time. So a partition may have healed.
    void show_again(Row member);
    // A missing member has started anew, which says nothing about the other missing ones.
    void show_restarted(Row member);
    // This member no longer observes the member.
    void on_unobserved(Row member);

    // A live or unknown member has sent a message. Returns true if the group has now ceased to be
    // small. O(n) if it shows the missing members again.
    [[nodiscard]] bool on_message(Row sender);

    // The missing member to ping now, or kNoRow. Call this after each input, and at deadline().
    Row advance();
    // A missing member that has turned up here, and that the rest of the small group should now
    // probe; or kNoRow. At most one in each probe period.
    Row take_returned();

    [[nodiscard]] Instant deadline() const { return phase_ == Phase::Off ? kNever : next_call_; }

    // True if this member shows all others as dead.
    [[nodiscard]] bool is_alone() const {
        return phase_ == Phase::Small && core_.table.in_rings() == 1;
    }

  private:
    enum class Phase : std::uint8_t {
        Off,
        Small,  // the observer rings leave the missing members out
        // Only new or restarted members have made the group large. It now observes the missing
        // members, and will declare their deaths, but still shows them as dead.
        Grown,
    };

    void observe_all();
    void end();
    void show_missing(Row row, bool is_missing);

    Core& core_;
    Phase phase_ = Phase::Off;
    bool may_have_healed_ = false;  // a missing member has turned up without a restart
    bool has_grown_ = false;        // a missing member has been shown again since the last message
    Row called_ = 0;                // the missing member that was pinged last
    Instant next_call_;
    std::size_t quick_calls_ = 0;  // how many of the next pings don't wait their usual time
    std::vector<Row> returned_;    // for take_returned()
    Instant next_returned_;
};

}  // namespace memberd
