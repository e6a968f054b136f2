#include "membership/member/departure.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include <fmt/format.h>

#include "membership/local_api/handoff_fields.hpp"
#include "membership/local_api/items_tag.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// Time for the last replies and events to leave the socket queues before the process ends.
constexpr Duration kLinger = 150ms;
// A stopping member waits this long beyond the leave timeout, in case the engine never finishes.
constexpr Duration kMargin = 1s;
// The time limit for handoffs. It stays below the 10 s after which `docker stop` kills the agent.
constexpr Duration kHandoffMax = 6s;
// A replica that has flushed its keys gets this much more. It may have their only living copy until
// its round ends, which a frozen owner delays until its death.
constexpr Duration kNewReplicasMax = 30s;
// systemd allows this much time for the leave, after the handoffs.
constexpr Duration kLeaveAllowed = 15s;

// A work item runs on without the agent, and would run twice once the member has left. So it gets
// its whole stop timeout. An instance that has yet to see a ring runs no item.
Duration time_limit_of(const ServiceInstance& instance) {
    return has_work_items(instance) && instance.keys.ring != 0
               ? std::max<Duration>(kHandoffMax, std::chrono::milliseconds(instance.keys.limit_ms))
               : kHandoffMax;
}

// True if the instance has agreed on its round, and a peer in that round doesn't know that yet. The
// leave could overtake the news, and that peer would wait for the silent owners of the ring before.
bool is_agreement_missed(const ServiceInstance& own, const SharedMembers& members) {
    const auto misses = [&own](const ServiceInstance& peer) {
        return peer.service == own.service && peer.state != ServiceState::Ended &&
               peer.keys.ring == own.keys.ring && peer.keys.agreed != own.keys.agreed;
    };
    if (own.keys.agreed != own.keys.ring) {
        return false;
    }
    for (const auto& [name, member] : members) {
        if (member.is_on_ring() && std::ranges::any_of(member.services, misses)) {
            return true;
        }
    }
    return false;
}

// On a ring without owners, a replica finishes its round with all its keys. That is final if its
// peers are stopping or leaving too, but not if one is starting, stuck or silent.
bool has_unclaimed_keys(const ServiceInstance& own,
                        const std::string& self,
                        const SharedView& view) {
    if (!is_guarded_replica(own) || own.keys.agreed == 0) {
        return false;
    }
    const Silence& silence = view.silence();
    bool is_needed = !std::ranges::includes(silence.expired, silence.members_of(own.service));
    for (const auto& [name, member] : view.members()) {
        for (const ServiceInstance& peer : member.services) {
            if (peer.service != own.service || peer.state == ServiceState::Ended) {
                continue;
            }
            if (peer.weight_milli > 0) {
                return false;
            }
            const auto history = history_tag_of(peer);
            is_needed =
                is_needed || (name != self && history && history->phase != ReplicaPhase::Stopping &&
                              (peer.state == ServiceState::Unhealthy ||
                               history->phase == ReplicaPhase::Starting));
        }
    }
    return is_needed;
}

}  // namespace

ExitCode exit_code_of(const Error& error) {
    switch (error.code) {
        case ErrorCode::BadInput:
        case ErrorCode::NotFound:
        case ErrorCode::TooLarge:
        case ErrorCode::Unsupported:
            return ExitCode::Usage;
        case ErrorCode::Conflict:
        case ErrorCode::Unavailable:
        case ErrorCode::System:
            return ExitCode::FailedRunning;
    }
    return ExitCode::FailedRunning;
}

void Departure::on_signal(int signal) {
    if (std::exchange(starts_again_, false)) {
        return;  // The agent is stopping already; the signal only cancels the new start.
    }
    // The kubelet sends SIGTERM after a preStop hook has sent SIGUSR1. Treat both as one request to
    // stop, because a second request would cut the orderly stop short.
    if (std::exchange(last_signal_, signal) == SIGUSR1 && signal == SIGTERM) {
        return;
    }
    if (keys_leave_by_ != kNever) {
        is_hurried_ = true;
        return;
    }
    if (core_.is_stopping) {
        core_.log->warn("second signal to stop: exiting without waiting until the agent has left");
        exit_code_ = ExitCode::FailedRunning;
        return;
    }
    // A member in maintenance or under a cordon may stay away for long. So it leaves instead of
    // announcing a restart, and its keys move at once.
    const bool wants_leave =
        signal == SIGINT ||
        core_.config.leave_on_term.value_or(signal != SIGUSR1 ||
                                            core_.saved.overrides.maintenance || core_.is_cordoned);
    begin(wants_leave ? Kind::Leave : Kind::Restart);
}

void Departure::start_again() {
    if (!core_.is_stopping) {
        starts_again_ = true;
        begin(Kind::Restart);
    }
}

void Departure::serve_leave(const Requester& requester, const local::Request& /*request*/) {
    requesters_.push_back(requester);
    leave_unless_stopping();
}

void Departure::leave_unless_stopping() {
    if (!core_.is_stopping) {
        begin(Kind::Leave);
    }
}

void Departure::begin(Kind kind) {
    core_.is_stopping = true;
    core_.saved.restarts = CrashLoop();  // An orderly stop clears the crash history.
    core_.must_save = true;
    if (!starts_again_) {
        systemd_.notify("STOPPING=1");
    }
    if (kind == Kind::Leave) {
        if (handoff_instances().empty() || core_.is_in_program) {
            leave();
        } else {
            core_.log->info("waiting until local programs have finished the handoff of their keys");
            core_.gives_up_keys = true;
            Duration longest = kHandoffMax;
            for (const ServiceInstance& instance : handoff_instances()) {
                longest = std::max(longest, time_limit_of(instance));
            }
            began_at_ = core_.now;
            keys_leave_by_ = core_.now + longest;
            systemd_.notify("EXTEND_TIMEOUT_USEC=" +
                            std::to_string((longest + kNewReplicasMax + kLeaveAllowed) / 1us));
        }
        return;
    }
    timeout_at_ = core_.now + core_.timing.membership.leave_timeout + kMargin;
    if (!core_.lost_address.empty()) {
        core_.log->info(
            "announcing nothing: the other members would wait for an agent that can't come back");
        acknowledged(0);
    } else {
        is_restart_ = true;
        core_.log->info("announcing a restart");
        core_.engine.announce_restart(core_.now, core_.out);
    }
}

void Departure::leave() {
    timeout_at_ = core_.now + core_.timing.membership.leave_timeout + kMargin;
    core_.log->info("leaving the cluster");
    core_.engine.leave(core_.now, core_.out);
}

std::vector<ServiceInstance> Departure::handoff_instances() const {
    std::vector<ServiceInstance> found = core_.engine.services(core_.config.name);
    std::erase_if(found, [](const ServiceInstance& instance) {
        return instance.keys.run == 0 || instance.state == ServiceState::Ended;
    });
    return found;
}

std::optional<Instant> Departure::handoffs_end_by() const {
    std::optional<Instant> end;
    for (const ServiceInstance& instance : handoff_instances()) {
        const std::string name = instance_name("", instance);
        const bool is_unclaimed =
            has_unclaimed_keys(instance, core_.config.name, core_.recorder.view());
        const bool is_replica = is_unclaimed || core_.flushed_replicas.contains(name);
        if (is_unclaimed || core_.unfinished_handoffs.contains(name) ||
            (is_replica && is_agreement_missed(instance, core_.recorder.view().members()))) {
            const Duration limit = time_limit_of(instance) + (is_replica ? kNewReplicasMax : 0s);
            end = std::max(end.value_or(began_at_), began_at_ + limit);
        }
    }
    return end;
}

void Departure::acknowledged(std::uint64_t count) {
    if (ends_ != kNever) {
        return;
    }
    timeout_at_ = kNever;
    // An embedded member without peers has no message to flush, so it ends without lingering. That
    // speeds up tests, which start and stop many such members.
    const bool has_listeners = count > 0 || !core_.is_in_program;
    ends_ = core_.now + (has_listeners ? kLinger : Duration::zero());
    core_.log->info("acknowledged by {} other members", count);
    for (const Requester& requester : std::exchange(requesters_, {})) {
        core_.replies.reply(requester, Document{{"acknowledged", count}});
    }
}

void Departure::end_handoffs() {
    bool is_unfinished = false;
    for (const ServiceInstance& instance : handoff_instances()) {
        if (!core_.unfinished_handoffs.contains(instance_name("", instance)) &&
            !has_unclaimed_keys(instance, core_.config.name, core_.recorder.view())) {
            continue;
        }
        is_unfinished = true;
        if (is_guarded_replica(instance) && instance.keys.agreed != 0) {
            core_.failure = fmt::format(
                "the agent ends without leaving, because {} couldn't hand off its keys. The other "
                "members count this machine as silent until it is back, or is forgotten",
                instance.service);
            for (const Requester& requester : std::exchange(requesters_, {})) {
                core_.replies.refuse(requester, "unavailable", core_.failure);
            }
            return;
        }
    }
    if (is_unfinished) {
        core_.log->warn("some programs still have their keys: their latest changes may be lost");
    }
    leave();
}

void Departure::advance() {
    if (keys_leave_by_ != kNever) {
        const std::optional<Instant> end = handoffs_end_by();
        keys_leave_by_ = is_hurried_ ? core_.now : end.value_or(kNever);
        if (!end || core_.now >= keys_leave_by_) {
            keys_leave_by_ = kNever;
            end_handoffs();
        }
    }
    if (core_.now >= timeout_at_) {
        acknowledged(0);
    }
    if (exit_code_) {
        return;
    }
    if (!core_.failure.empty()) {
        core_.log->error("{}", core_.failure);
        systemd_.notify("STATUS=" + core_.failure);
        core_.saved.restarts = CrashLoop();  // An orderly stop clears the crash history.
        core_.must_save = true;
        exit_code_ = ExitCode::FailedRunning;
    } else if (core_.now >= ends_) {
        exit_code_ = ExitCode::LeftCleanly;
    }
}

Instant Departure::next_deadline() const {
    return std::min({keys_leave_by_, timeout_at_, ends_});
}

}  // namespace memberd
