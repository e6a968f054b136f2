#include "cli/commands/members_watch.hpp"

#include <chrono>
#include <string>

#include "cli/commands/event_text.hpp"
#include "cli/commands/events.hpp"
#include "cli/commands/follower.hpp"
#include "cli/commands/info.hpp"
#include "cli/commands/members.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/session.hpp"
#include "membership/member_info.hpp"

namespace memberd::ctl {
namespace {

using std::chrono::milliseconds;

// The table is redrawn this often, because the columns FOR, PHI and RTT change without events.
constexpr milliseconds kRedraw{1000};

// Prints one line for each change. For `members --watch` without a terminal.
void print_changes(const Batch& batch, Session& session) {
    Options any_state = session.options();
    any_state.members.states.clear();  // Also show members that leave the wanted state.
    for (const Event& event : batch.events) {
        if (event.member && is_asked_for(*event.member, any_state)) {
            session.console().print(event_line(ShownEvent(event), session.console().look()) + '\n');
        }
    }
}

// Prints what has changed, for `members --watch`.
Status show(const Batch& batch, const Progress& progress, Session& session) {
    Console& console = session.console();
    const bool redraws = console.is_terminal() && !session.is_json();
    const bool lines = !redraws && !session.is_json() && !progress.first && !progress.gap;
    if (lines) {
        print_changes(batch, session);
        return Status();
    }
    const Result<MemberList> overview = ask_for_members(session);
    const Result<Versions> versions = overview ? ask_for_versions(session) : overview.error();
    if (!versions) {
        // The agent may be restarting; the follower waits for it.
        return versions.error().code == ErrorCode::Unavailable ? Status() : versions.error();
    }
    if (session.is_json()) {
        console.print(members_json(*overview, session.options(), *versions));
        return Status();
    }
    const std::string text =
        members_text(*overview, session.options(), os_wall_time(), console.look(),
                     at(overview->rest(), "status"), *versions);
    if (redraws) {
        console.redraw(text);
    } else {
        console.print(text);
    }
    return Status();
}

}  // namespace

int run_members_watch(Session& session) {
    Follower follower(session);
    if (const Status begun = follower.begin(); !begun) {
        return session.fail(begun.error());
    }
    const bool redraws = session.console().is_terminal() && !session.is_json();
    if (redraws) {
        session.console().print("\x1b[2J");
    }
    GapFinder gap_finder;
    while (true) {
        Batch batch;
        const Outcome outcome = follower.next(kRedraw, batch);
        const bool wants_redraw = redraws && !follower.waits_for_agent();
        if (outcome == Outcome::Changed || (outcome == Outcome::Quiet && wants_redraw)) {
            const Progress progress = gap_finder.on_batch(batch, follower.view());
            if (const Status shown = show(batch, progress, session); !shown) {
                return session.fail(shown.error());
            }
        } else if (outcome != Outcome::Quiet) {
            return follower.exit_code(outcome);
        }
    }
}

}  // namespace memberd::ctl
