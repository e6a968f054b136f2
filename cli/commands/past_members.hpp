// Rebuilds the member list of a past moment from the agent's history of events.
#pragma once

#include <cstddef>
#include <optional>

#include "cli/commands/shown_event.hpp"
#include "membership/view.hpp"

namespace memberd::ctl {

struct PastMembers {
    Members before;
    Members after;
};

// The members just before and just after the event `history[index]`. Deaths within seconds of that
// event count as part of it, because one fault that takes several members is declared in steps.
// `present` is today's list. Nothing if the history no longer shows what each member was then.
std::optional<PastMembers> members_around(const ShownEvents& history,
                                          std::size_t index,
                                          const Members& present);

// The index of the first event of the agent's run that has recorded `history[index]`, if the
// history reaches back that far.
std::optional<std::size_t> start_of_run(const ShownEvents& history, std::size_t index);

}  // namespace memberd::ctl
