#include "cli/commands/why.hpp"

#include <algorithm>

#include "cli/commands/former_member.hpp"
#include "cli/commands/history_query.hpp"
#include "cli/commands/info.hpp"
#include "cli/commands/members.hpp"
#include "cli/commands/why_service.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"

namespace memberd::ctl {
namespace {

using namespace std::chrono_literals;

// The agent waits up to 1 s for other members. Allow a little more.
constexpr Duration kOthersTake = 1500ms;

bool is_known_service(const Case& about, const std::string& name) {
    const StatusReport status = read_status(at(about.overview.rest(), "status"));
    return std::ranges::contains(status.services, name, &ListedService::service) ||
           !terms_of(name, about.history).empty();
}

}  // namespace

int run_why(Session& session) {
    const Options& options = session.options();
    if (!options.why.service.empty()) {
        return run_why_service(session, options.why.service);
    }
    Case about;
    const Result<Document> why =
        session.ask("why", Document::value_t::object, {{"name", options.why.member}}, kOthersTake);
    if (!why && why.error().code != ErrorCode::NotFound) {
        return session.fail(why.error());
    }
    about.why = why ? *why
                    : Document{{"name", options.why.member},
                               {"state", nullptr},
                               {"evidence", Document::array()}};
    const bool is_listed = !text_at(about.why, "state").empty();
    if (!session.is_json() || !why) {
        // Only the impact of a loss needs the instances, and only an unknown name the status.
        auto overview = session.listed_overview(
            text_at(about.why, "state") == "alive"
                ? Document{{"omit", Document::array({"status", "services"})}}
                : Document{{"detail", 0}});
        if (!overview) {
            return session.fail(overview.error());
        }
        about.overview = *std::move(overview);
        warn_of_problem(session, at(about.overview.rest(), "info"));
    }
    if (!session.is_json() || !is_listed) {
        auto history = ask_for_history(session);
        if (!history) {
            return session.fail(history.error());
        }
        about.history = std::move(history->events);
    }
    if (const Document former =
            is_listed ? Document() : former_member(options.why.member, about.history);
        !former.is_null()) {
        about.why["name"] = text_at(former, "name");
        about.why["last_listed"] = former;
    } else if (!why) {
        return is_known_service(about, options.why.member)
                   ? run_why_service(session, options.why.member)
                   : session.fail(why.error());
    }
    return session.print(
        about.why, why_text(about, options.why.verbose, os_wall_time(), session.console().look()));
}

}  // namespace memberd::ctl
