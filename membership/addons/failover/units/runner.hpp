// Runs the units of a service file for one term, and makes sure that they end. The watchdog has a
// runner. If the watchdog dies, the surviving process makes another one, and calls kill().
//
// The runner remembers only which starts and stops it has requested. Unit states come from systemd;
// remaining processes and mounts come from the kernel.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "membership/addons/failover/process/async_task.hpp"
#include "membership/addons/failover/process/control_group.hpp"
#include "membership/addons/failover/process/programs.hpp"
#include "membership/addons/failover/process/survivors.hpp"
#include "membership/addons/failover/units/disks.hpp"
#include "membership/addons/failover/units/runs.hpp"
#include "membership/addons/failover/units/unit_groups.hpp"
#include "membership/addons/services/systemd/crashes.hpp"
#include "membership/addons/services/systemd/unit_control.hpp"

namespace memberd::units {

struct UnitNames {
    std::vector<std::string> units;  // as the service file says, in the order of their start
    // Without this file, systemd starts no unit of a cold standby. See units_of_term().
    std::string permission;
    // The real names of the units and their parts, as known at the supervisor's start. By these,
    // the runner finds and kills the units' cgroups even while systemd doesn't answer.
    std::vector<std::string> ids = {};
    std::string standby_target = {};  // see standby_target_of(); `systemd` must observe it
    failover::Fencing fencing = failover::Fencing::Kill;
};

// The units that may still run under the lease, from a term's start until a runner has seen their
// end. Nothing: there is no such term. `memberctl units end` kills them before it releases a lease.
std::optional<std::vector<std::string>> units_of_term(const std::string& permission);

class Runner final : public failover::OutsideCommand {
  public:
    // `root` is where the kernel shows control groups. `disks` is shared with WaitingUnits, so that
    // a runner that replaces a killed watchdog knows the file systems that are no longer mounted.
    Runner(UnitNames names,
           std::unique_ptr<UnitControl> systemd,
           std::string root = failover::control_group_root(),
           std::shared_ptr<Disks> disks = std::make_shared<Disks>());

    // Starts the units as start_order.hpp says. systemd may restart them; 6 restarts in a row count
    // as a failure.
    void start(Instant now) override;

    // Stops sockets and timers, which could restart a service, then all units in reverse order.
    void stop(Instant now) override { begin_stop(now, 0); }

    void give_up_stop() override { has_given_up_ = true; }

    void on_term_started() override;
    void on_term_ended() override;

    // Reports Ended with status 0 if an operator or stop() has stopped the units.
    std::vector<failover::WatchdogReport> work(Instant now) override;

    [[nodiscard]] int descriptor() const override { return systemd_->descriptor(); }

    bool kill(Instant now) override;
    [[nodiscard]] std::vector<pid_t> processes() const override;
    [[nodiscard]] std::string spared() const override;

    [[nodiscard]] const UnitState& unit_state() const { return systemd_->unit_state(); }

  private:
    struct Idle {};

    // Checks whether an operator has stopped this standby just now, and which mounts start early.
    struct Preparing {
        std::optional<failover::AsyncTask<std::vector<std::string>>> early_mounts = {};
    };

    struct Starting {
        std::size_t unit = 0;  // Past the last one: all have started, and systemd may restart them.
        Instant waits_since =
            kNever;  // for that unit's Clearance; kNever once its start is ordered
        bool has_asked_for_source = false;
    };

    struct Stopping {
        std::size_t unit = 0;
        int status = 0;
        Instant busy_at;  // when the users of a mount that is still busy get killed
        Instant repeat_at = {};
        std::uint32_t first_job = 0;  // that systemd has shown for this unit
    };

    struct Killing {
        [[nodiscard]] bool take_repeat(Instant now);  // a stop order, which the caller then gives

        Instant since;
        Instant repeat_at;
        std::set<std::uint32_t> hurried_jobs = {};         // see hurry()
        std::map<std::string, Instant> paused_since = {};  // by unit
        bool is_stop_ordered = false;                      // since no process was left
        bool is_target_started = false;                    // again, since the units have ended
        bool are_failures_reset = false;                   // likewise
    };

    [[nodiscard]] bool is_withdrawn() const;
    void prepare(Instant now, Preparing& preparing);
    void begin_start(Instant now, std::vector<std::string> early_mounts);
    void start_if_clear(Instant now, Starting& starting);
    void await_source(Instant now, Starting& starting, const Unit& disk);
    std::optional<int> follow(Instant now, Starting& starting);
    std::optional<int> follow_end(Instant now, Stopping& stopping);
    void begin_stop(Instant now, int status);
    void stop_unit(Instant now, Stopping& stopping);
    void stop_left_parts(const std::string& name);
    void repeat_stops(const std::vector<const Unit*>& units);
    void stop_all();
    [[nodiscard]] bool detect_dead_disk(Instant now);
    [[nodiscard]] bool has_live_units() const;
    UnitGroups::Left kill_groups(Instant now, Killing& killing);
    void hurry(const Unit& unit, Killing& killing);
    void unmount_beside_stop_command(Instant now, Killing& killing);
    bool finish_kill(Instant now, Killing& killing);
    void note_living();
    void note_stopped(const std::string& id);
    void forget_failures();

    UnitNames names_;
    std::unique_ptr<UnitControl> systemd_;
    UnitGroups groups_;
    std::shared_ptr<Disks> disks_;
    std::variant<Idle, Preparing, Starting, Stopping, Killing> state_;
    std::vector<std::string> early_mounts_;  // see order_for_start()
    std::vector<std::string> order_;         // of the start, and later of the stop
    bool has_given_up_ = false;
    Runs runs_;
    std::set<std::string> have_run_;  // ids of units that were active in this term
    Crashes crashes_;
    failover::DiskWaits disk_waits_;
    Instant poll_waits_at_;
    std::set<std::string> stopped_units_;  // ids of the units that hadn't failed at the stop
};

// The watchdog's command for a service that is only a virtual IP: no process, and ends at stop().
class NoUnits final : public failover::OutsideCommand {
  public:
    void start(Instant /*now*/) override { events_ = {{failover::WatchdogReport::Kind::Started}}; }

    void stop(Instant /*now*/) override {
        events_.push_back({failover::WatchdogReport::Kind::Ended});
    }

    std::vector<failover::WatchdogReport> work(Instant /*now*/) override {
        return std::exchange(events_, {});
    }

    [[nodiscard]] int descriptor() const override { return -1; }

    bool kill(Instant /*now*/) override { return true; }

    [[nodiscard]] std::vector<pid_t> processes() const override { return {}; }

  private:
    std::vector<failover::WatchdogReport> events_;
};

}  // namespace memberd::units
