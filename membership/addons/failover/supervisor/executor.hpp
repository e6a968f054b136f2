// Performs a supervisor's actions on this machine, until the supervisor has finished.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "membership/addons/failover/lease_client/links.hpp"
#include "membership/addons/failover/supervisor/host.hpp"
#include "membership/addons/failover/supervisor/supervisor.hpp"
#include "membership/addons/failover/vip/virtual_ips.hpp"
#include "membership/addons/services/files/check_state.hpp"
#include "membership/addons/services/files/failover_policy.hpp"

namespace memberd::failover {

// Tells the user a sentence without a full stop.
using Say = std::function<void(const std::string& sentence)>;

struct ExecutorOptions {
    SupervisorOptions supervisor;
    services::FailoverPolicy rules;
    // While this machine waits: Health::obstacle and Health::is_withdrawn.
    std::function<Health(const Supervisor& supervisor)> find_obstacle;
    // What the checks say about the standby while this machine waits, else about the command.
    std::function<services::CheckState(const Supervisor& supervisor)> find_check_state;
    // Optional. Each iteration passes the reason why this machine waits, or "" if it serves.
    std::function<void(const Supervisor& supervisor, const std::string& reason)> note_wait;
    // Optional. Changes before each start of a unit; see units::announce_run_command().
    std::function<std::string()> find_run;
    // Optional. Whether the systemd that runs the units has stopped answering.
    std::function<bool()> is_systemd_silent;
    // Optional. In any role, adds what Health says about disks and stop commands.
    std::function<void(Health& health)> add_units;
    // Optional. Called once, when the supervisor has its outcome.
    std::function<void(const Supervisor& supervisor)> on_end;
    // What else the user should know, once each. May be empty.
    std::function<std::string()> take_message;
};

Supervisor::Outcome run_executor(const ExecutorOptions& options,
                                 Host& host,
                                 Links& links,
                                 VirtualIps& addresses,
                                 const Say& say);

}  // namespace memberd::failover
