#include "cli/commands/units.hpp"

#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

#include "cli/commands/run.hpp"
#include "cli/terminal/session.hpp"
#include "membership/addons/failover/process/survivors.hpp"
#include "membership/addons/failover/units/disks.hpp"
#include "membership/addons/failover/units/drop_ins.hpp"
#include "membership/addons/failover/units/runner.hpp"
#include "membership/addons/failover/units/wait_notes.hpp"
#include "membership/addons/failover/units/waiting_units.hpp"
#include "membership/addons/failover/vip/virtual_ips.hpp"
#include "membership/addons/services/files/service_file.hpp"
#include "membership/addons/services/systemd/systemd.hpp"
#include "membership/base/thread.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/spawn.hpp"

namespace memberd::ctl {
namespace {

namespace fs = std::filesystem;
using units::kSystemdFolder;
using Names = std::vector<std::string>;
// Keeps the lease from candidates, for this cause. False: try again. Empty: there is no need.
using KeepLease = std::function<bool(const std::string& cause)>;

constexpr const char* kServiceFolder = "/etc/memberd/services/";
constexpr Duration kFirstLook = std::chrono::seconds(5);
constexpr Duration kLookAtSurvivors = std::chrono::seconds(10);
// After a stall, systemd kills the supervisor when its lease has only about 2 s left.
constexpr Duration kAwaitDisks = std::chrono::milliseconds(300);

// Logs a mistake in the service file, which a restart can't fix.
int fail_with(Session& session, const std::string& sentence) {
    session.console().print_error("memberctl units: " + sentence + ".");
    return kExitUsage;
}

Result<services::ServiceFile> load(const std::string& path) {
    Result<services::ServiceFile> file = services::load_service_file(path);
    if (file && file->policy.active == 0) {
        return Error{ErrorCode::BadInput, path + " has no `active`"};
    }
    return file;
}

// The options of the `memberctl run` that is equivalent to the service file.
Options options_for(const Session& session, const services::ServiceFile& file) {
    Options options = session.options();
    options.command = "run";
    options.run.lease_name = options.run.offer.service = file.offer.service;
    options.run.offer.port = file.offer.port;
    options.run.policy = file.policy;
    options.run.checks = file.checks;  // only for their times; the agent runs them
    options.run.command = {"units"};   // The watchdog runs the units itself.
    return options;
}

// Calls a KeepLease until it succeeds. It has a thread, because a silent store must delay no kill.
class LeaseKeeper {
  public:
    explicit LeaseKeeper(KeepLease keep_lease) : keep_lease_(std::move(keep_lease)) {}

    LeaseKeeper(const LeaseKeeper&) = delete;
    LeaseKeeper& operator=(const LeaseKeeper&) = delete;

    ~LeaseKeeper() {
        is_over_ = true;
        if (thread_.is_joinable()) {
            thread_.join();
        }
    }

    // The first cause counts.
    void keep(const std::string& cause) {
        if (!keep_lease_ || cause.empty() || thread_.is_joinable()) {
            return;
        }
        auto thread = Thread::start([this, cause] {
            while (!keep_lease_(cause) && !is_over_) {
                std::this_thread::sleep_for(kAwaitDisks);
            }
        });
        if (thread) {
            thread_ = std::move(*thread);
        }
    }

  private:
    KeepLease keep_lease_;
    std::atomic<bool> is_over_ = false;
    Thread thread_;
};

// Kills the units. Gives up (false) if a process hangs on a dead disk, so that a shutdown goes on.
bool end_units(Session& session,
               const std::string& name,
               const Names& names,
               const KeepLease& keep_lease) {
    const auto disks = std::make_shared<units::Disks>(units::DiskRecords(name));
    disks->inherit();
    // systemd has just started this process, so it works even if D-Bus doesn't.
    auto systemd = std::make_unique<units::Systemd>(names);
    systemd->bypass_silent_bus();
    units::Runner left({names, units::permission_of(name), names}, std::move(systemd),
                       failover::control_group_root(), disks);
    LeaseKeeper keeper(keep_lease);
    const Instant keep_at = os_now() + kAwaitDisks;
    for (Instant look_at = os_now() + kLookAtSurvivors; !left.kill(os_now());) {
        ::usleep(10'000);
        keeper.keep(units::find_stop_command(left.unit_state()));
        if (os_now() >= keep_at && !disks->unit_in_use().empty()) {
            keeper.keep("the file system of " + disks->unit_in_use() + " is still in use");
        }
        if (os_now() >= look_at) {
            look_at = os_now() + kLookAtSurvivors;
            const std::string disk = disks->find_mounted(left.unit_state());
            units::note_disk_fault(
                name,
                disk.empty() ? "" : disk + wording_of(ReasonCode::StillMounted) + "its supervisor");
            const failover::Survivors survivors = failover::find_survivors(left.processes());
            if (!survivors.text.empty()) {
                const std::string spared = survivors.is_blocked ? "" : left.spared();
                session.console().print_error(
                    "memberctl units: " + (spared.empty() ? survivors.text : spared) + ".");
            }
            if (survivors.is_blocked) {
                return false;
            }
        }
    }
    return true;
}

// Kills the units if they may have run under the lease. `declared` are those of the service file.
bool kill_holder(Session& session,
                 const std::string& name,
                 const Names& declared,
                 const KeepLease& keep_lease) {
    // Kill the units recorded when the lease was acquired: the service file may have changed since.
    const auto recorded = units::units_of_term(units::permission_of(name));
    const Names& names = recorded && !recorded->empty() ? *recorded : declared;
    // Spare a hot standby, and units whose service file has only just got `active`.
    return !recorded || names.empty() || end_units(session, name, names, keep_lease);
}

// Fences a driver's program. If that fails, leaves the file by which kill_holder() kills it.
bool drop_addresses(const std::string& name, const services::ServiceFile& file) {
    if (units::wait_note(name).is_in_term() &&
        !failover::VirtualIps::drop_of_other(file.policy.vips)) {
        units::Runner({file.policy.units, units::permission_of(name)}, nullptr).on_term_started();
        return false;
    }
    return true;
}

}  // namespace

int run_units_apply(Session& session) {
    // The umask of memberd.service is stricter, and systemd warns of unit files that aren't
    // world-readable each time it loads them.
    ::umask(022);
    const auto say = [&session](const std::string& sentence) {
        session.console().print_error("memberctl units: " + sentence + ".");
    };
    const Status applied = units::apply(session.options().units.folder, kSystemdFolder, say);
    if (!applied) {
        say(applied.error().text);
    }
    return applied ? kExitDone : kExitNo;
}

int run_units_wait(Session& session) {
    const std::string& path = session.options().units.service_file;
    const Result<services::ServiceFile> file = load(path);
    if (!file) {
        return fail_with(session, file.error().text);
    }
    // Without an answer, no unit is known. That is an obstacle until systemd tells about them.
    const auto answer = units::look_at(file->policy.units, kFirstLook);
    const units::UnitState unit_state =
        answer.value_or(units::UnitState{file->policy.units, {}, ""});
    const std::string name = units::name_of(*file);
    std::vector<std::string> ids;
    for (const units::Unit* const unit : unit_state.all_own()) {
        ids.push_back(unit->id);
    }
    if (const std::string taken = units::find_other_owner(name, ids, kSystemdFolder);
        !taken.empty()) {
        units::write_wait_note({name, file->offer.service, taken});
        return fail_with(session, taken);
    }
    const std::string obstacle = units::find_obstacle(unit_state);
    units::write_wait_note({name, file->offer.service,
                            obstacle.empty() ? "it has just begun to wait" : obstacle,
                            units::find_failure(unit_state)});
    if (const Status applied =
            answer ? units::apply_to_new_parts(*file, *answer, kSystemdFolder) : Status();
        !applied) {
        session.console().print_error("memberctl units: " + applied.error().text + ".");
    }
    Options options = options_for(session, *file);
    options.run.unit_ids = answer ? Names() : file->policy.units;
    for (const units::Unit* const unit : unit_state.all()) {
        options.run.unit_ids.push_back(unit->id);
    }
    if (!units::let_running_unit_go_first(unit_state,
                                          units::standby_target_of(name, file->policy))) {
        return kExitDone;
    }
    Session run(options, session.console());
    return run_service(run);
}

// systemd runs this after each end of `units wait`, also if all its processes were killed.
int run_units_end(Session& session) {
    // A unit file of 0.3.0, which an operator may have copied, passes the permission file's path.
    const std::string name = fs::path(session.options().units.name).filename();
    const std::string path = std::string(kServiceFolder) + name + ".toml";
    const Result<services::ServiceFile> file = load(path);
    // After a SIGTERM, `units wait` has released the lease itself. After a kill, this process must.
    const bool was_killed = environment_variable("EXIT_CODE") != "exited" &&
                            !environment_variable("EXIT_CODE").empty() &&
                            environment_variable("EXIT_STATUS") != "TERM";
    const bool has_driver = file && !file->policy.driver.empty();
    Options options = file ? options_for(session, *file) : session.options();
    options.units.service_file = path;
    Session killed(options, session.console());
    KeepLease keep_lease;
    if (file && was_killed) {
        keep_lease = [&](const std::string& cause) { return keep_lease_of_killed(killed, cause); };
    }
    const bool is_fenced =
        (has_driver && drop_addresses(name, *file)) ||
        kill_holder(session, name, file ? file->policy.units : Names(), keep_lease);
    if (file && is_fenced && was_killed && (!has_driver || units::wait_note(name).is_in_term())) {
        free_lease_of_killed(killed);
    }
    if (is_fenced) {
        units::DiskRecords(name).clear();
        units::note_failure(name);
        units::note_disk_fault(name, "");
    }
    const std::string result = environment_variable("SERVICE_RESULT");
    if (!file && (!fs::exists(path) || services::load_service_file(path))) {
        units::remove_wait_note(name);  // The service file is gone, or lacks `active`.
    } else if (result.empty() || result == "success") {
        units::note_stop(name);  // After a failure, systemd restarts the supervisor instead.
    }
    return kExitDone;
}

}  // namespace memberd::ctl
