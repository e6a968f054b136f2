// Decides whether this machine is a candidate, and how good. Tells the lease machine and the user.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "membership/addons/failover/supervisor/actions.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"

namespace memberd::failover {

class Candidacy {
  public:
    // `service` and `member` are for messages. See SupervisorOptions::failback.
    Candidacy(std::string service, std::string member, std::optional<Duration> failback);

    // Applies for the lease, or withdraws. Returns whether the machine may keep a lease it has.
    bool apply(Instant now, bool can_serve, const Health& health, LeaseMachine& lease);
    // Runs --fence against a holder that has stopped renewing, before this candidate takes over.
    void fence_lost_holder(Instant now, LeaseMachine& lease, Actions& out);
    void on_fence(Instant now, const std::string& problem, LeaseMachine& lease, Actions& out);
    // What the operator must do if a takeover would need a fence command that this machine lacks.
    [[nodiscard]] std::string explain_missing_fence(const Health& health,
                                                    const LeaseMachine& lease) const;
    // Logs why this machine waits. Only `memberctl stop` takes precedence over an `obstacle`.
    void explain(Instant now,
                 const std::string& obstacle,
                 const Health& health,
                 const LeaseMachine& lease,
                 Actions& out);

    [[nodiscard]] const std::string& waits_for() const { return waits_for_; }

    void set_waits_for(const std::string& reason) { waits_for_ = reason; }

    void on_other_holder() { has_seen_other_holder_ = true; }

    void on_run_started(Instant now) { started_at_ = now; }

    [[nodiscard]] Instant started_at() const { return started_at_; }

    // Returns the earliest time at which a failing health check may move the service again.
    Instant on_term_started(Instant now, const LeaseMachine& lease);
    // Counts a failure of the program. False at the sixth in a row: the supervisor then exits.
    bool on_failure(Instant now, const std::string& reason, Actions& out);
    // A term has failed to begin, and the program runs on as a standby. The supervisor never gives
    // up for that: the cause, such as a peer that is still booting, may pass at any time.
    void on_refusal(Instant now, const std::string& reason, Actions& out);

    void on_promoted() { refusals_ = 0; }

    void on_failing_check(Instant now);
    // A failed holder's backoff begins when it releases the lease, not at the failure. Otherwise a
    // slow stop would use up the other candidates' head start.
    void on_release(Instant now);

    [[nodiscard]] bool is_backing_off(Instant now) const;
    [[nodiscard]] Instant wake_at(Instant now) const;

  private:
    struct Out {};

    struct Yielding {
        Duration backoff;
    };

    struct BackingOff {
        Instant until;
    };

    struct Weak {  // An impaired candidate applies 5 s late, so that a healthy one wins.
        Instant applies_at;
    };

    struct Unfit {};  // An unfit standby still applies; the in-sync set decides if it may win.

    struct Fit {
        Instant since;
    };

    void yield(Instant now, Duration backoff);
    void back_off(Instant now, int attempts, const std::string& reason, Actions& out);
    [[nodiscard]] bool is_failback_due(Instant now) const;
    [[nodiscard]] std::string explain_standing(Instant now,
                                               const Health& health,
                                               const LeaseMachine& lease) const;

    std::string service_;
    std::string member_;
    std::optional<Duration> failback_;
    std::variant<Out, Yielding, BackingOff, Weak, Unfit, Fit> state_;
    int failures_ = 0;                    // in a row
    int refusals_ = 0;                    // in a row, up to the longest backoff
    Instant started_at_;                  // the latest run or term
    Instant fail_back_at_;                // the earliest failback after a failure on this machine
    Instant stays_until_;                 // the end of the wait after the latest takeover
    Instant fence_at_;                    // the earliest next --fence; kNever while one runs
    bool has_seen_other_holder_ = false;  // since the latest term
    std::string unfenced_;  // a silent holder that only the lack of --fence keeps in place
    std::string waits_for_;
};

}  // namespace memberd::failover
