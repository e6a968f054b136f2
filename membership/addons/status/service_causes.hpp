// Puts into words why and where a service fails. Pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/service_status.hpp"

namespace memberd {

// "exit code 3, 7 times, on ash and cedar", or "its check fails on elm and fir: exit code 1".
std::string cause_text(std::string_view reason,
                       std::uint64_t count,
                       const std::vector<std::string>& members);

// One for each reason, with the members that have it. The most common reason comes first.
std::vector<std::string> causes_of_unhealthy(const std::vector<ServiceStatus::Trouble>& troubles);

// Adds a warning for each member that has failed to unmount the service's disk.
void add_mounted_disks(const std::string& service,
                       const ServiceStatus& status,
                       std::vector<Fault>& faults);

}  // namespace memberd
