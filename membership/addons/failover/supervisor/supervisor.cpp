#include "membership/addons/failover/supervisor/supervisor.hpp"

#include <algorithm>
#include <utility>

#include "detector/base/check.hpp"
#include "membership/addons/failover/process/programs.hpp"
#include "membership/addons/leases/rules/job_failure.hpp"

namespace memberd::failover {
namespace {

constexpr Duration kFailedStop = std::chrono::seconds(60);  // for a command that hangs
constexpr Duration kDoneLimit = std::chrono::minutes(10);
// A supervisor that is told to exit waits only this long for processes that hang on a dead disk.
constexpr Duration kLeaveSurvivors = std::chrono::seconds(10);
// A successor fetches the last writes of a former primary itself, so it needn't wait long for that
// one's demotion. Nor does a driver wait for itself, if it restarts the unit.
constexpr Duration kAwaitDemotion = std::chrono::seconds(2);

}  // namespace

Supervisor::Supervisor(const SupervisorOptions& options, Instant now)
    : options_(options),
      lease_(options.lease),
      candidacy_(options.service, options.lease.member, options.failback),
      upkeep_(now, options.has_driver),
      worked_at_(now) {
    exit_.set_give_up_at(options.wait ? now + *options.wait : kNever);
}

Actions Supervisor::work(Instant now, const Health& health) {
    worked_at_ = now;
    lease_.set_shares_disk(health.shares_disk.value_or(true));
    lease_.set_has_stop_command(health.has_stop_command);
    if (term_.in<Term::Releasing>() && now >= term_.in<Term::Releasing>()->until && !is_killing()) {
        release(now);
    }
    if (is_killing()) {
        if (now >= program_.force_at(now, lease_)) {
            force(now);
        }
        if (health.running_stop) {
            program_.on_running_stop(now, *health.running_stop, lease_);
        }
        program_.find_survivors(now, out_);
    } else if (term_.is_open()) {
        hold(now, health);
    } else if (now >= role_.hook_deadline() && !role_.kill_demotion(now, out_)) {
        role_.on_demotion_ended(now, false, out_);
        say("--on-standby can't be killed, so it exits");  // The watchdog may be frozen.
        force(now);
    } else if (is_waiting()) {
        wait(now, health);
    }
    report_state(now, health);
    // Delay the exit for a pending store reply: it may grant a lease that must then be released.
    const Exit::Ending* const end = exit_.ending();
    if (end && is_idle() && ((!lease_.is_held() && !lease_.is_busy()) || now >= end->leave_at)) {
        outcome_ = end->outcome;
    } else if (end && now >= leave_survivors_at()) {
        outcome_ = end->outcome;
        out_.emplace_back(action::LeaveSurvivors{});
    } else {
        if (auto transaction = lease_.next_transaction(now)) {
            out_.emplace_back(*std::move(transaction));
        }
        for (Question& question : lease_.questions(now)) {
            out_.emplace_back(std::move(question));
        }
    }
    return std::exchange(out_, {});
}

Instant Supervisor::leave_survivors_at() const {
    const bool may_leave = is_killing() && program_.in<Program::Killing>()->is_unkillable &&
                           exit_.ending() && exit_.ending()->is_ordered &&
                           lease_.has_written_stuck();
    return may_leave ? program_.in<Program::Killing>()->since + kLeaveSurvivors : kNever;
}

// When work() must run next. Ignores deadlines up to its last call, which has handled them.
Instant Supervisor::wake_at() const {
    const Instant now = worked_at_;
    if ((term_.in<Term::Claiming>() && !is_killing()) || !out_.empty()) {
        return now;
    }
    Instant result = lease_.wake_at();
    const auto wake_by = [&](std::initializer_list<Instant> deadlines) {
        for (const Instant at : deadlines) {
            result = at > now ? std::min(result, at) : result;
        }
    };
    if (const auto* const killing = program_.in<Program::Killing>()) {
        wake_by({killing->find_survivors_at, leave_survivors_at()});
        return std::min(result, program_.force_at(now, lease_));
    }
    const Instant give_up_at = exit_.give_up_at();
    wake_by({term_.wake_at(now), candidacy_.wake_at(now), role_.wake_at(), program_.kill_at(),
             drain_.deadline(), options_.is_hot ? upkeep_.wake_at(now) : kNever,
             exit_.ending() ? exit_.ending()->leave_at : give_up_at,
             give_up_at == kNever ? kNever : give_up_at + extra_store_wait(options_.wait)});
    if (term_.is_open()) {
        result = std::min(result,
                          term_.in<Term::Stopping>() ? lease_.kill_at(now) : lease_.stop_at(now));
    }
    return result;
}

// What the other machines learn of this one through the store.
void Supervisor::report_state(Instant now, const Health& health) {
    const bool is_well = health.is_healthy && health.weakness.empty() && address_.problem().empty();
    const HolderState serving = is_well ? HolderState::Healthy : HolderState::Sick;
    // A driver's program accepts no writes during its promotion, so no machine falls behind. If the
    // promotion fails, a silent former holder may be the only one with all writes.
    const bool is_promoting =
        !options_.has_driver && term_.in<Term::Serving>() && role_.in<Role::Promoting>();
    const HolderState changing = is_promoting ? HolderState::Promoting : HolderState::Changing;
    lease_.set_holder_state(now, is_active() ? serving : changing);
    if (!is_waiting()) {
        lease_.set_wanted(false);  // A stopping process would only block other candidates.
    }
    if (lease_.is_off() && program_.exists() && !is_hot_standby()) {
        // `memberctl stop` waits for `ended`, because a program may save its data while it stops.
        lease_.set_fitness(now, role_.is_switched_on() ? Fitness::Active : Fitness::Unfit);
    } else if (role_.is_switched_on()) {
        lease_.set_fitness(now, std::nullopt);  // The report stays `active`.
    } else if (exit_.ending() || !(options_.is_hot ? is_hot_standby() : is_waiting())) {
        lease_.set_fitness(now, Fitness::Ended);
    } else {
        const Fitness unfit = health.is_failure_shared ? Fitness::Failing : Fitness::Unfit;
        lease_.set_fitness(now, health.unfit.empty() ? Fitness::Fit : unfit);
    }
}

std::string Supervisor::find_obstacle(const Health& health) const {
    if (options_.has_driver && is_hot_standby() && !role_.is_demoted()) {
        return "its driver can't demote it" + (health.unfit.empty() ? "" : "; " + health.unfit);
    }
    if (health.obstacle.empty() && !health.takeover_obstacle.empty() &&
        lease_.was_last_held_elsewhere()) {
        return health.takeover_obstacle;
    }
    if (!health.obstacle.empty() || !options_.is_hot || is_hot_standby()) {
        return health.obstacle;
    }
    return program_.in<Program::Running>() ? "--on-standby has not succeeded yet"
                                           : "its program has not started yet";
}

// A demotion may take long after a reboot or a move, as a database's recovery does. It is no
// obstacle until it fails or times out.
std::string Supervisor::obstacle(const Health& health) const {
    const std::string own = role_.is_demoting_in_order() ? health.obstacle : find_obstacle(health);
    const std::string fault = !own.empty()               ? own
                              : !health.weakness.empty() ? health.weakness
                                                         : lease_.obstacle();
    return fault.empty() && runs_elsewhere() ? candidacy_.explain_missing_fence(health, lease_)
                                             : fault;
}

void Supervisor::wait(Instant now, const Health& health) {
    if (health.is_withdrawn && !exit_.ending()) {
        say("it was stopped here, so this machine is no candidate until `systemctl start`");
        exit_.decide({std::nullopt, 0});
    } else if (health.must_restart && !exit_.ending() && !role_.in<Role::Demoting>()) {
        say("its service file has changed, so it restarts. The standby runs on");
        force(now);
        return;
    } else if (lease_.is_job_done(now)) {
        exit_.decide(failure_in(lease_.entries()) ? kFailure : Outcome{std::nullopt, 0});
    } else if (lease_.is_refused() && !exit_.ending()) {
        say(lease_.problem());
        exit_.decide(kFailure);
    }
    if (options_.is_hot) {
        keep_standby(now, health);
    }
    report_state(now, health);
    const std::string obstacle = find_obstacle(health);
    const bool is_able = candidacy_.apply(
        now, obstacle.empty() && is_waiting() && !exit_.ending() && !lease_.is_off(), health,
        lease_);
    if (lease_.is_off() && !exit_.ending()) {
        lease_.set_wanted(true);  // Each supervisor goes on telling the cluster that it is off.
    }
    if (runs_elsewhere()) {
        candidacy_.on_other_holder();
    }
    candidacy_.fence_lost_holder(now, lease_, out_);
    if (lease_.is_held() && !is_able) {
        release(now);
    } else if (lease_.is_held() && !lease_.is_releasing() && lease_.may_start(now) &&
               !role_.in<Role::Demoting>()) {
        exit_.set_give_up_at(kNever);
        candidacy_.set_waits_for("");
        term_.claim();
        renew_deadlines(now);
    } else if (!exit_.ending()) {
        if (!lease_.is_held()) {
            candidacy_.explain(now, obstacle, health, lease_, out_);
        }
        if (lease_.is_wait_over(now, exit_.give_up_at(), options_.wait)) {
            give_up(now);
        }
    }
    if (exit_.ending() && is_idle()) {
        // A finished --once job waits longer for the store: if unrecorded, it would run again.
        exit_.leave_by(now + (lease_.has_done_job() ? kDoneLimit : kReleaseTimeout));
    }
}

void Supervisor::give_up(Instant now) {
    exit_.decide(kFailure);
    if (lease_.is_held()) {
        say("the lease was not acquired in time: the lease store is too slow");
        release(now);
    } else {
        say("the lease was not acquired in time");
        lease_.request_silence_note();
    }
}

void Supervisor::keep_standby(Instant now, const Health& health) {
    const Upkeep::Step step = upkeep_.find_step(now, program_, role_, lease_, health);
    if (now >= program_.kill_at()) {
        kill_overdue(now);
        return;
    }
    switch (exit_.ending() ? Upkeep::Step::None : step) {
        case Upkeep::Step::None:
            break;
        case Upkeep::Step::Start:
            if (!candidacy_.is_backing_off(now)) {
                candidacy_.on_run_started(now);  // A unit that never starts reports no start.
                program_.start({kCommand}, out_);
            }
            break;
        case Upkeep::Step::Restart:
            say("its driver can't demote it, so its program stops, and starts again");
            [[fallthrough]];
        case Upkeep::Step::Stop:
            program_.stop(action::AskToEnd{}, now + options_.stop_timeout, out_);
            break;
        case Upkeep::Step::Repair:
            say(health.unfit + ", so its driver demotes it again");
            role_.repair(now, out_);
            break;
        case Upkeep::Step::Demote:
            role_.demote(now, program_.exists(), out_);
            break;
    }
}

void Supervisor::hold(Instant now, const Health& health) {
    if (!lease_.is_held()) {
        const std::string reason = "another candidate holds its lease";
        say(reason + (can_spare() ? ", so it stops here" : ", so everything is killed"));
        fence(now, reason);
        if (is_killing()) {
            program_.on_lease_lost();
        }
        return;
    }
    renew_deadlines(now);
    drain_.kill_overdue_hook(now, out_);
    if (now >= program_.kill_at()) {
        count_failure(now, "its end takes too long", kFailure);
        kill_overdue(now);
    } else if (now >= role_.hook_deadline() && role_.in<Role::Promoting>()) {
        fail(now, "--on-active takes too long");
    } else if (now >= role_.hook_deadline()) {
        role_.on_demotion_ended(now, false, out_);
        fail(now, "--on-standby takes too long");
    } else if (now >= lease_.kill_at(now)) {
        fence(now, "the lease could not be renewed in time");
    } else if (!term_.in<Term::Stopping>()) {
        stop_if_due(now, health);
    }
    if (term_.in<Term::Stopping>() && !is_killing()) {
        go_on_stopping(now);
    }
}

void Supervisor::go_on_stopping(Instant now) {
    if (options_.has_driver) {
        if (!drain_.is_running()) {
            fence(now, "it stops");
        }
        return;
    }
    if (role_.in<Role::Active>() && !program_.in<Program::Stopping>()) {
        role_.demote(now, is_running(), out_);
    }
    if (term_.take_survivor_search(now)) {
        if (!options_.is_hot) {
            out_.emplace_back(action::EndIdleConnections{});
        }
        out_.emplace_back(action::FindSurvivors{});
    }
}

// Tells the watchdog and the kernel until when the lease is valid.
void Supervisor::renew_deadlines(Instant now) {
    if (term_.set_deadline(lease_.kill_at(now), out_)) {
        address_.renew(lease_.ttl_start(now) + kLeaseTtl, out_);
    }
}

void Supervisor::stop_if_due(Instant now, const Health& health) {
    const Duration limit = options_.stop_timeout;
    if (now >= lease_.stop_at(now)) {
        stop(now, lease_.stop_reason(now), limit);
    } else if (lease_.is_off() && !role_.in<Role::Promoting>()) {
        drain_and_stop(now, "it is switched off");
    } else if (term_.in<Term::Claiming>()) {
        begin_term(now);
    } else if (address_.is_lost(now)) {
        stop(now, address_.problem(), limit);
    } else if (is_active() && options_.has_driver && !is_running()) {
        drain_and_stop(now, "systemd stops its unit");
    } else if (!is_active() || drain_.is_running()) {
        return;
    } else if (const auto move = lease_.requested_move()) {
        if (options_.has_driver && !move->is_forced) {
            // The holder keeps its role while the target catches up, as the move may be refused.
            drain_.begin(now, {move->member}, out_);
        } else {
            move_reason_ = lease_.explain_move();
            stop(now, "it moves to another member", limit);
        }
    } else if (term_.decide_yield_for_weakness(now, health)) {
        stop(now, health.weakness, limit);
    } else if (!health.failure.empty() &&
               term_.yields_for_failure(now, options_.standbys_run_all_checks)) {
        stop_unhealthy(now, health.failure);
    }
}

void Supervisor::stop_unhealthy(Instant now, const std::string& failure) {
    candidacy_.on_failing_check(now);
    stop(now, failure, std::min(options_.stop_timeout, kFailedStop));
    if (const auto members = lease_.in_sync_members(); options_.has_driver && !members.empty()) {
        drain_.begin_optional(now, members.front(), out_);
    }
}

void Supervisor::begin_term(Instant now) {
    MEMBERD_CHECK(lease_.is_held(), "only the holder of the lease starts the command");
    const Instant stays_until = candidacy_.on_term_started(now, lease_);
    if (!address_.problem().empty()) {
        fail(now, address_.problem());
        return;
    }
    move_reason_.clear();
    term_.serve(stays_until);
    if (options_.is_hot) {
        role_.promote(now, lease_, out_);
    } else {
        program_.start({kCommand, lease_.token(), lease_.kill_at(now)}, out_);
    }
}

void Supervisor::drain_and_stop(Instant now, const std::string& reason) {
    const bool can_drain = options_.has_driver && is_active();
    stop(now, reason, options_.stop_timeout);
    if (can_drain && lease_.in_sync_members().empty()) {
        lease_.set_confirmed({});
    } else if (can_drain) {
        drain_.begin(now, lease_.in_sync_members(), out_);
    }
}

void Supervisor::stop(Instant now, const std::string& reason, Duration limit) {
    say(reason + ", so it stops here");
    if (!is_active()) {
        fence(now, reason);  // --on-active may be at work, and could finish after --on-standby.
        return;
    }
    term_.stop(now, reason, out_);
    if (!options_.is_hot) {
        program_.stop(action::AskToEnd{}, now + limit, out_);
    }
}

bool Supervisor::count_failure(Instant now, const std::string& reason, const Outcome& outcome) {
    const bool tries_again = candidacy_.on_failure(now, reason, out_);
    if (!tries_again) {
        exit_.decide(outcome);
    }
    return tries_again;
}

void Supervisor::fail(Instant now, const std::string& reason) {
    if (can_spare()) {
        candidacy_.on_refusal(now, reason, out_);
    } else {
        count_failure(now, reason, kFailure);
    }
    fence(now, reason);
}

bool Supervisor::can_spare() const {
    return options_.has_driver || (options_.is_hot && term_.in<Term::Claiming>());
}

void Supervisor::fence(Instant now, const std::string& reason) {
    if (!can_spare()) {
        kill(now, reason);
        return;
    }
    cancel_drain();
    term_.stop(now, reason, out_);
    role_.cancel_promotion(out_);
    close_term(now, true);
}

void Supervisor::kill(Instant now, const std::string& reason) {
    cancel_drain();
    term_.stop(now, reason, out_);
    program_.kill(now, out_);
}

void Supervisor::kill_overdue(Instant now) {
    out_.emplace_back(action::KillHook{kCommand});  // An ExecStop= has had its time.
    kill(now, "its end takes too long");
}

void Supervisor::force(Instant now) {
    exit_.decide(kFailure);
    cancel_drain();
    term_.stop(now, "its helper process has failed", out_);
    if (options_.has_driver && term_.is_open()) {
        close_term(now, false);  // The program's orderly stop may take long.
    }
    program_.force(now, out_);
}

void Supervisor::cancel_drain() {
    const bool is_optional = drain_.is_optional();
    if (drain_.cancel(out_) && term_.in<Term::Stopping>() && !is_optional) {
        lease_.set_confirmed({});
    }
}

// The run that had the role is demoted or gone, or can_spare() holds.
void Supervisor::close_term(Instant now, bool has_watchdog) {
    cancel_drain();
    term_.close(options_.has_driver ? now + kAwaitDemotion : kNever, out_);
    address_ = {};
    candidacy_.set_waits_for("");
    lease_.set_stuck(std::nullopt);
    if (role_.in<Role::Demoting>()) {
        return;
    }
    role_.owes_first_demotion() && has_watchdog ? role_.demote(now, is_running(), out_)
                                                : release(now);
}

// While the store is away, no candidate could acquire the lease. So it stays here, and the program
// serves again.
void Supervisor::release(Instant now) {
    term_.end();
    candidacy_.on_release(now);
    if (exit_.ending() || !lease_.relies_on_extensions(now)) {
        lease_.release();
    }
}

}  // namespace memberd::failover
