// Finds the changes of instances that a rolling deploy causes, which are routine churn
// (churn_filter.hpp). With 50 members, 20 deploys a day would fill the history in three days.
//
// A change is part of a deploy if it concerns only the member's instances, or the leases for which
// it is a candidate. These changes are not:
//
// * Those of an instance whose service has a lease: `memberctl why --service` reads its terms
// there.
// * The start of a service that the member's latest lasting event doesn't list. A death lists no
//   instances, so that event has to show which services the death has taken.
#pragma once

#include <map>
#include <set>
#include <string>

#include "membership/view.hpp"

namespace memberd {

class DeployFilter {
  public:
    // Call this with the events about members, in order. `before` is null for a new member.
    // True if the event is part of a deploy.
    bool detect_deploy(const MemberInfo* before, const Event& event);

    // Call this after detect_deploy() if the event lasts, or the member is forgotten.
    void reset(const std::string& member) { ended_.erase(member); }

  private:
    void note_leases(const MemberInfo& member);
    bool note_services(const MemberInfo& before, const MemberInfo& after);

    // The services that have had a holder or a candidate. The member's present tags can't tell
    // that, because the end of an instance may arrive after the release of its lease.
    std::set<std::string> leased_;
    // By member: the services of its latest lasting event that it has no instance of now.
    std::map<std::string, std::set<std::string>> ended_;
};

}  // namespace memberd
