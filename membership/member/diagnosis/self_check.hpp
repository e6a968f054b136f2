// Tells whether programs can trust this agent's view: the agent may be isolated, on the minority
// side of a partition, or declared dead by the other members.
//
// problem() and majority() are never cached. They are computed from the same state as the member
// list, so a warning can't contradict the list that is shown with it.
#pragma once

#include <optional>

#include "gossip/core/output.hpp"
#include "membership/member/bootstrap/bootstrap.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/own_metadata.hpp"
#include "membership/member/diagnosis/quorum.hpp"
#include "membership/problem.hpp"

namespace memberd {

class SelfCheck {
  public:
    // All must outlive this object.
    SelfCheck(AgentCore& core, const Bootstrap& bootstrap, const OwnMetadata& metadata)
        : core_(core),
          bootstrap_(bootstrap),
          metadata_(metadata),
          losses_(core.config.name) {}

    // Call this in each iteration, after the engine. While the cluster considers this member dead,
    // local programs see it as dead too, so that they compute the same owners as all other members.
    // Returns the change that begins or ends this.
    [[nodiscard]] std::optional<Change> watch_removal();
    // Call this once a second.
    void tick();
    // Records an event if the problem or the majority differs from what programs last heard. Call
    // this before programs get events or an answer. It checks only after a change of the members, a
    // notice or readiness, and once a second.
    void announce();

    // The notices Joined, DoubtBegan, DoubtEnded, Alone and HeldBack.
    void on_notice(const Notice& notice);

    [[nodiscard]] bool is_removed() const { return is_removed_; }

    // Both are computed afresh. O(members) if no other member is alive.
    [[nodiscard]] Problem problem() const;
    [[nodiscard]] QuorumCount majority() const;

    // Adds to the answer of the op `info`.
    void add_to(Document& info) const;

    // The agent reports poor local health to programs until it has been healthy for this long. So
    // an overloaded agent's warning doesn't flicker, and its peers have time to see it alive again.
    static constexpr Duration kCalm = std::chrono::seconds(5);

  private:
    void log_load();
    [[nodiscard]] bool is_peer_overdue() const;
    [[nodiscard]] bool is_list_partial() const;
    [[nodiscard]] std::optional<LossWatch::Loss> loss() const;

    AgentCore& core_;
    const Bootstrap& bootstrap_;
    const OwnMetadata& metadata_;
    LossWatch losses_;
    bool is_removed_ = false;
    bool is_ready_ = false;
    bool was_list_partial_ = false;
    bool is_full_ = false;               // the member list
    std::optional<Instant> doubted_at_;  // when local health was last poor; empty after kCalm
    std::uint64_t checked_seq_ = 0;      // the number of the last event at the last check
    Duration
        logged_silence_{};  // that a death needs under load; zero if the log says there is none
    Instant loaded_at_;     // the last time
    Instant next_check_ = Instant::min();
};

}  // namespace memberd
