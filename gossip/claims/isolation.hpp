// Shows members as missing while this member is alone or its small group is cut off, and as alive
// when they turn up again (PROTOCOL.md, "A sole survivor"). This class makes the transitions
// between Connected, CutOff and Regrown; core/own_standing.hpp has these states and their rules.
#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <variant>

#include "gossip/core/core.hpp"

namespace memberd {

// A cut-off group counts as small if it has less than an eighth of the live members.
inline constexpr std::size_t kSmallGroupPart = 8;
// The highest number of pings to silent members in one probe period. Each needs a new connection.
// The transport keeps 128 connections, so at this rate it closes none before a quick answer.
inline constexpr int kQuickCallsInPeriod = 80;

// Invariants:
// * A missing member's claim is alive. Only what applications see differs.
// * The observer rings leave the missing members out while this member is CutOff. In any state,
//   they leave out those with an unconfirmed record, which no healed partition shows as alive.
class Isolation {
  public:
    explicit Isolation(Core& core) : core_(core) {}

    // Enters CutOff, from any state, and shows these live members as dead. O(n).
    void begin(std::span<const Row> members);
    // Shows one more live member as dead, whose record is unconfirmed.
    void add(Row member);
    // Shows a missing member as alive again, and takes that as a sign of a healed partition. For a
    // member that has restarted, call show_restarted() instead.
    void show_again(Row member);
    // Shows a missing member as alive after its restart, which is no sign of a healed partition.
    void show_restarted(Row member);
    // Call this when this member stops observing `member`. If the isolation has ended and `member`
    // is still missing, it is shown as alive again.
    void on_unobserved(Row member);

    // A live or unknown member has sent a message. Returns true if this member has now left
    // CutOff. O(n) if it shows the missing members again.
    [[nodiscard]] bool on_message(Row sender);

    // The missing member to ping now, or kNoRow. Call this after each input, and at deadline().
    Row advance();
    // A missing member that has turned up here, and that the rest of the small group should now
    // probe; or kNoRow. At most one in each probe period.
    Row take_returned();

    [[nodiscard]] Instant deadline() const {
        const bool has_none_to_ping =
            core_.standing.is_connected() && core_.table.in_rings() == core_.table.live();
        return has_none_to_ping ? kNever : next_call_;
    }

    // kNever unless the member is missing.
    [[nodiscard]] Instant missing_since(Row member) const {
        return core_.table[member].is_missing ? missing_since_.at(member) : kNever;
    }

    // Since when this member has shown a member as live without a break; kNever if it doesn't now.
    [[nodiscard]] Instant listed_since(Row member) const;

  private:
    template <typename State>
    [[nodiscard]] State* in() const {
        return std::get_if<State>(&core_.standing.contact);
    }

    void enter_regrown(standing::Regrown regrown);
    void enter_connected();
    void show_missing(Row row, bool is_missing);

    Core& core_;
    Row called_ = 0;               // the missing member that was pinged last
    Instant next_call_;            // when this member pings the next missing member
    std::size_t quick_calls_ = 0;  // how many of the next pings go out at the highest rate
    // When each member that was missing has been shown again. Its listing begins no earlier.
    std::map<Row, Instant> missing_until_;
    std::map<Row, Instant> missing_since_;  // an entry counts only while its member is missing
};

}  // namespace memberd
