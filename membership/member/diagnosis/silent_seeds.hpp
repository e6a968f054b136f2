// Finds seeds that accept connections, but never answer. Small messages may pass where large ones
// get lost, or another program has that port.
#pragma once

#include <vector>

#include "gossip/wire/endpoint.hpp"
#include "membership/member/bootstrap/bootstrap.hpp"
#include "membership/member/core/core.hpp"

namespace memberd {

class SilentSeeds {
  public:
    // Periodically checks the connections of this machine, as long as no seed has answered. Sets
    // AgentCore::silent_seed. Call this once a second.
    void tick(AgentCore& core, const Bootstrap& bootstrap);

  private:
    Instant next_check_ = Instant::min();
    std::vector<Endpoint> connected_;  // at the last check
};

}  // namespace memberd
