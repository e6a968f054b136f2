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

struct LostMembers {
    std::vector<std::string> names;  // as the operator has given them
    StoreProperties store;
    FindWitnessedLeases find_witnessed;
    AskForGrant ask;
    std::function<void(const std::string& sentence)> say;  // announces a wait
};

// Finds a lease whose holder is among the `lost` members. The operator's word replaces the fence,
// but not the proof that the lease has expired, because the holder may only be partitioned. So this
// waits as a candidate does: for silence and the grant of one witness, or for the longest TTL if no
// witness is left. `holders` must have polled `entries` last.
//
// Only the holder may be alive, as after a reboot that left it unable to run the service. Its own
// agent must then grant the takeover too, and the operator vouches that it has no disk mounted.
Result<LeaseMove> find_lost_lease(StoreClient& store,
                                  const Entries& entries,
                                  const Holders& holders,
                                  const LostMembers& lost,
                                  Duration timeout);

}  // namespace memberd::failover
