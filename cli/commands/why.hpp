// The command `why`: explains what happened to a member.
//
// The output begins with a summary: since when, the cause, the accusers, the impact and what to do
// next. A short timeline follows, or all evidence with --verbose.
#pragma once

#include <string>

#include "cli/commands/shown_event.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/table.hpp"

namespace memberd::ctl {

class Session;

// What the agent says about a member. Only `why` is required. If the agent no longer lists the
// member, run_why() adds the field `last_listed` to `why`: the member as it was when it ended.
struct Case {             // NOLINT(bugprone-exception-escape): moving a Document doesn't throw
    Document why;         // the answer of the op `why`
    MemberList overview;  // of the op `overview`
    ShownEvents history;
};

// Describes the latest incident (gossip/detection/incidents.hpp), and lists the earlier ones.
std::string why_text(const Case& about, bool is_verbose, WallTime now, const Look& look);

int run_why(Session& session);

}  // namespace memberd::ctl
