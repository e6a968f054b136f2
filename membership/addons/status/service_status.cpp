#include "membership/addons/status/service_status.hpp"

#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <fmt/format.h>

#include "membership/addons/services/registry/hangs.hpp"
#include "membership/addons/status/agent_advice.hpp"
#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/service_causes.hpp"
#include "membership/addons/status/standby_status.hpp"
#include "membership/addons/status/status_tags.hpp"
#include "membership/client/subscription/port_checks.hpp"
#include "membership/config/own_services.hpp"
#include "membership/config/words.hpp"
#include "membership/instance.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

using Names = std::vector<std::string>;

// An undeclared service with only waiting or starting candidates counts as down after this long.
// Shorter gaps are normal: a failover takes time, and a stopped candidate stays announced briefly.
constexpr Duration kMovesFor = std::chrono::seconds(5);
// A program's failure this long before its service's outage is too old to be reported as the cause.
constexpr Duration kOldFailure = std::chrono::minutes(1);

void add(const std::string& name, Names& names) {
    if (names.empty() || names.back() != name) {  // Members come sorted, so this finds duplicates.
        names.push_back(name);
    }
}

// A sentence for each full disk of the member: ". The disk /var/lib/redis is 100 % full there".
std::string full_disks_text(const MemberInfo& member) {
    std::string text;
    for (const MemberFinding& found : findings_in_tags(member.tags)) {
        if (found.kind == finding::kFullDisk) {
            text += fmt::format(". The disk {} is {} full there", found.subject, found.detail);
        }
    }
    return text;
}

void count_ready_beside(const MemberInfo& member,
                        const ServiceInstance& unhealthy,
                        ServiceStatus& service_status) {
    const auto count = std::ranges::count_if(member.services, [&](const auto& each) {
        return each.service == unhealthy.service && each.state == ServiceState::Ready;
    });
    if (count > 0) {
        service_status.ready_counts[member.name] = static_cast<std::size_t>(count);
    }
}

void add_instance(const MemberInfo& member,
                  const ServiceInstance& instance,
                  ServiceStatus& service_status) {
    auto& shared = service_status.shared_ports;
    if (instance.keys.run != 0 && (shared.empty() || shared.back().member != member.name)) {
        if (const ServiceInstance* const rival = listening_port_rival(member, instance)) {
            shared.push_back({member.name, instance_name(member.name, instance) + ' ' +
                                               shared_port_text(member, *rival)});
        }
    }
    switch (instance.state) {
        case ServiceState::Ready:
            add(member.name, service_status.runs);
            ++service_status.ready_total;
            if (is_ready_despite_timeout(instance)) {
                service_status.timed_out.push_back({member.name, instance.problem});
            } else if (!instance.problem.empty()) {
                service_status.outliers.push_back({member.name, instance.problem});
            }
            break;
        case ServiceState::Draining:
            add(member.name, service_status.drains);
            ++service_status.draining_count;
            if (is_hung(instance)) {
                service_status.hung.push_back(
                    {member.name, instance.reason + full_disks_text(member)});
            }
            break;
        case ServiceState::Unhealthy:
            ++service_status.unhealthy_count;
            if (reason_code(ReasonField::Instance, instance.reason) == ReasonCode::Starting) {
                add(member.name, service_status.starts);
            } else {
                service_status.unhealthy.push_back({member.name, instance.reason});
                count_ready_beside(member, instance, service_status);
            }
            break;
        case ServiceState::Ended:
            break;
    }
}

// A holder whose command keeps failing doesn't count as serving, even while it briefly runs.
void leave_out_failing(ServiceStatus& service_status) {
    for (const ServiceStatus::Failure& failure : service_status.failures) {
        if (failure.kind == FailedProgram::Kind::Leased) {
            std::erase(service_status.runs, failure.member);
            std::erase(service_status.drains, failure.member);
            std::erase(service_status.starts, failure.member);
        }
    }
    std::erase_if(service_status.waits, [&service_status](const std::string& name) {
        return std::ranges::contains(service_status.runs, name);
    });
}

std::string cause_of_failures(const std::vector<ServiceStatus::Failure>& failures) {
    Names names;
    std::uint64_t count = 0;
    for (const auto& failure : failures) {
        add(failure.member, names);
        // A health check that has never passed is one lasting failure, so it adds no "N times".
        count += failure.code == ReasonCode::CheckOutage ? 0 : failure.count;
    }
    const auto last = std::ranges::max_element(
        failures, [](const auto& a, const auto& b) { return a.last_at < b.last_at; });
    return cause_text(last->reason, count, names);
}

std::string next_of_failure(const std::string& service, const ServiceStatus::Failure& failure) {
    return failure.code == ReasonCode::CheckOutage || failure.code == ReasonCode::UnitOutage
               ? fmt::format("on {}: memberctl checks {}", failure.member, shell_word(service))
               : "memberctl why --service " + shell_word(service);
}

std::string waiting_text(const Names& waits) {
    return fmt::format("{} {} for the lease", few_of(waits, kNamesInFault),
                       waits.size() == 1 ? "waits" : "wait");
}

bool offers_instance_of(const MemberInfo& member, const std::string& service) {
    return std::ranges::any_of(member.services, [&](const auto& instance) {
        return instance.service == service && instance.state != ServiceState::Ended;
    });
}

void add_findings_of(const MemberInfo& member, ServiceStatuses& statuses) {
    for (const MemberFinding& found : findings_in_tags(member.tags)) {
        if (found.kind == finding::kMissing || found.kind == finding::kNoCandidate) {
            add(member.name, statuses[found.subject].missing);
        } else if (found.kind == finding::kHolder) {
            Names& names = statuses[found.subject].unreachable_holders;
            if (!std::ranges::contains(names, found.detail)) {
                names.push_back(found.detail);
            }
        }
    }
}

void add_expectations(const StatusSources& sources, ServiceStatuses& statuses) {
    for (const auto& [service, names] : sources.expectations().crashes) {
        for (const auto& [name, nothing] : names) {
            if (const auto member = sources.members.find(name); member != sources.members.end()) {
                statuses[service].has_crashed = true;
                statuses[service].lost.emplace(name, member->second.since);
            }
        }
    }
    for (const auto& [name, declaration] : *sources.expectations().declared) {
        const auto member = sources.members.find(name);
        const bool is_absent = member == sources.members.end() || !member->second.is_on_ring();
        if (is_absent && sources.is_dispensable(name)) {
            continue;
        }
        const bool is_counted = is_absent && member != sources.members.end() &&
                                member->second.state == MemberState::Dead &&
                                sources.lost.contains(name);
        const auto note = [&, &declarer = name](const std::string& service, bool has_instance) {
            ServiceStatus& service_status = statuses[service];
            add(declarer, service_status.declared);
            if (is_absent) {
                add(declarer, service_status.absent);
                service_status.lost_count += has_instance && !is_counted ? 1 : 0;
            }
        };
        for (const std::string& service : declaration.services) {
            note(service, true);
        }
        for (const std::string& service : declaration.failover) {
            note(service, false);
            statuses[service].has_lease = true;
        }
        if (!declaration.store.empty()) {
            note(std::string(kStoreService), true);
        }
    }
}

void note_outage_begin(const StatusSources& sources,
                       const std::string& service,
                       ServiceStatus& service_status) {
    const auto since = sources.unserved.find(service);
    if (since == sources.unserved.end() || service_status.is_served()) {
        return;
    }
    const WallTime ended = wall_time_of(since->second, sources.now);
    service_status.unserved_since = rfc3339(ended);
    std::erase_if(service_status.failures, [&ended](const ServiceStatus::Failure& failure) {
        return time_between(wall_time_in(failure.last_at), ended) > kOldFailure;
    });
}

bool has_lasted(const std::string& since, Duration length, WallTime now) {
    return !since.empty() && time_between(wall_time_in(since), now) >= length;
}

Fault outage_of(const std::string& service, const ServiceStatus& service_status) {
    return {FaultLevel::Unserved,
            "No member serves " + service + ": ",
            "memberctl services " + shell_word(service),
            service,
            {},
            service_status.unserved_since};
}

// Adds the faults for unhealthy instances of a service that also has ready ones.
void add_unhealthy_instances(const std::string& service,
                             const ServiceStatus& service_status,
                             std::vector<Fault>& faults) {
    const std::string next = "memberctl services " + shell_word(service);
    const std::size_t sick = service_status.unhealthy.size();
    const std::size_t all = service_status.ready_count() + service_status.draining_count + sick;
    for (const std::string& cause : causes_of_unhealthy(service_status.unhealthy)) {
        // "it doesn't run on ash: ..." is about the service.
        const bool is_about_it =
            reason_code(ReasonField::Grammar, cause) == ReasonCode::AboutService;
        faults.push_back({FaultLevel::Warning,
                          is_about_it ? fmt::format("{}{}.", service, cause.substr(2))
                                      : fmt::format("{} has {} of {} instances unhealthy: {}.",
                                                    service, sick, all, cause),
                          next, service});
        for (const auto& trouble : service_status.unhealthy) {
            add(trouble.member, faults.back().members);
        }
    }
    for (const auto& [member, reason] : service_status.hung) {
        faults.push_back({FaultLevel::Warning,
                          fmt::format("{} doesn't stop on {}: {}.", service, member, reason),
                          next,
                          service,
                          {member}});
    }
}

void add_unreachable_holders(const std::string& service,
                             const ServiceStatus& service_status,
                             std::vector<Fault>& faults) {
    if (const Names& holders = service_status.unreachable_holders; !holders.empty()) {
        faults.push_back(
            {FaultLevel::Warning,
             fmt::format("{} is unreachable on {}, which still holds its lease. It may serve at "
                         "its virtual IP, but service discovery can't find it.",
                         service, few_of(holders, kNamesInFault)),
             "memberctl why " + shell_word(holders.front()), service, holders});
    }
}

// These instances get requests, but may answer none. So the fault is as grave as if they were
// unhealthy.
void add_timed_out_instances(const std::string& service,
                             const ServiceStatus& status,
                             std::vector<Fault>& faults) {
    if (status.timed_out.empty()) {
        return;
    }
    const bool are_all = status.timed_out.size() == status.ready_count() && status.drains.empty();
    faults.push_back(
        {are_all ? FaultLevel::Unserved : FaultLevel::Warning,
         fmt::format("{} is overloaded or hangs, but still gets requests: {}.", service,
                     few_of(causes_of_unhealthy(status.timed_out), kNamesInFault)),
         "memberctl services " + shell_word(service), service});
    for (const auto& trouble : status.timed_out) {
        add(trouble.member, faults.back().members);
    }
}

// Reports a service that should run and is down, not by a crash: its instances drain or are absent.
std::optional<Fault> find_declared_outage(const std::string& service,
                                          const ServiceStatus& service_status,
                                          WallTime now) {
    Fault fault = outage_of(service, service_status);
    if (!service_status.hung.empty()) {
        const auto& [member, reason] = service_status.hung.front();
        fault.members = {member};
        fault.text += fmt::format("its stop hangs on {}: {}.", member, reason);
        return fault;
    }
    if (service_status.declared.empty() || !has_lasted(fault.since, kTransitionMax, now)) {
        return std::nullopt;
    }
    if (!service_status.drains.empty()) {
        fault.members = service_status.drains;
        fault.text += fmt::format("it is draining on {}.", few_of(fault.members, kNamesInFault));
        return fault;
    }
    const Names& absent = service_status.absent;
    Names present;
    std::ranges::set_difference(service_status.declared, absent, std::back_inserter(present));
    Names causes;
    if (!present.empty()) {
        causes.push_back("it doesn't run on " + few_of(present, kNamesInFault));
    }
    if (!absent.empty()) {
        causes.push_back(fmt::format("{} {} absent", few_of(absent, kNamesInFault),
                                     absent.size() == 1 ? "is" : "are"));
    }
    fault.members = service_status.declared;
    fault.text += enumeration(causes, ", and ") + '.';
    fault.next = present.empty() ? fmt::format("on {}: {}", absent.front(), kAgentAdvice)
                                 : next_of_missing(service, service_status, present.front());
    return fault;
}

void add_primaries_in_maintenance(const MemberInfo& member,
                                  const StatusTags& facts,
                                  ServiceStatuses& statuses) {
    for (const ServiceInstance& instance : member.services) {
        if (member.health == Health::Draining && instance.state == ServiceState::Draining &&
            instance.problem.empty() && std::ranges::contains(facts.follows, instance.service)) {
            statuses[instance.service].primary_in_maintenance = member.name;
        }
    }
}

void find_primary_in_maintenance(const std::string& service,
                                 const ServiceStatus& status,
                                 std::vector<Fault>& faults) {
    if (const std::string& member = status.primary_in_maintenance; !member.empty()) {
        faults.push_back(
            {FaultLevel::Warning,
             fmt::format("The primary of {0} is on {1}, which is in maintenance. It serves at its "
                         "virtual IP, but service discovery leaves it out. Use the database's own "
                         "switchover before {1} goes down, or end the maintenance.",
                         service, member),
             fmt::format("on {}: memberctl maintenance off", member),
             service,
             {member}});
    }
}

Fault outage_by_crash(const std::string& service,
                      const ServiceStatus& service_status,
                      WallTime now) {
    Fault fault = outage_of(service, service_status);
    const auto& [member, died_at] = *service_status.lost.rbegin();
    for (const auto& [name, at] : service_status.lost) {
        fault.members.push_back(name);
    }
    fault.next = "memberctl why " + shell_word(member);
    fault.text += fmt::format("{} died {} ago.", few_of(fault.members, kNamesInFault),
                              age_text(died_at, now));
    fault.text +=
        service_status.waits.empty() ? "" : ' ' + waiting_text(service_status.waits) + '.';
    return fault;
}

std::optional<Fault> find_cause_of_outage(const std::string& service,
                                          const ServiceStatus& service_status,
                                          WallTime now) {
    if (service_status.is_served() || service_status.is_switched_off ||
        !service_status.unreachable_holders.empty() ||
        !service_status.primary_in_maintenance.empty()) {
        return std::nullopt;
    }
    if (!service_status.drains.empty()) {
        return find_declared_outage(service, service_status, now);
    }
    if (auto waiting = find_standby_outage(service, service_status)) {
        return waiting;
    }
    Fault fault = outage_of(service, service_status);
    const auto blame = [&fault](const auto& all) {
        for (const auto& one : all) {
            add(one.member, fault.members);
        }
    };
    if (!service_status.unhealthy.empty()) {
        blame(service_status.unhealthy);
        fault.text += few_of(causes_of_unhealthy(service_status.unhealthy), kNamesInFault) + '.';
        return fault;
    }
    if (!service_status.failures.empty()) {
        blame(service_status.failures);
        fault.next = next_of_failure(service, service_status.failures.front());
        fault.text += cause_of_failures(service_status.failures) + '.';
        return fault;
    }
    fault.next = "memberctl why --service " + shell_word(service);
    if (service_status.has_crashed) {
        return outage_by_crash(service, service_status, now);
    }
    const bool has_no_candidate = service_status.waits.empty() && service_status.starts.empty();
    if (has_no_candidate &&
        (!service_status.has_blocked_candidate || !service_status.declared.empty())) {
        return find_declared_outage(service, service_status, now);
    }
    if (!has_lasted(fault.since, service_status.declared.empty() ? kMovesFor : kTransitionMax,
                    now)) {
        return std::nullopt;
    }
    if (has_no_candidate) {
        fault.text += "it has no fit candidate.";
        return fault;
    }
    fault.members = service_status.starts.empty() ? service_status.waits : service_status.starts;
    fault.text +=
        service_status.starts.empty()
            ? waiting_text(service_status.waits) + '.'
            : fmt::format("it is starting on {}.", few_of(service_status.starts, kNamesInFault));
    return fault;
}

}  // namespace

// Recognises a hung stop by the reason that the supervisor or `memberctl service-files` gives.
bool is_hung(const ServiceInstance& instance) {
    const ReasonCode code = reason_code(ReasonField::Stop, instance.reason);
    return instance.state == ServiceState::Draining &&
           (code == ReasonCode::SlowStop || code == ReasonCode::Unkillable);
}

std::string next_of_missing(const std::string& service,
                            const ServiceStatus& service_status,
                            const std::string& member) {
    return fmt::format("on {}: memberctl {} {}", member,
                       service_status.has_lease ? "services" : "checks", shell_word(service));
}

ServiceStatuses service_statuses(const StatusSources& sources, ServiceStatuses statuses) {
    for (const auto& [name, member] : sources.members) {
        if (const auto lost = sources.lost.find(name);
            member.state == MemberState::Dead && lost != sources.lost.end()) {
            for (const ServiceInstance& instance : lost->second) {
                ++statuses[instance.service].lost_count;
                if (instance.state != ServiceState::Draining &&
                    instance.state != ServiceState::Ended) {
                    statuses[instance.service].lost[name] = member.since;
                }
            }
        }
        if (!member.is_on_ring()) {
            continue;
        }
        for (const ServiceInstance& instance : member.services) {
            if (instance.state != ServiceState::Ended) {
                add_instance(member, instance, statuses[instance.service]);
            }
        }
        const StatusTags facts = status_tags_in(member.tags);
        for (const std::string& service : facts.held_leases) {
            ServiceStatus& service_status = statuses[service];
            service_status.has_lease = true;
            if (std::ranges::none_of(member.services, [&](const auto& instance) {
                    return instance.service == service;
                })) {
                service_status.starts.push_back(name);  // The holder lists no instance yet.
            }
        }
        add_standbys(member, facts, statuses);
        add_primaries_in_maintenance(member, facts, statuses);
        for (const FailureTag& failure : facts.failures) {
            ServiceStatus& service_status = statuses[failure.service];
            service_status.failures.push_back(
                {failure, name, reason_code(ReasonField::Outage, failure.reason)});
            service_status.unhealthy_count += offers_instance_of(member, failure.service) ? 0 : 1;
        }
        add_findings_of(member, statuses);
    }
    add_expectations(sources, statuses);
    for (auto& [service, service_status] : statuses) {
        leave_out_failing(service_status);
        note_outage_begin(sources, service, service_status);
    }
    return statuses;
}

std::optional<Fault> find_outage(const std::string& service,
                                 const ServiceStatus& service_status,
                                 WallTime now) {
    std::optional<Fault> outage = find_cause_of_outage(service, service_status, now);
    if (outage) {
        add_obstacles_to_outage(service_status, *outage);
    }
    return outage;
}

std::vector<Fault> find_degradation(const std::string& service,
                                    const ServiceStatus& service_status,
                                    WallTime now) {
    std::vector<Fault> faults;
    find_surplus_holders(service, service_status, faults);
    find_silent_systemd(service, service_status, faults);
    find_primary_in_maintenance(service, service_status, faults);
    add_unreachable_holders(service, service_status, faults);
    if (!service_status.is_served()) {
        if (find_outage(service, service_status, now)) {
            return faults;
        }
        add_mounted_disks(service, service_status, faults);
        // The grace period of a move hides no unfit standby.
        if (!service_status.is_switched_off) {
            find_unfit_standbys(service, service_status, faults);
        }
        if (!service_status.drains.empty()) {  // An obstacle may be why the holder still has it.
            find_blocked_standbys(service, service_status, faults);
        }
        return faults;
    }
    const std::string next = "memberctl services " + shell_word(service);
    add_timed_out_instances(service, service_status, faults);
    add_unhealthy_instances(service, service_status, faults);
    find_unfit_standbys(service, service_status, faults);
    find_blocked_standbys(service, service_status, faults);
    for (const ServiceStatus::Failure& failure : service_status.failures) {
        // Don't warn of a program that exited once without reporting why, which may be a deliberate
        // stop, nor of one that failed under a lease, because another machine has taken over.
        const bool is_known = std::ranges::any_of(
            service_status.unhealthy,
            [&](const auto& trouble) { return trouble.member == failure.member; });
        if (!is_known && (failure.kind == FailedProgram::Kind::Own ||
                          (failure.kind == FailedProgram::Kind::Gone && failure.count > 1))) {
            faults.push_back(
                {FaultLevel::Warning,
                 fmt::format("{} fails: {}.", service,
                             cause_text(failure.reason, failure.count, {failure.member})),
                 next_of_failure(service, failure),
                 service,
                 {failure.member},
                 failure.last_at});
        }
    }
    for (const auto& [member, text] : service_status.shared_ports) {
        faults.push_back({FaultLevel::Warning, text + '.', next, service, {member}});
    }
    for (const auto& [member, reason] : service_status.outliers) {
        faults.push_back({FaultLevel::Warning,
                          fmt::format("{} on {} may be failing: {}.", service, member, reason),
                          next,
                          service,
                          {member}});
    }
    return faults;
}

}  // namespace memberd
