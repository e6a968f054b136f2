#include "cli/commands/failover_options.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <random>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/find_socket.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/find_agent.hpp"
#include "cli/terminal/session.hpp"
#include "membership/addons/failover/process/survivors.hpp"
#include "membership/addons/failover/units/disk_claims.hpp"
#include "membership/addons/failover/units/drop_ins.hpp"
#include "membership/addons/failover/units/runner.hpp"
#include "membership/addons/failover/units/wait_notes.hpp"
#include "membership/addons/failover/units/waiting_units.hpp"
#include "membership/addons/services/checks/schedule.hpp"
#include "membership/client.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/ring/ring.hpp"

namespace memberd::ctl {
namespace {

constexpr Duration kNoLimit = std::chrono::hours(10'000);

// A machine in maintenance starts no jobs. The agent marks maintenance with a file, so that a
// candidate sees it even while the agent is down.
std::string find_maintenance(const std::string& given_runtime_dir) {
    const Result<std::string> folder = runtime_dir(given_runtime_dir);
    const bool is_there = folder && ::access((*folder + "/maintenance").c_str(), F_OK) == 0;
    return is_there ? "this machine is in maintenance" : "";
}

// It asks only every few seconds, so that a silent agent can't occupy the caller's loop.
std::function<std::string()> cluster_finder(const std::string& given_runtime_dir) {
    return [folder = runtime_dir(given_runtime_dir), ask_at = Instant()]() mutable -> std::string {
        if (!folder || os_now() < ask_at) {
            return "";
        }
        ask_at = os_now() + std::chrono::seconds(3);
        auto agent = Client::open(*folder);
        if (!agent) {
            return "";
        }
        const auto info = agent->request("info", Document::object(), std::chrono::seconds(1));
        return info && info->ok ? text_at(info->document, "cluster") : "";
    };
}

failover::SupervisorOptions supervisor_options(const Options& all,
                                               const failover::LeaseMachineOptions& lease) {
    const RunOptions& options = all.run;
    const std::vector<checks::Check>& standby_checks = options.policy.standby_checks;
    failover::SupervisorOptions result;
    result.lease = lease;
    result.lease.explains_all_waits = is_watched();
    result.is_hot = options.policy.is_hot;
    result.runs_once = all.command == "lock";
    result.wait = options.wait;
    result.has_driver = !options.policy.driver.empty();
    if (is_of_service_file(options)) {
        result.stop_timeout = kNoLimit;  // The units' own files say how long it may take.
    } else if (options.stop_timeout) {
        // The watchdog kills the command at the stop timeout; the supervisor allows 1 s for that.
        result.stop_timeout = *options.stop_timeout + std::chrono::seconds(1);
    }
    result.service = options.offer.service;
    result.failback = options.policy.failback;
    result.standbys_run_all_checks =
        !options.checks.empty() && std::ranges::all_of(options.checks, [&](const auto& check) {
            return std::ranges::any_of(standby_checks, [&check](const auto& other) {
                return has_same_target(check, other);
            });
        });
    return result;
}

// Tells the executor what a kill wouldn't end: the units' disks, and the work of their ExecStop=.
void watch_disks_and_stops(const Options& options,
                           const failover::StoreAddress& store,
                           const std::shared_ptr<units::WaitingUnits>& waiting,
                           failover::ExecutorOptions& executor) {
    const std::string permission = units::permission_of(service_file_name(options));
    units::forget_clearance(permission);
    std::shared_ptr<units::DiskClaims> claims;
    std::shared_ptr<units::LeftClaims> left;
    const failover::LeaseMachineOptions& lease = executor.supervisor.lease;
    const std::string member = failover::name_in_store(lease.member);
    const std::string name = units::name_of_claims(options.run.lease_name);
    if (waiting->runs_in_parallel()) {
        claims = std::make_shared<units::DiskClaims>(
            permission, member, failover::open_store(store, name), lease.store);
    } else if (!options.run.policy.units.empty()) {
        ::unlink(units::cleared_file(permission).c_str());  // of an earlier, hot supervisor
        left = std::make_shared<units::LeftClaims>(member, failover::open_store(store, name),
                                                   lease.store);
    }
    executor.find_obstacle = [waiting, claims, left, is_hot = executor.supervisor.is_hot,
                              next = executor.find_obstacle](const failover::Supervisor& self) {
        failover::Health health = next(self);
        const failover::Entries& entries = self.lease().entries();
        if (claims && is_hot) {
            claims->note_holders(self.lease().has_read() ? &entries : nullptr);
        } else if (left && self.lease().has_read()) {
            const std::string claim = left->find_obstacle(os_now(), waiting->unit_state(), entries);
            health.obstacle = health.obstacle.empty() ? claim : health.obstacle;
        }
        return health;
    };
    // A driver's program is fenced by its address, and its ExecStop= is memberd's own.
    executor.add_units = [waiting, claims, has_driver = executor.supervisor.has_driver,
                          ids = units::ids_of_disks()](failover::Health& health) {
        const units::UnitState& state = waiting->unit_state();
        if (waiting->guards_disks()) {
            health.shares_disk = waiting->find_shared_disk();
        }
        health.has_stop_command =
            !has_driver && std::ranges::any_of(state.all(), &units::Unit::has_stop_command);
        if (const std::string stop = units::find_stop_command(state);
            !has_driver && !stop.empty()) {
            health.running_stop = {ids, stop};
        }
        if (claims) {
            claims->work(os_now(), units::list_writable_disks(state));
            health.obstacle = health.obstacle.empty() ? claims->obstacle() : health.obstacle;
            if (!claims->conflict().empty()) {
                health.takeover_obstacle = claims->conflict();
            }
        }
    };
}

// Makes the executor monitor the service's systemd units, both as a standby and as the holder.
void follow_units(const Options& options,
                  const failover::StoreAddress& store,
                  const std::shared_ptr<units::Disks>& disks,
                  failover::ExecutorOptions& executor) {
    using Lease = units::WaitingUnits::Lease;
    services::ServiceFile file;
    file.offer = options.run.offer;
    file.policy = options.run.policy;
    file.checks = options.run.checks;
    const auto waiting = std::make_shared<units::WaitingUnits>(file, options.units.service_file,
                                                               options.runtime_dir, disks);
    executor.find_obstacle =
        [waiting, next = executor.find_obstacle](const failover::Supervisor& supervisor) {
            const Lease lease = supervisor.is_off()           ? Lease::Off
                                : supervisor.runs_elsewhere() ? Lease::Elsewhere
                                                              : Lease::Available;
            failover::Health health = next(supervisor);
            const std::string obstacle = waiting->find_obstacle(os_now(), lease);
            health.obstacle = obstacle.empty() ? health.obstacle : obstacle;
            health.takeover_obstacle = waiting->find_takeover_obstacle();
            health.is_withdrawn = waiting->is_withdrawn();
            health.must_restart = waiting->must_restart();
            return health;
        };
    executor.find_check_state = [waiting](const failover::Supervisor& supervisor) {
        using Phase = units::WaitingUnits::Phase;
        const Phase waits = supervisor.is_hot_standby() ? Phase::HotStandby : Phase::Waiting;
        return waiting->find_check_state(os_now(), supervisor.is_waiting() ? waits : Phase::Term);
    };
    executor.note_wait = [waiting, known = units::wait_note(service_file_name(options))](
                             const failover::Supervisor& supervisor,
                             const std::string& reason) mutable {
        units::WaitNote note = known;
        note.reason = reason;
        const std::string failure = waiting->find_failure(os_now());  // also notes restarts
        note.failure = reason.empty() ? "" : failure;
        note.log_line = note.failure.empty() ? "" : waiting->last_log_line();
        using Ending = units::WaitingUnits::Ending;
        const bool is_lost = supervisor.is_killing_without_lease(os_now());
        note.disk_fault =
            waiting->find_disk_fault(os_now(), is_lost ? Ending::All : Ending::Strays);
        if (note != known) {
            known = std::move(note);
            units::write_wait_note(known);
        }
    };
    watch_disks_and_stops(options, store, waiting, executor);
    executor.is_systemd_silent = [waiting] { return waiting->is_systemd_silent(os_now()); };
    if (!file.policy.driver.empty()) {
        executor.find_run = [name = service_file_name(options)] {
            return units::announced_run(name);
        };
    }
    executor.take_message = [waiting, next = executor.take_message] {
        const std::string message = waiting->take_message();
        return message.empty() ? next() : message;
    };
}

std::string host_name() {
    std::array<char, 256> name{};
    ::gethostname(name.data(), name.size() - 1);
    return name.data();
}

}  // namespace

bool is_watched() {
    return ::isatty(STDERR_FILENO) == 1;
}

bool is_of_service_file(const RunOptions& options) {
    return !options.policy.units.empty() || options.policy.is_address_only;
}

std::string service_file_name(const Options& options) {
    return std::filesystem::path(options.units.service_file).stem();
}

failover::Fencing fencing_of(const services::FailoverPolicy& policy) {
    return !policy.driver.empty()                   ? failover::Fencing::Address
           : policy.is_hot && !policy.units.empty() ? failover::Fencing::KillHolder
                                                    : failover::Fencing::Kill;
}

failover::StandbyRules standby_rules(const RunOptions& options) {
    using Takeover = failover::StandbyRules::Takeover;
    const services::FailoverPolicy& policy = options.policy;
    failover::StandbyRules rules;
    const bool has_checked_address = policy.is_address_only && !policy.standby_checks.empty();
    rules.takeover = has_checked_address   ? Takeover::Fit
                     : !policy.is_hot      ? Takeover::Any
                     : policy.is_stateless ? Takeover::InSyncOrFit
                                           : Takeover::InSync;
    rules.is_unfit_normal = policy.follows;
    rules.needs_force = policy.needs_force;
    rules.lacks_check = rules.takeover == Takeover::InSync && policy.standby_checks.empty();
    rules.counts_downtime = !policy.driver.empty();
    Duration slowest = Duration::zero();
    for (const checks::Check& check : options.checks) {
        slowest = std::max(slowest, checks::detection_time(check));
    }
    rules.health_lag += slowest;
    if (is_of_service_file(options)) {
        rules.health_lag += units::WaitingUnits::kCheckStateAge;
    }
    return rules;
}

failover::ExecutorOptions executor_options(const Options& options,
                                           const failover::LeaseMachineOptions& lease,
                                           const failover::StoreAddress& store,
                                           failover::Host& host,
                                           const std::shared_ptr<units::Disks>& disks,
                                           const failover::Say& say) {
    failover::ExecutorOptions executor;
    executor.rules = options.run.policy;
    executor.supervisor = supervisor_options(options, lease);
    if (!lease.store.allows_frequent_writes()) {
        const std::string why =
            " has no effect, because the lease store is " + std::string(lease.store.name);
        if (lease.has_priority) {
            say((executor.rules.failback ? "Except for --failback, --prefer" : "--prefer") + why);
        }
        if (executor.rules.takeover != Duration::zero()) {
            say("--takeover" + why);
        }
    }
    // Maintenance blocks services, but not locks: no other machine may want to do a lock's job.
    // Nor does it block a virtual IP with `follow`, which must go where the database's primary is.
    executor.find_obstacle = [is_exempt = lease.is_lock || options.run.policy.follows,
                              given =
                                  options.runtime_dir](const failover::Supervisor& /*supervisor*/) {
        return failover::Health{is_exempt ? "" : find_maintenance(given), std::nullopt};
    };
    executor.find_check_state = [&host](const failover::Supervisor& /*supervisor*/) {
        return host.presence().check_state(os_now());
    };
    executor.take_message = [&store] { return store.take_message ? store.take_message() : ""; };
    if (is_of_service_file(options.run)) {
        follow_units(options, store, disks, executor);
    }
    return executor;
}

const std::string& run_id(const RunOptions& options) {
    static const std::string id = [&options] {
        const char* const by_systemd =
            std::getenv("INVOCATION_ID");  // NOLINT(concurrency-mt-unsafe)
        const std::string run = is_of_service_file(options) && by_systemd != nullptr
                                    ? std::string(by_systemd).substr(0, 16)
                                    : fmt::format("{:x}-{:x}", std::random_device()(), ::getpid());
        // Without an id in the firmware, each boot counts as another machine.
        const failover::PidSpace here = failover::own_pid_space();
        const std::uint64_t machine = ring_key_hash(here.machine == "-" ? here.boot : here.machine);
        return fmt::format("{}{}{:x}{}", run, failover::kMachineMark, machine, failover::kRunMark);
    }();
    return id;
}

units::DiskRecords disk_records(const Options& options) {
    return is_of_service_file(options.run) ? units::DiskRecords(service_file_name(options))
                                           : units::DiskRecords();
}

failover::LeaseMachineOptions lease_options(Session& session, const StoreChoice& choice) {
    const RunOptions& options = session.options().run;
    failover::LeaseMachineOptions result;
    result.is_lock = session.options().command == "lock";
    result.member = choice.member.empty() ? host_name() : choice.member;
    result.has_agent = !choice.member.empty();
    result.cluster = choice.cluster;
    result.store_address = choice.address_digest;
    result.is_store_explicit = choice.is_named && !choice.is_setting;
    result.find_cluster = cluster_finder(session.options().runtime_dir);
    // An exit would stop a hot standby's program, and systemd would restart a unit's supervisor.
    result.awaits_own_name = options.policy.is_hot || is_of_service_file(options);
    result.run = run_id(options);
    result.count = options.policy.active;
    result.has_priority = options.policy.preference || !options.policy.prefer_command.empty();
    result.measures_priority = !options.policy.prefer_command.empty();
    result.fences = !options.policy.fence.empty() && options.policy.fence != services::kNoFence;
    result.has_machine_id = failover::own_pid_space().machine != "-";
    result.store = failover::properties_of(*choice.address);
    result.is_fast = options.policy.takeover != Duration::zero() &&
                     options.policy.takeover < failover::kTakeoverDelay &&
                     result.store.allows_frequent_writes();
    result.clock = options.wait ? os_clock_id() : "";
    result.have_ended = [records = disk_records(session.options()),
                         permission = units::permission_of(service_file_name(session.options()))](
                            const std::string& ids) {
        return ids == units::ids_of_disks()
                   ? records.all().empty() && !units::units_of_term(permission)
                   : failover::have_ended(ids);
    };
    result.standbys = standby_rules(options);
    if (options.once) {
        const Moment now = os_moment();
        // Uses the cluster's time: with a wrong clock, this machine would repeat a finished job.
        const Duration utc = unix_time(now.wall) + choice.clock_behind;
        result.once = {*options.once, utc - now.at.time_since_epoch()};
    }
    return result;
}

failover::Links links_to(const Session& session, const StoreChoice& choice) {
    const std::string& name = session.options().run.lease_name;
    return {failover::StoreLink(failover::open_store(*choice.address, name)),
            {find_socket(session, "control.sock"), name}};
}

}  // namespace memberd::ctl
