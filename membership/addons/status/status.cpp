#include "membership/addons/status/status.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "membership/addons/status/agent_advice.hpp"
#include "membership/addons/status/cluster_status.hpp"
#include "membership/addons/status/connection_status.hpp"
#include "membership/addons/status/differences.hpp"
#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/gossip_status.hpp"
#include "membership/addons/status/partition_status.hpp"
#include "membership/addons/status/service_status.hpp"
#include "membership/addons/status/standby_status.hpp"
#include "membership/addons/status/status_fields.hpp"
#include "membership/addons/status/store_status.hpp"
#include "membership/config/own_services.hpp"
#include "membership/config/words.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/member/core/overrides.hpp"
#include "membership/member/diagnosis/ephemeral.hpp"

namespace memberd {
namespace {

using Faults = std::vector<Fault>;

// More dead members than this are reported as one fault.
constexpr std::size_t kDeathsMax = 3;

std::string maintenance_of(const MemberInfo& member) {
    const auto reason = member.tags.find(kMaintenanceTag);
    return member.health != Health::Draining || reason == member.tags.end() ? "" : reason->second;
}

bool is_one_of(std::string_view word, std::initializer_list<std::string_view> words) {
    return std::ranges::contains(words, word);
}

bool have_all_cause(const std::vector<const MemberInfo*>& members, std::string_view cause) {
    return std::ranges::all_of(members,
                               [cause](const auto* member) { return member->cause == cause; });
}

// A seed with other encryption keys closes the handshake, and so does a proxy whose agent is down.
bool has_seed_closed_handshake(const Document& info) {
    const Document::json_pointer count("/transport/key_refused");
    return info.contains(count) && info.at(count) != 0;
}

// An agent on a loopback address has peers only on its own machine, where systemd runs at most one.
void adapt_advice_to_loopback(const StatusSources& sources, Faults& faults) {
    if (!is_loopback_address(text_at(sources.info, "address"))) {
        return;
    }
    for (Fault& fault : faults) {
        if (fault.next.ends_with(kAgentAdvice)) {
            fault.next.resize(fault.next.size() - kAgentAdvice.size());
            fault.next += kLoopbackAgentAdvice;
        }
    }
}

// Adds a fault if this agent can't judge the cluster, because it may itself be partitioned.
void find_unknown_status(const StatusSources& sources, Faults& faults) {
    const std::string kind = text_at(sources.info, "problem_kind");
    if (!is_one_of(kind, {"alone", "doubt", "minority"})) {
        return;
    }
    const std::string self = text_at(sources.info, "name");
    std::vector<const MemberInfo*> others;
    const MemberInfo* unreached = nullptr;
    std::size_t reached = 0;
    for (const auto& [name, member] : sources.members) {
        if (name != self && counts_as_member(member, sources.now.wall)) {
            others.push_back(&member);
            reached += member.state == MemberState::Alive ? 1 : 0;
            unreached =
                unreached == nullptr && member.state != MemberState::Alive ? &member : unreached;
        }
    }
    Fault fault{FaultLevel::Unknown, text_at(sources.info, "problem"), "memberctl info"};
    if (kind == "alone" && others.empty() && has_seed_closed_handshake(sources.info)) {
        fault.next =
            "on another member: if its agent runs, memberctl invite; run here what it prints";
    } else if (kind == "alone" && !others.empty() && have_all_cause(others, kCauseOtherKey)) {
        fault.text = fmt::format("The others refuse the key of {}, so it is alone.", self);
        fault.next = "on another member: memberctl invite; run here what it prints";
    } else if (unreached != nullptr && reached == 0 && have_all_cause(others, kCauseProcessEnded)) {
        // The peers' machines refuse the connections, so this is no network partition.
        fault.text = fmt::format(
            "All other agents have ended, or a firewall rejects the connections of {}.", self);
        fault.next = fmt::format("on {}: {}", unreached->name, kAgentAdvice);
    } else if (unreached != nullptr) {
        fault.text =
            fmt::format("{} reaches {}, so it may be partitioned. Ask another member too.", self,
                        reached == 0 ? "no other member"
                                     : fmt::format("{} of {} others", reached, others.size()));
        fault.next = fmt::format("on {}: memberctl", unreached->name);
    }
    const auto is_dead_and_ephemeral = [](const MemberInfo* member) {
        return member->state == MemberState::Dead && ephemeral_time(*member);
    };
    const Document* const quorum = value_of(sources.info, "majority");
    if ((quorum == nullptr || quorum->is_null()) &&
        std::ranges::any_of(others, is_dead_and_ephemeral)) {
        fault.text += " An ephemeral member counts until it has been dead for its set time.";
    }
    fault.members = {self};
    faults.push_back(std::move(fault));
    find_gossip_faults(sources.info, faults);  // They may be why this agent is alone.
    adapt_advice_to_loopback(sources, faults);
}

std::string cause_of_death(const std::string& cause) {
    constexpr std::array<std::pair<std::string_view, std::string_view>, 3> kSentences{{
        {kCauseProcessEnded, ": its process ended"},
        {kCauseNoAnswer, ": it doesn't answer"},
        {kCauseOtherKey, ": its encryption key isn't accepted"},
    }};
    const auto* const found = std::ranges::find_if(
        kSentences, [&cause](const auto& sentence) { return sentence.first == cause; });
    return found != kSentences.end() ? std::string(found->second)
           : cause.empty()           ? ""
                                     : ": " + cause;
}

// A sentence that says that other members serve the dead member's services. Empty if it had none,
// or if one of them is unserved.
std::string replaced_text(const std::string& member, const ServiceStatuses& services) {
    std::size_t count = 0;
    for (const auto& [service, service_status] : services) {
        const bool is_its = service_status.lost.contains(member);
        if (is_its && !service_status.is_served()) {
            return "";
        }
        count += is_its ? 1 : 0;
    }
    return count == 0 ? "" : " Others serve all that it did.";
}

void find_deaths(const StatusSources& sources, const ServiceStatuses& services, Faults& faults) {
    std::vector<const MemberInfo*> dead;
    for (const auto& [name, member] : sources.members) {
        if (member.state == MemberState::Dead && maintenance_of(member).empty() &&
            !sources.is_dispensable(name)) {
            dead.push_back(&member);
        }
    }
    std::ranges::stable_sort(dead,
                             [](const auto* a, const auto* b) { return a->since > b->since; });
    if (dead.size() <= kDeathsMax) {
        for (const MemberInfo* const member : dead) {
            faults.push_back(
                {FaultLevel::Warning,
                 fmt::format("{} died {} ago{}.{}", member->name,
                             age_text(member->since, sources.now.wall),
                             cause_of_death(member->cause), replaced_text(member->name, services)),
                 "memberctl why " + shell_word(member->name),
                 "",
                 {member->name},
                 member->since,
                 member->name + " has died"});
        }
        return;
    }
    Fault fault{FaultLevel::Warning, "", "memberctl members --state dead"};
    for (const MemberInfo* const member : dead) {
        fault.members.push_back(member->name);
    }
    fault.since = dead.front()->since;
    fault.title = fmt::format("{} members have died", dead.size());
    fault.text =
        fmt::format("{} members have died, the last one {} ago: {}.", dead.size(),
                    age_text(fault.since, sources.now.wall), few_of(fault.members, kNamesInFault));
    faults.push_back(std::move(fault));
}

void find_sick_members(const StatusSources& sources, Faults& faults) {
    for (const auto& [name, member] : sources.members) {
        const bool is_alive = member.state == MemberState::Alive;
        const std::string trouble =
            member.state == MemberState::Suspect ? " may have failed. Others are asking it."
            : !is_alive || member.cause == kCauseRestarting ? ""
            : member.health == Health::Unhealthy            ? std::string(kCrashLoopText)
            : !member.cause.empty()                         ? ' ' + member.cause + '.'
                                                            : "";
        if (!trouble.empty() && (is_alive || !sources.is_dispensable(name))) {
            faults.push_back({FaultLevel::Warning,
                              name + trouble,
                              "memberctl why " + shell_word(name),
                              "",
                              {name},
                              member.state == MemberState::Suspect ? member.since : ""});
        }
    }
}

void find_key_mismatches(const StatusSources& sources, Faults& faults) {
    for (const auto& [users, refusers] : sources.expectations().key_mismatches) {
        faults.push_back(
            {FaultLevel::Warning,
             fmt::format("The encryption key of {} is unknown to {}: new connections between them "
                         "may fail.",
                         few_of(users, kNamesInFault), few_of(refusers, kNamesInFault)),
             "memberctl keys list", "", users});
    }
}

// Adds the faults that only this agent knows.
void find_own_troubles(const StatusSources& sources, Faults& faults) {
    const Document& info = sources.info;
    const std::string self = text_at(info, "name");
    const auto texts = [&info](const char* key) {
        const Document* const list = value_of(info, key);
        return list == nullptr || !list->is_array() ? std::vector<std::string>()
                                                    : list->get<std::vector<std::string>>();
    };
    const auto add = [&](const std::string& text, const std::string& next) {
        faults.push_back({FaultLevel::Warning, text, next, "", {self}});
    };
    if (is_one_of(text_at(info, "problem_kind"), {"removed", "unreached", "other"})) {
        add(text_at(info, "problem"), "memberctl info");
    }
    if (const auto names = texts("broken_links"); !names.empty()) {
        add(fmt::format("{} {} others, but not {}.", few_of(names, kNamesInFault),
                        names.size() == 1 ? "answers" : "answer", self),
            "memberctl ping " + shell_word(names.front()));
    }
    if (const auto addresses = texts("not_returned"); !addresses.empty()) {
        add(fmt::format("No member has come back at {} since this agent's start. If it is gone for "
                        "good: memberctl forget {}",
                        few_of(addresses, kNamesInFault), shell_word(addresses.front())),
            fmt::format("on that machine: {}", kAgentAdvice));
    }
}

std::vector<std::string> notes_of(const StatusSources& sources, const ServiceStatuses& services) {
    std::vector<std::string> in_maintenance;
    std::vector<std::string> restarting;
    std::vector<std::string> ephemeral;
    for (const auto& [name, member] : sources.members) {
        if (member.state == MemberState::Dead && sources.is_dispensable(name)) {
            ephemeral.push_back(name);
        }
        if (const std::string reason = maintenance_of(member);
            !reason.empty() && member.state != MemberState::Left) {
            in_maintenance.push_back(reason == "on" ? name : fmt::format("{} ({})", name, reason));
        }
        if (member.state == MemberState::Alive && member.cause == kCauseRestarting) {
            restarting.push_back(name);
        }
    }
    for (const auto& [name, declaration] : *sources.expectations().declared) {
        if (declaration.is_empty() || !sources.is_in_maintenance(name, declaration)) {
            continue;
        }
        if (const MemberInfo* const member = sources.members.get(name);
            member == nullptr || member->state == MemberState::Left) {
            in_maintenance.push_back(name + " (absent)");
        }
    }
    std::vector<std::string> switched_off;
    for (const auto& [service, service_status] : services) {
        if (service_status.is_switched_off) {
            switched_off.push_back(service);
        }
    }
    std::vector<std::string> notes;
    if (!switched_off.empty()) {
        notes.push_back(fmt::format("Switched off: {}.", few_of(switched_off, kNamesInFault)));
    }
    if (!in_maintenance.empty()) {
        notes.push_back(fmt::format("In maintenance: {}.", few_of(in_maintenance, kNamesInFault)));
    }
    if (!ephemeral.empty()) {
        notes.push_back(fmt::format("Dead, but ephemeral: {}.", few_of(ephemeral, kNamesInFault)));
    }
    if (!restarting.empty()) {
        notes.push_back(fmt::format("{} {} restarting.", few_of(restarting, kNamesInFault),
                                    restarting.size() == 1 ? "is" : "are"));
    }
    note_blocked_standbys(services, notes);
    note_partition_signs(sources.info, notes);
    note_pairs_of_voters(sources, notes);
    for (const Document& sentence : array_at(sources.info, "overridden")) {
        notes.push_back(fmt::format("On this machine, {}.", sentence.get<std::string>()));
    }
    return notes;
}

std::string title_of(const Fault& fault) {
    return !fault.title.empty()
               ? fault.title
               : fault.text.substr(0, std::min({fault.text.find(": "), fault.text.find(". "),
                                                fault.text.size() - 1}));
}

Faults with_titles(Faults faults) {
    for (Fault& fault : faults) {
        fault.title = title_of(fault);
    }
    return faults;
}

ListedService listed_service(const std::string& service, const ServiceStatus& status) {
    ListedService listed{.service = service,
                         .runs = status.runs,
                         .waits = status.waits,
                         .drains = status.drains,
                         .starts = status.starts,
                         .unreachable = status.unreachable_holders,
                         .declared = status.declared,
                         .is_switched_off = status.is_switched_off};
    std::map<std::string, std::size_t> unhealthy_counts;
    for (const auto& trouble : status.unhealthy) {
        ++unhealthy_counts[trouble.member];
    }
    for (const auto& [member, count] : unhealthy_counts) {
        listed.unhealthy.push_back(member);
        if (const auto ready = status.ready_counts.find(member);
            ready != status.ready_counts.end()) {
            listed.partly_unhealthy.push_back({member, ready->second, count});
        }
    }
    return listed;
}

// The share of a service's instances, or of its candidates, that isn't ready.
double missing_share(const ServiceStatus& service) {
    const std::size_t missing = std::max(service.lost_count, service.absent.size()) +
                                service.unhealthy_count + service.draining_count +
                                service.missing.size();
    const std::size_t all = missing + service.ready_count() + service.waits.size();
    return all == 0 ? 0.0 : static_cast<double>(missing) / static_cast<double>(all);
}

// Screens cut a long list. Within a level, such a list begins with the lease store, on which all
// failovers depend, and continues by the share of a service, or of the members, that a fault hits.
void sort_worst_first(const StatusSources& sources,
                      const ServiceStatuses& services,
                      const Faults& store_faults,
                      Faults& faults) {
    constexpr std::size_t kFaultsOnEveryScreen = 4;
    const auto badness = [&, is_cut = faults.size() > kFaultsOnEveryScreen](const Fault& fault) {
        if (!is_cut) {
            return std::tuple(fault.level, false, 0.0);
        }
        const auto service = services.find(fault.service);
        const auto all = static_cast<double>(std::max<std::size_t>(sources.members.size(), 1));
        return std::tuple(
            fault.level, std::ranges::contains(store_faults, fault.text, &Fault::text),
            service != services.end() ? missing_share(service->second)
                                      : static_cast<double>(fault.members.size()) / all);
    };
    std::ranges::stable_sort(
        faults, [&](const Fault& a, const Fault& b) { return badness(a) > badness(b); });
}

// The faults that this agent sees, the worst first.
Faults all_faults(const StatusSources& sources,
                  const ServiceStatuses& services,
                  const Faults& store_faults) {
    Faults faults;
    for (const auto& [service, service_status] : services) {
        if (auto outage = find_outage(service, service_status, sources.now.wall)) {
            faults.push_back(*std::move(outage));
        }
    }
    faults.append_range(store_faults);
    for (const auto& [service, service_status] : services) {
        for (Fault& weakness : find_degradation(service, service_status, sources.now.wall)) {
            faults.push_back(std::move(weakness));
        }
    }
    find_deaths(sources, services, faults);
    find_absent_members(sources, faults);
    find_sick_members(sources, faults);
    find_key_mismatches(sources, faults);
    find_gossip_faults(sources.info, faults);
    find_reported_faults(sources, faults);
    find_own_troubles(sources, faults);
    find_partition_faults(sources, faults);
    find_missing_instances(services, faults);
    find_broken_links(sources, faults);
    find_failing_connections(sources, faults);
    adapt_advice_to_loopback(sources, faults);
    sort_worst_first(sources, services, store_faults, faults);
    return faults;
}

// Outages come first. A list that screens cut continues with the services that lack most instances.
std::vector<ListedService> listed_services(const ClusterStatus& status, std::size_t detail) {
    std::map<std::string, FaultLevel> levels;
    for (const Fault& fault : status.faults) {
        levels.emplace(fault.service, fault.level);
    }
    std::vector<const ServiceStatuses::value_type*> listed;
    for (const auto& entry : status.services) {
        const ServiceStatus& each = entry.second;
        if (levels[entry.first] == FaultLevel::Unserved || !each.runs.empty() ||
            !each.waits.empty() || !each.drains.empty() || !each.starts.empty() ||
            !each.unhealthy.empty() || !each.declared.empty() || each.is_switched_off) {
            listed.push_back(&entry);
        }
    }
    const auto badness = [&levels, is_cut = listed.size() > kServicesShown](const auto* entry) {
        const FaultLevel level = levels.at(entry->first);
        return std::tuple(level == FaultLevel::Unserved,
                          is_cut ? missing_share(entry->second) : 0.0,
                          is_cut && level != FaultLevel::None);
    };
    std::ranges::stable_sort(listed,
                             [&](const auto* a, const auto* b) { return badness(a) > badness(b); });
    std::vector<ListedService> services;
    for (const auto* const entry : listed) {
        services.push_back(services.size() < detail
                               ? listed_service(entry->first, entry->second)
                               : ListedService{.service = entry->first, .has_only_name = true});
    }
    return services;
}

}  // namespace

std::string age_text(const std::string& since, WallTime now) {
    return since.empty() ? "" : duration_text(time_between(wall_time_in(since), now));
}

const Expectations& StatusSources::expectations() const {
    static const Expectations none;
    return expected == nullptr ? none : *expected;
}

bool StatusSources::is_in_maintenance(const std::string& name,
                                      const Declaration& declaration) const {
    return declaration.may_be_absent(now.wall) || expectations().cordoned.contains(name);
}

bool StatusSources::is_dispensable(const std::string& name) const {
    const Declarations& declared = *expectations().declared;
    const auto member = members.find(name);
    const auto declaration = declared.find(name);
    const bool is_ephemeral =
        member != members.end() ? ephemeral_time(member->second).has_value()
                                : declaration != declared.end() && declaration->second.is_ephemeral;
    return is_ephemeral && !expectations().last_of_service.contains(name);
}

StatusSources status_sources(const Snapshot& snapshot, const Moment& now) {
    return {snapshot.view->members(),
            *snapshot.lost_services,
            *snapshot.unserved_services,
            snapshot.info,
            now,
            snapshot.expected.get(),
            nullptr,
            &snapshot.view->silence()};
}

ClusterStatus cluster_status(const StatusSources& sources) {
    ClusterStatus status;
    if (sources.plain != nullptr) {
        for (const auto& [service, count] : sources.plain->instance_counts) {
            status.services[service].runs_on_plain = true;
            status.services[service].ready_total = static_cast<std::size_t>(count);
        }
    }
    status.services = service_statuses(sources, std::move(status.services));
    for (const std::string_view own : {kStoreService, kStoreSetupService}) {
        status.own_services.insert(status.services.extract(std::string(own)));
    }
    const Faults store_faults = find_store_faults(sources);
    status.store = failure_level(store_faults);
    find_unknown_status(sources, status.faults);
    if (status.faults.empty()) {
        status.faults = all_faults(sources, status.services, store_faults);
    } else if (text_at(sources.info, "problem_kind") != "doubt") {
        // An agent in doubt accuses no member, so it doesn't even have a view of its own side.
        status.own_view = all_faults(sources, status.services, store_faults);
        // What a program of this machine reports is certain, and may say what the partition costs.
        const std::vector<std::string> self{text_at(sources.info, "name")};
        std::erase_if(status.own_view, [&self](const Fault& fault) {
            const bool is_own_failure =
                fault.members == self && fault.text.starts_with(fault.service + " fails: ");
            return fault.level != FaultLevel::Unserved && !is_own_failure;
        });
    }
    return status;
}

Document status_document(const StatusSources& sources, std::size_t detail) {
    ClusterStatus status = cluster_status(sources);
    StatusReport report;
    report.level = status.level();
    std::size_t live = 0;
    for (const auto& [name, member] : sources.members) {
        report.member_count += member.state == MemberState::Left ? 0 : 1;
        live += member.is_on_ring() ? 1 : 0;
    }
    report.absent = absent_members(sources);
    report.obstacles = listed_obstacles(status.services);
    report.services = listed_services(status, detail);
    report.faults = with_titles(std::move(status.faults));
    report.own_view = with_titles(std::move(status.own_view));
    report.notes = notes_of(sources, status.services);
    if (report.faults.empty()) {
        const std::size_t count = report.services.size();
        report.title = fmt::format("All is well: {}, {}.", count_text(live, "member"),
                                   count == 0 ? "no services" : count_text(count, "service"));
    } else {
        report.title = report.faults.front().title + '.';
        note_connect_errors(sources, report.notes);
    }
    return local::document_of(report);
}

Document status_document(const Snapshot& snapshot, const Moment& now) {
    return status_document(status_sources(snapshot, now));
}

}  // namespace memberd
