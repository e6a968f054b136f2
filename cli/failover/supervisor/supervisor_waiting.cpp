// The part of Supervisor that waits: whether this machine is a candidate, and what it tells the
// user meanwhile.
#include <algorithm>

#include "cli/failover/supervisor/supervisor.hpp"
#include "cli/failover/supervisor/supervisor_timing.hpp"

namespace memberd::failover {
namespace {

constexpr Duration kFenceAgain = std::chrono::seconds(10);
constexpr Duration kDoneLimit = std::chrono::minutes(10);

}  // namespace

void Supervisor::wait_for_turn(Instant now, const Chance& chance) {
    if (end_ && !has_standby_ && leave_at_ == kNever) {
        // A job that is done would be repeated if the store didn't hear of it.
        leave_at_ = now + (options_.lease.once ? kDoneLimit : kReleaseTimeout);
    }
    if (chance.is_withdrawn && !end_) {
        say("it was stopped here, so this machine is no candidate until `systemctl start`");
        finish({std::nullopt, 0});
    }
    if (options_.is_hot) {
        keep_standby(now);
    }
    const bool is_able = run_for_lease(now, chance);
    if (part_ != Part::Waiting) {
        return;
    }
    lease_.set_priority(chance.preference);
    elsewhere_at_ = runs_elsewhere() ? now : elsewhere_at_;
    fence_lost_holder(now);
    if (!end_ && lease_.is_job_done(now)) {
        finish({std::nullopt, 0});
    }
    if (!end_ && lease_.is_refused()) {
        say(lease_.problem());
        finish(kFailure);
    }
    if (!lease_.is_held()) {
        explain_waiting(now, chance);
        const auto more =
            lease_.may_acquire_soon(now) ? extra_store_wait(options_.wait) : Duration();
        if (now - more >= give_up_at_) {
            say("the lease was not acquired in time");
            lease_.request_silence_note();
            finish(kFailure);
        }
        return;
    }
    if (!is_able) {
        free_lease(now);
    } else if (!lease_.is_releasing() && lease_.may_start(now)) {
        part_ = Part::Claiming;
        give_up_at_ = kNever;
        waits_for_.clear();
        held_until_ = address_until_ = Instant();
        keep(now);
    }
}

// Tells the lease whether this machine is a candidate, and how good a one. Returns whether it could
// begin a term now.
bool Supervisor::run_for_lease(Instant now, const Chance& chance) {
    const bool runs = !end_ && (!options_.is_hot || (command_runs_ && !is_switching_off_));
    const Fitness fitness = !runs                      ? Fitness::Ended
                            : chance.unfit.empty()     ? Fitness::Fit
                            : chance.is_failure_shared ? Fitness::Failing
                                                       : Fitness::Unfit;
    lease_.set_fitness(now, owes_demotion_ ? std::nullopt : std::optional(fitness));
    const bool is_able = runs && !owes_demotion_ && now >= contend_at_ && chance.obstacle.empty() &&
                         !lease_.is_off();
    const bool is_best = is_able && fitness == Fitness::Fit && chance.weakness.empty();
    fit_since_ = is_best ? std::min(fit_since_, now) : kNever;
    is_failing_back_ = options_.failback && is_best && now >= fit_since_ + *options_.failback &&
                       now >= fail_back_at_;
    lease_.set_failback(is_failing_back_);
    // While the service is off, each supervisor goes on telling the cluster so.
    lease_.set_wanted(is_able || (lease_.is_off() && !end_));
    if (is_able && !is_left_over(now, chance.weakness)) {
        lease_.set_wanted(false);
        return lease_.is_held();
    }
    return is_able;
}

// Whether this machine may take a lease. If it is weak, the others go first, but a weak machine is
// better than none.
bool Supervisor::is_left_over(Instant now, const std::string& weakness) {
    if (weakness.empty()) {
        left_over_at_ = kNever;
        return true;
    }
    if (!lease_.may_acquire_soon(now)) {
        left_over_at_ = now + kOthersFirst;
    }
    left_over_at_ = std::min(left_over_at_, now + kOthersFirst);
    return now >= left_over_at_;
}

// Cuts off the machine whose silent lease comes next.
void Supervisor::fence_lost_holder(Instant now) {
    const std::string lost = now >= fence_at_ ? lease_.find_fence_target(now) : "";
    if (!lost.empty()) {
        say(lost + " no longer renews the lease, and is fenced by --fence");
        actions_.emplace_back(action::Fence{lost});
        fence_at_ = kNever;
    }
}

void Supervisor::hear_of_fence(Instant now, const std::string& problem) {
    fence_at_ = now;
    if (problem.empty()) {
        lease_.on_fenced();
    } else {
        say("--fence failed, so this machine doesn't take over: " + problem);
        fence_at_ = now + kFenceAgain;
    }
}

// Why this machine wouldn't take over although it could run the command. Empty: it would.
std::string Supervisor::explain_standing(Instant now, const Chance& chance) const {
    switch (lease_.standing(now)) {
        case Standing::Off:
            return "it is switched off. To switch it on: memberctl start " + options_.service;
        case Standing::Stale:
            return "this machine was no fit standby of the last holder, so its data may be old. "
                   "Start the last holder, or accept the loss: memberctl move " +
                   options_.service + " --to " + options_.lease.member + " --force";
        case Standing::Unfit:
            return chance.unfit + ", so this machine is no candidate";
        case Standing::Standby:
        case Standing::Starting:
            break;
    }
    return "";
}

void Supervisor::explain_waiting(Instant now, const Chance& chance) {
    const std::string obstacle = lease_.is_off()            ? ""
                                 : !chance.obstacle.empty() ? chance.obstacle
                                 : left_over_at_ != kNever  ? chance.weakness
                                                            : "";
    std::string reason = obstacle.empty() ? lease_.problem() : obstacle;
    reason = reason.empty() ? explain_standing(now, chance) : reason;
    std::string text = obstacle.empty() ? reason : obstacle + ", so this machine waits";
    if (reason.empty() && !lease_.holders().empty() && !options_.lease.once) {
        reason = "it runs on " + lease_.holders();
        text = "waiting for the lease: " + reason;
    }
    if (!reason.empty() && reason != waits_for_ && !end_) {
        waits_for_ = reason;
        say(text);
    }
}

}  // namespace memberd::failover
