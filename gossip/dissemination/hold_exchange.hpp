// Tells peers and applications about holds. A hold is an ended service instance that keeps its
// shard keys for a set time (PROTOCOL.md, "Holds").
//
// Each record of a sync carries its member's holds, if they fit. But they enter no digest: 0.14.0
// hashes none, and members whose digests differ sync for ever. So while a departed member has
// holds, each member also repeats them to its subjects (the peers that it probes), which may have
// missed them.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "gossip/core/core.hpp"
#include "gossip/dissemination/services.hpp"

namespace memberd {

// Invariant: `corrected_` and `stale_` belong to one input of the engine; flush() empties them.
class HoldExchange {
  public:
    // The arguments must outlive this object.
    HoldExchange(Core& core, Services& services) : core_(core), services_(services) {}

    // Call this after the update's claim and service list have been applied.
    void on_update(const Update& update, Row sender);
    void on_timer();
    // Call this at the end of each input.
    void flush();

    // All holds, for this member's next run: one encoded update for each member that has any.
    [[nodiscard]] std::vector<std::vector<std::uint8_t>> saved() const;
    // Restores the holds from an update of saved(), `away` after it was saved. The caller must
    // restore the member records and service lists first.
    void restore(const Update& update, Duration away);

    // When this member was last declared dead, by the age that its peers have gossiped.
    [[nodiscard]] Instant own_death_time() const { return own_death_time_; }

  private:
    void note_own_death(const Update& update);
    void merge(Row member, const HoldReport& report, Row sender);
    void adopt(const HoldReport& report);
    void repeat();
    void report_changes();
    std::size_t send_page(Row to, std::span<const Row> members);
    void encode(Row member, std::vector<std::uint8_t>& buffer) const;

    Core& core_;
    Services& services_;
    Instant timer_ = kNever;          // the earliest timer that is set
    Instant next_repeat_ = kNever;    // when this member next repeats holds to a subject
    std::uint64_t repeat_count_ = 0;  // chooses that subject, round robin
    std::size_t next_repeated_ = 0;   // round robin over the departed members with holds
    // Until then, this member takes over the holds of its earlier runs that peers report. It is
    // kNever until this member knows a peer.
    Instant adopts_until_ = kNever;
    std::vector<Row> corrected_;  // members whose holds the current message has corrected
    std::vector<Row> stale_;      // members for which the current message had outdated holds
    Row sender_ = kNoRow;         // the sender of that message, which gets the right holds
    Claim own_death_;             // the newest claim that this run is dead
    Instant own_death_time_;
};

}  // namespace memberd
