// The part of Supervisor that ends a term: it stops the command, kills what is left, and releases
// the lease.
#include <algorithm>
#include <utility>

#include "cli/failover/supervisor/supervisor.hpp"
#include "cli/failover/supervisor/supervisor_timing.hpp"

namespace memberd::failover {
namespace {

// If the watchdog has not done its work by then, it is killed too.
constexpr Duration kWatchdogDelay = std::chrono::milliseconds(200);
constexpr Duration kForceAgain = std::chrono::milliseconds(50);  // while a process can't be killed
constexpr Duration kKillLimit = std::chrono::seconds(20);
// A busy disk keeps a killed process for a moment. A candidate fences no sooner than 6.5 s later.
constexpr Duration kFindSurvivors = std::chrono::seconds(1);
constexpr Duration kNameSurvivors = std::chrono::seconds(5);  // for people
// The kernel needs some time to free much memory. A process that is there for longer won't end.
constexpr Duration kEndsAnyway = std::chrono::seconds(60);

}  // namespace

// When to kill everything without the guard's help. A process may take long to end, so there is no
// hurry as long as the lease is ours.
Instant Supervisor::force_at() const {
    if (force_again_at_ != kNever) {
        return force_again_at_;
    }
    const Instant now = worked_at_;
    const Instant patient = kill_at_ + kKillLimit;
    if (lease_.is_stuck()) {
        return patient;  // The guard has done what it can.
    }
    const Instant urgent = lease_.is_held() ? std::max(lease_.kill_at(now), kill_at_)
                           : is_lost_       ? kill_at_
                                            : patient;
    return std::min(patient, urgent + kWatchdogDelay);
}

Duration Supervisor::stop_limit() const {
    return options_.is_hot ? kHookTimeout : options_.stop_timeout;
}

void Supervisor::stop(Instant now, const std::string& reason, Duration limit) {
    say(reason + ", so it stops here");
    if (part_ == Part::Starting || part_ == Part::Claiming) {
        // --on-active is still at work, and could finish after --on-standby.
        kill(now, reason);
        return;
    }
    show(action::Show::Part::Stopping, reason);
    begin_stopping(now, now + limit);
    if (options_.is_hot) {
        demote(now);
    } else {
        actions_.emplace_back(action::AskToEnd{});
    }
}

void Supervisor::begin_stopping(Instant now, Instant late_at) {
    if (part_ != Part::Stopping) {
        find_survivors_at_ = now + kFindSurvivors;
        name_slow_at_ = now + 2 * kNameSurvivors;
        disk_waits_ = {};
    }
    part_ = Part::Stopping;
    late_at_ = late_at;
}

void Supervisor::find_survivors(Instant now) {
    if (now >= find_survivors_at_) {
        find_survivors_at_ = now + kFindSurvivors;
        actions_.emplace_back(action::FindSurvivors{});
    }
}

void Supervisor::kill(Instant now, const std::string& reason) {
    if (part_ != Part::Stopping) {  // Otherwise the cluster knows a better reason.
        show(action::Show::Part::Stopping, reason);
    }
    part_ = Part::Killing;
    kill_at_ = now;
    find_survivors_at_ = now + kFindSurvivors;
    has_named_survivors_ = false;
    late_at_ = demoting_since_ = kNever;
    actions_.emplace_back(action::KillAll{++kill_number_});
}

// Without the guard, which is dead or frozen.
void Supervisor::force(Instant now) {
    if (part_ != Part::Killing) {
        kill_at_ = now;
        find_survivors_at_ = now + kFindSurvivors;
        has_named_survivors_ = false;
    }
    part_ = Part::Killing;
    finish(kFailure);
    force_again_at_ = now + kForceAgain;
    actions_.emplace_back(action::Force{kill_number_});
}

// Nobody else may run the command as long as one of these may still write.
void Supervisor::hear_of_survivors(Instant now, const Survivors& left) {
    if (part_ == Part::Stopping && disk_waits_.are_endless(now, left.waits)) {
        // The command can't end in order. An operator or systemd may kill this supervisor soon,
        // so it must record the surviving processes now, while it still can.
        say("the command waits for a dead disk, so everything is killed");
        kill(now, "it waits for a dead disk");
    }
    if (part_ == Part::Stopping && !options_.is_hot && now >= name_slow_at_ && !left.name.empty()) {
        name_slow(left.name);
    }
    if (part_ != Part::Killing || left.text.empty()) {
        return;
    }
    if (lease_.is_held() && !lease_.is_stuck() &&
        (left.is_blocked || now >= kill_at_ + kEndsAnyway)) {
        lease_.set_stuck(Stuck{left.ids, left.text});
    }
    if (now >= kill_at_ + kNameSurvivors && !std::exchange(has_named_survivors_, true)) {
        say(left.text + (lease_.is_held()
                             ? ". No standby takes over before it has ended, or this machine "
                               "is switched off"
                             : ""));
        show(action::Show::Part::Stopping, left.text);
        waits_for_ = left.text;
    }
}

// Nobody is left.
void Supervisor::leave_turn(Instant now) {
    command_runs_ = false;
    has_standby_ = is_switching_off_ = false;
    deferred_signal_.reset();
    actions_.emplace_back(action::SetDeadline{kNever});
    actions_.emplace_back(action::DropAddress{});
    show(action::Show::Part::Nothing);
    part_ = Part::Waiting;
    is_lost_ = false;
    waits_for_.clear();
    const bool has_watchdog = std::exchange(force_again_at_, kNever) == kNever;
    lease_.set_stuck(std::nullopt);
    if (owes_demotion_ && failed_demotions_ == 0 && has_watchdog) {
        part_ = Part::Demoting;
        demote(now);
    } else {
        late_at_ = kNever;
        free_lease(now);
    }
}

// While the store is away, nobody could take it. So it stays here, and the command starts again.
void Supervisor::free_lease(Instant now) {
    if (std::exchange(others_first_, false)) {
        contend_at_ = now + kOthersFirst;
    }
    if (end_ || !lease_.relies_on_extensions(now)) {
        lease_.release();
    }
}

}  // namespace memberd::failover
