// Headers of programs may declare what they only refer to.
namespace memberd {
class Cluster;
}

#include <membership/cluster.hpp>

bool membership_cluster() {
    auto cluster = memberd::connect("/nonexistent", std::chrono::milliseconds(0));
    const auto web = cluster.service("web");
    web.on_moved([](const memberd::Move& move) { static_cast<void>(move.is_mine); });
    return !web.pick() && !web.pick(memberd::By::RoundRobin) && !web.owner("user:4711") &&
           web.owners("k", 2).empty() && web.instances().empty() && !cluster.is_current();
}
