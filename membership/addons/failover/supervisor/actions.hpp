// What the supervisor's state machines get and return. executor.cpp performs the actions on this
// machine; the model checker and the unit tests perform them on simulated ones.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/failover/process/programs.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/store.hpp"
#include "membership/addons/leases/rules/witness_messages.hpp"

namespace memberd::failover {

// How well this machine can serve, as the executor observes it. Each text is a sentence without a
// full stop, and empty if there is no such problem.
struct Health {
    std::string obstacle;  // Why this machine can't serve, such as a missing network interface.
    std::optional<std::int64_t> preference;  // The lowest takes over first; none goes last.
    std::string weakness = {};  // Why a healthy machine should serve instead, such as a link down.
    // Why the holder's running program fails its health checks. A faulty check may fail on every
    // machine, so a failure moves the service only once in 10 min.
    std::string failure = {};
    bool is_healthy = true;          // The active program runs, and its latest checks have passed.
    std::string unfit = {};          // Why this standby is unfit, by checks of the present run.
    bool is_failure_shared = false;  // The failing standby check is also one of the holder's.
    bool is_withdrawn = false;       // An operator has stopped this cold standby.
    Instant measured_at = {};        // when the command began that gave `preference`
    bool must_restart = false;       // The supervisor must exit, and leave its hot standby running.
    // See LeaseMachine::set_shares_disk(). Nothing: unknown, which also needs fencing.
    std::optional<bool> shares_disk = false;
    // Why this machine can't succeed another holder, whose `free` wouldn't confirm an unmount. The
    // last holder itself may go on, so that this obstacle stops no service.
    std::string takeover_obstacle = {};
    bool has_stop_command = false;  // See LeaseMachine::set_has_stop_command().
    // Set while a unit runs its ExecStop=: the work that this command ends may still go on.
    std::optional<Stuck> running_stop = std::nullopt;
};

// A signal that this process has received.
struct Signal {
    int number = 0;
    // Ctrl-C or Ctrl-\: the terminal has sent it to the command too.
    bool is_from_terminal = false;
    // systemd may have sent it to all processes of the unit.
    bool is_from_systemd = false;
};

namespace action {

// Tells the user a sentence without a full stop.
struct Say {
    std::string sentence;
};

// This one and the next five are for the watchdog; see watchdog.hpp.
struct Start {
    std::size_t program = kCommand;
    std::uint64_t token = 0;
    Instant deadline = kNever;
    std::string variable = {};  // for its environment, as NAME=VALUE
};

struct SetDeadline {
    Instant at;
};

struct AskToEnd {};  // the command

struct PassOn {  // Forwards a signal, unless the command has received it too.
    Signal signal;
};

struct KillHook {
    std::size_t program = kOnStandby;
};

struct KillAll {
    std::int32_t number = 0;
};

// A stopping holder resets idle connections to the virtual IP, because many servers don't exit
// while clients are connected. Those clients must reconnect to the next holder anyway.
struct EndIdleConnections {};

// Ends the watchdog and its programs, except what `Fencing` spares. Gone with this number follows.
struct Force {
    std::int32_t number = 0;
};

struct FindSurvivors {};  // Supervisor::on_survivors() follows.

// Lets the supervisor exit although some of its processes can't be killed.
struct LeaveSurvivors {};

// What the cluster sees: an instance that works, one that is about to stop, or none.
struct Show {
    enum class Part : std::uint8_t {
        Active,
        Stopping,
        Nothing
    };
    Part part = Part::Nothing;
    std::string reason;
};

// Adds or renews the virtual IPs, which the kernel removes before `until`, even if the supervisor
// is frozen. Supervisor::on_address() follows.
struct HoldAddress {
    Instant until;
};

struct DropAddress {};  // If an address remains, Supervisor::on_address_stuck() follows.

// Runs --fence, against a holder that no longer renews. Supervisor::on_fence() follows.
struct Fence {
    std::string lost;
};

}  // namespace action

// The supervisor has at most one Transaction in flight to the lease store. A Question goes to a
// witness, whose answer may be late or never come.
using Action = std::variant<action::Say,
                            action::Start,
                            action::SetDeadline,
                            action::AskToEnd,
                            action::PassOn,
                            action::KillHook,
                            action::KillAll,
                            action::EndIdleConnections,
                            action::Force,
                            action::FindSurvivors,
                            action::LeaveSurvivors,
                            action::Show,
                            action::HoldAddress,
                            action::DropAddress,
                            action::Fence,
                            Transaction,
                            Question>;
using Actions = std::vector<Action>;

inline constexpr Duration kHookTimeout = std::chrono::seconds(30);

}  // namespace memberd::failover
