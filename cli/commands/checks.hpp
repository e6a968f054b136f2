// `memberctl checks`: what the checks of this machine's services find, and why.
#pragma once

#include <string>
#include <vector>

#include "cli/terminal/document.hpp"
#include "cli/terminal/shown_instances.hpp"
#include "cli/terminal/table.hpp"

namespace memberd::ctl {

class Session;

// `reports` is the agent's answer to `checks`.
std::string checks_text(const Document& reports, const Look& look);

// A paragraph for the end of a page about a service: what its failing checks on this machine have
// printed, and where to read that of other machines. Empty if no check of `instances` fails.
std::string check_output_text(Session& session,
                              const std::string& service,
                              const std::string& self,
                              const std::vector<ShownInstance>& instances);

int run_checks(Session& session);

}  // namespace memberd::ctl
