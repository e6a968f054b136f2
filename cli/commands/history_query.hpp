// Asks the agent for its history of events.
#pragma once

#include <optional>

#include <nlohmann/json.hpp>

#include "cli/commands/shown_event.hpp"
#include "cli/terminal/document.hpp"
#include "detector/base/result.hpp"

namespace memberd::ctl {

class Session;

struct HistoryAnswer {
    ShownEvents events;
    // The time of the oldest event that the agent has. Nothing if it has none.
    std::optional<WallTime> begins;
};

// A starting agent answers with the events that it has read so far, so this first waits until the
// history is loaded. If the agent reads nothing for the time of --timeout, as when its disk hangs,
// this warns on stderr, and returns what the agent has. Errors as for Session::ask().
Result<HistoryAnswer> ask_for_history(Session& session,
                                      const Document& arguments = Document::object());

}  // namespace memberd::ctl
