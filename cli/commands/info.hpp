// The command `info`.
#pragma once

#include <string>

#include "cli/terminal/document.hpp"
#include "cli/terminal/table.hpp"

namespace memberd::ctl {

class Session;

// One line for each fact. Facts that need attention are coloured.
std::string info_text(const Document& info, const Look& look);

// The agent's own faults, in sentences: a view that may be stale, or unsaved state. Empty: none.
std::string problem_of(const Document& info);
// Says these faults on stderr, because the answer may be wrong. Does nothing with --json.
void warn_of_problem(Session& session, const Document& info);

// Which of the agent's servers don't work, and why, in whole sentences. Empty if all do.
std::string missing_servers(const Document& info);

int run_info(Session& session);

}  // namespace memberd::ctl
