// Runs a command on N machines at once and no more. lease_machine.hpp decides who, the guard makes
// sure that a command ends in time, and this class connects the two:
//
//     Waiting -> Claiming -> Starting -> Active -> Stopping -> Killing -> Demoting -> Waiting
//
// The order at the end is what makes it safe: kill all, wait until nobody is left, drop the
// address, write `free`.
//
// Like the lease, it has no clock, process or network. It hears what has happened, and work()
// returns what is to be done:
//
//     supervisor.hear(now, report);
//     for (const Action& action : supervisor.work(now, chance)) ...
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cli/failover/process/survivors.hpp"
#include "cli/failover/process/watchdog.hpp"
#include "cli/failover/supervisor/actions.hpp"
#include "detector/result.hpp"
#include "membership/lease/lease_machine.hpp"

namespace memberd::failover {

struct SupervisorOptions {
    LeaseMachineOptions lease;
    bool is_hot = false;           // The command runs all the time; hooks tell it its part.
    bool runs_once = false;        // as `lock` does: the end of the command is the end
    std::optional<Duration> wait;  // give up if there was no turn for so long
    // How long the command may take to end, once it was asked to.
    Duration stop_timeout = std::chrono::seconds(30);
    std::string service = {};  // for messages
    // A candidate that has been fit for so long takes the lease from a less preferred holder.
    std::optional<Duration> failback = std::nullopt;
    // Each check of the holder is a standby check too, so a fit standby is known to do better.
    bool standbys_run_all_checks = false;
};

// How well this machine can serve.
struct Chance {
    // Why it can't serve now, for example because a network interface isn't there yet, as a
    // sentence without a full stop. Empty: it can.
    std::string obstacle;
    // Who goes first: the lowest number. Without one, the others do.
    std::optional<std::int64_t> preference;
    // Why another machine should serve if one can, such as "the cable of eth0 is out".
    std::string weakness = {};
    // Why the command doesn't do its work, though it runs. The others may do no better, for example
    // if the check itself is wrong. So the service moves for this only once in 10 min.
    std::string failure = {};
    bool is_healthy = true;  // The active command runs, and its latest checks have passed.
    // Why this standby is unfit, as a sentence without a full stop. Empty: it is fit.
    std::string unfit = {};
    bool is_failure_shared = false;  // That standby check is a check of the holder too.
    bool is_withdrawn = false;       // An operator has stopped this cold standby.
};

class Supervisor {
  public:
    Supervisor(const SupervisorOptions& options, Instant now);

    struct Outcome {
        std::optional<int> status;  // of the command, as from waitpid(); else `exit_code` counts
        int exit_code = 0;
    };

    // What has happened. This process may be stopped for any time between two steps, so `now` must
    // not be older than the news: ask for the time after you have received it.
    void hear(Instant now, const Signal& signal);
    void hear(Instant now, const WatchdogReport& report);
    void hear(Instant now, const StoreNews& news);
    void hear(Instant now, const Answer& answer);
    void hear_of_address(Instant now, const Status& held);  // after action::HoldAddress
    // How --fence has ended. An empty text: it has worked.
    void hear_of_fence(Instant now, const std::string& problem);
    void hear_of_survivors(Instant now, const Survivors& left);  // after action::FindSurvivors

    // All that must be done now, in this order. Call it again at wake_at(), and when something has
    // happened. What the user says in `chance` only counts while is_waiting().
    std::vector<Action> work(Instant now, const Chance& chance);
    [[nodiscard]] Instant wake_at() const;

    [[nodiscard]] bool is_waiting() const { return part_ == Part::Waiting; }

    [[nodiscard]] bool is_active() const { return part_ == Part::Active; }

    // The standby checks must run now.
    [[nodiscard]] bool is_hot_standby() const { return is_waiting() && command_runs_; }

    // `memberctl stop` is in effect, and this supervisor runs no program.
    [[nodiscard]] bool is_off() const { return lease_.is_off() && is_waiting() && !has_standby_; }

    // It was told to end, and waits for the command, which may take its time.
    [[nodiscard]] bool is_ending_in_peace() const {
        return is_told_to_end_ && (part_ == Part::Stopping || part_ == Part::Demoting ||
                                   (is_waiting() && has_standby_));
    }

    // Why this machine waits, as a sentence without a full stop. Empty: it doesn't, or has just
    // begun.
    [[nodiscard]] const std::string& waits_for() const { return waits_for_; }

    // Another machine has the turn, as far as the store says.
    [[nodiscard]] bool runs_elsewhere() const;

    // Set when nothing runs any more, and the lease is free for others. Or when this process was
    // told to end, and others know who can't be killed here.
    [[nodiscard]] const std::optional<Outcome>& outcome() const { return outcome_; }

  private:
    enum class Part : std::uint8_t {
        Waiting,   // for a turn
        Claiming,  // The floating address comes first: the command may want to bind to it.
        Starting,  // hot: --on-active runs
        Active,
        Stopping,  // The command has been asked to end. Hot: --on-standby runs.
        Killing,   // until nobody is left
        Demoting,  // hot: --on-standby runs after the term, so no deadline applies
    };

    void say(const std::string& sentence) { actions_.emplace_back(action::Say{sentence}); }

    void show(action::Show::Part part, const std::string& reason = "") {
        shown_reason_ = reason;
        actions_.emplace_back(action::Show{part, reason});
    }

    // It was asked to end, and takes long.
    void name_slow(const std::string& process) {
        name_slow_at_ = kNever;
        say(process + " has not ended yet. No standby takes over before it has");
        show(action::Show::Part::Stopping, shown_reason_ + ", but " + process + " has not ended");
    }

    void command_failed(Instant now, int error);
    void command_ended(Instant now, int status);
    void keep_standby(Instant now);
    void demote(Instant now);
    void promotion_ended(Instant now, bool passed);
    void demotion_ended(Instant now, bool passed);
    void count_demotion(Instant now, bool passed);
    void give_way(Instant now, const std::string& reason, Outcome outcome);
    void step(Instant now, const Chance& chance);
    void wait_for_turn(Instant now, const Chance& chance);
    [[nodiscard]] bool run_for_lease(Instant now, const Chance& chance);
    [[nodiscard]] bool is_left_over(Instant now, const std::string& weakness);
    void leave_to_others(Instant now, const Chance& chance);
    void begin(Instant now);
    void keep(Instant now);
    void stop(Instant now, const std::string& reason, Duration limit);
    void begin_stopping(Instant now, Instant late_at);
    void find_survivors(Instant now);
    void kill(Instant now, const std::string& reason);
    void force(Instant now);
    void leave_turn(Instant now);
    void free_lease(Instant now);
    void fence_lost_holder(Instant now);
    void explain_waiting(Instant now, const Chance& chance);
    [[nodiscard]] std::string explain_standing(Instant now, const Chance& chance) const;
    void finish(Outcome outcome);
    [[nodiscard]] bool is_over(Instant now) const;
    [[nodiscard]] Instant force_at() const;
    [[nodiscard]] Duration stop_limit() const;

    SupervisorOptions options_;
    LeaseMachine lease_;
    std::vector<Action> actions_;
    Part part_ = Part::Waiting;
    bool command_runs_ = false;
    bool has_standby_ = false;  // hot: the command was started, and isn't gone yet
    Instant worked_at_;
    Instant started_at_;
    Instant held_until_;       // the deadline that the guard knows
    Instant address_until_;    // and that of the address
    Instant address_held_at_;  // when that last worked
    std::string no_address_;   // why it doesn't work now
    Instant find_survivors_at_ = kNever;
    bool has_named_survivors_ = false;
    DiskWaits disk_waits_;  // while it stops
    Instant name_slow_at_ = kNever;
    std::string shown_reason_;
    Instant late_at_ = kNever;  // when a hook, or the end of the command, takes too long
    std::int32_t kill_number_ = 0;
    int failures_ = 0;                         // in a row
    Instant contend_at_;                       // after failures, others go first
    Instant left_over_at_ = kNever;            // when a weak machine may take the lease
    Instant weak_since_ = kNever;              // while it runs here
    std::map<Fitness, Instant> successor_at_;  // when a witness last listed such a candidate
    Instant elsewhere_at_;                     // when another machine last had the lease
    Instant stays_until_;                      // though its checks fail
    bool others_first_ = false;                // when the lease is free again
    std::optional<Outcome> end_;               // set when this process must end
    bool is_told_to_end_ = false;              // by a signal
    std::optional<Outcome> outcome_;
    Instant give_up_at_;         // when the wait for a turn has taken too long
    Instant leave_at_ = kNever;  // when this process ends even if the lease is not free
    Instant kill_at_;
    Instant force_again_at_ = kNever;  // set while processes can't be killed
    int passed_signal_ = 0;            // the latest that the command got from the user
    bool is_lost_ = false;             // Another one has our lease.
    Instant fence_at_;                 // not before; kNever: it is under way
    std::string waits_for_;
    Instant fit_since_ = kNever;  // as a candidate, for the failback
    Instant fail_back_at_;        // not before, because the service has failed here
    bool is_failing_back_ = false;
    // Of hot standbys:
    bool has_read_ = false;  // the store, at least once
    Instant start_unread_at_;
    Instant off_since_ = kNever;
    bool is_switching_off_ = false;  // The program was asked to end for that.
    bool owes_demotion_ = false;     // from the start of --on-active until --on-standby succeeds
    int failed_demotions_ = 0;
    Instant demoting_since_ = kNever;  // while --on-standby runs
    Instant demote_at_;                // not before
    std::optional<Signal> deferred_signal_;
};

}  // namespace memberd::failover
