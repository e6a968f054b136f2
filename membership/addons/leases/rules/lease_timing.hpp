// The times of the lease protocol; README.md says why they keep the invariant. The holder's limits
// count from the start of the TTL: when it sent its latest successful write, or when it asked for
// extensions that all its witnesses gave.
#pragma once

#include <chrono>
#include <optional>

#include "detector/base/time.hpp"

namespace memberd::failover {

inline constexpr Duration kLeaseTtl = std::chrono::seconds(5);
// Between two renewals by the holder, and between two of its requests for extensions.
inline constexpr Duration kRenewInterval = std::chrono::milliseconds(500);
// Counted from the TTL's start: the holder starts its command only within kStartWithin, and asks it
// to stop at kStopAfter. The watchdog kills it at kKillAfter, before a candidate may take over.
inline constexpr Duration kStartWithin = std::chrono::seconds(2);
inline constexpr Duration kStopAfter = std::chrono::seconds(4);
inline constexpr Duration kKillAfter = std::chrono::milliseconds(4600);

// etcd gets this long for an answer: short enough to ask three endpoints before a holder must stop,
// if the first two are frozen. A slower write needs a second request, and soon outlasts
// kStartWithin.
inline constexpr std::chrono::milliseconds kStoreAnswerLimit{700};

// Candidates and witnesses wait 10 % longer than the holder's TTL, because clock rates differ.
constexpr Duration takeover_delay(Duration ttl) {
    return ttl * 11 / 10;
}

// A candidate waits this long after the holder's last write, and a witness refuses takeover grants
// for this long after an extension. By then the holder's watchdog has killed the command.
inline constexpr Duration kTakeoverDelay = takeover_delay(kLeaseTtl);

// The stop, kill and takeover times of a fast lease, counted from its last quorum of extensions.
inline constexpr Duration kFastStopAfter = std::chrono::milliseconds(1500);
inline constexpr Duration kFastKillAfter = std::chrono::milliseconds(1700);
inline constexpr Duration kFastTakeoverDelay = std::chrono::seconds(2);
static_assert(takeover_delay(kFastKillAfter) <= kFastTakeoverDelay);
inline constexpr Duration kFastAskInterval = std::chrono::milliseconds(200);
// A holder whose quorum of extensions is older starts no command, and turns fast takeover off.
inline constexpr Duration kFastQuorumFresh = std::chrono::milliseconds(600);
// A candidate asks for fast grants once the holder hasn't renewed the lease for this long.
inline constexpr Duration kFastAskAfter = std::chrono::milliseconds(800);
// A candidate uses a fast grant only for this long: the witness may restart, and forget the grant.
inline constexpr Duration kFastGrantTtl = std::chrono::seconds(1);

// An agent waits this long for the answer of a witness on another machine.
inline constexpr Duration kWitnessTimeout = std::chrono::seconds(1);
// A witness lists a candidate for this long after its latest request.
inline constexpr Duration kCandidateTtl = std::chrono::seconds(10);
// A witness refuses extensions for this long after `memberctl move` has forbidden them.
inline constexpr Duration kForbidTtl = std::chrono::seconds(10);
// A holder that exits tries for this long to write `free`.
inline constexpr Duration kReleaseTimeout = std::chrono::seconds(2);
// A candidate with a shorter `--wait` still gives the store this long to answer.
inline constexpr Duration kStoreWaitMin = std::chrono::seconds(2);

constexpr Duration extra_store_wait(const std::optional<Duration>& wait) {
    return wait && *wait < kStoreWaitMin ? kStoreWaitMin - *wait : Duration::zero();
}

}  // namespace memberd::failover
