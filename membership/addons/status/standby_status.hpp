// Whether a standby could take over a service, as its candidates announce it. Pure functions.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/service_status.hpp"
#include "membership/addons/status/status_report.hpp"
#include "membership/addons/status/status_tags.hpp"

namespace memberd {

// Adds what a member announces about its candidates.
void add_standbys(const MemberInfo& member, const StatusTags& facts, ServiceStatuses& statuses);

// Reports a service that is down because all its standbys have stale data or are otherwise unfit.
std::optional<Fault> find_standby_outage(const std::string& service, const ServiceStatus& status);
void add_obstacles_to_outage(const ServiceStatus& status, Fault& outage);

void find_unfit_standbys(const std::string& service,
                         const ServiceStatus& status,
                         std::vector<Fault>& faults);
// Warns of the obstacles of a running service if they leave it without a fit standby.
void find_blocked_standbys(const std::string& service,
                           const ServiceStatus& status,
                           std::vector<Fault>& faults);
// Names the obstacles that are no warning, because another standby is fit.
void note_blocked_standbys(const ServiceStatuses& services, std::vector<std::string>& notes);
void find_silent_systemd(const std::string& service,
                         const ServiceStatus& status,
                         std::vector<Fault>& faults);
void find_surplus_holders(const std::string& service,
                          const ServiceStatus& status,
                          std::vector<Fault>& faults);

std::vector<ListedObstacle> listed_obstacles(const ServiceStatuses& services);

}  // namespace memberd
