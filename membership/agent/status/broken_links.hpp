// The fault for links that other members report as broken; see gossip/wire/link_tags.hpp.
#pragma once

#include <vector>

#include "membership/agent/status/fault.hpp"
#include "membership/agent/status/status.hpp"

namespace memberd {

// Adds at most one fault. This member's own links aren't in it: `info` has all of those.
void find_broken_links(const StatusSources& sources, std::vector<Fault>& faults);

}  // namespace memberd
