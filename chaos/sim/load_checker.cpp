#include "chaos/sim/load_checker.hpp"

#include <algorithm>

#include "gossip/claims/record_retention.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr Duration kWindow = 10s;

bool is_sound(const Conditions& conditions) {
    return conditions.is_clean() && conditions.duplicate == 0.0;
}

}  // namespace

double idle_message_rate(const Timing& timing) {
    return 2.3 / seconds(timing.period) + 1.5 / seconds(timing.membership.contact_interval);
}

void LoadChecker::disturbed(Instant now) {
    disturbed_at_ = now;
    window_since_ = kNever;
    sent_ = 0;
}

void LoadChecker::judge(const EngineCall& call, std::size_t running, Violations& violations) {
    const EngineBacklog backlog = call.engine.backlog(call.local);
    judge_tables(call, backlog, violations);
    if (is_disturbance(call, backlog)) {
        topology_version_ = call.network.topology().version();
        disturbed(call.now);
        return;
    }
    if (!is_calm(call.now)) {
        return;
    }
    const EngineStatus status = call.engine.status(call.local);
    if ((!status.joined && status.alive == 1) || status.is_alone) {
        disturbed(call.now);  // It looks for others.
        return;
    }
    // A member that is alone has nobody to send updates to.
    if (backlog.updates > 0 && status.alive > 1) {
        violations.add(call.now, "I11",
                       fmt::format("{} updates still wait at {} in an idle cluster",
                                   backlog.updates, call.who()));
    }
    judge_rate(call, running, violations);
}

bool LoadChecker::is_disturbance(const EngineCall& call, const EngineBacklog& backlog) const {
    const Topology& topology = call.network.topology();
    return !call.out.changes.empty() || (call.heard != nullptr && call.heard->updates.count > 0) ||
           backlog.suspicions > 0 || backlog.pending_deaths > 0 ||
           topology.version() != topology_version_ || !topology.is_uniform() ||
           !is_sound(topology.defaults());
}

void LoadChecker::judge_tables(const EngineCall& call,
                               const EngineBacklog& backlog,
                               Violations& violations) {
    if (backlog.updates > backlog.records) {
        violations.add(call.now, "I11",
                       fmt::format("{} updates wait at {}, which has only {} records",
                                   backlog.updates, call.who(), backlog.records));
    }
    if (call.out.changes.empty()) {
        return;
    }
    const EngineStatus status = call.engine.status(call.local);
    const std::size_t live = status.alive + status.suspect;
    if (backlog.records != live + status.dead + status.left ||
        status.dead > 2 * std::max<std::size_t>(kDeadCountMax, call.ghosts.all().size())) {
        violations.add(call.now, "I12",
                       fmt::format("{} keeps {} records: {} live, {} dead, {} left", call.who(),
                                   backlog.records, live, status.dead, status.left));
    }
}

void LoadChecker::judge_rate(const EngineCall& call, std::size_t running, Violations& violations) {
    window_since_ = std::min(window_since_, call.now);
    sent_ += call.sent.size();
    const double length = seconds(call.now - window_since_);
    if (call.now - window_since_ < kWindow) {
        return;
    }
    const double members = static_cast<double>(std::max<std::size_t>(running, 1));
    const double rate = idle_message_rate(timing_);
    // A periodic message may fall on both ends of the window.
    if (static_cast<double>(sent_) > members * (rate * length + 1.0)) {
        violations.add(call.now, "I10",
                       fmt::format("{:.2f} messages a second from each member in an idle cluster",
                                   static_cast<double>(sent_) / members / length));
    }
    window_since_ = kNever;
    sent_ = 0;
}

void ProbeChecker::judge(const EngineCall& call, bool is_calm, Violations& violations) {
    if (!is_calm) {
        pinged_at_.clear();
        return;
    }
    for (const SentMessage& sent : call.sent) {
        const auto address = address_of(sent.send->to);
        // Pings with updates are attempts to reach dead members or missing seeds. They don't count.
        const bool is_probe =
            std::holds_alternative<Ping>(sent.message.body) && sent.message.updates.count == 0;
        if (!address || !is_probe) {
            continue;
        }
        pinged_at_.resize(std::max<std::size_t>(pinged_at_.size(), *address + 1), kNever);
        const Instant last = std::exchange(pinged_at_[*address], call.now);
        // A small group pings the members that it misses only now and then.
        const auto runs_there = [&sent](const Ghost& ghost) {
            return ghost.engine != nullptr && ghost.endpoint == sent.send->to;
        };
        if (last != kNever && call.now - last > 5 * period_ / 2 &&
            std::ranges::any_of(call.ghosts.all(), runs_there)) {
            violations.add(
                call.now, "I13",
                fmt::format("nobody has pinged {} for {:.2f} s in an idle cluster",
                            call.ghosts.name_at(sent.send->to), seconds(call.now - last)));
        }
    }
}

}  // namespace memberd::sim
