// Translates between the handoff rules and the agent: what the rules read from its view, and the
// tags and texts that an instance publishes for them.
#pragma once

#include <map>
#include <string>

#include "membership/client/handoff/quorum.hpp"
#include "membership/client/handoff/service_view.hpp"
#include "membership/view.hpp"

namespace memberd {

handoff::WireState wire_state_of(const ServiceInstance& instance);
std::map<std::string, std::string> tags_of(const handoff::WireState& wire);

// Fills in what only a guarded instance reads.
void add_silence(const View& cluster, const std::string& service, handoff::ServiceView& view);

// The instance's problem, with its remedy. Empty if it doesn't wait.
std::string text_of(const handoff::Wait& wait);

}  // namespace memberd
