#include "cli/commands/ready.hpp"

#include <string>

#include <fmt/format.h>

#include "cli/commands/instance_state.hpp"
#include "cli/commands/maintenance.hpp"
#include "cli/commands/services.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"

namespace memberd::ctl {

int run_ready(Session& session) {
    if (const std::string& member = session.options().drain.member; !member.empty()) {
        const Result<Document> answer = request_uncordon(session, session.options().drain.service);
        return !answer ? session.fail(answer.error())
               : at(*answer, "ended").is_null()
                   ? session.refuse("no operator has drained it from another machine")
                   : session.print(*answer, fmt::format("{} on {} is no longer drained.\n",
                                                        printable(session.options().drain.service),
                                                        printable(member)));
    }
    const Result<Document> answer = change_state(session, {{"state", "ready"}});
    if (!answer) {
        return session.fail(answer.error());
    }
    std::string others;  // instances that still aren't ready, and why
    for (const Document& instance : array_at(*answer, "instances")) {
        if (const std::string state = text_at(instance, "state"); state != "ready") {
            const std::string reason =
                reason_of_instance(text_at(instance, "reason"), text_at(instance, "problem"));
            others +=
                fmt::format("{}{} is {}{}{}", others.empty() ? ", but " : ", ",
                            text_at(instance, "name"), state, reason.empty() ? "" : ": ", reason);
        }
    }
    return print_change(session, answer,
                        others.empty() ? "ready again" : "no longer drained" + others);
}

}  // namespace memberd::ctl
