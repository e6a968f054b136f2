// Tells the events of routine churn from those that the history must keep for longer.
//
// An autoscaler that replaces 1 % of 10,000 members each minute fills the history in ten minutes,
// and last night's fault would be gone. Four kinds of events are routine churn:
//
// * Events about an ephemeral member. The exceptions are members that have held a lease, and those
//   that have had the first or the last ready instance of a service.
// * Ring events that only events of the first kind have caused.
// * Instance events that the next event repeats. When several instances of a member start or change
//   at once, the `member` of the last event shows all of them.
// * The events of a deploy (deploy_filter.hpp), unless a service loses its last ready instance, or
//   gets its first. Those may turn out to be routine later (deploy_gaps.hpp).
//
// Once an ephemeral member is such an exception, it counts as a permanent one.
// Otherwise `memberctl why --service` would show no end of its term.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "membership/agent/events/deploy_filter.hpp"
#include "membership/agent/events/deploy_gaps.hpp"
#include "membership/member/core/ring_change.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/view.hpp"

namespace memberd {

class ChurnFilter {
  public:
    // `self` is the name of the agent's own member, whose events always last.
    explicit ChurnFilter(std::string self) : self_(std::move(self)) {}

    // The `seq` of each event of routine churn. Call this with all events, in order. `before` has
    // the members before the first of them.
    std::set<std::uint64_t> select(const SharedMembers& before, const std::vector<Event>& events);

    // The gaps that have ended since the last call.
    ClosedGaps take_closed_gaps() { return gaps_.take_closed(); }

    // True if an earlier event about this member would be routine churn now.
    [[nodiscard]] bool is_routine(const MemberInfo& member) const;

  private:
    bool detect_churn(const MemberInfo* before, const Event& event);
    std::vector<std::string> count_ready(const MemberInfo* before, const MemberInfo* after);

    const std::string self_;
    DeployFilter deploys_;
    DeployGaps gaps_;
    std::set<std::string> notable_;              // the ephemeral members whose events last
    std::map<std::string, int> ready_;           // by service: its ready instances, if it has any
    RingChange ring_change_ = RingChange::None;  // since the last ring event
};

}  // namespace memberd
