// The faults of failover services whose standbys wouldn't take over. Pure functions.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "membership/agent/state/status_tags.hpp"
#include "membership/agent/status/fault.hpp"
#include "membership/agent/status/service_status.hpp"

namespace memberd {

// Adds what a member announces as unfit, stale or switched off.
void add_standbys(const std::string& member, const StatusTags& facts, ServiceStatuses& statuses);

// For a service that no member serves: all its candidates are stale or unfit.
std::optional<Fault> find_standby_outage(const std::string& service, const ServiceStatus& status);

// For a service that is served.
void find_unfit_standbys(const std::string& service,
                         const ServiceStatus& status,
                         std::vector<Fault>& faults);

}  // namespace memberd
