// `memberctl move --lost`: when an operator may release the lease of a holder that is gone.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "membership/addons/failover/lease_client/switchover.hpp"

namespace memberd::failover {

// Asks the agent of a member for a takeover grant for this revision of a lease. Nothing: that agent
// doesn't answer.
using AskForGrant = std::function<Result<std::optional<bool>>(
    const std::string& member, const std::string& lease, std::uint64_t revision)>;

// Finds a lease whose holder is among the `lost` members. The operator's word replaces the fence,
// but not the proof that the lease has expired, because the holder may only be partitioned. So this
// waits as a candidate does: for silence, and then for the grant of one witness, unless all of them
// are lost too. `holders` must have polled `entries` last.
Result<LeaseMove> find_lost_lease(StoreClient& store,
                                  const Entries& entries,
                                  const Holders& holders,
                                  const std::vector<std::string>& lost,
                                  const AskForGrant& ask,
                                  Duration timeout);

}  // namespace memberd::failover
