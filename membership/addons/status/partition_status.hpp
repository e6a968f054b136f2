// What the status says about a partition that the member list doesn't show: lost members, and seeds
// that have never answered (PARTITIONS.md). Pure functions.
#pragma once

#include <string>
#include <vector>

#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/status.hpp"
#include "membership/document.hpp"

namespace memberd {

void find_partition_faults(const StatusSources& sources, std::vector<Fault>& faults);

// Adds the signs of a partition that are no fault of their own.
void note_partition_signs(const Document& info, std::vector<std::string>& notes);

// Adds a note for each service of work items on two machines: only one of them can go on alone.
void note_pairs_of_voters(const StatusSources& sources, std::vector<std::string>& notes);

}  // namespace memberd
