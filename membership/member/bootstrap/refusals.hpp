// Decides whether a new agent must exit because its seeds refuse it.
//
// A newly started agent exits if all seeds refuse it, or if one seed says that the agent's name is
// taken, because retrying won't help. An agent that has run for longer keeps running.
#pragma once

#include <span>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/core/output.hpp"
#include "gossip/wire/endpoint.hpp"

namespace memberd {

class Refusals {
  public:
    explicit Refusals(Instant started) : started_(started) {}

    // `refusal` is a notice of the kind JoinRefused. `seeds` has the addresses of each seed. All
    // members may use the same list of seeds, so `self` may be among them. Returns true if the
    // agent must give up, unless it has joined already.
    [[nodiscard]] bool detect_final_refusal(Instant now,
                                            const Notice& refusal,
                                            std::span<const std::vector<Endpoint>> seeds,
                                            const Endpoint& self);

  private:
    Instant started_;
    std::vector<Endpoint> refused_by_;
};

}  // namespace memberd
