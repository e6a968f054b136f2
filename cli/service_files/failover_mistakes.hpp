// The failover settings that can't work together, in one service file or in several.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cli/service_files/service_file.hpp"

namespace memberd::services {

// As a sentence without a full stop. Empty: there is none.
std::string mistake_in_failover(const ServiceFile& file);

// Moves all files that have `active` and share a unit to `wrong`: each lease would stop the unit
// under the other. None of them wins, so whichever is in effect already stays so.
// `units_of` returns the names to compare. Only systemd knows a unit's aliases and parts.
void refuse_shared_units(
    ServiceFolder& folder,
    const std::function<std::vector<std::string>(const ServiceFile&)>& units_of);

}  // namespace memberd::services
