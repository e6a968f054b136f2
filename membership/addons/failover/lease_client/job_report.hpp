// Tells the agent whether a job of `lock --once` has failed, for the status. The agent doesn't read
// the lease store, so each process that has read the job's records passes on what they say.
#pragma once

#include <cstdint>
#include <string>

#include "membership/addons/leases/rules/job_failure.hpp"
#include "membership/addons/leases/rules/store.hpp"
#include "membership/addons/services/files/agent_link.hpp"

namespace memberd::failover {

// Such as "on ash at 2027-01-05 03:00:12 UTC: exit code 3".
std::string describe(const JobFailure& failure);

struct JobReporter {
    services::AgentLink::FindSocket find_socket;  // services.sock
    std::string name;                             // as the user has written it
    std::int64_t now_s = 0;                       // since 1970, by the cluster's clocks

    // Reports a failure, or that it no longer counts. Both functions wait briefly for the agent.
    void report_result(const Entries& entries) const;
    // Ends the job's failure in the status, even if the store no longer has it.
    void report_dismissal(const Entries& entries) const;
};

}  // namespace memberd::failover
