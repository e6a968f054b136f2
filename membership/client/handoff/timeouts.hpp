// The timeouts of the handoff protocol. The default of `limit` is in KeepOptions, and
// python/memberd/handoff/state.py has the same values.
#pragma once

#include <chrono>

#include "membership/keeping.hpp"

namespace memberd::handoff {

using Time = std::chrono::steady_clock::time_point;
using Milliseconds = std::chrono::milliseconds;

// How long the peers wait for an idle instance to answer a new round.
constexpr Milliseconds kAnswerTimeout{3000};
// An idle instance that stalls this long assumes that its peers may have timed it out.
constexpr Milliseconds kStallMin = kAnswerTimeout - Milliseconds(500);
// An instance's time limit is at least this, because the instance advances only twice a second.
constexpr Milliseconds kOwnLimitMin{1000};
// The peers wait this much longer than an instance's time limit, so that an instance whose callback
// hangs can announce that before they time it out.
constexpr Milliseconds kLimitMargin{2000};
// 49 days: the longest limit that a report can carry.
constexpr Milliseconds kLimitMax{4'294'967'100};
// How long the old owner waits for running requests. Then it hands off the keys that aren't held.
constexpr Milliseconds kDrainGrace{200};
// How long an agent that has returned may need to find the other members.
constexpr Milliseconds kRejoinTimeout{5000};
// How long instances wait for the other side of a likely network partition.
constexpr Milliseconds kPartitionTimeout{60'000};
// How long a replica remembers the latest write of a key. The owner remembers it twice as long.
constexpr Milliseconds kWriteMemory{60'000};

}  // namespace memberd::handoff
