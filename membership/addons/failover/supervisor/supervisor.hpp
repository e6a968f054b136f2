// Runs a program on N machines at once, and no more. This class passes events between the state
// machines that each answer one question; ../README.md has their diagrams and the invariants.
//
// No state machine has a clock, process or socket. The caller reports events, and performs actions:
//
//     supervisor.on_report(now, report);
//     for (const Action& action : supervisor.work(now, health)) ...
#pragma once

#include <optional>
#include <string>

#include "membership/addons/failover/supervisor/actions.hpp"
#include "membership/addons/failover/supervisor/address.hpp"
#include "membership/addons/failover/supervisor/candidacy.hpp"
#include "membership/addons/failover/supervisor/drain.hpp"
#include "membership/addons/failover/supervisor/exit.hpp"
#include "membership/addons/failover/supervisor/program.hpp"
#include "membership/addons/failover/supervisor/role.hpp"
#include "membership/addons/failover/supervisor/term.hpp"
#include "membership/addons/failover/supervisor/upkeep.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"

namespace memberd::failover {

struct SupervisorOptions {
    LeaseMachineOptions lease;
    bool is_hot = false;           // The command runs all the time; hooks tell it its role.
    bool runs_once = false;        // for `lock`: the supervisor exits when the command ends
    std::optional<Duration> wait;  // give up if the lease wasn't acquired for so long
    // How long the command may take to end, once it was asked to.
    Duration stop_timeout = std::chrono::seconds(30);
    std::string service = {};  // for messages
    // A candidate that has been fit for so long takes the lease from a less preferred holder.
    std::optional<Duration> failback = std::nullopt;
    // Standbys run all of the holder's checks, so a failing holder may yield to a fit one at once.
    bool standbys_run_all_checks = false;
    // The hooks are a driver's, so there is a kPrepareMove, and the program's data may be only in
    // its memory: the supervisor fences it by its address, and kills it only as the last resort.
    bool has_driver = false;
};

class Supervisor {
  public:
    using Outcome = failover::Outcome;

    Supervisor(const SupervisorOptions& options, Instant now);

    // The caller must read `now` after it receives the event. Otherwise, after a pause of this
    // process, a candidate would date the holder's renewal too early, and take over too soon.
    void on_signal(Instant now, const Signal& signal);
    void on_report(Instant now, const WatchdogReport& report);
    void on_store_news(Instant now, const StoreNews& news);
    void on_answer(Instant now, const Answer& answer);
    void on_survivors(Instant now, const Survivors& left);

    void on_address(Instant now, const Status& held) { address_.on_renewed(now, held); }

    void on_address_stuck(Instant now);

    // An empty `problem`: --fence has succeeded.
    void on_fence(Instant now, const std::string& problem) {
        candidacy_.on_fence(now, problem, lease_, out_);
    }

    // Returns the actions to perform now, in order. Call this at wake_at(), and after each event.
    // `health` describes the standby while is_waiting(), and otherwise the holder.
    Actions work(Instant now, const Health& health);
    [[nodiscard]] Instant wake_at() const;

    [[nodiscard]] bool is_waiting() const { return term_.in<Term::Waiting>() && !is_killing(); }

    [[nodiscard]] bool is_active() const {
        return term_.in<Term::Serving>() && (!options_.is_hot || role_.in<Role::Active>());
    }

    [[nodiscard]] bool is_running() const { return program_.in<Program::Running>() != nullptr; }

    [[nodiscard]] bool is_demoted() const { return role_.is_demoted(); }

    // Standby checks run only while this is true, so that a result from before the program's
    // restart or demotion can't make the standby count as fit.
    [[nodiscard]] bool is_hot_standby() const {
        return is_waiting() && program_.in<Program::Running>() && role_.counts_as_standby();
    }

    // `memberctl stop` is in effect, and this supervisor runs no program.
    [[nodiscard]] bool is_off() const { return lease_.is_off() && is_idle(); }

    // True while a signalled supervisor waits for the command or a hook to end, without a kill.
    [[nodiscard]] bool is_stopping_gracefully() const {
        return exit_.ending() && exit_.ending()->is_ordered && !is_killing() && !is_idle();
    }

    // Why this machine waits, as a sentence without a full stop. May be empty.
    [[nodiscard]] const std::string& waits_for() const { return candidacy_.waits_for(); }

    // What keeps this candidate from a takeover, apart from the standby checks. May be empty.
    [[nodiscard]] std::string obstacle(const Health& health) const;

    [[nodiscard]] const LeaseMachine& lease() const { return lease_; }

    [[nodiscard]] bool reports_role() const { return lease_.reports_role(); }

    // The supervisor will exit because of a stop signal, or because its command has succeeded.
    [[nodiscard]] bool is_ending_in_order() const {
        const Exit::Ending* const end = exit_.ending();
        return end != nullptr &&
               (end->is_ordered || end->outcome.status.value_or(end->outcome.exit_code) == 0);
    }

    // Who has requested the move that ends the present term. Empty if no move ends it.
    [[nodiscard]] const std::string& move_reason() const { return move_reason_; }

    [[nodiscard]] Instant vacant_since() const { return lease_.vacant_since(); }

    // Another machine holds the lease, as far as the store says.
    [[nodiscard]] bool runs_elsewhere() const {
        const std::string holders = lease_.is_held() ? "" : lease_.holders();
        return !holders.empty() && holders != name_in_store(options_.lease.member);
    }

    // A kill is still under way, and no lease keeps candidates from taking over.
    [[nodiscard]] bool is_killing_without_lease(Instant now) const {
        return is_killing() &&
               (!lease_.is_held() || (now >= lease_.kill_at(now) && !lease_.has_written_stuck()));
    }

    // Set when the supervisor may exit: no program runs, and the lease is released. After a stop
    // signal, it is enough that the lease store records the lease as stuck.
    [[nodiscard]] const std::optional<Outcome>& outcome() const { return outcome_; }

  private:
    [[nodiscard]] bool is_killing() const { return program_.in<Program::Killing>() != nullptr; }

    [[nodiscard]] bool is_idle() const {
        return is_waiting() && !program_.exists() && !role_.in<Role::Demoting>();
    }

    static constexpr Outcome kFailure{std::nullopt, 125};

    void say(const std::string& sentence) { out_.emplace_back(action::Say{sentence}); }

    void on_late(Instant now);
    void on_run_started(Instant now);
    void on_start_failed(Instant now, int error);
    void on_command_ended(Instant now, int status);
    void on_restarting(Instant now);
    void on_hook_ended(Instant now, std::size_t hook, bool has_passed);
    void on_promotion_ended(Instant now, bool has_passed);
    void on_demotion_ended(Instant now, bool has_passed);
    void on_drain_ended(Instant now, bool has_passed);

    void report_state(Instant now, const Health& health);
    [[nodiscard]] std::string find_obstacle(const Health& health) const;
    void wait(Instant now, const Health& health);
    // Ends the wait of --wait.
    void give_up(Instant now);
    void keep_standby(Instant now, const Health& health);
    void hold(Instant now, const Health& health);
    void renew_deadlines(Instant now);
    void begin_term(Instant now);
    void stop_if_due(Instant now, const Health& health);
    void stop_unhealthy(Instant now, const std::string& failure);
    void go_on_stopping(Instant now);

    void drain_and_stop(Instant now, const std::string& reason);
    // For a hot standby, hold() then begins the demotion.
    void stop(Instant now, const std::string& reason, Duration limit);
    void pass_on_signal(Instant now);
    // False if the program has failed so often in a row that the supervisor exits.
    bool count_failure(Instant now, const std::string& reason, const Outcome& outcome);
    // The term has failed for a reason other than the end of the program.
    void fail(Instant now, const std::string& reason);
    // Whether the term can end without a kill: by the address, or before any promotion.
    [[nodiscard]] bool can_spare() const;
    // Ends the term at once, in the least destructive way.
    void fence(Instant now, const std::string& reason);
    void kill(Instant now, const std::string& reason);
    void kill_overdue(Instant now);
    void force(Instant now);
    void cancel_drain();
    void close_term(Instant now, bool has_watchdog);
    void release(Instant now);
    [[nodiscard]] Instant leave_survivors_at() const;

    SupervisorOptions options_;
    LeaseMachine lease_;
    Candidacy candidacy_;
    Term term_;
    Program program_;
    Role role_;
    Address address_;
    Drain drain_;
    Upkeep upkeep_;
    Exit exit_;
    Actions out_;
    std::optional<Outcome> outcome_;
    std::string move_reason_;
    Instant worked_at_;
    int passed_signal_ = 0;  // the latest that the command got from the user
};

}  // namespace memberd::failover
