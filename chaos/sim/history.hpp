// What happened in a run, for tests and reports: who declared whom dead, whether that was right,
// and how much traffic there was.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "chaos/sim/packet.hpp"
#include "detector/base/time.hpp"

namespace memberd::sim {

// One observer declared one run of a member dead, or learned of it.
struct Death {
    Instant at;
    ProcessId observer = kNone;
    ProcessId victim = kNone;
    bool is_first_hand = false;      // the observer decided it alone, instead of being told
    bool is_of_present_run = false;  // the run that was declared dead had not ended
    bool is_false = false;           // the victim was healthy and the two could reach each other
    bool observer_is_healthy = false;
    bool is_of_slow_member = false;  // as `is_false`, but the victim was short of CPU time
};

struct History {
    std::vector<Death> deaths;
    std::uint64_t messages = 0;  // sent by engines
    std::uint64_t bytes = 0;
    std::uint64_t events = 0;      // calls that delivered a message or fired a deadline
    std::uint64_t deliveries = 0;  // messages among these events
    std::uint64_t changes = 0;
    std::uint64_t suspicions = 0;  // changes to suspect
    std::uint64_t returns = 0;     // changes from dead to alive
    std::uint64_t links_called_broken = 0;
    std::uint64_t needless_returns = 0;  // see return_checker.hpp

    // False positives: at all observers, and at healthy ones only.
    [[nodiscard]] std::uint64_t false_deaths() const;
    [[nodiscard]] std::uint64_t false_deaths_at_healthy() const;
    // Deaths of members that ran and could be reached, but were too slow to count as healthy.
    [[nodiscard]] std::uint64_t deaths_of_slow_members() const;
};

// A hash of everything that happened in a run, in order. The same seed must give the same hash with
// every compiler and build type.
class TraceHash {
  public:
    void add(std::uint64_t word) { state_ = mix64(state_ ^ word); }

    void add(Instant at) { add(static_cast<std::uint64_t>(at.time_since_epoch().count())); }

    void add(Bytes bytes);

    [[nodiscard]] std::uint64_t value() const { return state_; }

  private:
    std::uint64_t state_ = 0;
};

}  // namespace memberd::sim
