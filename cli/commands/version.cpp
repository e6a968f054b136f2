#include "cli/commands/version.hpp"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/config/version.hpp"
#include "membership/local_api/print_json.hpp"

namespace memberd::ctl {

std::string versions_text(const Document& versions) {
    std::vector<std::string> parts;
    if (versions.is_object()) {
        for (const auto& [key, value] : versions.items()) {
            std::string name = key;
            std::ranges::replace(name, '_', ' ');
            parts.push_back(name + ' ' +
                            (value.is_string() ? value.get<std::string>() : compact_json(value)));
        }
    }
    return joined_text(parts, ", ");
}

std::string version_text(const Document& agent) {
    const std::string theirs = versions_text(agent);
    return fmt::format("memberctl {}\nagent: {}\n", kProgramVersion,
                       theirs.empty() ? "no answer" : printable(theirs));
}

Document version_document(const Document& agent) {
    return Document{{"memberctl", kProgramVersion}, {"agent", agent}};
}

// Succeeds even without an agent, because the version of memberctl is known.
int run_version(Session& session) {
    const Result<Document> agent = session.ask("version", Document::value_t::object);
    const Document known = agent ? *agent : Document();
    return session.print(version_document(known), version_text(known));
}

}  // namespace memberd::ctl
