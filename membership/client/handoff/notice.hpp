// What the handoff rules report for the log: each notice is a possible loss of data.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace memberd::handoff {

struct Notice {
    enum class Kind : std::uint8_t {
        DiscardedAll,
        DroppedOutgoing,
        AbandonedHeldKey,
        PeerTimedOut,
        SkippedFlush,
        StartedEmpty,
    };

    Kind kind;
    std::string peer = {};
};

using Notices = std::vector<Notice>;

}  // namespace memberd::handoff
