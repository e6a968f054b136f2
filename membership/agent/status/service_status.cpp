#include "membership/agent/status/service_status.hpp"

#include <algorithm>
#include <set>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "membership/client/port_checks.hpp"
#include "membership/config/own_services.hpp"
#include "membership/config/words.hpp"
#include "membership/instance.hpp"

namespace memberd {
namespace {

using Names = std::vector<std::string>;

// A service that moves has no instance for a moment. And whoever waits says so for some seconds
// after its end.
constexpr Duration kMovesFor = std::chrono::seconds(5);
// What failed so long before a service had its last instance doesn't explain why it has none.
constexpr Duration kOldFailure = std::chrono::minutes(1);

void add(const std::string& name, Names& names) {
    if (names.empty() || names.back() != name) {  // Members come in their order.
        names.push_back(name);
    }
}

bool is_of_memberd(std::string_view service) {
    return service == kStoreService || service == kStoreSetupService;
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
            if (!instance.problem.empty()) {
                service_status.doubted.push_back({member.name, instance.problem});
            }
            break;
        case ServiceState::Draining:
            add(member.name, service_status.drains);
            break;
        case ServiceState::Unhealthy:
            if (instance.reason.starts_with(kIsStarting)) {
                add(member.name, service_status.starts);
            } else {
                service_status.unhealthy.push_back({member.name, instance.reason});
            }
            break;
        case ServiceState::Ended:
            break;
    }
}

// What runs for a moment, and then fails again, serves nobody.
void leave_out_failing(ServiceStatus& service_status) {
    for (const ServiceStatus::Failure& failure : service_status.failures) {
        if (failure.kind == FailedProgram::Kind::Turn) {
            std::erase(service_status.runs, failure.member);
            std::erase(service_status.drains, failure.member);
            std::erase(service_status.starts, failure.member);
        }
    }
    std::erase_if(service_status.waits, [&service_status](const std::string& name) {
        return std::find(service_status.runs.begin(), service_status.runs.end(), name) !=
               service_status.runs.end();
    });
}

// "exit code 3, 7 times, on ash and cedar", or "its check fails on elm and fir: exit code 1".
std::string cause_text(std::string_view reason, std::uint64_t count, const Names& members) {
    const std::string where = " on " + few_of(members, kNamesInFault);
    const std::string times = count > 1 ? fmt::format(", {} times", count) : "";
    if (!reason.starts_with("it")) {
        return fmt::format("{}{},{}", reason.empty() ? "it has ended" : reason, times, where);
    }
    const std::size_t colon = std::min(reason.find(": "), reason.size());
    return fmt::format("{}{}{}{}", reason.substr(0, colon), where, times, reason.substr(colon));
}

// One for each reason, with the members that have it.
std::vector<std::string> causes_of_unhealthy(const std::vector<ServiceStatus::Trouble>& troubles) {
    std::map<std::string, Names> members;
    for (const auto& trouble : troubles) {
        add(trouble.member, members[trouble.reason.empty() ? "it is unhealthy" : trouble.reason]);
    }
    std::vector<std::string> causes;
    for (const auto& [reason, names] : members) {
        causes.push_back(cause_text(reason, 1, names));
    }
    return causes;
}

std::string cause_of_failures(const std::vector<ServiceStatus::Failure>& failures) {
    Names names;
    std::uint64_t count = 0;
    for (const auto& failure : failures) {
        add(failure.member, names);
        // A check that has never passed fails in several places, not several times.
        count += failure.reason.starts_with("its check") ? 0 : failure.count;
    }
    const auto last =
        std::max_element(failures.begin(), failures.end(),
                         [](const auto& a, const auto& b) { return a.last_at < b.last_at; });
    return cause_text(last->reason, count, names);
}

std::string next_of_failure(const std::string& service, const ServiceStatus::Failure& failure) {
    return failure.reason.starts_with("its check") || failure.reason.starts_with("its unit")
               ? fmt::format("on {}: memberctl checks {}", failure.member, service)
               : "memberctl why --service " + service;
}

std::string waiting_text(const Names& waits) {
    return fmt::format("{} {} for the lease", few_of(waits, kNamesInFault),
                       waits.size() == 1 ? "waits" : "wait");
}

}  // namespace

ServiceStatuses service_statuses(const StatusSources& sources) {
    ServiceStatuses statuses;
    for (const auto& [name, member] : sources.members) {
        if (const auto lost = sources.lost.find(name);
            member.state == MemberState::Dead && lost != sources.lost.end()) {
            for (const ServiceInstance& instance : lost->second) {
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
        for (const std::string& service : facts.turns) {
            ServiceStatus& service_status = statuses[service];
            service_status.is_in_turns = true;
            if (std::none_of(member.services.begin(), member.services.end(),
                             [&](const auto& instance) { return instance.service == service; })) {
                service_status.starts.push_back(name);  // It isn't ready yet.
            }
        }
        for (const std::string& service : facts.waits) {
            statuses[service].is_in_turns = true;
            statuses[service].waits.push_back(name);
        }
        for (const FailureTag& failure : facts.failures) {
            statuses[failure.service].failures.push_back({failure, name});
        }
    }
    std::erase_if(statuses, [](const auto& entry) { return is_of_memberd(entry.first); });
    for (auto& [service, service_status] : statuses) {
        leave_out_failing(service_status);
        const auto since = sources.unserved.find(service);
        if (since == sources.unserved.end() || service_status.is_served()) {
            continue;
        }
        const WallTime ended = wall_time_of(since->second, sources.now);
        service_status.unserved_since = rfc3339(ended);
        std::erase_if(service_status.failures, [&ended](const ServiceStatus::Failure& failure) {
            return wall_time_in(failure.last_at).nanoseconds <
                   ended.nanoseconds - std::chrono::nanoseconds(kOldFailure).count();
        });
    }
    return statuses;
}

std::optional<Fault> find_outage(const std::string& service,
                                 const ServiceStatus& service_status,
                                 WallTime now) {
    if (service_status.is_served() || service_status.is_switched_off ||
        !service_status.drains.empty()) {
        return std::nullopt;
    }
    const std::string& since = service_status.unserved_since;
    Fault fault{FaultLevel::Unserved, "No member serves " + service + ": ",
                "memberctl services " + service, service};
    fault.since = since;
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
    fault.next = "memberctl why --service " + service;
    if (!service_status.lost.empty()) {
        const auto& [member, died_at] = *service_status.lost.rbegin();
        for (const auto& [name, at] : service_status.lost) {
            fault.members.push_back(name);
        }
        fault.next = "memberctl why " + member;
        fault.text += fmt::format("{} died {} ago.", few_of(fault.members, kNamesInFault),
                                  age_text(died_at, now));
        fault.text +=
            service_status.waits.empty() ? "" : ' ' + waiting_text(service_status.waits) + '.';
        return fault;
    }
    const bool may_move = since.empty() || wall_time_in(since).nanoseconds >
                                               now.nanoseconds - Duration(kMovesFor).count();
    if (may_move || (service_status.waits.empty() && service_status.starts.empty())) {
        return std::nullopt;
    }
    fault.members = service_status.starts.empty() ? service_status.waits : service_status.starts;
    fault.text +=
        service_status.starts.empty()
            ? waiting_text(service_status.waits) + '.'
            : fmt::format("it is starting on {}.", few_of(service_status.starts, kNamesInFault));
    return fault;
}

std::vector<Fault> find_weakness(const std::string& service, const ServiceStatus& service_status) {
    std::vector<Fault> faults;
    if (!service_status.is_served()) {
        return faults;
    }
    const std::string next = "memberctl services " + service;
    for (const std::string& cause : causes_of_unhealthy(service_status.unhealthy)) {
        // "it doesn't run on ash: ..." is about the service.
        const bool is_about_it = cause.starts_with("it ");
        faults.push_back({FaultLevel::Look,
                          is_about_it ? fmt::format("{}{}.", service, cause.substr(2))
                                      : fmt::format("{} is unhealthy: {}.", service, cause),
                          next, service});
        for (const auto& trouble : service_status.unhealthy) {
            add(trouble.member, faults.back().members);
        }
    }
    for (const ServiceStatus::Failure& failure : service_status.failures) {
        // One that ends once without a word was perhaps stopped. And one that has failed here in
        // its turn runs elsewhere.
        const bool is_known =
            std::any_of(service_status.unhealthy.begin(), service_status.unhealthy.end(),
                        [&](const auto& trouble) { return trouble.member == failure.member; });
        if (!is_known && (failure.kind == FailedProgram::Kind::Own ||
                          (failure.kind == FailedProgram::Kind::Gone && failure.count > 1))) {
            faults.push_back(
                {FaultLevel::Look,
                 fmt::format("{} fails: {}.", service,
                             cause_text(failure.reason, failure.count, {failure.member})),
                 next_of_failure(service, failure),
                 service,
                 {failure.member},
                 failure.last_at});
        }
    }
    for (const auto& [member, text] : service_status.shared_ports) {
        faults.push_back({FaultLevel::Look, text + '.', next, service, {member}});
    }
    for (const auto& [member, reason] : service_status.doubted) {
        faults.push_back({FaultLevel::Look,
                          fmt::format("{} on {} may be failing: {}.", service, member, reason),
                          next,
                          service,
                          {member}});
    }
    return faults;
}

}  // namespace memberd
