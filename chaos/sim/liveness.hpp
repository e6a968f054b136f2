// Checks that a cluster recovers after its faults have ended, and how soon. These are the liveness
// invariants.
//
// The caller has ended every fault among a set of members, the core. All other members are down or
// unreachable, and stay so. check_liveness() runs the cluster from then on and reports what did not
// happen in time:
//
// L1 Completeness: no core member shows a member outside the core as alive or suspect.
// L2 Convergence: all core members show the whole core as alive, none doubts itself, and their
//     digests don't stay different. In the end, each owns keys again, on every ring.
// L3 Programs on all machines then see the same members, services and owners.
// L5 Quiescence: nothing changes any more, no update waits to be sent, and the message rate is that
//     of an idle cluster.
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
    Duration converged{};  // limit for L1 and L2, after the end of the faults
    // Sent by one core member while nothing happens. Includes its regular attempts to reach absent
    // members.
    double idle_messages_per_second = 0;
};

// The limits for a cluster of which `core_count` members are left: those of GUARANTEES.md.
LivenessBudget liveness_budget(const Cluster& cluster, std::size_t core_count);

// Returns the first violation of each invariant, or nothing if all hold. All core members must be
// running. The exception is a member that has just ended because another core member has its name;
// it is left out. If a safety invariant breaks meanwhile, the run ends and that violation is
// returned.
std::vector<Violation> check_liveness(Cluster& cluster,
                                      std::span<const Member> core,
                                      const LivenessBudget& budget);

}  // namespace memberd::sim
