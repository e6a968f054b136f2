// Tells the engine which members offer the services that programs on this machine use, so that it
// probes its links to them. A machine whose programs use no service sends no such probe.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "membership/member/core/core.hpp"

namespace memberd {

class UsedPeers {
  public:
    // A service counts as used for this long after a query: Consul's long polls take up to 10 min.
    static constexpr Duration kUseLasts = std::chrono::minutes(12);

    // `core` must outlive this object.
    explicit UsedPeers(AgentCore& core) : core_(core) {}

    // Call this once a second. O(instances) if the view or the used services have changed.
    void tick();

  private:
    AgentCore& core_;
    std::map<std::string, Instant, std::less<>> used_at_;  // by service
    std::uint64_t seq_ = 0;                                // of the view at the last scan
    Instant next_scan_ = Instant::min();
};

}  // namespace memberd
