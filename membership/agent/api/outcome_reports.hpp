// The request `answers`: programs tell how their requests to services went. What fails for this
// machine then rests for all of them, and for DNS and clients of Consul; see eligibility.hpp. The
// request also says that the service is used here, even without any answers.
//
// The member that offers the instance hears a complaint, unless it is this one. It decides what
// follows (services/outlier_votes.hpp).
//
// A program that lies harms only its own machine: at most half of a service rests.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "detector/random.hpp"
#include "membership/agent/services/outlier_ejection.hpp"
#include "membership/member/core/core.hpp"

namespace memberd {

class OutcomeReports {
  public:
    // `core` must outlive this object.
    explicit OutcomeReports(AgentCore& core);

    void serve(const Requester& requester, const local::Request& request);

    // Ends rests, and complains. Call this in each turn.
    void advance();

    [[nodiscard]] Instant next_deadline() const;

  private:
    // Complaints wait for a moment, because many machines may find the same. When some have been
    // heard, and nobody uses the instance any more, the others needn't follow.
    struct Complaint {
        Instant due;  // kNever: it was sent
        Duration rest{};
    };

    void on_news(const std::vector<OutlierEjection::News>& news);
    void complain(const std::string& instance, Duration lasts);

    AgentCore& core_;
    OutlierEjection failing_;
    Random random_;
    std::map<std::string, Complaint> complaints_;  // by instance
};

}  // namespace memberd
