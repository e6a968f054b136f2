// The faults that follow from declarations and findings, apart from outages. Pure functions.
#pragma once

#include <string>
#include <vector>

#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/service_status.hpp"

namespace memberd {

// The members that declare something, and have left or are no longer listed.
std::vector<std::string> absent_members(const StatusSources& sources);

// Those of absent_members() that aren't in maintenance.
void find_absent_members(const StatusSources& sources, std::vector<Fault>& faults);

// What members have found on their own machines, such as a wrong service file.
void find_reported_faults(const StatusSources& sources, std::vector<Fault>& faults);

// Services that are served, but not by each member that declares them. Skips the cases that an
// entry of `faults` explains already, so call this after the other functions.
void find_missing_instances(const ServiceStatuses& services, std::vector<Fault>& faults);

}  // namespace memberd
