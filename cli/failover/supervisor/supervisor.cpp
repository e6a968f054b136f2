#include "cli/failover/supervisor/supervisor.hpp"

#include <algorithm>
#include <csignal>
#include <sys/wait.h>
#include <system_error>
#include <utility>

#include "cli/failover/process/command_end.hpp"
#include "cli/failover/supervisor/supervisor_timing.hpp"
#include "detector/check.hpp"

namespace memberd::failover {
namespace {

// A command that ran so long did not fail at its start.
constexpr Duration kSuccess = std::chrono::seconds(60);
constexpr int kFailuresMax = 6;
// Witnesses have forgotten lost candidates by then, so a failure of all networks moves nothing.
constexpr Duration kWeakLimit = kCandidateTtl + std::chrono::seconds(3);
constexpr Duration kOthersWait = std::chrono::seconds(1);   // since we heard of them
constexpr Duration kLookAgain = std::chrono::seconds(1);    // while this machine is weak
constexpr Duration kFailedStop = std::chrono::seconds(60);  // for a command that hangs
constexpr Duration kFirstRead = std::chrono::seconds(2);

}  // namespace

Supervisor::Supervisor(const SupervisorOptions& options, Instant now)
    : options_(options),
      lease_(options.lease),
      worked_at_(now),
      give_up_at_(options.wait ? now + *options.wait : kNever),
      start_unread_at_(now + kFirstRead) {}

void Supervisor::hear(Instant now, const StoreNews& news) {
    lease_.on_store_news(now, news);
    if (!news.complaint.empty()) {
        say(news.complaint);
    }
}

void Supervisor::hear(Instant now, const Answer& answer) {
    for (const std::string& candidate : answer.candidates) {
        if (const auto fitness = lease_.successor(candidate)) {
            successor_at_[*fitness] = now;
        }
    }
    lease_.on_answer(now, answer);
}

std::vector<Action> Supervisor::work(Instant now, const Chance& chance) {
    worked_at_ = now;
    step(now, chance);
    if (is_over(now)) {
        outcome_ = end_;
        if (part_ == Part::Killing) {
            actions_.emplace_back(action::LeaveSurvivors{});
        }
        return std::exchange(actions_, {});
    }
    if (auto transaction = lease_.next_transaction(now)) {
        actions_.emplace_back(*std::move(transaction));
    }
    for (Question& question : lease_.questions(now)) {
        actions_.emplace_back(std::move(question));
    }
    return std::exchange(actions_, {});
}

bool Supervisor::is_over(Instant now) const {
    if (is_told_to_end_ && part_ == Part::Killing && lease_.has_written_stuck() &&
        now >= kill_at_ + kLeaveSurvivors) {
        return true;
    }
    // An answer on its way may give us the lease. If it is lost, others wait until that expires.
    return end_ && part_ == Part::Waiting && !has_standby_ &&
           ((!lease_.is_held() && !lease_.is_busy()) || now >= leave_at_);
}

bool Supervisor::runs_elsewhere() const {
    const std::string holders = lease_.holders();
    return !lease_.is_held() && !holders.empty() && holders != name_in_store(options_.lease.member);
}

// Compares with the latest work(), not with the present: what has become due since then isn't done.
Instant Supervisor::wake_at() const {
    if (part_ == Part::Claiming || !actions_.empty()) {
        return worked_at_;
    }
    Instant result = std::min({lease_.wake_at(), late_at_, leave_at_});
    const Instant now = worked_at_;
    result = std::min(
        result, give_up_at_ > now ? give_up_at_ : give_up_at_ + extra_store_wait(options_.wait));
    for (const Instant at : {contend_at_, demote_at_, options_.is_hot ? start_unread_at_ : now}) {
        result = at > now ? std::min(result, at) : result;
    }
    if (left_over_at_ != kNever || weak_since_ != kNever) {
        result = std::min(result, now + kLookAgain);
    }
    if (part_ == Part::Stopping || part_ == Part::Killing) {
        result = std::min(result, find_survivors_at_);
    }
    if (part_ == Part::Killing) {
        result = std::min(result, force_at());
        if (is_told_to_end_ && lease_.has_written_stuck()) {
            result = std::min(result, kill_at_ + kLeaveSurvivors);
        }
    } else if (part_ != Part::Waiting && part_ != Part::Demoting && lease_.is_held()) {
        result =
            std::min(result, part_ == Part::Stopping ? lease_.kill_at(now) : lease_.stop_at(now));
    }
    return result;
}

void Supervisor::hear(Instant now, const Signal& signal) {
    // What comes from the terminal, such as its end, is meant to stop everything.
    if (!signal.is_from_terminal && signal.number != SIGTERM && signal.number != SIGINT) {
        passed_signal_ = signal.number;
        actions_.emplace_back(action::PassOn{signal});
        return;
    }
    finish({signal.number, 0});
    is_told_to_end_ = true;
    if (options_.is_hot && part_ == Part::Active) {
        stop(now, "it was told to end", stop_limit());
    }
    if (demoting_since_ != kNever) {
        // --on-standby may need the program.
        deferred_signal_ = has_standby_ ? std::optional(signal) : std::nullopt;
    } else if (part_ == Part::Claiming && !has_standby_) {
        kill(now, "it is about to stop");  // No command will end.
    } else if (part_ == Part::Active || part_ == Part::Starting || command_runs_ || has_standby_) {
        show(action::Show::Part::Stopping, "it is about to stop");
        actions_.emplace_back(action::PassOn{signal});
        if (part_ != Part::Waiting && part_ != Part::Killing) {
            begin_stopping(now, kNever);  // It takes as long as the user lets it.
        }
    }
}

// This process ends as soon as nothing runs and the lease is free.
void Supervisor::finish(Outcome outcome) {
    if (!end_) {
        end_ = outcome;
    }
    give_up_at_ = kNever;
}

void Supervisor::hear(Instant now, const WatchdogReport& report) {
    const auto program = static_cast<std::size_t>(report.program);
    switch (report.kind) {
        case WatchdogReport::Kind::Started:
            if (program == kCommand) {
                command_runs_ = true;
                started_at_ = now;
                if (part_ == Part::Active) {
                    show(action::Show::Part::Active);
                }
            }
            break;
        case WatchdogReport::Kind::Failed:
            program == kCommand    ? command_failed(now, report.value)
            : program == kOnActive ? promotion_ended(now, false)
                                   : demotion_ended(now, false);
            break;
        case WatchdogReport::Kind::Ended:
            program == kCommand    ? command_ended(now, report.value)
            : program == kOnActive ? promotion_ended(now, report.value == 0)
                                   : demotion_ended(now, report.value == 0);
            break;
        case WatchdogReport::Kind::Late:
            if (part_ != Part::Killing) {
                say("the lease could not be renewed in time, so everything is killed");
                kill(now, "the lease could not be renewed in time");
            }
            break;
        case WatchdogReport::Kind::Gone:
            if (part_ == Part::Killing && report.value == kill_number_) {
                leave_turn(now);
            }
            break;
        case WatchdogReport::Kind::Dead:
            if (!end_) {
                say("its helper process was killed, so everything is killed");
            }
            finish(kFailure);
            force(now);
            break;
    }
}

void Supervisor::command_failed(Instant now, int error) {
    if (error != ECANCELED) {
        say("the command can't be run: " + std::generic_category().message(error));
        finish({std::nullopt, exit_code_of_error(error)});
    }
    kill(now, "the command can't be run");
}

void Supervisor::command_ended(Instant now, int status) {
    command_runs_ = false;
    if (!end_ && part_ == Part::Active) {
        lease_.on_job_done();
    }
    // A job that must be done once, and had to stop because the turn was lost, isn't done. So this
    // machine waits again: the others may have lost their turn too.
    const bool is_interrupted = options_.lease.once && !end_ && part_ != Part::Active;
    if (is_interrupted) {
        give_up_at_ = options_.wait ? now + *options_.wait : kNever;
    }
    if ((options_.runs_once && !is_interrupted) ||
        (WIFSIGNALED(status) && WTERMSIG(status) == passed_signal_)) {
        finish({status, 0});
    }
    if (part_ == Part::Killing) {
        return;
    }
    if (end_) {
        end_->status = end_->status ? status : end_->status;
    } else if (!is_switching_off_ && (part_ != Part::Stopping || options_.is_hot)) {
        if (!WIFEXITED(status) || WEXITSTATUS(status) != 0) {
            give_way(now, "the command " + end_text(status), {status, 0});
            return;
        }
        if (ended_early(status, now - started_at_)) {
            say(std::string(kEndedEarly));
        }
        finish({status, 0});
    }
    kill(now, "the command " + end_text(status));
}

// Kills everything after a failure. Others may try first, and after some failures only others.
void Supervisor::give_way(Instant now, const std::string& reason, Outcome outcome) {
    fail_back_at_ = now + kStaysAfterMove;
    failures_ = now - started_at_ >= kSuccess ? 1 : failures_ + 1;
    if (failures_ >= kFailuresMax) {
        say(reason + "; that is failure " + std::to_string(failures_) +
            " in a row, so this machine gives up");
        finish(outcome);
    } else {
        const int wait_s = 1 << (failures_ - 1);
        contend_at_ = now + std::chrono::seconds(wait_s);
        say(reason + "; this machine waits " + std::to_string(wait_s) + " s before it tries again");
    }
    kill(now, reason);
}

void Supervisor::step(Instant now, const Chance& chance) {
    const bool is_healthy = chance.is_healthy && chance.weakness.empty() && no_address_.empty();
    lease_.set_holder_state(now, part_ != Part::Active ? HolderState::Changing
                                 : is_healthy          ? HolderState::Healthy
                                                       : HolderState::Sick);
    if (part_ == Part::Waiting) {
        wait_for_turn(now, chance);
        return;
    }
    lease_.set_wanted(false);  // A stopping process would only block other candidates.
    if (part_ == Part::Killing) {
        if (now >= force_at()) {
            force(now);
        }
        find_survivors(now);
        return;
    }
    if (part_ == Part::Demoting) {
        if (now >= late_at_) {
            say("--on-standby takes too long, so everything is killed");
            count_demotion(now, false);
            kill(now, "--on-standby takes too long");
        }
        return;
    }
    if (!lease_.is_held()) {
        say("another candidate holds its lease, so everything is killed");
        is_lost_ = true;
        kill(now, "another candidate holds its lease");
        return;
    }
    keep(now);
    if (now >= late_at_) {
        const std::string what = part_ == Part::Starting ? "--on-active"
                                 : options_.is_hot       ? "--on-standby"
                                                         : "its end";
        if (demoting_since_ != kNever) {
            count_demotion(now, false);
        }
        give_way(now, what + " takes too long", kFailure);
    } else if (lease_.is_held() && now >= lease_.kill_at(now)) {
        kill(now, "the lease could not be renewed in time");
    } else if (part_ == Part::Stopping) {
        if (now >= find_survivors_at_ && !options_.is_hot) {
            actions_.emplace_back(action::EndIdleConnections{});
        }
        find_survivors(now);
    } else if (now >= lease_.stop_at(now)) {
        stop(now, lease_.stop_reason(now), stop_limit());
    } else if (lease_.is_off() && part_ != Part::Starting) {
        stop(now, "it is switched off", stop_limit());
    } else if (part_ == Part::Claiming) {
        begin(now);
    } else if (!no_address_.empty() && now >= address_held_at_ + kStopAfter) {
        stop(now, no_address_, stop_limit());
    } else if (lease_.must_move() && part_ == Part::Active) {
        stop(now, "it moves to another member", stop_limit());
    } else if (part_ == Part::Active) {
        leave_to_others(now, chance);
    }
}

// Stops if another machine can do better.
void Supervisor::leave_to_others(Instant now, const Chance& chance) {
    weak_since_ = chance.weakness.empty() ? kNever : std::min(weak_since_, now);
    const auto waits = [&](Fitness fitness) {
        return successor_at_.contains(fitness) && now < successor_at_.at(fitness) + kOthersWait;
    };
    const bool may_do_better = waits(Fitness::Fit) || waits(Fitness::Unfit);
    const bool does_better = waits(Fitness::Fit) && options_.standbys_run_all_checks;
    if (weak_since_ != kNever && now >= weak_since_ + kWeakLimit &&
        (may_do_better || waits(Fitness::Failing))) {
        stop(now, chance.weakness, stop_limit());
    } else if (!chance.failure.empty() && (does_better || (may_do_better && now >= stays_until_))) {
        others_first_ = true;
        fail_back_at_ = now + kStaysAfterMove;
        stop(now, chance.failure, std::min(stop_limit(), kFailedStop));
    }
}

void Supervisor::begin(Instant now) {
    MEMBERD_CHECK(lease_.is_held(), "only the holder of the lease starts the command");
    weak_since_ = left_over_at_ = fit_since_ = kNever;
    // A failback is no reason to stay: the service was healthy where it ran.
    stays_until_ =
        elsewhere_at_ == Instant() || is_failing_back_ ? Instant() : now + kStaysAfterMove;
    elsewhere_at_ = Instant();
    started_at_ = now;
    if (!no_address_.empty()) {
        give_way(now, no_address_, kFailure);
        return;
    }
    part_ = options_.is_hot ? Part::Starting : Part::Active;
    late_at_ = options_.is_hot ? now + kHookTimeout : kNever;
    owes_demotion_ = options_.is_hot;
    failed_demotions_ = 0;
    lease_.set_fitness(now, std::nullopt);  // Its report says `active` until it is demoted.
    actions_.emplace_back(
        action::Start{options_.is_hot ? kOnActive : kCommand, lease_.token(), lease_.kill_at(now)});
}

// Tells the guard and the kernel how long the lease is ours, after each renewal.
void Supervisor::keep(Instant now) {
    const Instant limit = lease_.kill_at(now);
    if (!lease_.is_held() || limit == held_until_) {
        return;
    }
    held_until_ = limit;
    actions_.emplace_back(action::SetDeadline{limit});
    // The kernel only counts whole seconds.
    if (const Instant until = lease_.ttl_start(now) + kLeaseTtl;
        until >= address_until_ + kRenewInterval / 2) {
        address_until_ = until;
        actions_.emplace_back(action::HoldAddress{until});
    }
}

void Supervisor::hear_of_address(Instant now, const Status& held) {
    no_address_ = held ? "" : held.error().text;
    address_held_at_ = held ? now : address_held_at_;
}

}  // namespace memberd::failover
