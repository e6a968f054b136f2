#include "membership/agent/status/broken_links.hpp"

#include <algorithm>
#include <charconv>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/link_tags.hpp"
#include "membership/config/words.hpp"

namespace memberd {
namespace {

// The members that the reporter names, and that are still alive.
std::vector<std::string> unreached_by(const MemberInfo& reporter, const Members& members) {
    std::vector<std::string> names;
    for (std::size_t i = 1; i <= kBrokenLinksNamedMax; ++i) {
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
        std::from_chars(tag->second.data(), tag->second.data() + tag->second.size(), count);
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
        const std::vector<std::string> names = unreached_by(member, sources.members);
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
        fault.text += "Further members report broken links. ";
    }
    fault.text += "Both ends of each link are alive, so look at the network between them.";
    faults.push_back(std::move(fault));
}

}  // namespace memberd
