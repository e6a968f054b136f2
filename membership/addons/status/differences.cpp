#include "membership/addons/status/differences.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "membership/addons/status/agent_advice.hpp"
#include "membership/addons/status/gossip_status.hpp"
#include "membership/config/words.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/member/core/omitted_status.hpp"
#include "membership/member/diagnosis/peer_faults.hpp"
#include "membership/os/folder_owner.hpp"

namespace memberd {
namespace {

// More absent members than this are reported as one fault.
constexpr std::size_t kAbsentMax = 3;

// Format strings for a fault that members report. In `text`, {0} is the members, {1} what is faulty
// and {2} a detail. In the suggested command `next`, {0} is what is faulty, {1} the detail and
// {2} the folder of {0}, all quoted for the shell.
struct FindingWords {
    std::string_view kind;
    std::string_view text;
    std::string_view next;
};

constexpr std::array kFindingWords{
    FindingWords{finding::kWrongFile, "{1} on {0} is wrong or can't be read.", "memberctl checks"},
    FindingWords{finding::kIgnoredFile,
                 "{1} on {0} is ignored: the name of a service file ends in .toml.", "ls -l {0}"},
    FindingWords{finding::kFlawedFile, "{1} on {0} applies only in part: {2}.", "editor {0}"},
    FindingWords{finding::kChangedFile, "{1} on {0} has changed, and memberd wasn't reloaded.",
                 "systemctl reload memberd"},
    FindingWords{finding::kDeferredFile,
                 "{1} on {0} has a pending change: it applies when the lease is released there.",
                 "systemctl restart memberd-unit@{0}"},
    FindingWords{finding::kUndemoted, "{1} can't be demoted on {0}: {2}.", "memberctl checks {0}"},
    FindingWords{finding::kUnpromoted, "{1} can't be promoted on {0}: {2}.",
                 "memberctl checks {0}"},
    FindingWords{finding::kUnchecked, "{1} can't be checked on {0}, and stays there: {2}.",
                 "memberctl checks {0}"},
    FindingWords{finding::kOverdue,
                 "The job {1} is overdue on {0}: it has run for longer than its --once, and no "
                 "machine runs it again before it has ended.",
                 "pgrep -af {0}"},
    FindingWords{finding::kFailedJob,
                 "The job {1} has failed {2}. No machine repeats it. Run it again, or let it count "
                 "as done with `memberctl lock NAME --dismiss`.",
                 "memberctl lock {0} --once TIME --retry -- COMMAND"},
    FindingWords{finding::kOtherStore,
                 "The agents use different lease stores: that of {0} isn't that of {2}. A job may "
                 "run once in each, and no service fails over between them. Give all the same "
                 "store and prefix.",
                 "grep store /etc/memberd/memberd.toml"},
    FindingWords{finding::kFormerStore,
                 "On {0}, {1} uses another lease store than the agent does. A running memberctl "
                 "keeps its store, so restart it, or undo the change of the setting store.",
                 "pgrep -af memberctl"},
    FindingWords{finding::kTwoStores,
                 "Different lease stores have {1}: {2} holds it in another lease store than the "
                 "one that {0} uses.",
                 "memberctl store; pgrep -af memberctl"},
    FindingWords{finding::kFrozenHolder,
                 "The holder of the lease {1} is frozen on {0}: process {2} has stopped reading "
                 "its renewals, but still holds it. Resume or kill that process.",
                 "ps u -p {1}"},
    FindingWords{finding::kSharedVip, "Two services have the virtual IP {1} on {0}: {2}.",
                 "grep -rF {0} /etc/memberd/services"},
    FindingWords{finding::kDuplicateVip,
                 "The virtual IP {1} is on two machines: on {0}, and on the one with the hardware "
                 "address {2}.",
                 "ip address show to {0}"},
    FindingWords{finding::kDataDir,
                 "{0} can't save its state: {2}. Repair that before you restart memberd, or it may "
                 "forget what was set by command.",
                 "df {0}"},
    FindingWords{finding::kForeignSave,
                 "{0} runs without a saved file: {1} belongs to another user.",
                 "chown -R {1} {2}/ && systemctl restart memberd"},
    FindingWords{
        finding::kUnreadableSave,
        "{0} runs without a saved file: {1} can't be read ({2}). Repair that, and restart memberd.",
        "ls -ld {0}"},
    FindingWords{finding::kDamagedSave,
                 "{0} may have lost settings: {1} was damaged. Repeat the commands that had set "
                 "them, and remove {1}.damaged.",
                 "cat -v {0}.damaged"},
    FindingWords{finding::kConfig, "The configuration of {0} isn't applied: {2}.", kAgentAdvice},
    FindingWords{finding::kServer, "A server of {0} doesn't run: {2}. The agent keeps trying.",
                 "memberctl info"},
    FindingWords{finding::kStalled,
                 "The health checks of {0} don't run: their process is stalled, or can't start.",
                 kAgentAdvice},
    FindingWords{finding::kRemoved,
                 "{0} owns no keys for now: the other members have declared it dead repeatedly. "
                 "Repair its network, or raise phi_threshold everywhere if it was only paused. "
                 "It takes its keys back within 10 minutes, or when you restart memberd there.",
                 "memberctl info"},
    FindingWords{finding::kPermanent,
                 "The setting ephemeral has no effect on {0}: {2} can't be ephemeral.",
                 "editor /etc/memberd/memberd.toml"},
    FindingWords{finding::kCrowded,
                 "The status of {0} is incomplete: its tags have no room for all of its service "
                 "files and faults.",
                 "memberctl checks"},
};

// For a kind of fault that only a later version of memberd knows.
constexpr FindingWords kUnknownFinding{"", "{0} reports a fault that this agent can't explain.",
                                       "memberctl"};

// Unlike a full disk, this is repaired by a restart, in which systemd creates the directory.
constexpr FindingWords kNoRuntimeDir{finding::kDataDir,
                                     "{0} can't save its state: {2}. It is still a member, but its "
                                     "programs can't reach it until you restart memberd.",
                                     "systemctl restart memberd"};

const FindingWords& words_of_finding(const MemberFinding& found) {
    if (reason_code(ReasonField::Finding, found.detail) == ReasonCode::NoRuntimeDir) {
        return kNoRuntimeDir;
    }
    const auto* const known = std::ranges::find_if(
        kFindingWords, [&found](const auto& words) { return words.kind == found.kind; });
    return known == kFindingWords.end() ? kUnknownFinding : *known;
}

bool is_about_service(const MemberFinding& found) {
    return found.kind == finding::kMissing || found.kind == finding::kNoCandidate ||
           found.kind == finding::kHolder || found.kind == finding::kFullDisk;
}

std::string name_in_path(const std::string& path) {
    return path.substr(path.rfind('/') + 1);
}

// "/etc/db.toml" gives "db".
std::string stem_of(const std::string& path) {
    const std::string name = name_in_path(path);
    return name.substr(0, name.rfind('.'));
}

std::string declared_text(const Declaration& declaration) {
    std::set<std::string> names(declaration.services.begin(), declaration.services.end());
    names.insert_range(declaration.failover);
    std::vector<std::string> words(names.begin(), names.end());
    if (!declaration.store.empty()) {
        words.emplace_back("a place in the lease store");
    }
    return few_of(std::move(words), kNamesInFault);
}

// The members that have left, and whose tags had no room for their declaration.
std::vector<std::string> left_undeclared(const StatusSources& sources) {
    const auto is_crowded = [](const MemberFinding& found) {
        return found.kind == finding::kCrowded;
    };
    std::vector<std::string> names;
    for (const auto& [name, member] : sources.members) {
        if (member.state != MemberState::Left) {
            continue;
        }
        const Declaration* const known = sources.expectations().declared->get(name);
        if ((known == nullptr || known->is_empty()) &&
            (member.cause == kTroubleStatusOmitted ||
             std::ranges::any_of(findings_in_tags(member.tags), is_crowded))) {
            names.push_back(name);
        }
    }
    return names;
}

}  // namespace

std::vector<std::string> absent_members(const StatusSources& sources) {
    std::vector<std::string> names;
    for (const auto& [name, declaration] : *sources.expectations().declared) {
        const MemberInfo* const member = sources.members.get(name);
        if ((member == nullptr || member->state == MemberState::Left) && !declaration.is_empty() &&
            !sources.is_dispensable(name)) {
            names.push_back(name);
        }
    }
    return names;
}

void find_absent_members(const StatusSources& sources, std::vector<Fault>& faults) {
    std::vector<Fault> found;
    std::vector<std::string> names;
    for (const std::string& name : absent_members(sources)) {
        const Declaration& declaration = *sources.expectations().declared->get(name);
        if (sources.is_in_maintenance(name, declaration)) {
            continue;
        }
        names.push_back(name);
        found.push_back({FaultLevel::Warning,
                         fmt::format("{} is absent: it declares {}. If it is gone for "
                                     "good, run `memberctl forget {}`.",
                                     name, declared_text(declaration), shell_word(name)),
                         fmt::format("on {}: {}", name, kAgentAdvice),
                         "",
                         {name}});
    }
    if (found.size() > kAbsentMax) {
        found.resize(1);
        found.front().members = names;
        found.front().text = fmt::format(
            "{} members with service files are absent: {}. `memberctl forget NAME` removes one "
            "that is gone for good.",
            names.size(), few_of(names, kNamesInFault));
    }
    faults.append_range(found);
    if (const std::vector<std::string> left = left_undeclared(sources); !left.empty()) {
        faults.push_back(
            {FaultLevel::Warning,
             fmt::format(
                 "The services of {} may be down: a member that has no room in its tags has left "
                 "without declaring them. If it is gone for good, run `memberctl forget {}`.",
                 few_of(left, kNamesInFault), shell_word(left.front())),
             fmt::format("on {}: {}", left.front(), kAgentAdvice), "", left});
    }
}

void find_reported_faults(const StatusSources& sources, std::vector<Fault>& faults) {
    // Members with the same finding are reported as one fault.
    std::map<MemberFinding, std::vector<std::string>> members;
    for (const auto& [name, member] : sources.members) {
        if (!member.is_on_ring()) {
            continue;
        }
        for (const MemberFinding& found : findings_in_tags(member.tags)) {
            if (!is_about_service(found) && found.kind != finding::kNoConnection &&
                (members[found].empty() || members[found].back() != name)) {
                members[found].push_back(name);
            }
        }
    }
    for (const auto& [found, names] : members) {
        if (found.kind == kNameTakenFinding) {
            faults.push_back(name_taken_fault(found, names));
            continue;
        }
        const FindingWords& words = words_of_finding(found);
        const std::string word = shell_word(
            found.kind == finding::kDeferredFile ? stem_of(found.subject) : found.subject);
        faults.push_back(
            {FaultLevel::Warning,
             fmt::format(fmt::runtime(words.text), few_of(names, kNamesInFault), found.subject,
                         found.detail),
             fmt::format("on {}: {}", names.front(),
                         fmt::format(fmt::runtime(words.next), word, shell_word(found.detail),
                                     shell_word(folder_of_path(found.subject)))),
             "", names});
        faults.back().code = found.kind;
        if (words.text.starts_with("{1}")) {  // A whole path is too long for a headline.
            faults.back().title =
                fmt::format("{} on {} doesn't apply as written", name_in_path(found.subject),
                            few_of(names, kNamesInFault));
        }
    }
}

void find_missing_instances(const ServiceStatuses& services, std::vector<Fault>& faults) {
    std::set<std::pair<std::string, std::string>> explained;  // service and member
    std::set<std::string> outages;
    for (const Fault& fault : faults) {
        if (fault.level == FaultLevel::Unserved) {
            outages.insert(fault.service);
        }
        for (const std::string& member : fault.members) {
            explained.emplace(fault.service, member);
        }
    }
    for (const auto& [service, service_status] : services) {
        std::vector<std::string> names;
        for (const std::string& member : service_status.missing) {
            if (!explained.contains({service, member})) {
                names.push_back(member);
            }
        }
        // The grace period of a move hides no missing candidate.
        const bool moves = service_status.has_lease && !outages.contains(service);
        if (names.empty() || !(service_status.is_served() || moves) ||
            service_status.is_switched_off) {
            continue;
        }
        const std::string where = few_of(names, kNamesInFault);
        faults.push_back(
            {FaultLevel::Warning,
             service_status.has_lease
                 ? fmt::format("{} can't fail over to {}: it is stopped there, or can't start.",
                               service, where)
                 : fmt::format("{} doesn't run on {}, although it has a service file there.",
                               service, where),
             next_of_missing(service, service_status, names.front()), service, names});
    }
}

}  // namespace memberd
