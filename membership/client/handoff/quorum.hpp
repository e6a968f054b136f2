// Decides whether a guarded instance may go on with a round although peers are missing. README.md,
// "Guarded rounds", has the invariants: at most one side of a partition goes on, and an
// acknowledged write is lost only if every process that stored it ends.
//
// The instance remembers the latest agreed ring, and each later ring that it has confirmed: a peer
// may have agreed on that one just before a partition. The owners of those rings are the voters.
// Each is *present* in the round, has *ended*, or is *silent*. Each instance decides for itself,
// and withholds its confirmation. So one instance that knows the rings stops a round for all.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "membership/client/handoff/notice.hpp"
#include "membership/client/handoff/service_view.hpp"
#include "membership/client/handoff/session_state.hpp"

namespace memberd::handoff {

// Why a guarded instance refuses requests, or doesn't stop. No timeout of its own ends that.
struct Wait {
    enum class Kind : std::uint8_t {
        None,
        SilentMember,
        SilentSeed,
        SeeksCluster,  // Its agent has just started, and other members may yet dial it.
        LatePeer,
        HeldKey,       // The name is that of a silent instance.
        OtherHistory,  // This instance must stay off the ring, and keeps its state.
        Unfetched,     // It is stopping, and these peers may still need its keys.
    };

    Kind kind = Kind::None;
    std::vector<std::string> names = {};  // of the members, the seeds or the peers; sorted
    std::string problem = {};             // what a late peer reports itself

    bool operator==(const Wait&) const = default;
};

class Quorum {
  public:
    // An instance that doesn't guard copies runs work items, and needs only the vote.
    explicit Quorum(bool guards_copies) : guards_copies_(guards_copies) {}

    // False until this session has taken part in an agreement without pins, and while owners that
    // have ended since may have agreed on a later ring without it.
    [[nodiscard]] bool knows_ring() const { return knows_ring_; }

    // True if the instance was absent, or has lost a vote, since the latest agreement.
    [[nodiscard]] bool was_out_of_contact() const { return was_out_of_contact_; }

    void on_absence() { was_out_of_contact_ = true; }

    // Updates knows_ring(). Call this before the instance publishes a step.
    void review(const SessionState& session, const ServiceView& view);

    // Call these when the instance publishes those steps, in a round that isn't agreed yet.
    void on_flushed(const SessionState& session);
    void on_confirmed(Time now, const SessionState& session, const ServiceView& view);
    // The instance has recorded or adopted this agreement. Drops the keys that it took away.
    void on_agreed(Time now, std::uint32_t version, SessionState& session, const std::string& self);

    // What keeps the instance from the step `next`, which is Fetched or Confirmed.
    [[nodiscard]] Wait find_wait(const SessionState& session,
                                 const ServiceView& view,
                                 Step next) const;

    // True if all copies of some keys have ended or expired.
    [[nodiscard]] bool has_lost_keys(const SessionState& session, const ServiceView& view) const;

    // A vote only prevents moves. That makes a replica on the losing side harmless, because a write
    // needs all replicas. A work item has no such fence, so it needs the next two functions.

    // For the loser, which must stop its work items: the members that may go on without this
    // instance if the `doubted` ones are silent too. Empty if it wins the vote.
    [[nodiscard]] Names find_outvoting(const ServiceView& view, const Names& doubted) const;

    // For the winner: true until the silent members must have stopped their work items.
    [[nodiscard]] bool awaits_takeover(Time now,
                                       const SessionState& session,
                                       const ServiceView& view) const;

  private:
    friend struct HandoffInspector;

    using Rings = std::vector<std::shared_ptr<const RingEpoch>>;

    struct Round {
        std::uint32_t version = 0;
        std::shared_ptr<const RingEpoch> ring;
        bool are_all_guarded = true;
        bool is_confirmed = false;
        bool has_pins = false;
    };

    [[nodiscard]] Rings rings() const;
    [[nodiscard]] Wait find_wait_to_found(const SessionState& session,
                                          const ServiceView& view) const;

    bool guards_copies_;
    Rings agreed_;             // the latest, and earlier ones that still have pinned keys
    std::deque<Round> later_;  // the rounds that it has flushed since
    bool was_out_of_contact_ = false;
    bool knows_ring_ = false;
    Names outvoted_;    // the silent members without which it has confirmed a round
    Time takeover_at_;  // when the last of them must have stopped its work items
};

}  // namespace memberd::handoff
