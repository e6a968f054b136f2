// The command `members`: lists the members, those with problems first.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cli/terminal/document.hpp"
#include "cli/terminal/member_list.hpp"
#include "cli/terminal/options.hpp"
#include "cli/terminal/table.hpp"
#include "detector/base/result.hpp"

namespace memberd::ctl {

class Session;

// By member: its version of memberd, if that is known.
using Versions = std::map<std::string, Document>;

// True if the member passes the filters --state, --tag and --zone.
bool is_asked_for(const MemberInfo& member, const Options& options);
// The members that pass them, in the same order. O(members).
std::vector<const MemberInfo*> asked_for(const MemberList& members, const Options& options);

// The same members as JSON; with --watch, on one line.
std::string members_json(const MemberList& members,
                         const Options& options,
                         const Versions& versions);

// The cluster's faults, and the table of the members that pass the filters: suspect, dead,
// unhealthy, draining, ready, left; each group by name.
std::string members_text(const MemberList& members,
                         const Options& options,
                         WallTime now,
                         const Look& look,
                         const Document& status = Document(),
                         const Versions& versions = {});

// Empty without --wide.
Result<Versions> ask_for_versions(Session& session);

// The parts of the overview that `members` prints.
Result<MemberList> ask_for_members(Session& session);

Style style_of(const std::string& state);
// The address and zone of a member: "10.0.0.1:7747, zone a".
std::string place_of(const MemberInfo& member);

// Runs the command and returns its exit code. The other run_ functions do the same.
int run_members(Session& session);

}  // namespace memberd::ctl
