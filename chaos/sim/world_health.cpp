// The part of World that knows who is healthy. The checkers judge by this, not by what engines
// believe.
#include <algorithm>
#include <map>

#include "chaos/sim/checker.hpp"
#include "chaos/sim/world.hpp"

namespace memberd::sim {
namespace {

constexpr Duration kLookInterval = std::chrono::milliseconds(500);
// With links that lose at most this share of messages, and that are quick enough, no healthy member
// is declared dead.
constexpr double kLossMax = 0.1;
constexpr int kDelaysInTimeout = 3;
// A process that handles at least this many messages a second must detect failures in time.
constexpr int kMessageRateMin = 100;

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
    return !link.cut && !link.rejects && !link.filters && link.loss <= kLossMax &&
           link.corrupt <= kLossMax && link.burst_bad_mean == Duration::zero() &&
           link.delay + link.jitter <= options_.engine.timing.probe_timeout_min / kDelaysInTimeout;
}

// Links that lose messages, but not all.
bool World::has_bad_link(ProcessId id) const {
    const auto count = static_cast<ProcessId>(processes_.size());
    for (ProcessId other = 0; other < count && !network_.topology().is_uniform(); ++other) {
        const Conditions& out = network_.topology().resolve(id, other);
        const Conditions& in = network_.topology().resolve(other, id);
        if (id != other &&
            ((!is_good(out) && reaches(id, other)) || (!is_good(in) && reaches(other, id)))) {
            return true;
        }
    }
    return false;
}

// Two processes that can talk to the same ones get the same sum of numbers, and so the same group.
std::vector<ProcessHealth> World::health_of(const std::vector<bool>& healthy) const {
    const Topology& topology = network_.topology();
    const bool is_uniform = topology.is_uniform();
    std::uint32_t count = 0;
    for (ProcessId id = 0; id < processes_.size(); ++id) {
        count += healthy[id] && !away_[id] ? 1U : 0U;
    }
    std::vector<ProcessHealth> all(processes_.size());
    std::map<std::uint64_t, std::uint32_t> groups;
    for (ProcessId a = 0; a < processes_.size(); ++a) {
        all[a].is_away = away_[a];
        all[a].is_unsteady =
            processes_[a].loop != nullptr || processes_[a].is_faulty || has_bad_link(a);
        if (!healthy[a] || !is_good(topology.defaults())) {
            continue;
        }
        std::uint64_t sum = 0;
        for (ProcessId b = 0; !is_uniform && b < processes_.size(); ++b) {
            if (a == b || (healthy[b] && is_good(topology.resolve(a, b)) &&
                           is_good(topology.resolve(b, a)))) {
                sum += mix64(b + 1);
                all[a].reach += a == b || !away_[b] ? 1U : 0U;
            }
        }
        all[a].reach = is_uniform ? count : all[a].reach;
        const auto next = static_cast<std::uint32_t>(groups.size() + 1);
        all[a].group = groups.try_emplace(sum, next).first->second;
    }
    return all;
}

void World::look_at_health() {
    next_health_look_ = now_ + kLookInterval;
    std::vector<bool> healthy(processes_.size());
    std::vector<bool> away(processes_.size());
    for (ProcessId id = 0; id < processes_.size(); ++id) {
        healthy[id] = is_healthy(id);
        away[id] = is_away(id);
    }
    const std::uint32_t version = network_.topology().version();
    if (healthy != healthy_ || away != away_ || version != topology_seen_) {
        away_ = std::move(away);
        checker_->accuracy().set_health(now_, health_of(healthy));
        healthy_ = std::move(healthy);
        topology_seen_ = version;
    }
    look_at_programs();
    look_at_detection();
    checker_->poll(now_, {[this](ProcessId observer, ProcessId member) {
                              return shows_dead(observer, member);
                          },
                          [this](ProcessId member) { return is_away(member); }});
}

// True if the agent knows others that run, but can exchange messages with none of them.
bool World::is_cut_off(ProcessId id) const {
    if (!is_healthy(id) || network_.topology().is_uniform()) {
        return false;
    }
    const View& view = processes_[id].agent->core.recorder.view();
    bool has_others = false;
    for (ProcessId other = 0; other < processes_.size(); ++other) {
        const Process& process = processes_[other];
        if (other == id || process.life == Life::Absent) {
            continue;
        }
        if (reaches(id, other) && reaches(other, id)) {
            return false;
        }
        // The agent can't know that a member which has left in order runs again, nor of a namesake.
        const MemberInfo* const known = process.agent && process.name != processes_[id].name
                                            ? view.find(process.name)
                                            : nullptr;
        has_others = has_others || (known != nullptr && known->state != MemberState::Left);
    }
    return has_others;
}

void World::look_at_programs() {
    if (!options_.has_views) {
        return;
    }
    std::vector<ToldChecker::Situation> all(processes_.size());
    for (ProcessId id = 0; id < processes_.size(); ++id) {
        if (processes_[id].agent) {
            const View& view = processes_[id].agent->core.recorder.view();
            all[id] = {is_cut_off(id), static_cast<bool>(view.problem())};
        }
    }
    checker_->poll(now_, all);
}

// A tolerable process may be slow, and may stall for up to half of a notable pause.
bool World::is_tolerable(ProcessId id) const {
    const Process& process = processes_[id];
    if (!process.agent || process.life != Life::Up || process.blocking != Blocking::Nothing ||
        is_away(id)) {
        return false;
    }
    const CpuLimits cpu = process.loop ? process.loop->limits : CpuLimits{};
    const double share = cpu.every > Duration::zero() ? seconds(cpu.run) / seconds(cpu.every) : 1.0;
    return cpu.every <= notable_pause(options_.engine.timing) / 2 &&
           seconds(std::max(cpu.per_message, cpu.per_timer)) * kMessageRateMin <= share;
}

// A tolerable link may have three times the delay of a good one.
bool World::is_tolerable(const Conditions& link) const {
    Conditions nearer = link;
    nearer.delay /= kDelaysInTimeout;
    nearer.jitter /= kDelaysInTimeout;
    return is_good(nearer);
}

void World::count_company(const std::vector<bool>& tolerable) {
    const Topology& topology = network_.topology();
    const auto count = static_cast<ProcessId>(tolerable.size());
    company_.assign(count, 0);
    for (ProcessId a = 0; a < count; ++a) {
        for (ProcessId b = 0; tolerable[a] && b < count; ++b) {
            const bool can_talk = a == b || (tolerable[b] && is_tolerable(topology.resolve(a, b)) &&
                                             is_tolerable(topology.resolve(b, a)));
            company_[a] += can_talk ? 1U : 0U;
        }
    }
}

void World::look_at_detection() {
    const auto count = static_cast<ProcessId>(processes_.size());
    std::vector<bool> tolerable(count);
    std::vector<std::uint32_t> shown(count);
    for (ProcessId id = 0; id < count; ++id) {
        if (is_tolerable(id)) {
            const EngineStatus status = engine(id).status(local_now(processes_[id]));
            shown[id] = status.alive + status.suspect;
            tolerable[id] = shown[id] > 1;  // Else it has yet to find the cluster.
        }
    }
    if (tolerable != tolerable_ || network_.topology().version() != company_seen_) {
        count_company(tolerable);
        tolerable_ = std::move(tolerable);
        company_seen_ = network_.topology().version();
    }
    std::vector<DetectionChecker::Situation> all(count);
    for (ProcessId id = 0; id < count; ++id) {
        all[id] = {processes_[id].life != Life::Up,
                   company_[id] >= 2 && 2 * company_[id] > shown[id]};
    }
    checker_->poll(now_, all, [this](ProcessId observer, ProcessId member) {
        const Process& process = processes_[observer];
        const auto view =
            process.agent ? engine(observer).find(processes_[member].name) : std::nullopt;
        // The observers wait for a member that has announced a restart; L1 checks that.
        return view && view->claim.instance == processes_[member].instance &&
               !is_gone(view->claim.state) && !pool_[view->profile].restarting;
    });
}

// Another process may have the member's name by now.
bool World::shows_dead(ProcessId observer, ProcessId member) const {
    const auto& agent = processes_[observer].agent;
    const auto& victim = processes_[member].agent;
    if (!agent || !victim) {
        return false;
    }
    const auto view = agent->core.engine.find(victim->core.config.name);
    return view && view->claim.instance == processes_[member].instance &&
           is_gone(view->claim.state);
}

bool World::is_away(ProcessId process) const {
    const auto& agent = processes_[process].agent;
    return agent &&
           agent->core.engine.status(local_now(processes_[process])).held_for > Duration::zero();
}

bool World::stays_away(ProcessId process) const {
    return is_away(process) && (!is_checked() || checker_->accuracy().may_stay_away(now_, process));
}

bool World::is_keyless(ProcessId process) const {
    const auto& agent = processes_[process].agent;
    return agent && (agent->core.keyless_until != Instant::min() ||
                     agent->core.reach == Reach::PoorAndKeyless);
}

}  // namespace memberd::sim
