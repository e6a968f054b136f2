// What the supervisor observes of a service file's units: obstacles to a start, failures, and the
// results of checks.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "detector/base/time.hpp"
#include "membership/addons/failover/process/async_task.hpp"
#include "membership/addons/failover/units/agent_checks.hpp"
#include "membership/addons/failover/units/disks.hpp"
#include "membership/addons/failover/units/unit_failure.hpp"
#include "membership/addons/services/files/check_state.hpp"
#include "membership/addons/services/files/service_file.hpp"
#include "membership/addons/services/systemd/systemd.hpp"

namespace memberd::units {

// When a service file gains `active`, its unit may already run on one machine. Every other machine
// waits 10 s before it applies for the lease, so that the running service needn't move. Returns
// false if an operator has stopped the units meanwhile, as `standby_target` shows.
bool let_running_unit_go_first(const UnitState& unit_state, const std::string& standby_target);

class WaitingUnits {
  public:
    // `known` is what the service file at `path` said when this process began. `runtime_dir` is
    // that of the agent. Waits up to 1 s for systemd. While the units run here, `disks` learns
    // their file systems, for the case that the watchdog is killed.
    WaitingUnits(services::ServiceFile known,
                 std::string path,
                 std::string runtime_dir,
                 std::shared_ptr<Disks> disks);

    enum class Lease : std::uint8_t {
        Available,
        Elsewhere,
        Off  // memberctl stop
    };

    // Why this machine can't run the units, without a full stop; empty if it can. Also stops a unit
    // that the lease forbids: one started before its file had `active`, or a switched-off hot
    // standby started at boot. Restarts memberd-unit@ if the service file or its units change.
    std::string find_obstacle(Instant now, Lease lease);

    // After find_obstacle(): an operator has stopped the units on this cold standby.
    [[nodiscard]] bool is_withdrawn() const;

    // After find_obstacle(): the service file has changed, and has the same hot standby as before.
    // The supervisor must exit without stopping it, so that systemd starts the next supervisor.
    [[nodiscard]] bool must_restart() const { return must_restart_; }

    // A holder keeps its lease and its program then, because it can't know what systemd has done.
    [[nodiscard]] bool is_systemd_silent(Instant now) const { return systemd_.is_silent(now); }

    // False for hot standbys, which have disks of their own, and with fence = "none".
    [[nodiscard]] bool guards_disks() const;

    // True if several machines may start the units at once. See DiskClaims.
    [[nodiscard]] bool runs_in_parallel() const;

    // As of the latest find_obstacle() or find_failure().
    [[nodiscard]] const UnitState& unit_state() const { return systemd_.unit_state(); }

    // After find_obstacle(): Health::takeover_obstacle.
    std::string find_takeover_obstacle();

    // The latest verdict of mounts_shared_disk(). Nothing: there has been none.
    std::optional<bool> find_shared_disk();

    // Which unit has failed here, without a full stop; or empty. Call every second, in any role.
    std::string find_failure(Instant now);

    // The failed unit's last log line, which only root may see, like the journal itself.
    [[nodiscard]] const std::string& last_log_line() const { return failure_.last_log_line(); }

    // The units that memberd is ending without the lease.
    enum class Ending : std::uint8_t {
        Strays,  // those that find_obstacle() has told to stop, if any
        All
    };

    // After find_failure(): which of their disks stays mounted, without a full stop; or empty.
    std::string find_disk_fault(Instant now, Ending ending);

    enum class Phase : std::uint8_t {
        Waiting,
        HotStandby,
        Term
    };

    // The results of the service file's checks, which the agent runs. During a term, a unit that
    // hangs while stopping also counts as a failure, and a restarting unit as unhealthy.
    services::CheckState find_check_state(Instant now, Phase phase);

    // How far find_check_state() may lag behind the checks' results.
    static constexpr Duration kCheckStateAge = std::chrono::seconds(2);

    // News for the user, once each, as a sentence without a full stop. May be empty.
    std::string take_message() { return std::exchange(message_, ""); }

  private:
    [[nodiscard]] std::string standby_target() const;
    std::optional<services::FailoverPolicy> find_changed_policy(Instant now);
    [[nodiscard]] bool detect_new_parts();
    void stop_strays(Instant now, Lease lease);
    void forget_ended_strays();
    std::string find_hang(Instant now);
    std::string find_port_conflict(Instant now);

    services::ServiceFile known_;
    std::string path_;
    Systemd systemd_;
    std::set<std::string> ids_;     // of the units that a term starts, as first seen
    std::set<std::string> strays_;  // ids of the units that stop_strays() is stopping
    Instant read_at_;
    Instant stop_at_;
    Instant poll_port_at_;
    std::string port_conflict_;  // as find_obstacle() says it
    failover::SideCommand restart_;
    UnitFailure failure_;
    AgentChecks checks_;
    std::shared_ptr<Disks> disks_;
    Instant hangs_since_ = kNever;
    Instant mounted_since_ = kNever;  // without the lease
    std::optional<bool> shares_disk_;
    std::optional<std::string> lingering_disk_;  // the latest verdict of find_lingering_disk()
    std::string message_;
    Phase phase_ = Phase::Waiting;
    bool must_restart_ = false;
};

}  // namespace memberd::units
