// Tells whether programs on this machine can trust what this agent shows: it may be cut off, in the
// smaller part of a split cluster, or removed by the others.
//
// What it says is never kept. problem() and majority() find the answer anew, from the same state as
// the list of members. So a sentence can't contradict the table under it.
#pragma once

#include <optional>

#include "gossip/output.hpp"
#include "membership/member/bootstrap/bootstrap.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/own_profile.hpp"
#include "membership/member/diagnosis/quorum.hpp"
#include "membership/problem.hpp"

namespace memberd {

class SelfCheck {
  public:
    // All must outlive this object.
    SelfCheck(AgentCore& core, const Bootstrap& bootstrap, const OwnProfile& profile)
        : core_(core),
          bootstrap_(bootstrap),
          profile_(profile),
          losses_(core.config.name) {}

    // Call this in each turn, after the engine. If the other members have removed this one,
    // programs see it as dead too. So they get the same owners as everywhere. Returns that change.
    [[nodiscard]] std::optional<Change> watch_removal();
    // Call this once a second.
    void tick();
    // Makes an event if the problem or the majority is another one than programs have heard last.
    // Call this before programs get events or an answer. It looks only if the members have changed,
    // after a notice, when this member has become ready, and once a second.
    void announce();

    // The notices Joined, DoubtBegan, DoubtEnded, Alone and HeldBack.
    void on_notice(const Notice& notice);

    [[nodiscard]] bool is_removed() const { return is_removed_; }

    // Both are as they are now. O(members) if the configuration says how many members there should
    // be, or if no other member is alive.
    [[nodiscard]] Problem problem() const;
    [[nodiscard]] QuorumCount majority() const;

    // Adds to the answer of the op `info`.
    void add_to(Document& info) const;

    // Programs hear of a doubt until it has been over for this long. An agent with too little CPU
    // doubts itself for some milliseconds in each second, and others may need a while to see it
    // alive again.
    static constexpr Duration kCalm = std::chrono::seconds(5);

  private:
    [[nodiscard]] std::optional<LossWatch::Loss> loss() const;

    AgentCore& core_;
    const Bootstrap& bootstrap_;
    const OwnProfile& profile_;
    LossWatch losses_;
    bool is_removed_ = false;
    bool is_ready_ = false;
    std::optional<Instant> doubted_at_;  // the last time; empty if that is over for kCalm
    std::uint64_t looked_at_ = 0;        // the number of the last event at the last look
    Instant next_look_ = Instant::min();
};

}  // namespace memberd
