#include "membership/addons/status/store_status.hpp"

#include <algorithm>
#include <chrono>
#include <optional>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/status/status_tags.hpp"
#include "membership/config/own_services.hpp"
#include "membership/config/words.hpp"

namespace memberd {
namespace {

// While etcd has no quorum, its health check fails on healthy machines too. The check runs every 30
// s, so the agent distrusts its failures for this long after the quorum was last seen lost.
constexpr Duration kOldCheckCountsFor = std::chrono::seconds(45);

StoreStatus::MemberHealth health_of(const MemberInfo& member, const ServiceInstance& instance) {
    if (!member.is_on_ring() || instance.state == ServiceState::Ended) {
        return StoreStatus::MemberHealth::Down;
    }
    return instance.state == ServiceState::Unhealthy || !instance.problem.empty()
               ? StoreStatus::MemberHealth::Failing
               : StoreStatus::MemberHealth::Well;
}

// Checks the cluster's own etcd. `is_answering`: it answers lease candidates, so it has a quorum.
std::optional<Fault> find_fault_of_own_store(const StatusSources& sources, bool is_answering) {
    using MemberHealth = StoreStatus::MemberHealth;
    const StoreStatus store =
        store_status(sources.members, sources.lost, *sources.expectations().declared);
    const std::optional<Instant> lost_at = sources.expectations().quorum_lost_at;
    const bool are_checks_old = lost_at && store.count(MemberHealth::Well) > 0 &&
                                sources.now.at < *lost_at + kOldCheckCountsFor;
    Fault fault{FaultLevel::Unserved, "", "memberctl store"};
    for (const auto& [name, place] : store.machines) {
        if (place == MemberHealth::Down ||
            (place == MemberHealth::Failing && store.may_work() && !are_checks_old)) {
            fault.members.push_back(name);
        }
    }
    if (fault.members.empty() || !text_at(sources.info, "store").empty()) {
        return std::nullopt;
    }
    const std::string names = few_of(fault.members, kNamesInFault);
    const std::size_t well = store.machines.size() - fault.members.size();
    if (well == 0) {
        fault.text = "The lease store doesn't work. Failover and locks have stopped.";
    } else if (well < store.quorum() && !is_answering) {
        fault.text = fmt::format(
            "The lease store has lost its quorum: it needs {} of its {} machines, and doesn't "
            "work on {}. Failover and locks have stopped.",
            store.quorum(), store.voters(), names);
    } else {
        fault.level = FaultLevel::Warning;
        fault.text = fmt::format(
            "The lease store works, but not on {}.{}", names,
            well <= store.quorum() ? " It has no spare: the next failure may stop it." : "");
    }
    return fault;
}

// What the holders and candidates of all members announce about the store.
struct StoreUsers {
    std::vector<std::string> unanswered;
    std::string silent_since;  // the earliest
    std::vector<std::string> refused;
    std::string refusal;
    std::vector<std::string> slow;
    bool answers_others = false;
    bool writes_for_others = false;
    bool has_other_holder = false;  // With a bucket, that holder may not have asked for hours.

    void add(const std::string& name, const StatusTags& facts) {
        if (std::ranges::contains(facts.obstacles, obstacle_kind::kSlowWrites,
                                  &MemberFinding::kind)) {
            slow.push_back(name);
        }
        const auto write =
            std::ranges::find(facts.obstacles, obstacle_kind::kRefusedWrite, &MemberFinding::kind);
        if (write != facts.obstacles.end()) {
            refused.push_back(name);
            refusal = write->detail;
        } else if (const std::string& since = facts.store_silent_since; !since.empty()) {
            unanswered.push_back(name);
            silent_since = silent_since.empty() ? since : std::min(silent_since, since);
        } else {
            answers_others = answers_others || facts.renews_in_store;
            writes_for_others =
                writes_for_others || (facts.renews_in_store && !facts.held_leases.empty());
            has_other_holder = has_other_holder || !facts.held_leases.empty();
        }
    }

    [[nodiscard]] const char* effect_text() const {
        return has_other_holder ? "Failover has stopped there, and perhaps everywhere."
                                : "Failover and locks have stopped.";
    }
};

Fault refusing_store_fault(const StoreUsers& users) {
    return {.level = users.writes_for_others ? FaultLevel::Warning : FaultLevel::Unserved,
            .text = fmt::format("The lease store refuses the writes of {}: {}. {}",
                                few_of(users.refused, kNamesInFault), users.refusal,
                                users.writes_for_others ? "It accepts those of other members."
                                                        : users.effect_text()),
            .next = fmt::format("on {}: memberctl store", users.refused.front()),
            .members = users.refused,
            .title = "The lease store refuses writes",
            .code = obstacle_kind::kRefusedWrite};
}

Fault silent_store_fault(const StoreUsers& users, WallTime now) {
    Fault fault{FaultLevel::Unserved,
                "",
                "memberctl store",
                "",
                users.unanswered,
                users.silent_since,
                "The lease store doesn't answer"};
    const std::string names = few_of(fault.members, kNamesInFault);
    const std::string age = age_text(fault.since, now);
    if (users.answers_others) {
        fault.level = FaultLevel::Warning;
        fault.text = fmt::format(
            "The lease store has not answered {} for {}, though it answers others.", names, age);
        fault.next = fmt::format("on {}: memberctl store", fault.members.front());
    } else {
        fault.text =
            fmt::format("The lease store has not answered {}for {}. {}",
                        users.has_other_holder ? names + ' ' : "", age, users.effect_text());
    }
    return fault;
}

Fault slow_store_fault(const StoreUsers& users) {
    return {.level = FaultLevel::Warning,
            .text = fmt::format("The lease store is slow: the writes of {} keep taking more than "
                                "{:g} s. A takeover may take a minute, or fail.",
                                few_of(users.slow, kNamesInFault),
                                seconds(failover::kStoreAnswerLimit)),
            .next = "memberctl store",
            .members = users.slow,
            .title = "The lease store is slow",
            .code = obstacle_kind::kSlowWrites};
}

}  // namespace

std::size_t StoreStatus::count(MemberHealth state) const {
    return static_cast<std::size_t>(
        std::ranges::count_if(machines, [state](const auto& one) { return one.second == state; }));
}

StoreStatus store_status(const SharedMembers& members,
                         const LostServices& lost,
                         const Declarations& declared) {
    std::map<std::string, StoreStatus> stores;  // by id; the newest has the highest
    for (const auto& [name, declaration] : declared) {
        if (!declaration.store.empty()) {
            stores[declaration.store].machines[name] = StoreStatus::MemberHealth::Down;
        }
    }
    for (const auto& [name, member] : members) {
        const auto declaration = member.is_on_ring() ? declared.end() : declared.find(name);
        if (declaration != declared.end() && declaration->second.store.empty()) {
            continue;  // The member has left the lease store for good, so its absence is no fault.
        }
        const auto offered = lost.find(name);
        const bool is_lost = !member.is_on_ring() && offered != lost.end();
        for (const ServiceInstance& instance : is_lost ? offered->second : member.services) {
            const auto id = std::ranges::find_if(instance.tags,
                                                 [](const auto& tag) { return tag.first == "id"; });
            if (instance.service == kStoreService && id != instance.tags.end()) {
                stores[id->second].machines[name] = health_of(member, instance);
            }
        }
    }
    return stores.empty() ? StoreStatus() : stores.rbegin()->second;
}

std::vector<Fault> find_store_faults(const StatusSources& sources) {
    StoreUsers users;
    for (const auto& [name, member] : sources.members) {
        if (member.is_on_ring()) {
            users.add(name, status_tags_in(member.tags));
        }
    }
    std::vector<Fault> faults;
    if (!users.refused.empty()) {
        faults.push_back(refusing_store_fault(users));
    } else if (!users.unanswered.empty()) {
        faults.push_back(silent_store_fault(users, sources.now.wall));
    } else if (auto fault = find_fault_of_own_store(sources, users.answers_others)) {
        faults.push_back(*std::move(fault));
    }
    if (!users.slow.empty()) {
        faults.push_back(slow_store_fault(users));
    }
    return faults;
}

FaultLevel failure_level(const std::vector<Fault>& faults) {
    const bool fails = !faults.empty() && faults.front().code != obstacle_kind::kSlowWrites;
    return fails ? faults.front().level : FaultLevel::None;
}

}  // namespace memberd
