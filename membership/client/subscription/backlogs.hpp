// What a callback of the application has yet to see. ClusterCore::mutex protects a backlog.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "membership/follow.hpp"
#include "membership/service_table.hpp"

namespace memberd {

// What decides which keys of a service this process has, at one moment.
struct Ownership {
    ServiceTable table;
    std::set<std::string> mine;      // the instances of this process
    std::uint64_t return_count = 0;  // changes if the peers may have declared this member dead
    std::uint64_t gap_count = 0;     // changes if rings are missing before this one
};

// For subscribe_moves() and subscribe_ring(). It skips no ring silently, because keys may leave
// with one ring and return with the next.
class RingBacklog {
  public:
    static constexpr std::size_t kRingsMax = 64;

    // Ignores what is no news to the callback.
    void offer(const Ownership& present);
    std::vector<Ownership> take();

    // If so, the backlog keeps only the latest ring.
    [[nodiscard]] bool is_behind() const { return is_behind_; }

  private:
    std::vector<Ownership> waiting_;
    std::optional<Ownership> latest_;
    std::uint64_t overflow_count_ = 0;
    bool is_behind_ = false;
};

// For subscribe_events(). If the callback is too slow, `resynced` replaces its events.
class EventBacklog {
  public:
    void add(const Batch& news);
    // Appends an event for the present problem if the agent's events don't say it, as when the
    // agent is silent. `seq` is that of the view.
    void add_problem(const Problem& present, std::uint64_t seq);
    Batch take();

  private:
    Batch waiting_{.resynced = true, .events = {}};
    Problem told_;
};

}  // namespace memberd
