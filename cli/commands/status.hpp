// `memberctl` without a command: what is wrong now, the worst first, and what runs where. The agent
// finds that out (membership/addons/status/); this prints it.
#pragma once

#include <string>

#include "cli/terminal/document.hpp"
#include "cli/terminal/table.hpp"

namespace memberd::ctl {

class Session;

// `status` is the document of LOCAL_API.md.
std::string status_text(const Document& status, const Look& look);

// The part of status_text() about the cluster's health, which `members` prints too.
std::string headline_text(const Document& status, const Look& look);

// Returns the exit code that monitoring scripts expect: 0 well, 1 warning, 2 outage, 3 this machine
// can't tell. Prints the first steps if this machine has no cluster yet.
int run_status(Session& session);

}  // namespace memberd::ctl
