// What the history keeps of a ring event's ranges. event_fields.hpp has the keys.
#pragma once

#include <optional>
#include <vector>

#include "membership/ring/change.hpp"

namespace memberd {

struct MovedSummary {
    std::optional<double> share;          // of all keys; empty if the ranges were too many to list
    std::vector<RingTransfer> transfers;  // the largest; an empty name means no owner
};

}  // namespace memberd
