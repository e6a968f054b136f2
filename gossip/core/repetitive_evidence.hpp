// The kinds of evidence that a member leaves out first when its answer is full (PROTOCOL.md,
// "Evidence"). The receiver needs the same rule to tell what such an answer may lack.
#pragma once

#include "gossip/core/flight_recorder.hpp"

namespace memberd {

// One suspicion can have dozens of entries of these kinds.
inline bool is_repetitive(EvidenceKind kind) {
    return kind == EvidenceKind::HelperAsked || kind == EvidenceKind::HelperNack ||
           kind == EvidenceKind::SuspectedBy;
}

}  // namespace memberd
