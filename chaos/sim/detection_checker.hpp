// Load and faults may slow failure detection, but not stop it: invariant I17.
//
// A process that has ended or is paused must be shown as gone within 30 s (longer with the profile
// `wan`) by every process that could detect it for all that time. A process can if it is part of a
// working majority: with itself, more than half of the members that it shows as alive, and at least
// two. All of these, and their links to it, may be slow, but only tolerably (world_health.cpp).
//
// Thread rule: one thread. Complexity: O(processes) for a poll, and for each silent process that is
// still shown as alive.
#pragma once

#include <functional>
#include <vector>

#include "chaos/sim/engine_call.hpp"
#include "detector/timing.hpp"

namespace memberd::sim {

// A plan may give members fewer subjects than the profiles do. Gossip among n members then needs
// more hops, and a doubtful death may wait for 3 P at each. Zero for the profiles.
Duration time_for_extra_hops(const Timing& timing, std::size_t n);

class DetectionChecker {
  public:
    explicit DetectionChecker(const Timing& timing);

    // What holds for one process at present.
    struct Situation {
        bool is_silent = false;   // it has ended, or is paused
        bool can_detect = false;  // it is part of a working majority
    };

    // Whether the observer shows the member's latest run as live.
    using ShowsLive = std::function<bool(ProcessId observer, ProcessId member)>;

    // `all` has one entry for each process.
    void poll(Instant now,
              const std::vector<Situation>& all,
              const ShowsLive& shows_live,
              Violations& violations);

  private:
    struct History {
        Instant silent_since = kNever;
        Instant detects_since = kNever;
        // By observer, while the process is silent. A delayed message may first tell of it then.
        std::vector<Instant> shown_since;
        Instant next_look = Instant::min();
    };

    const Timing timing_;
    std::vector<History> processes_;
};

}  // namespace memberd::sim
