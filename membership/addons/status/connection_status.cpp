#include "membership/addons/status/connection_status.hpp"

#include <map>
#include <set>

#include <fmt/format.h>

#include "membership/config/words.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd {
namespace {

struct FailingConnections {
    std::set<std::string> sources;
    std::map<std::string, std::string> targets;  // names and addresses
    std::string next;
};

}  // namespace

void find_failing_connections(const StatusSources& sources, std::vector<Fault>& faults) {
    std::map<std::string, FailingConnections> by_error;
    for (const auto& [name, member] : sources.members) {
        if (!member.is_on_ring()) {
            continue;
        }
        for (const MemberFinding& found : findings_in_tags(member.tags)) {
            const MemberInfo* const target = sources.all_members().get(found.subject);
            if (found.kind == finding::kNoConnection && target != nullptr && target->is_on_ring()) {
                FailingConnections& failing = by_error[found.detail];
                failing.sources.insert(name);
                failing.targets.emplace(found.subject, target->address);
                failing.next =
                    fmt::format("on {}: memberctl ping {}", name, shell_word(found.subject));
            }
        }
    }
    for (const auto& [error, failing] : by_error) {
        Fault fault{FaultLevel::Warning, "", failing.next};
        std::vector<std::string> places;
        for (const auto& [name, address] : failing.targets) {
            fault.members.push_back(name);
            places.push_back(fmt::format("{} at {}", name, address));
        }
        fault.title =
            fmt::format("New connections to {} fail", few_of(fault.members, kNamesInFault));
        fault.text = fmt::format(
            "New connections to {} fail from {}: {}. Established ones still work, so repair this "
            "before any agent restarts.",
            few_of(places, kNamesInFault),
            few_of({failing.sources.begin(), failing.sources.end()}, kNamesInFault), error);
        faults.push_back(std::move(fault));
    }
}

void note_connect_errors(const StatusSources& sources, std::vector<std::string>& notes) {
    const Document& errors = at(sources.info, "connect_errors");
    if (errors.empty()) {
        return;
    }
    std::map<std::string, std::vector<std::string>> by_error;
    for (const auto& [name, member] : sources.members) {
        if (member.state == MemberState::Suspect || member.state == MemberState::Dead ||
            member.has_broken_link) {
            by_error[text_at(errors, member.address)].push_back(name);
        }
    }
    for (const std::string& address : texts_of(at(sources.info, "not_returned"))) {
        by_error[text_at(errors, address)].push_back(address);
    }
    by_error.erase("");
    for (const auto& [error, names] : by_error) {
        notes.push_back(fmt::format("Connections from {} to {} fail: {}.",
                                    text_at(sources.info, "name"), few_of(names, kNamesInFault),
                                    error));
    }
}

}  // namespace memberd
