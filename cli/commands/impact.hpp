// What the loss of a member has cost: the keys that moved, and the services that are gone.
#pragma once

#include <string>
#include <vector>

#include "cli/commands/shown_event.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/format.hpp"

namespace memberd::ctl {

// One sentence for each service that the member offered before it was lost, or one about the
// cluster's ring if it offered none. Empty if nothing is known. `present` is today's list, and
// `history` has the agent's past events. `trouble` is when the loss began.
std::vector<std::string> impact_of(const std::string& name,
                                   const MemberList& present,
                                   const ShownEvents& history,
                                   WallTime trouble);

// A sentence on the keys that weight rebalancing has moved to or from the member. Empty: none.
std::string evened_text(const std::string& name, const ShownEvents& history);

}  // namespace memberd::ctl
