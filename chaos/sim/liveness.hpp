// Checks that a cluster recovers after its faults have ended, and how soon. These are the liveness
// invariants.
//
// The caller has ended every fault among a set of members, the core. All other members are down or
// unreachable, and stay so. check_liveness() runs the cluster from then on and reports what did not
// happen in time:
//
// L1 Completeness: no core member shows a member outside the core as alive or suspect.
// L2 Convergence: all core members show the whole core as alive, have equal digests of their views
//     and rings, and none doubts itself.
// L4 Refutation wins: no core member is shown as suspect or dead for long.
// L5 Quiescence: later, nothing changes any more, no update waits to be sent, and the message rate
//     is that of an idle cluster.
//
// Thread rule: one thread. Complexity: O(core) for each check while all is well, otherwise
// O(core^2).
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "chaos/sim/cluster.hpp"

namespace memberd::sim {

struct LivenessBudget {
    Duration complete{};   // limit for L1, after the end of the faults
    Duration converged{};  // limit for L2
    Duration settled{};    // L4 applies from here on
    // Sent by one core member while nothing happens. Includes its regular attempts to reach absent
    // members.
    double idle_messages_per_second = 0;
};

// Faults that delay messages outlast their end: the members' timeouts stay stretched for a while,
// and old accusations are still on their way. The limits are then those that hold under load.
enum class Aftermath : std::uint8_t {
    None,
    Load
};

// The limits for a cluster of which `core_count` members are left. A single survivor first suspects
// itself; the more others there were, the longer.
LivenessBudget liveness_budget(const ClusterOptions& options,
                               std::size_t core_count,
                               Aftermath aftermath = Aftermath::None);

// Returns the first violation of each invariant, or nothing if all hold. All core members must be
// running. The exception is a member that has just ended because another core member has its name;
// it is left out. If a safety invariant breaks meanwhile, the run ends and that violation is
// returned.
std::vector<Violation> check_liveness(Cluster& cluster,
                                      std::span<const Member> core,
                                      const LivenessBudget& budget);

}  // namespace memberd::sim
