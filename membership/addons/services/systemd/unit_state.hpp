// The state of a service file's units and their parts, and pure functions that interpret it.
//
// memberctl takes a unit's state only from systemd, never from a file, exit code or sent request.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <sys/types.h>
#include <vector>

namespace memberd::units {

struct Unit {
    std::string id;      // its real name: "redis" is redis-server.service
    std::string load;    // "loaded", or why systemd can't start the unit, such as "masked"
    std::string active;  // "active", "activating", "deactivating", "inactive", "failed"
    std::string type;    // of a service, such as "oneshot"
    std::string result;  // why the unit has failed, such as "exit-code"
    // The last known cgroup, such as "/system.slice/db.service"; systemd forgets a failed unit's.
    std::string control_group;
    std::uint32_t main_pid = 0;
    std::uint32_t control_pid = 0;   // of a command such as ExecStop=
    std::uint32_t restarts = 0;      // by systemd, since the last ordered start
    std::uint32_t job = 0;           // not 0: systemd has a job queued for the unit
    bool is_stop_queued = false;     // that job is the stop that this process has ordered
    std::uint64_t active_since = 0;  // differs after each new start
    std::uint64_t began_at_us = 0;   // its latest start, since 1970
    std::vector<std::string> needs;  // The unit doesn't start if one of these fails.
    std::vector<std::string> parts;  // the units that systemd stops with this one
    // The parts that also start with this unit, such as the clusters of postgresql.service.
    std::vector<std::string> own_parts;
    std::string restart;  // of a service, such as "no" or "always"
    // RootDirectory=, RootImage= or TemporaryFileSystem= may hide files from the unit's commands.
    bool has_own_root = false;
    // On the monotonic clock: the unit's latest end, and the latest attempt to start it.
    std::uint64_t ended_at_us = 0;
    std::uint64_t tried_at_us = 0;
    // What= and Options= of a mount or swap unit, and `type` is its file system. While the unit is
    // active, systemd has all three from the kernel, which shows a bind mount as its device.
    std::string what;
    std::string options;
    std::vector<std::string> mount_paths;  // RequiresMountsFor=, with those that systemd adds
    std::string automount;                 // the unit that mounts this one on access
    std::vector<std::string> pulls;        // the units that systemd starts with this one
    bool starts_at_boot = false;           // A target of the boot pulls it in.
    bool is_ad_hoc = false;                // It has no lasting file, like a mount made by hand.
    bool is_guarded = false;               // It has the drop-in of a failover service.
    bool has_stop_command = false;         // ExecStop=, which may end work outside the cgroup

    [[nodiscard]] bool has_ended() const {
        return job == 0 && (active == "inactive" || active == "failed");
    }

    [[nodiscard]] bool has_failed() const { return job == 0 && active == "failed"; }

    [[nodiscard]] bool is_mounted() const {
        return id.ends_with(".mount") && (active == "active" || active == "deactivating");
    }

    // The unit has failed, and systemd is about to restart it.
    [[nodiscard]] bool restarts_soon() const {
        return active == "activating" && !result.empty() && result != "success";
    }

    // True for a oneshot unit such as a VPN tunnel, which only its ExecStop= ends, not a kill.
    [[nodiscard]] bool ends_by_command() const {
        return type == "oneshot" && main_pid == 0 &&
               (active == "active" || active == "deactivating");
    }

    [[nodiscard]] bool runs_stop_command() const {
        return has_stop_command && active == "deactivating" && control_pid != 0;
    }
};

struct UnitState {
    std::vector<std::string> named;     // as the service file says
    std::map<std::string, Unit> units;  // by the name by which we asked; only those known yet
    std::string problem;                // why systemd doesn't answer; empty: it does
    // The units of list_dependencies() that are known yet. Only Systemd::follow_dependencies()
    // fills this, and it may be seconds older than `units`.
    std::map<std::string, Unit> dependencies = {};

    // A unit with its parts, their parts, and so on. Each once, by its real name. Empty: unknown.
    [[nodiscard]] std::vector<const Unit*> with_parts(const std::string& name) const;
    [[nodiscard]] std::vector<const Unit*> with_own_parts(const std::string& name) const;
    // The same for all named units: all() are those that end with a term, all_own() those that it
    // starts.
    [[nodiscard]] std::vector<const Unit*> all() const;
    [[nodiscard]] std::vector<const Unit*> all_own() const;
};

inline bool is_supervisor(const std::string& unit) {
    return unit.starts_with("memberd-unit@");
}

// Everything that the machine starts by itself hangs on one of these.
inline bool is_boot_target(const std::string& unit) {
    static const std::set<std::string> targets{
        "local-fs.target", "remote-fs.target",  "swap.target",     "sysinit.target",
        "basic.target",    "multi-user.target", "graphical.target"};
    return targets.contains(unit);
}

// Why this machine can't run the units, as a sentence without a full stop. Empty: it can.
std::string find_obstacle(const UnitState& unit_state);

enum class Life : std::uint8_t {
    Changes,
    Runs,
    Stopped,  // on request, or because the unit has finished
    Failed
};

struct Finding {
    Life life = Life::Changes;
    std::string reason;  // without a full stop, if it has ended
};

// The state of a named unit with its own parts. A part's failure counts only if the part has been
// active in this term (`have_run`), since the other parts work without one that never started.
Finding find_life(const UnitState& unit_state,
                  const std::string& name,
                  const std::set<std::string>& have_run);

// The process that does the work of a program.
struct ProcessState {
    pid_t process = 0;         // 0: none, or unknown
    bool is_stopping = false;  // The process still runs, but its unit is stopping.
    std::string problem;       // why the program doesn't run; empty while it runs
    bool is_known = true;      // false: systemd hasn't answered yet
    bool has_failed = false;   // as systemd says, which may be about to start it again
    bool is_starting = false;
    std::uint32_t restarts = 0;  // by systemd, since the last ordered start

    [[nodiscard]] bool runs() const { return problem.empty(); }

    friend bool operator==(const ProcessState&, const ProcessState&) = default;
};

// Which process runs a unit, or one of its own parts. A VPN tunnel runs without one.
ProcessState find_process(const UnitState& unit_state, const std::string& name);

// Which of a named unit and its parts hasn't ended yet. Empty: all have.
std::string find_rest(const UnitState& unit_state, const std::string& name);

// A unit whose program has ended by itself while ExecStop= or ExecStopPost= still runs; or empty.
std::string find_hanging(const UnitState& unit_state);

// Whether systemd has this unit, and it neither runs nor is about to.
bool is_stopped(const UnitState& unit_state, const std::string& name);

// Whether a unit or one of its parts is stopping.
bool is_stopping(const UnitState& unit_state);

// Which unit runs its ExecStop=, as a sentence without a full stop. Empty: none does.
std::string find_stop_command(const UnitState& unit_state);

// The failed units among those that a term starts, and their dependencies.
std::vector<const Unit*> find_failed(const UnitState& unit_state);

// Which units have failed, or can't start, as a sentence without a full stop. Empty: none.
std::string find_failure(const UnitState& unit_state);

}  // namespace memberd::units
