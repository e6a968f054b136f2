#include "cli/commands/tags.hpp"

#include <utility>

#include "cli/commands/slow_requests.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"

namespace memberd::ctl {
namespace {

int tags_answered(Session& session, const Result<Document>& answer) {
    if (!answer) {
        return session.fail(answer.error());
    }
    return session.print(*answer, tags_answer_text(*answer, session.console().look()));
}

}  // namespace

std::string tags_answer_text(const Document& answer, const Look& look) {
    const std::string tags = tags_text(read_member(answer).tags);
    return wrapped(printable(tags.empty() ? "no tags" : "tags: " + tags), 0, look.columns) + '\n';
}

int run_tags_set(Session& session) {
    Document tags = Document::object();
    for (const auto& [key, value] : session.options().tags.new_tags) {
        tags[key] = value;
    }
    return tags_answered(session, session.change("tags_set", {{"tags", std::move(tags)}},
                                                 Session::agent_itself, kSaveTakes));
}

int run_tags_unset(Session& session) {
    return tags_answered(session,
                         session.change("tags_unset", {{"keys", session.options().tags.keys}},
                                        Session::agent_itself, kSaveTakes));
}

int run_tags_reset(Session& session) {
    return tags_answered(session,
                         session.change("tags_reset", {{"keys", session.options().tags.keys}},
                                        Session::agent_itself, kSaveTakes));
}

}  // namespace memberd::ctl
