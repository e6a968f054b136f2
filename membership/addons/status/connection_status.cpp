#include "membership/addons/status/connection_status.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "detector/base/number.hpp"
#include "gossip/wire/link_tags.hpp"
#include "membership/addons/status/declarations.hpp"
#include "membership/config/words.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd {
namespace {

struct FailingConnections {
    std::set<std::string> sources;
    std::map<std::string, std::string> targets;  // names and addresses
    std::string next;
};

// The members that the reporter names, and that are still alive.
std::vector<std::string> unreached_by(const MemberInfo& reporter, const SharedMembers& members) {
    std::vector<std::string> names;
    const bool has_any = has_tag_prefix(reporter.tags, kBrokenLinkTag);
    for (std::size_t i = 1; has_any && i <= kBrokenLinksNamedMax; ++i) {
        const auto tag = reporter.tags.find(fmt::format("{}{}", kBrokenLinkTag, i));
        const auto member = tag == reporter.tags.end() ? members.end() : members.find(tag->second);
        if (member != members.end() && member->second.is_on_ring()) {
            names.push_back(member->first);
        }
    }
    return names;
}

// How many further members the reporter can't reach.
std::size_t unnamed_count(const MemberInfo& reporter) {
    std::size_t count = 0;
    if (const auto tag = reporter.tags.find(std::string(kBrokenLinkCountTag));
        tag != reporter.tags.end()) {
        count = leading_number<std::size_t>(tag->second).value_or(0);
    }
    return count - std::min(count, kBrokenLinksNamedMax);
}

}  // namespace

void find_broken_links(const StatusSources& sources, std::vector<Fault>& faults) {
    const std::string self = text_at(sources.info, "name");
    Fault fault;
    fault.title = "Links between members are broken";
    for (const auto& [name, member] : sources.members) {
        if (name == self || !member.is_on_ring()) {
            continue;
        }
        const std::vector<std::string> names = unreached_by(member, sources.all_members());
        if (names.empty()) {
            continue;
        }
        if (fault.members.empty()) {
            fault.next = fmt::format("on {}: memberctl ping {}", name, shell_word(names.front()));
        }
        if (fault.members.size() < kNamesInFault) {
            const std::size_t more = unnamed_count(member);
            fault.text += fmt::format("{} can't reach {}{}. ", name, few_of(names),
                                      more == 0 ? "" : fmt::format(", nor {} more", more));
        }
        fault.members.push_back(name);
    }
    if (fault.members.empty()) {
        return;
    }
    if (fault.members.size() > kNamesInFault) {
        fault.text += fmt::format("Broken links are also reported by {}. ",
                                  count_text(fault.members.size() - kNamesInFault, "other member"));
    }
    fault.text += "Both ends of each link are alive, so look at the network between them.";
    faults.push_back(std::move(fault));
}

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
