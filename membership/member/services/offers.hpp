// Tells the other members what programs offer here. LocalServices knows these programs.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/member/core/core.hpp"
#include "membership/member/services/local_services.hpp"
#include "membership/member/services/outlier_votes.hpp"

namespace memberd {

class Offers {
  public:
    // `core` must outlive this object.
    Offers(AgentCore& core, LocalServices services) : programs(std::move(services)), core_(core) {}

    // Takes over the instances whose processes still live, before other members hear of this run.
    // `saved` is what LocalServices::saved() has returned in the last one.
    void restore(std::string_view saved);
    // Call this in each turn.
    void advance();

    // Requests of another member to an instance of this one fail.
    void on_complaint(const HeardComplaint& complaint);

    // The operator says this about a service. Returns its instances as they are afterwards.
    ServiceChanges set_all(const std::string& service,
                           ServiceState state,
                           const std::string& reason,
                           Instant ends);

    // See ClientReports::set().
    void take_client_reports(const std::string& source, std::vector<std::string> problems);

    LocalServices programs;

  private:
    // Which instances other members complain about.
    void follow_complaints(ServiceChanges& changes);
    // What the machine and its operator say about all instances.
    void follow_machine(ServiceChanges& changes);
    // Logs that the state of an instance is about to change.
    void log(const ServiceInstance& instance) const;
    void offer(const ServiceChanges& changes);
    bool put(const ServiceInstance& instance);

    AgentCore& core_;
    Instant decide_at_;  // which instances are sick, or lose their keys
    OutlierVotes votes_;
    WeightCorrections unreached_;  // the weight 0, for instances that most members can't reach
};

}  // namespace memberd
