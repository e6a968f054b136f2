// Finds out from the agent's history how a member ended that the agent no longer lists. The cluster
// forgets an ephemeral member seconds after its shutdown, long before an operator asks about it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cli/commands/shown_event.hpp"
#include "cli/terminal/document.hpp"

namespace memberd::ctl {

// The member's document from the event of its last death or leave. Null if `history` has no such
// event, or shows the member alive after it. Ignores the letter case of `name`, as the agent does.
Document former_member(const std::string& name, const ShownEvents& history);

struct PastDeath {
    WallTime at = {};
    std::string cause = {};  // as in a member; may be empty
    std::optional<WallTime> returned_at =
        {};                        // empty unless the agent has seen both death and return
    bool is_before_start = false;  // `at` is only when the starting agent learned of the death
};

// The member's deaths in `history`, oldest first. Unlike the evidence, the history is saved.
std::vector<PastDeath> deaths_of(const std::string& name, const ShownEvents& history);

// `why` is the answer of that op, plus the result of former_member() as `last_listed`, if any.

// The state in which the member is listed, or was listed last. Empty if that is unknown.
std::string last_state(const Document& why);

// A line that says that the member is ephemeral or no longer listed. Empty if it is neither.
std::string listing_text(const Document& why, const MemberInfo& member);

// A line that says that a former ephemeral member's later life may be missing from the history.
std::string pruning_text(const Document& why, const ShownEvents& history);

}  // namespace memberd::ctl
