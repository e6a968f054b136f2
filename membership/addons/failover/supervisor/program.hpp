// The life of the program: does it run, and has every process of it ended?
#pragma once

#include <cstdint>
#include <variant>

#include "membership/addons/failover/process/survivors.hpp"
#include "membership/addons/failover/supervisor/actions.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"

namespace memberd::failover {

class Program {
  public:
    struct Absent {};

    struct Starting {};  // Also a hot standby's unit that systemd is restarting or stopping.

    struct Running {};

    struct Stopping {
        Instant kill_at;
    };

    // Until the watchdog reports that no process is left, hooks and checks included.
    struct Killing {
        Instant since;
        Instant find_survivors_at;
        bool is_lease_lost = false;
        bool has_named_survivors = false;
        bool is_unkillable = false;       // A process may never end.
        Instant force_again_at = kNever;  // set once the supervisor kills without the watchdog
    };

    template <typename State>
    [[nodiscard]] const State* in() const {
        return std::get_if<State>(&state_);
    }

    [[nodiscard]] bool exists() const { return !in<Absent>() && !in<Killing>(); }

    void start(const action::Start& start, Actions& out);
    // True if a new run begins. With cold standbys, systemd's restart of the unit is no new run.
    bool on_started();
    void on_leaving();
    // `how` is AskToEnd or PassOn.
    void stop(const Action& how, Instant kill_at, Actions& out);
    void kill(Instant now, Actions& out);

    void on_lease_lost() { std::get<Killing>(state_).is_lease_lost = true; }

    // Kills without the watchdog, which is dead or frozen.
    void force(Instant now, Actions& out);
    // When the supervisor stops waiting for the watchdog's kill, and kills the programs itself.
    [[nodiscard]] Instant force_at(Instant now, const LeaseMachine& lease) const;
    void find_survivors(Instant now, Actions& out);
    // The holder marks its lease as stuck if a killed process may never end, so that no candidate
    // takes over while that process can write. Returns true once: when the survivors are logged.
    bool on_survivors(Instant now, const Survivors& left, LeaseMachine& lease, Actions& out);
    // The same for an ExecStop= that outlasts the kill.
    void on_running_stop(Instant now, const Stuck& stop, LeaseMachine& lease) const;
    // False if the report answers an earlier kill.
    bool on_gone(std::int32_t number);

    [[nodiscard]] Instant kill_at() const {
        return in<Stopping>() ? in<Stopping>()->kill_at : kNever;
    }

  private:
    std::variant<Absent, Starting, Running, Stopping, Killing> state_;
    std::int32_t kill_number_ = 0;
};

// The supervisor looks for survivors this long after a kill, since a busy disk delays an exit
// briefly. That is well before a candidate runs --fence, which takes at least 6.5 s.
inline constexpr Duration kFindSurvivors = std::chrono::seconds(1);

}  // namespace memberd::failover
