// This machine's term, in which its program may serve. The holder first demotes or ends the
// program, then drops the virtual IPs, then releases the lease, so that two terms never overlap.
// With a driver, it drops the virtual IPs first: they are the fence, and the demotion may fail.
#pragma once

#include <map>
#include <string>
#include <variant>

#include "membership/addons/failover/process/survivors.hpp"
#include "membership/addons/failover/supervisor/actions.hpp"
#include "membership/addons/leases/rules/standbys.hpp"

namespace memberd::failover {

class Term {
  public:
    struct Waiting {};

    struct Claiming {};  // The holder adds the virtual IPs first, so the program can bind them.

    struct Serving {          // A hot standby's promotion is part of this.
        Instant stays_until;  // A failing check may be faulty, so the holder stays until then.
        Instant weak_since = kNever;
    };

    struct Stopping {
        std::string reason;
        Instant find_survivors_at;
        Instant name_slow_at;
        DiskWaits disk_waits = {};
    };

    struct Releasing {  // The virtual IPs are dropped; the release waits for --on-standby.
        Instant until;
    };

    template <typename State>
    [[nodiscard]] const State* in() const {
        return std::get_if<State>(&state_);
    }

    [[nodiscard]] bool is_open() const { return !in<Waiting>() && !in<Releasing>(); }

    void claim() { state_ = Claiming{}; }

    void serve(Instant stays_until) { state_ = Serving{stays_until}; }

    // Drains the holder's instance with this reason. Does nothing unless Claiming or Serving.
    void stop(Instant now, const std::string& reason, Actions& out);
    void close(Instant release_by, Actions& out);

    void end() { state_ = Waiting{}; }

    // Sends the lease's deadline to the watchdog. Returns false if the deadline is unchanged.
    bool set_deadline(Instant at, Actions& out);

    // A witness lists a candidate of this fitness that would take over.
    void on_successor(Instant now, Fitness fitness) { successor_at_[fitness] = now; }

    // Whether a serving holder with a faulty network link, or a failing check, should release its
    // lease. The holder yields only if a witness lists a candidate that may do better.
    bool decide_yield_for_weakness(Instant now, const Health& health);
    [[nodiscard]] bool yields_for_failure(Instant now, bool standbys_run_all_checks) const;

    // These require Stopping. take_survivor_search() is true once a second.
    bool take_survivor_search(Instant now);
    bool detect_dead_disk(Instant now, const Survivors& left);
    void name_slow_process(Instant now, const Survivors& left, Actions& out);

    [[nodiscard]] Instant wake_at(Instant now) const;

  private:
    [[nodiscard]] bool has_successor(Instant now, Fitness fitness) const;

    std::variant<Waiting, Claiming, Serving, Stopping, Releasing> state_;
    Instant deadline_ = kNever;  // of the watchdog
    std::map<Fitness, Instant> successor_at_;
};

}  // namespace memberd::failover
