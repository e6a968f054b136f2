// Asks this machine's agent which leases it extends as a witness.
#pragma once

#include <string>

#include "cli/terminal/session.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"

namespace memberd::ctl {

// The answer to `promises`. An absent agent extends no leases; a silent one is an error.
Result<Document> ask_for_extensions(Session& session);

// `session` must outlive the function.
failover::FindWitnessedLeases witnessed_leases_of(Session& session, const std::string& service);

}  // namespace memberd::ctl
