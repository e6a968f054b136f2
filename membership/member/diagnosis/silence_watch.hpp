// Tells programs which seeds and members are silent (membership/silence.hpp). By that, a program
// tells an instance that has ended from one that may be running beyond a network partition.
//
// Invariant: if a peer's guarded instance is missing from the view, then either Silence::members
// has that peer, or the peer's own agent has ended the instance, or the peer is gone. A peer is
// gone if it has left, was forgotten, or was outlived: the other owners have settled on a ring
// without it. Neither an expired record nor a restart of this agent changes that. The agent only
// supplies these facts; the instances take the vote (membership/client/handoff/quorum.hpp).
//
// Assumptions: the agent keeps its file `silence`, and learns the instances of a peer that has
// returned within kListAwaited. It can't know of a peer that fell silent before the two first met.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "membership/member/bootstrap/seed_watch.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/own_metadata.hpp"
#include "membership/member/diagnosis/voters.hpp"

namespace memberd {

// The names and addresses that an operator has just forgotten on this member. The protocol can
// spread a `forget` only for a listed member, and can't tell it from an ephemeral member's expiry.
inline constexpr const char* kForgottenTag = "memberd.forgotten";

class SilenceWatch {
  public:
    static constexpr Duration kListAwaited = std::chrono::seconds(10);
    // After its start, an agent waits this long for a single silent seed, and for the members that
    // have it as their only seed.
    static constexpr Duration kMembersAwaited = std::chrono::seconds(10);

    // All must outlive this object.
    SilenceWatch(AgentCore& core, SeedWatch& seeds, OwnMetadata& metadata);

    // Call this before the view gets the change, so that no program sees an instance vanish first.
    void on_change(const Change& change);
    // Call this in each iteration.
    void advance();
    // Call this once a second.
    void tick();

    // `memberctl forget`, for all members. Returns false unless `name` is a silent member or seed.
    bool forget(const std::string& name);

  private:
    void read_view();
    void read_member(const MemberInfo* before, const MemberInfo& member);
    void on_left(const std::string& name);
    void review_peers_at_leave();
    void set_peer(const std::string& name, StatefulPeer peer);
    std::vector<std::string> release(const std::string& name);
    void set_voters(const std::string& service, std::set<std::string> voters);
    void review_rings();
    void outlive(const std::string& service, const SettledRing& ring);
    void publish_expired();
    void release_witnessed();
    void publish_seeds();
    void announce_forgotten();
    [[nodiscard]] Silence unchanged() const;

    AgentCore& core_;
    SeedWatch& seeds_;
    OwnMetadata& metadata_;
    SharedMembers seen_;
    Instant met_at_ = kNever;  // when this run first had another live member
    bool must_review_seeds_ = true;
    bool must_review_rings_ = true;
    bool has_begun_ = false;
    std::map<std::string, Instant> returned_at_;    // of silent peers that are live again
    std::map<std::string, Instant> expires_at_;     // of silent peers that are ephemeral
    std::map<std::string, std::uint32_t> settled_;  // by service: the version of its settled ring
    std::set<std::string> unheard_;         // were live in the last run, and unlisted in this one
    std::set<std::string> unowned_;         // services that had no owner when this agent left
    std::set<std::string> left_meanwhile_;  // while this agent was leaving
    std::vector<Endpoint> last_peers_;      // of the last run
    std::map<std::string, Instant> forgotten_;  // the words of kForgottenTag, and since when
};

}  // namespace memberd
