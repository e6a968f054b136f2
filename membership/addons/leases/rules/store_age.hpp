// When a lock that has never had a holder may be acquired. README.md, "A new lock", has the
// invariant; chaos/model/new_lock_model.cpp checks it with these functions.
//
// The age of a store is a time for which it has certainly lost no record.
#pragma once

#include <algorithm>
#include <chrono>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"

namespace memberd::failover {

// The age that a countdown of the store proves. The store rounds `remaining` down to whole seconds.
constexpr Duration age_of_countdown(std::chrono::seconds whole, std::chrono::seconds remaining) {
    return std::max(whole - remaining - std::chrono::seconds(1), std::chrono::seconds(0));
}

// When the TTL of each write that the store has lost is over. `now` must not precede the arrival of
// the reply that has the age.
constexpr Instant lost_writes_expire_at(Instant now, Duration age) {
    return now + kTakeoverDelay - std::min(age, kTakeoverDelay);
}

}  // namespace memberd::failover
