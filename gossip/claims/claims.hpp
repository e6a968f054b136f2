// Applies the updates that peers send to the member table. compare() decides which of two claims
// wins. This class adds the checks that a death must pass. RecordRetention deletes old records.
// Rules: PROTOCOL.md, "Which claim wins" and "Believing a death".
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <span>

#include "gossip/claims/isolation.hpp"
#include "gossip/claims/name_conflicts.hpp"
#include "gossip/claims/outbid_deaths.hpp"
#include "gossip/claims/own_claim.hpp"
#include "gossip/claims/pending_deaths.hpp"
#include "gossip/claims/record_retention.hpp"
#include "gossip/claims/removed_members.hpp"
#include "gossip/core/core.hpp"
#include "gossip/wire/messages.hpp"

namespace memberd {

enum class Source : std::uint8_t {
    Gossip,    // disseminated by a peer
    Doubtful,  // a gossiped death that may stem from a partition
    Sync,      // from a peer's member table, so it may be old
};

// A change of the member table. The engine passes it on to the parts that need to know.
enum class MembershipEventKind : std::uint8_t {
    Arrived,   // a new member, a new run of one, or one that was dead or had left
    Renewed,   // it has refuted a claim or changed its metadata
    Departed,  // it is dead or has left
    // Its gossiped death lacks two live, unsuspected accusers, so this member ignores the report
    // and pings the accused. With only two live members, one accuser suffices.
    DeathRejected,
};

struct MembershipEvent {
    MembershipEventKind kind = MembershipEventKind::Arrived;
    Row member = kNoRow;
};

// Invariants:
// * An update replaces a record's claim only if it wins by compare().
// * No record has the state Suspect: a suspicion is a local flag, and no claim.
// * Updates about this member itself go to OwnClaim.
class Claims {
  public:
    Claims(Core& core,
           OwnClaim& own_claim,
           Isolation& isolation,
           PartitionSigns& partition,
           StaleClaims& stale)
        : core_(core),
          own_claim_(own_claim),
          isolation_(isolation),
          partition_(partition),
          stale_(stale),
          conflicts_(core),
          pending_(core, partition) {}

    // `sender` is the member that sent the update, or kNoRow if that is unknown.
    void apply(const Update& update, Source source, Row sender);
    void declare_dead(Row member, std::span<const std::uint64_t> accuser_keys);
    // Carries out `memberctl forget`. Returns false unless the member is shown as dead or left.
    bool forget(Row member);
    // Claims on another member's behalf that it has left, or that it was dead and is forgotten.
    void declare_left(Row member, bool forgets = false);
    void restore(const MemberView& member);
    // These two record and gossip a winning claim, without giving the member time to refute it.
    void accept_death(Row row,
                      const Claim& claim,
                      Instant since,
                      std::span<const std::uint64_t> accuser_keys);
    void accept_left(Row row, const Update& update);

    // Removes and returns the oldest change of the member table that is not yet handled.
    std::optional<MembershipEvent> next_event();
    void on_pending_death(const Timer& timer);

    [[nodiscard]] PendingDeaths& pending_deaths() { return pending_; }

    [[nodiscard]] OutbidDeaths& outbid_deaths() { return outbid_; }

    [[nodiscard]] RemovedMembers& removed() { return retention_.removed(); }

    // Deletes expired records, and the dead members beyond kDeadCountMax. O(n).
    void sweep();

  private:
    void add_member(const Update& update, Source source);
    void accept_newer(Row row, const Update& update, Source source, Row sender);
    void accept_alive(Row row, const Update& update);
    bool adopt_later_run(Row row, const Update& update);
    void consider_leave(Row row, const Update& update);
    void compare_leaves(Row row, Instant since);
    void forget_left(Row row, Instant since);
    void accept_death_of_later_run(Row row, const Update& update);
    void note_death_heard(Row row, Row sender, std::span<const std::uint64_t> accuser_keys);
    void consider_death(Row row, const Update& update, Source source, Row sender);
    [[nodiscard]] bool may_be_clone(Row row, const Update& update) const;
    [[nodiscard]] bool is_plausible(Row row, const Claim& claim) const;
    [[nodiscard]] bool has_live_accusers(const Update& death) const;
    [[nodiscard]] Instant time_of(const Update& update) const;
    bool adopt_metadata(Row row, const Update& update, MetadataId& metadata);

    Core& core_;
    OwnClaim& own_claim_;
    Isolation& isolation_;
    PartitionSigns& partition_;
    StaleClaims& stale_;
    NameConflicts conflicts_;
    PendingDeaths pending_;
    OutbidDeaths outbid_{core_};
    RecordRetention retention_{core_};
    std::deque<MembershipEvent> events_;  // the changes that next_event() has yet to return
};

}  // namespace memberd
