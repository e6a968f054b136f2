// The request `answers`: programs report the outcomes of their requests to services. An instance
// that fails is then ejected for all programs of this machine, for DNS and for clients of Consul;
// see eligibility.hpp. Even without outcomes, the request marks the service as used here.
//
// If the instance is on another member, this agent sends that member an outlier report. That member
// decides whether to eject the instance in the whole cluster (services/outlier_votes.hpp).
//
// False outcomes harm only the program's own machine, which ejects at most half of a service.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "detector/base/random.hpp"
#include "membership/addons/services/outlier_ejection.hpp"
#include "membership/member/core/core.hpp"

namespace memberd {

class OutcomeReports {
  public:
    // `core` must outlive this object.
    explicit OutcomeReports(AgentCore& core);

    void serve(const Requester& requester, const local::Request& request);

    // Ends ejections, and sends outlier reports. Call this in each iteration.
    void advance();

    [[nodiscard]] Instant next_deadline() const;

  private:
    // The agent delays an outlier report randomly, because many machines may find the same outlier.
    // If their reports make the instance unhealthy meanwhile, the agent drops its own.
    struct OutlierReport {
        Instant due;  // kNever: it was sent
        Duration ejection{};
    };

    void on_changes(const std::vector<OutlierEjection::Change>& changes);
    void send_report(const std::string& instance, Duration lasts);

    AgentCore& core_;
    OutlierEjection failing_;
    Random random_;
    std::map<std::string, OutlierReport> reports_;  // by instance
};

}  // namespace memberd
