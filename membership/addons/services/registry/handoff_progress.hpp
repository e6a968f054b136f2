// Reads from the reports of local instances whether they have finished their handoffs, so that a
// member that leaves can wait for them: see departure.hpp.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "membership/member/core/core.hpp"

namespace memberd {

class HandoffProgress {
  public:
    // `core` must outlive this object.
    explicit HandoffProgress(AgentCore& core) : core_(core) {}

    // Updates AgentCore::unfinished_handoffs and `flushed_replicas`. Call this for each change of a
    // local instance.
    void on_instance_changed(const ServiceInstance& instance);

  private:
    AgentCore& core_;
    // For each instance that may still have keys: the last ring that it reported while it had a
    // weight. An idle report on that ring is stale, and doesn't prove that its handoff is done.
    std::map<std::string, std::uint32_t> rings_with_keys_;
};

}  // namespace memberd
