// The documents of /v1/services and /v1/ring: who serves what, which share of the keys each has,
// and which keys have moved away from the members that are dead.
//
// The owners before a death come from a ring that has the dead members added back, so no history is
// needed.
#pragma once

#include <cstdint>
#include <functional>

#include "membership/addons/status/snapshot.hpp"

namespace memberd {

// A dead instance's keys go to up to 160 owners, so the moves after the loss of a zone would take
// hundreds of megabytes. With more than `detail` dead members, `moved` has only each one's sum.
inline constexpr std::uint64_t kUsualDetail = 1000;

// Passes the map of each service to `take`, sorted by name. Only one service's ring and document
// are in memory at a time.
void describe_services(const Snapshot& snapshot,
                       const std::function<void(const Document&)>& take,
                       std::uint64_t detail = kUsualDetail);

// The answer of the op `ring`, and `moved`.
Document ring_overview_document(const Snapshot& snapshot, std::uint64_t detail = kUsualDetail);

}  // namespace memberd
