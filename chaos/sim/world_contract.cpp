// The part of World that tells the checkers what the injected faults have done to each process, and
// what the programs on its machine see.
#include <algorithm>
#include <map>
#include <set>

#include "chaos/sim/checker.hpp"
#include "chaos/sim/world.hpp"
#include "gossip/wire/metadata.hpp"
#include "membership/member/core/overrides.hpp"

namespace memberd::sim {
namespace {

constexpr Duration kLookInterval = std::chrono::milliseconds(500);
// A good link loses at most this share of messages, and needs at most this part of the shortest
// probe timeout: 100 ms with the profile `lan`.
constexpr double kLossMax = 0.1;
constexpr int kDelaysInTimeout = 3;
// Larger clusters are not checked: the checks compare all pairs of members.
constexpr std::size_t kContractProcessesMax = 2'000;

}  // namespace

void World::mark_faulty(ProcessId process, bool is_faulty) {
    processes_.at(process).is_faulty = is_faulty;
}

bool World::is_healthy(ProcessId id) const {
    const Process& process = processes_.at(id);
    return process.life == Life::Up && process.blocking == Blocking::Nothing && !process.loop &&
           !process.hears && !process.is_faulty;
}

// If a firewall lets one of the two open connections, they can still talk.
bool World::reaches(ProcessId from, ProcessId to) const {
    const Topology& topology = network_.topology();
    const Conditions conditions = topology.resolve(from, to);
    const auto is_closed = [](const Conditions& way) { return way.rejects || way.filters; };
    const bool is_walled = is_closed(conditions) && is_closed(topology.resolve(to, from));
    return !conditions.cut && !is_walled && conditions.loss < 1.0;
}

bool World::is_good(const Conditions& link) const {
    return !link.cut && !link.rejects && !link.filters &&
           link.loss + link.corrupt * (1.0 - link.loss) <= kLossMax &&
           link.burst_bad_mean == Duration::zero() &&
           link.delay + link.jitter <= options_.engine.timing.probe_timeout_min / kDelaysInTimeout;
}

LinkQuality World::link_quality(ProcessId a, ProcessId b) const {
    const Topology& topology = network_.topology();
    return is_good(topology.resolve(a, b)) && is_good(topology.resolve(b, a)) ? LinkQuality::Good
           : reaches(a, b) && reaches(b, a)                                   ? LinkQuality::Poor
                                                                              : LinkQuality::None;
}

void World::look_at_faults() {
    topology_seen_ = network_.topology().version();
    has_new_fault_ = false;
    if (processes_.size() > kContractProcessesMax) {
        return;
    }
    std::map<std::string_view, int> bearers;
    std::map<Endpoint, ProcessId> listeners;
    for (ProcessId id = 0; id < processes_.size(); ++id) {
        ++bearers[processes_[id].name];
        if (processes_[id].agent) {
            listeners[processes_[id].agent->core.address()] = id;
        }
    }
    std::vector<Speed> speeds;
    for (const Process& process : processes_) {
        const bool is_member = process.life == Life::Up && process.agent &&
                               process.agent->core.config.cluster == options_.engine.cluster;
        // The cluster admits only one bearer of a name, so none of them counts towards a group.
        speeds.push_back(!is_member                                  ? Speed::Stopped
                         : process.blocking != Blocking::Nothing     ? Speed::Blocked
                         : process.loop || bearers[process.name] > 1 ? Speed::Reduced
                                                                     : Speed::Full);
    }
    const bool is_uniform = network_.topology().is_uniform();
    const LinkQuality everywhere = link_quality(0, 0);
    const Links links = [&](ProcessId a, ProcessId b) {
        return is_uniform ? everywhere : link_quality(a, b);
    };
    const std::vector<TrueHealth> health_of_all = true_health_of(speeds, links);
    const std::vector<std::uint64_t> sides = sides_of(
        speeds, links, [this](ProcessId a, ProcessId b) { return reaches(a, b) || reaches(b, a); });
    std::vector<Condition> conditions;
    for (ProcessId id = 0; id < processes_.size(); ++id) {
        const Process& process = processes_[id];
        conditions.push_back({health_of_all[id], process.instance, bearers[process.name] > 1,
                              sides[id], process.leaving_run == process.run});
        for (const Endpoint& address : process.seeds) {
            const auto seed = listeners.find(address);
            if (seed != listeners.end() && links(id, seed->second) == LinkQuality::Good) {
                conditions.back().seeds.push_back(seed->second);
            }
        }
    }
    checker_->on_conditions(now_, conditions);
    look_at_programs();  // A link that flaps may be down at each regular look.
}

void World::look_at_views() {
    next_look_ = now_ + kLookInterval;
    look_at_programs();
    checker_->poll(now_, [this](ProcessId observer) -> const ObservedView& {
        return observed_view_of(observer);
    });
}

const ObservedView& World::observed_view_of(ProcessId observer) {
    Process& process = processes_[observer];
    const AgentCore& core = process.agent->core;
    const std::pair version(process.instance, process.changes + core.recorder.view().seq());
    if (std::exchange(process.observed_version, version) != version) {
        process.observed = options_.has_views ? observed_view_in(core.recorder.view())
                                              : observed_view_in(core.engine.members());
        for (const ObservedView::Listed& listed : process.observed.members) {
            if (!is_gone(listed.state) && listed.keys == ObservedView::Keys::Owned) {
                process.observed.owners.push_back({listed.process});
            }
        }
        std::ranges::sort(process.observed.owners);
    }
    return process.observed;
}

ObservedView World::observed_view_in(const SharedView& view) const {
    ObservedView observed;
    std::set<std::string_view> owned;
    for (const auto& [name, member] : view.members()) {
        const std::uint64_t instance = parse_hex16(member.id).value_or(0);
        const ProcessId process = by_instance_.at(instance);
        observed.members.push_back({process, instance, member.state,
                                    member.weight_milli > 0 ? ObservedView::Keys::Owned
                                    : member.tags.contains(kMaintenanceTag)
                                        ? ObservedView::Keys::Cordoned
                                        : ObservedView::Keys::Withheld});
        for (const ServiceInstance& offered : member.services) {
            if (offered.weight_milli > 0) {
                owned.insert(offered.service);
                const std::uint64_t hash = mix64(name_key(offered.service) + offered.number);
                observed.owners.push_back({process, static_cast<std::uint32_t>(hash) | 1U});
            } else if (offered.state == ServiceState::Ready && offered.request_weight() > 0) {
                observed.unowned.emplace_back(offered.service, process);
            }
        }
    }
    std::erase_if(observed.unowned, [&](const auto& each) { return owned.contains(each.first); });
    return observed;
}

// A large cluster has no memory for views. This is the list from which an agent would make one.
ObservedView World::observed_view_in(const std::vector<MemberView>& members) const {
    ObservedView observed;
    for (const MemberView& member : members) {
        observed.members.push_back(
            {by_instance_.at(member.claim.instance), member.claim.instance, member.claim.state,
             pool_[member.metadata].has_weight ? ObservedView::Keys::Owned
                                               : ObservedView::Keys::Withheld});
    }
    return observed;
}

// True if the agent knows others that run, but can exchange messages with none of them.
// While it awaits an announced restart, the silence of members that it shows as dead is no sign.
bool World::is_cut_off(ProcessId id) const {
    if (!is_healthy(id) || network_.topology().is_uniform()) {
        return false;
    }
    const SharedView& view = processes_[id].agent->core.recorder.view();
    bool has_live = false;
    bool has_dead = false;
    bool awaits_restart = false;
    for (ProcessId other = 0; other < processes_.size(); ++other) {
        const Process& process = processes_[other];
        if (other != id && process.life != Life::Absent && reaches(id, other) &&
            reaches(other, id)) {
            return false;
        }
        // The agent can't know that a member which has left in order runs again, nor of a namesake.
        const MemberInfo* const known = view.find(process.name);
        if (known == nullptr || known->state == MemberState::Left ||
            process.name == processes_[id].name) {
            continue;
        }
        // Nor can it know that a member is back from an announced restart before its grace ends.
        if (now_ < process.grace_ends_at &&
            (!process.agent || parse_hex16(known->id) != process.instance)) {
            awaits_restart = awaits_restart || !is_gone(known->state);
        } else if (process.agent) {
            (is_gone(known->state) ? has_dead : has_live) = true;
        }
    }
    return has_live || (has_dead && !awaits_restart);
}

void World::look_at_programs() {
    if (!options_.has_views) {
        return;
    }
    std::vector<ToldChecker::Situation> all(processes_.size());
    for (ProcessId id = 0; id < processes_.size(); ++id) {
        if (processes_[id].agent) {
            const SharedView& view = processes_[id].agent->core.recorder.view();
            all[id] = {is_cut_off(id), static_cast<bool>(view.problem())};
        }
    }
    checker_->poll(now_, all);
}

}  // namespace memberd::sim
