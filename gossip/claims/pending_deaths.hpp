// Reported deaths that this member doesn't believe yet, because they may stem from a partition. It
// sends each claim to the accused repeatedly, and believes it only if no refutation arrives
// (PROTOCOL.md, "Believing a death"). A `forget` of a live member waits here too, as a claim with
// the state Left and without live accusers.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "gossip/claims/partition_signs.hpp"
#include "gossip/core/core.hpp"

namespace memberd {

struct PendingDeath {
    Row member = kNoRow;    // the accused
    std::uint64_t key = 0;  // the hash of its name, which shows if the row has been reused
    Claim claim;            // what this member records unless the accused refutes it
    Instant since;          // when the death was declared
    std::vector<std::uint64_t> accuser_keys;
    // True if, when the report arrived, this member considered at least two of the accusers live
    // since the death, and unsuspected. With only two live members, one accuser suffices.
    bool has_accusers = false;
    int notifications_left = 0;  // how often the claim must still be sent to the accused
    // When `notifications_left` first fell, plus the pauses since. It starts the time to refute.
    std::optional<Instant> notified_at{};
    Instant last_notified_at{};   // the latest notification, even if the rate limit suppressed it
    Instant next_notification{};  // when the entry is next due; a timer for another time is stale
    bool was_refused = false;     // no process listens at the address of the accused
    bool was_sent = false;        // the rate limit has let the latest notification pass
    bool was_counted = false;     // the latest notification has lowered `notifications_left`
    // The accused got its one extra notification after a partition healed.
    bool was_repeated = false;
    // This member has paused since the last report. The entry only keeps `notified_at` for the
    // next.
    bool is_suspended = false;
};

// Invariant: a member has at most one pending death and one pending `forget`, and each has a timer.
// on_timer() returns a claim only if it still wins over the member's record.
class PendingDeaths {
  public:
    PendingDeaths(Core& core, const PartitionSigns& partition)
        : core_(core),
          partition_(partition) {}

    void add(PendingDeath pending);
    // Call this when a connection to this address was refused, so no process listens there.
    void on_refused(const Endpoint& address);
    // Returns a death that the accused has not refuted in time.
    std::optional<PendingDeath> on_timer(const Timer& timer);

    // Sets how long a new connection to the most distant peer takes until its first answer.
    void set_slowest_handshake(Duration handshake) { slowest_handshake_ = handshake; }

    // This member may have missed refutations in a pause of its process, so it believes a pending
    // death only if that is reported again. The time to refute then goes on: if it began anew, a
    // member that pauses every few seconds would never believe the death.
    void on_resume(Duration gap);

    [[nodiscard]] std::size_t size() const { return pending_.size(); }

  private:
    void notify_accused(PendingDeath& pending);

    Core& core_;
    const PartitionSigns& partition_;
    Duration slowest_handshake_{};
    std::vector<PendingDeath> pending_;
    // The rate limit: the start of its present window, and the messages sent in it.
    Instant window_since_ = Instant::min();
    std::size_t sent_count_ = 0;
};

}  // namespace memberd
