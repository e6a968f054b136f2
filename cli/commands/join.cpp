#include "cli/commands/join.hpp"

#include <string>
#include <vector>

#include <fmt/format.h>

#include "cli/commands/setup_start.hpp"
#include "cli/commands/slow_requests.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/config/words.hpp"

namespace memberd::ctl {
namespace {

int run_join_forget(Session& session) {
    const Result<Document> answer =
        session.change("join_forget", {{"addresses", session.options().join.addresses}},
                       Session::agent_itself, kSaveTakes);
    if (!answer) {
        return session.fail(answer.error());
    }
    return session.print(
        *answer,
        fmt::format("Took back {}.\n", printable(enumeration(session.options().join.addresses))));
}

}  // namespace

int run_join(Session& session) {
    if (session.options().join.take_back) {
        return run_join_forget(session);
    }
    const auto is_in = [&session](const Document& answer) {
        if (!true_at(answer, "joined")) {
            return std::string();
        }
        const auto info = session.ask_quietly("info", Document::value_t::object);
        return !info ? info.error().text : is_reached(*info) ? "" : unreached_sentence(*info);
    };
    const Result<Document> answer =
        session.change("join", {{"addresses", session.options().join.addresses}}, is_in, kJoinTakes,
                       kReachedWithin);
    if (!answer) {
        return session.fail(answer.error());
    }
    const std::vector<std::string> refused = texts_of(at(*answer, "refused"));
    if (true_at(*answer, "joined")) {
        std::string text =
            fmt::format("Joined; {} alive now.\n",
                        count_text(count_at(*answer, "members").value_or(0), "member"));
        for (const std::string& reason : refused) {
            text += wrapped(printable(reason), 0, session.console().look().columns) + '\n';
        }
        return session.print(*answer, text);
    }
    if (session.is_json()) {
        session.print(*answer, "");
    }
    return session.refuse(refused.empty()
                              ? "no member has answered in time, so nothing has changed"
                              : "no member has accepted this agent: " + enumeration(refused));
}

}  // namespace memberd::ctl
