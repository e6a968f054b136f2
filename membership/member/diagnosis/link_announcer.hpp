// Tells the cluster about this member's links: which members it can't reach, and whether most
// members can't reach it. In the second case it gives up its keys, because clients can't get to it.
//
// Invariant: the members that give up their keys are fewer than those that keep a weight. A member
// first announces that it is poorly reached, and gives up its keys only after it has seen for 10 T
// that such members are the fewer. Assume that an announcement reaches all members within 10 T.
// Then the last of them to give up its keys has counted all the others.
//
// A broken switch affects hundreds of members, and each announcement goes to all. So members take
// turns in the order of their keys, and stay quiet when enough have spoken.
// Rules: PROTOCOL.md, "Broken links" and "Members that few can reach".
#pragma once

#include "membership/member/core/core.hpp"
#include "membership/member/core/own_profile.hpp"

namespace memberd {

class LinkAnnouncer {
  public:
    // Both must outlive this object.
    LinkAnnouncer(AgentCore& core, OwnProfile& profile) : core_(core), profile_(profile) {}

    // Call this in each turn. While a link is in trouble, it takes O(members) once in T.
    void advance();

    [[nodiscard]] Instant next_deadline() const { return is_active_ ? next_look_ : kNever; }

  private:
    void report_broken_links(const LinkStanding& standing);
    void report_reach(const LinkStanding& standing, bool is_poorly_reached);

    [[nodiscard]] Duration periods(int count) const { return core_.timing.period * count; }

    AgentCore& core_;
    OwnProfile& profile_;
    bool is_active_ = false;
    Instant next_look_ = Instant::min();

    TagList told_;  // about broken links
    Instant told_at_ = Instant::min();
    Duration pause_{};  // until the next report; doubles while the links keep changing
    Instant waiting_since_ = kNever;  // for its turn to report

    Instant poor_since_ = kNever;       // and that is no fault of the whole network
    Instant poor_at_ = Instant::min();  // the last time
    Instant fewer_since_ = kNever;      // it has announced it, and such members are the fewer
};

}  // namespace memberd
