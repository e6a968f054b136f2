#include "membership/addons/status/gossip_status.hpp"

#include <set>
#include <utility>

#include <fmt/format.h>

#include "membership/config/words.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd {
namespace {

Fault discards_fault(const std::string& self, const Document& peers) {
    Fault fault;
    std::vector<std::string> senders;
    for (const Document& peer : peers) {
        fault.members.push_back(text_at(peer, "peer"));
        senders.push_back(fmt::format("{} at {}", fault.members.back(), text_at(peer, "address")));
    }
    fault.text = fmt::format(
        "{0} discards malformed messages from {1}. So {0} may miss members and services.", self,
        few_of(senders, kNamesInFault));
    fault.next = fmt::format("on {}: memberctl version", fault.members.front());
    return fault;
}

Fault unsynced_fault(const std::string& self, const Document& records) {
    std::set<std::string> peers;
    std::set<std::string> subjects;
    for (const Document& record : records) {
        peers.insert(text_at(record, "peer"));
        const std::string member = text_at(record, "member");
        subjects.insert(member.empty() ? fmt::format("a member that {} lacks", self) : member);
    }
    Fault fault;
    fault.members = {peers.begin(), peers.end()};
    fault.text = fmt::format(
        "{} disagrees with {} about {}: a minute of syncs hasn't repaired that. Their programs may "
        "see different members, services and owners.",
        self, few_of(fault.members, kNamesInFault),
        few_of({subjects.begin(), subjects.end()}, kNamesInFault));
    fault.next = fmt::format("on {}: memberctl", fault.members.front());
    fault.members.push_back(self);
    return fault;
}

}  // namespace

void find_gossip_faults(const Document& info, std::vector<Fault>& faults) {
    if (const Document& peers = array_at(info, "unreadable_peers"); !peers.empty()) {
        faults.push_back(discards_fault(text_at(info, "name"), peers));
    }
    if (const Document& records = array_at(info, "unsynced_records"); !records.empty()) {
        faults.push_back(unsynced_fault(text_at(info, "name"), records));
    }
    for (const std::string& table : texts_of(at(info, "full_tables"))) {
        const std::string self = text_at(info, "name");
        faults.push_back(
            {.text = fmt::format("{} has reached its limit of {}, and ignores further ones. "
                                 "Remove absent members with `memberctl forget`.",
                                 self, table),
             .next = "memberctl members --state dead",
             .members = {self}});
    }
}

Fault name_taken_fault(const MemberFinding& found, const std::vector<std::string>& refusers) {
    const std::size_t space = found.detail.find(' ');
    return {FaultLevel::Warning,
            fmt::format("Two machines have the name {}: the one at {} was refused by {}, because "
                        "the one at {} was the member. Either takes the name while the other "
                        "reboots, so find out which is the copy, and stop or rename it.",
                        found.subject, found.detail.substr(space + 1),
                        few_of(refusers, kNamesInFault), found.detail.substr(0, space)),
            "on the copy: systemctl disable --now memberd",
            "",
            {found.subject}};
}

}  // namespace memberd
