#include "membership/addons/status/standby_status.hpp"

#include <algorithm>
#include <cstddef>
#include <map>
#include <string_view>

#include <fmt/format.h>

#include "detector/base/number.hpp"
#include "membership/config/words.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

using MembersByObstacle = std::map<std::string, std::vector<std::string>>;

// The lists of ServiceStatus are sorted by member.
template <class Entry>
bool has_entry_of(const std::vector<Entry>& entries, const std::string& member) {
    return std::ranges::binary_search(entries, member, {}, &Entry::member);
}

void add_obstacle(const std::string& member, const MemberFinding& obstacle, ServiceStatus& status) {
    if (obstacle.kind == obstacle_kind::kBlocked || obstacle.kind == obstacle_kind::kEnded) {
        status.obstacles.push_back({member, obstacle.detail});
        status.has_blocked_candidate =
            status.has_blocked_candidate || obstacle.kind == obstacle_kind::kBlocked;
    } else if (obstacle.kind == obstacle_kind::kSilentSystemd) {
        status.without_systemd.push_back(member);
    } else if (obstacle.kind == obstacle_kind::kSurplus) {
        status.exceeded_places = leading_number<std::size_t>(obstacle.detail).value_or(0);
    } else if (obstacle.kind == obstacle_kind::kRefusedWrite) {
        status.without_store.push_back(
            {member, "the lease store refuses its writes: " + obstacle.detail});
    }
}

void add_candidate(const std::string& member,
                   const std::string& service,
                   const StatusTags& facts,
                   ServiceStatus& status) {
    if (has_entry_of(status.obstacles, member)) {
        return;
    }
    status.waits.push_back(member);
    if (has_entry_of(status.without_store, member)) {
        return;
    }
    if (!facts.store_silent_since.empty()) {
        status.without_store.push_back({member, "the lease store doesn't answer it"});
    } else if (!std::ranges::contains(facts.needs_force, service)) {
        ++status.able_count;
    }
}

// During a move, both machines may be listed as holders. One of them is the next standby.
bool has_fit_standby(const ServiceStatus& status) {
    const std::size_t serving_count = status.runs.size() + status.drains.size();
    return status.able_count > std::min(serving_count, status.holders.size());
}

// A candidate that a service file declares is missed even beside a fit standby.
bool needs_warning(const ServiceStatus& status, const std::string& member) {
    return !has_fit_standby(status) || std::ranges::binary_search(status.missing, member);
}

// Leaves out a member with an unhealthy instance, whose own fault names the cause.
template <class IsWanted>
MembersByObstacle members_by_obstacle(const ServiceStatus& status, const IsWanted& is_wanted) {
    MembersByObstacle groups;
    for (const auto& [member, reason] : status.obstacles) {
        if (!status.is_switched_off && !has_entry_of(status.unhealthy, member) &&
            is_wanted(member)) {
            groups[reason].push_back(member);
        }
    }
    return groups;
}

// These obstacles outlast their cause, so the operator must be told how to end them.
std::string_view remedy_of_obstacle(const std::string& obstacle) {
    const ReasonCode code = reason_code(ReasonField::Obstacle, obstacle);
    return code == ReasonCode::StartFailed
               ? " Repair the cause, and then restart the supervisor there."
           : code == ReasonCode::SupervisorEnded
               ? " Start it again there, or restart memberd there if that standby is no longer "
                 "wanted."
           : code == ReasonCode::UnnamedDisk ? " If that disk isn't shared, set fence = \"none\"."
                                             : "";
}

std::string blocked_text(const std::string& service, const MembersByObstacle::value_type& group) {
    return fmt::format("{} can't fail over to {}: {}.{}", service,
                       few_of(group.second, kNamesInFault), group.first,
                       remedy_of_obstacle(group.first));
}

void keep_first_obstacles(std::vector<std::string>& sentences) {
    if (const std::size_t count = sentences.size(); count > kNamesInFault + 1) {
        sentences.resize(kNamesInFault);
        sentences.push_back(
            fmt::format("`memberctl --json` lists {} more obstacles.", count - kNamesInFault));
    }
}

Fault unfit_fault(FaultLevel level,
                  const std::string& text,
                  const std::string& service,
                  const std::vector<std::string>& members) {
    return {level,
            fmt::format("{}: its standby check fails on {}.", text, few_of(members, kNamesInFault)),
            fmt::format("on {}: memberctl checks {}", members.front(), shell_word(service)),
            service, members};
}

}  // namespace

void add_standbys(const MemberInfo& member, const StatusTags& facts, ServiceStatuses& statuses) {
    const auto status_of = [&statuses](const std::string& service) -> ServiceStatus& {
        statuses[service].has_lease = true;
        return statuses[service];
    };
    for (const MemberFinding& obstacle : facts.obstacles) {
        add_obstacle(member.name, obstacle, status_of(obstacle.subject));
    }
    for (const std::string& service : confirmed_leases(member, facts)) {
        status_of(service).holders.push_back(member.name);
        ++status_of(service).able_count;
    }
    for (const std::string& service : facts.waits) {
        add_candidate(member.name, service, facts, status_of(service));
    }
    for (const std::string& service : facts.unfit) {
        status_of(service).unfit.push_back(member.name);
    }
    for (const std::string& service : facts.stale) {
        status_of(service).stale.push_back(member.name);
    }
    for (const std::string& service : facts.off) {
        status_of(service).is_switched_off = true;
    }
}

std::optional<Fault> find_standby_outage(const std::string& service, const ServiceStatus& status) {
    if (!status.waits.empty() || !status.starts.empty() || !status.unhealthy.empty()) {
        return std::nullopt;
    }
    if (!status.stale.empty()) {
        return Fault{
            FaultLevel::Unserved,
            fmt::format(
                "No member serves {}: the data on {} may be old. Start the machine that ran "
                "it last, or accept the loss of its newer data.",
                service, few_of(status.stale, kNamesInFault)),
            fmt::format("memberctl move {} --to {} --force", shell_word(service),
                        shell_word(status.stale.front())),
            service,
            status.stale,
            status.unserved_since};
    }
    if (!status.unfit.empty()) {
        return unfit_fault(FaultLevel::Unserved, "No member serves " + service, service,
                           status.unfit);
    }
    return std::nullopt;
}

void add_obstacles_to_outage(const ServiceStatus& status, Fault& outage) {
    const auto is_unexplained = [&](const auto& member) {
        return !has_entry_of(status.failures, member);
    };
    std::vector<std::string> sentences;
    for (const auto& [reason, members] : members_by_obstacle(status, is_unexplained)) {
        sentences.push_back(
            fmt::format("{} can't take over: {}.", few_of(members, kNamesInFault), reason));
    }
    keep_first_obstacles(sentences);
    for (const std::string& sentence : sentences) {
        outage.text += ' ' + sentence;
    }
}

void find_unfit_standbys(const std::string& service,
                         const ServiceStatus& status,
                         std::vector<Fault>& faults) {
    if (!status.unfit.empty()) {
        faults.push_back(unfit_fault(FaultLevel::Warning, service + " has an unfit standby",
                                     service, status.unfit));
    }
}

void find_blocked_standbys(const std::string& service,
                           const ServiceStatus& status,
                           std::vector<Fault>& faults) {
    const auto is_missed = [&status](const auto& member) { return needs_warning(status, member); };
    for (const auto& group : members_by_obstacle(status, is_missed)) {
        faults.push_back({.text = blocked_text(service, group),
                          .next = "memberctl why --service " + shell_word(service),
                          .service = service,
                          .members = group.second,
                          .code = obstacle_kind::kBlocked});
    }
}

void note_blocked_standbys(const ServiceStatuses& services, std::vector<std::string>& notes) {
    std::vector<std::string> sentences;
    for (const auto& [service, status] : services) {
        const auto is_spare = [&of = status](const auto& member) {
            return of.is_served() && !needs_warning(of, member);
        };
        for (const auto& group : members_by_obstacle(status, is_spare)) {
            sentences.push_back(blocked_text(service, group));
        }
    }
    keep_first_obstacles(sentences);
    notes.append_range(sentences);
}

void find_silent_systemd(const std::string& service,
                         const ServiceStatus& status,
                         std::vector<Fault>& faults) {
    if (const std::vector<std::string>& members = status.without_systemd; !members.empty()) {
        faults.push_back({.text = fmt::format(
                              "{} can't start or stop on {}: its systemd or D-Bus doesn't answer.",
                              service, few_of(members, kNamesInFault)),
                          .next = fmt::format("on {}: systemctl status dbus", members.front()),
                          .service = service,
                          .members = members,
                          .code = obstacle_kind::kSilentSystemd});
    }
}

void find_surplus_holders(const std::string& service,
                          const ServiceStatus& status,
                          std::vector<Fault>& faults) {
    if (status.exceeded_places == 0 || status.holders.size() <= status.exceeded_places) {
        return;
    }
    faults.push_back({.text = fmt::format(
                          "{} has {} holders instead of {}: {}. They probably use different lease "
                          "stores. Stop it where the store is wrong, because it may corrupt data.",
                          service, status.holders.size(), status.exceeded_places,
                          few_of(status.holders, kNamesInFault)),
                      .next = "on each of them: memberctl store; pgrep -af -- --store",
                      .service = service,
                      .members = status.holders,
                      .code = obstacle_kind::kSurplus});
}

std::vector<ListedObstacle> listed_obstacles(const ServiceStatuses& services) {
    std::vector<ListedObstacle> list;
    for (const auto& [service, status] : services) {
        for (const auto* const troubles : {&status.obstacles, &status.without_store}) {
            for (const auto& [member, reason] : *troubles) {
                if (!status.is_switched_off) {
                    list.push_back({service, member, reason});
                }
            }
        }
    }
    return list;
}

}  // namespace memberd
