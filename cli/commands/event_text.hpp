// Puts an event into words, for `events` and `members --watch`. Pure functions.
#pragma once

#include <string>

#include "cli/commands/shown_event.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/table.hpp"

namespace memberd::ctl {

// Describes an event in one line without a newline, at most look.columns wide.
std::string event_line(const ShownEvent& event, const Look& look);

}  // namespace memberd::ctl
