#include "membership/addons/failover/units/runner.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <poll.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "membership/addons/failover/process/mounts.hpp"
#include "membership/addons/failover/units/disk_claims.hpp"
#include "membership/addons/failover/units/start_order.hpp"
#include "membership/addons/failover/units/unmounts.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::units {
namespace {

constexpr Duration kOrderAgain = std::chrono::milliseconds(500);
constexpr Duration kKillOrderAgain = std::chrono::milliseconds(50);  // systemd may be busy.
// If systemd hasn't begun a unit's stop by then, its paused processes are killed, because they may
// hold locks that the successor needs.
constexpr Duration kPauseMax = std::chrono::seconds(5);
// A source that doesn't open by then may come only on demand, as one from /etc/crypttab does.
constexpr Duration kAwaitSource = std::chrono::seconds(5);
constexpr Duration kSourceLimit = kAwaitSource + std::chrono::seconds(90);  // as for any device
constexpr Duration kBusyMount = std::chrono::seconds(5);
constexpr Duration kPollWaits = std::chrono::seconds(1);
constexpr std::uint32_t kRestartsMax = 6;
constexpr int kFailedStatus = 1 << 8;  // as of waitpid(): exit code 1

// The watchdog must meet its deadline even if the log's reader hangs, so this never blocks.
void say(const std::string& sentence) {
    pollfd log{STDERR_FILENO, POLLOUT, 0};
    if (::poll(&log, 1, 0) == 1 && (log.revents & POLLOUT) != 0) {
        std::fprintf(stderr, "memberctl: %s.\n", sentence.c_str());
    }
}

// What the permission file becomes once systemd may no longer start the units. It stays until they
// have ended, because the watchdog or the supervisor may be killed while it ends them.
std::string revoked(const std::string& permission) {
    return permission + '~';
}

// Lists Runner::stopped_units_ for the runner that finishes the kill of a killed watchdog. That
// runner finds the units failed already, and couldn't tell a kill from a crash.
std::string stopped_units_file(const std::string& permission) {
    return permission + "~stopped";
}

// False if there was no permission file left to revoke.
bool revoke_permission(const std::string& permission) {
    return ::rename(permission.c_str(), revoked(permission).c_str()) == 0 || errno != ENOENT;
}

bool starts_others(const std::string& unit) {
    return unit.ends_with(".socket") || unit.ends_with(".timer") || unit.ends_with(".path");
}

// Whether to repeat a stop. Not while it is queued: systemd runs jobs only when no request waits,
// and even the stop of an ended unit is a job. A slow systemd would never get to show the unit's
// end.
bool needs_stop(const Unit* unit) {
    return !unit->has_ended() && !unit->is_stop_queued;
}

// Leaves out umount and its helpers, which may open the mount point too.
std::vector<pid_t> users_to_kill(const std::string& mount,
                                 const UnitState& state,
                                 const UnitGroups& groups) {
    std::vector<pid_t> users = mount_users(mount);
    const std::set<pid_t> unmounts = users.empty() ? std::set<pid_t>() : groups.unmounts(state);
    std::erase_if(users, [&](pid_t user) { return user == ::getpid() || unmounts.contains(user); });
    return users;
}

// Kills all users of the units' mounts, or they could write after the next holder mounts the disk.
void kill_mount_users(const UnitState& state, const UnitGroups& groups) {
    for (const Unit* const unit : state.all()) {
        const std::string mount = unit->has_ended() ? "" : mount_of(unit->id);
        for (const pid_t user : users_to_kill(mount, state, groups)) {
            ::kill(user, SIGKILL);
        }
    }
}

}  // namespace

std::optional<std::vector<std::string>> units_of_term(const std::string& permission) {
    for (const std::string& path : {permission, revoked(permission)}) {
        if (std::ifstream file(path); file) {
            std::vector<std::string> result;
            for (std::string unit; std::getline(file, unit);) {
                result.push_back(unit);
            }
            return result;
        }
    }
    return std::nullopt;
}

Runner::Runner(UnitNames names,
               std::unique_ptr<UnitControl> systemd,
               std::string root,
               std::shared_ptr<Disks> disks)
    : names_(std::move(names)),
      systemd_(std::move(systemd)),
      groups_(std::move(root), names_.ids),
      disks_(std::move(disks)) {}

void Runner::on_term_started() {
    std::error_code ignored;
    std::filesystem::create_directories(std::filesystem::path(names_.permission).parent_path(),
                                        ignored);
    // With the real names, `units end` finds the control groups without systemd's answer.
    std::vector<std::string> units = names_.units;
    std::ranges::copy_if(names_.ids, std::back_inserter(units), [this](const std::string& id) {
        return !std::ranges::contains(names_.units, id);
    });
    const Status written =
        replace_file(names_.permission, fmt::format("{}\n", fmt::join(units, "\n")));
    if (!written) {
        say(written.error().text);
    }
}

void Runner::on_term_ended() {
    if (!std::holds_alternative<Killing>(state_)) {  // else kill() ends the term
        ::unlink(names_.permission.c_str());
        ::unlink(revoked(names_.permission).c_str());
    }
}

void Runner::start(Instant now) {
    // The term of a cold standby begins with the start of its units.
    names_.fencing == failover::Fencing::Kill ? on_term_started() : on_term_ended();
    has_given_up_ = false;
    runs_ = Runs();
    have_run_.clear();
    stopped_units_.clear();
    ::unlink(stopped_units_file(names_.permission).c_str());
    crashes_ = Crashes();
    systemd_->work(now);
    if (names_.standby_target.empty() && find_late_mounts(names_.units).empty()) {
        begin_start(now, {});
    } else {
        state_ = Preparing{};  // A start of a unit would start the target too.
    }
}

void Runner::prepare(Instant now, Preparing& preparing) {
    const UnitState& unit_state = systemd_->unit_state();
    const std::vector<std::string> late = find_late_mounts(names_.units);
    if (is_withdrawn()) {
        stop(now);
    } else if (late.empty()) {
        begin_start(now, {});
    } else if (!preparing.early_mounts) {
        std::vector<std::string> sources;
        for (const std::string& mount : late) {
            const auto unit = unit_state.units.find(mount);
            sources.push_back(unit == unit_state.units.end() ? "" : unit->second.what);
        }
        preparing.early_mounts.emplace(std::vector<std::string>()).start([late, sources] {
            const auto closed = std::ranges::find_if_not(sources, source_opens, path_of_source);
            return std::vector(late.begin(), late.begin() + (closed - sources.begin()));
        });
    } else if (auto early = preparing.early_mounts->next()) {
        begin_start(now, *std::move(early));
    }
}

void Runner::begin_start(Instant now, std::vector<std::string> early_mounts) {
    early_mounts_ = std::move(early_mounts);
    order_ = order_for_start(names_.units, early_mounts_);
    start_if_clear(now, state_.emplace<Starting>(Starting{0, now}));
}

// A hot standby outlasts a refusal. A holder gives way, because another machine may have a disk.
void Runner::start_if_clear(Instant now, Starting& starting) {
    const std::string& name = order_[starting.unit];
    const Clearance clearance = read_clearance(names_.permission, name);
    if (const Unit* const unread = find_unread(systemd_->unit_state(), names_.permission, name)) {
        await_source(now, starting, *unread);
    } else if (clearance.kind == Clearance::Kind::Clear) {
        starting.has_asked_for_source = false;
        starting.waits_since = kNever;
        systemd_->start(name);
    } else if (clearance.kind == Clearance::Kind::Refused &&
               names_.fencing == failover::Fencing::Kill) {
        say(fmt::format("{} doesn't start: {}", name, clearance.reason));
        begin_stop(now, kFailedStatus);
    }
}

// Never starts the disk itself: systemd would mount it as soon as it appears, before any claim.
void Runner::await_source(Instant now, Starting& starting, const Unit& disk) {
    if (now >= starting.waits_since + kSourceLimit) {
        say(fmt::format("{} doesn't start: {} has not appeared", disk.id, disk.what));
        begin_stop(now, kFailedStatus);
    } else if (now >= starting.waits_since + kAwaitSource &&
               !std::exchange(starting.has_asked_for_source, true)) {
        for (const std::string& provider : providers_of(disk)) {
            systemd_->start(provider);
        }
    }
}

bool Runner::is_withdrawn() const {
    return is_stopped(systemd_->unit_state(), names_.standby_target);
}

void Runner::begin_stop(Instant now, int status) {
    const auto* const starting = std::get_if<Starting>(&state_);
    if (starting == nullptr && !std::holds_alternative<Preparing>(state_)) {
        return;
    }
    std::vector<std::string> started = starting ? order_ : names_.units;
    started.resize(starting ? std::min(starting->unit + 1, started.size()) : 1);
    order_ = order_for_stop(names_.units, early_mounts_, systemd_->unit_state());
    std::erase_if(order_, [&](const auto& name) { return !std::ranges::contains(started, name); });
    const std::size_t last = order_.size() - 1;
    systemd_->bypass_silent_bus();  // Otherwise a shutdown would hang with the lease.
    note_living();
    // Sockets, timers and paths stop first. Otherwise they would start their services again.
    for (std::size_t i = 0; i < last; ++i) {
        if (starts_others(order_[i])) {
            systemd_->stop(order_[i]);
        }
    }
    stop_unit(now, state_.emplace<Stopping>(Stopping{last, status, now + kBusyMount}));
}

void Runner::stop_unit(Instant now, Stopping& stopping) {
    stopping.repeat_at = now + kOrderAgain;
    systemd_->stop(order_[stopping.unit]);
    stop_left_parts(order_[stopping.unit]);
}

// systemd propagates no stop from a unit that has already ended, so this stops its dependents.
void Runner::stop_left_parts(const std::string& name) {
    const std::vector<const Unit*> units = systemd_->unit_state().with_parts(name);
    if (!units.empty() && units.front()->has_ended()) {
        repeat_stops(units);
    }
}

void Runner::repeat_stops(const std::vector<const Unit*>& units) {
    for (const Unit* const unit : units) {
        if (needs_stop(unit)) {
            systemd_->stop(unit->id);
        }
    }
}

std::vector<failover::WatchdogReport> Runner::work(Instant now) {
    systemd_->work(now);
    if (!systemd_->is_fresh()) {
        return {};  // No answer doesn't mean that anything has changed.
    }
    groups_.note_units_without_process(systemd_->unit_state());
    std::optional<int> status;
    if (auto* const starting = std::get_if<Starting>(&state_)) {
        status = follow(now, *starting);
        if (!status && std::holds_alternative<Starting>(state_)) {
            return runs_.note(systemd_->unit_state());
        }
    } else if (auto* const stopping = std::get_if<Stopping>(&state_)) {
        status = follow_end(now, *stopping);
    } else if (auto* const preparing = std::get_if<Preparing>(&state_)) {
        prepare(now, *preparing);
        systemd_->work(now);  // Asks for the next state.
    }
    if (!status) {
        return {};
    }
    state_ = Idle{};  // What is left is killed.
    return {{failover::WatchdogReport::Kind::Ended, 0, *status}};
}

std::optional<int> Runner::follow(Instant now, Starting& starting) {
    const UnitState& unit_state = systemd_->unit_state();
    for (const Unit* const unit : unit_state.all()) {
        if (unit->active == "active") {
            have_run_.insert(unit->id);
            disks_->note(now, *unit);
        }
    }
    for (std::size_t i = 0; i <= starting.unit && i < order_.size(); ++i) {
        if (i == starting.unit && starting.waits_since != kNever) {
            start_if_clear(now, starting);
            return std::nullopt;
        }
        const std::string name = order_[i];
        const Finding found = find_life(unit_state, name, have_run_);
        // An operator's stop cancels a start, and is no failure.
        const bool is_starting =
            i == starting.unit && !(found.life == Life::Stopped && is_withdrawn());
        if (found.life == Life::Failed || found.life == Life::Stopped) {
            const std::string refusal = systemd_->refusal(name);
            const std::string failure = find_failure(unit_state);
            say(!is_starting       ? found.reason
                : !refusal.empty() ? fmt::format("{} can't be started: {}", name, refusal)
                                   : fmt::format("{} doesn't start: {}", name,
                                                 failure.empty() ? "it is inactive" : failure));
            begin_stop(now, found.life == Life::Failed || is_starting ? kFailedStatus : 0);
            return std::nullopt;
        }
        if (is_starting && found.life == Life::Runs) {
            if (++starting.unit < order_.size()) {
                starting.waits_since = now;
                start_if_clear(now, starting);
            }
            return std::nullopt;
        }
    }
    if (detect_dead_disk(now)) {
        say("a unit can't stop, because it waits for a dead disk");
        return kFailedStatus;
    }
    crashes_.note(now, unit_state.all_own());
    if (const std::string crashed = crashes_.find(kRestartsMax); !crashed.empty()) {
        say(crashed + " has failed again and again");
        begin_stop(now, kFailedStatus);
    }
    return std::nullopt;
}

// Detects a dead disk during a stop that an operator or systemd ordered, for which systemd may wait
// an hour. During the end of a term, the supervisor detects it. A driver's program may be saving
// its data, and holds up no successor.
bool Runner::detect_dead_disk(Instant now) {
    if (names_.fencing == failover::Fencing::Address || !is_stopping(systemd_->unit_state()) ||
        now < poll_waits_at_) {
        return false;
    }
    poll_waits_at_ = now + kPollWaits;
    return disk_waits_.detect_endless_wait(now, failover::find_survivors(processes()).waits);
}

std::optional<int> Runner::follow_end(Instant now, Stopping& stopping) {
    const UnitState& unit_state = systemd_->unit_state();
    const std::string& name = order_[stopping.unit];
    if (stopping.unit == 0) {
        revoke_permission(names_.permission);  // The last unit is stopping.
    }
    if (find_rest(unit_state, name).empty()) {
        if (stopping.unit == 0) {
            forget_failures();
            return stopping.status;
        }
        --stopping.unit;
        stopping.first_job = 0;
        stopping.busy_at = now + kBusyMount;
        stop_unit(now, stopping);
        return std::nullopt;
    }
    const std::string mount = mount_of(name);
    const std::vector<const Unit*> units = unit_state.with_parts(name);
    const bool is_alone = std::all_of(units.begin() + 1, units.end(),
                                      [](const Unit* unit) { return unit->has_ended(); });
    // A mount isn't busy while its first stop still waits for units that are ordered after it.
    const Unit& unit = *units.front();
    stopping.first_job = stopping.first_job == 0 ? unit.job : stopping.first_job;
    const bool awaits_turn =
        unit.is_stop_queued && unit.job == stopping.first_job && unit.active != "deactivating";
    stopping.busy_at =
        mount.empty() || !is_alone || awaits_turn ? now + kBusyMount : stopping.busy_at;
    if (now >= stopping.busy_at) {
        const std::vector<pid_t> users = users_to_kill(mount, unit_state, groups_);
        say(users.empty() ? name + " is not unmounted yet"
                          : name + " is in use, so its users are killed: " + names_of(users));
        return stopping.status;
    }
    if (now >= stopping.repeat_at) {  // systemd forgets a stop if the unit restarts.
        stopping.repeat_at = now + kOrderAgain;
        if (needs_stop(units.front())) {
            systemd_->stop(name);
        }
        stop_left_parts(name);
    }
    return std::nullopt;
}

bool Runner::has_live_units() const {
    const UnitState& unit_state = systemd_->unit_state();
    return std::ranges::any_of(names_.units, [&](const std::string& name) {
        return !find_rest(unit_state, name).empty();
    });
}

void Runner::stop_all() {
    for (const std::string& name : names_.units) {
        systemd_->stop(name);
    }
    for (const Unit* const unit : systemd_->unit_state().all()) {
        if (!unit->has_ended()) {
            systemd_->stop(unit->id);
        }
    }
}

bool Runner::Killing::take_repeat(Instant now) {
    if (now < repeat_at) {
        return false;
    }
    repeat_at = now + kKillOrderAgain;
    is_target_started = are_failures_reset = false;
    return true;
}

// An empty control group isn't enough, because ExecStopPost= and a start under way come later. The
// word of systemd isn't enough either: it calls a unit failed while a process still waits for a
// dead disk. So both must agree, and systemd must have been asked last.
bool Runner::kill(Instant now) {
    if (!std::holds_alternative<Killing>(state_)) {
        state_ = Killing{now, now};
        systemd_->hurry_stops();
    }
    auto& killing = std::get<Killing>(state_);
    const bool is_forbidden = !revoke_permission(names_.permission);
    systemd_->work(now);
    for (const Unit* const unit : systemd_->unit_state().all()) {
        if (!unit->has_ended()) {
            disks_->note(now, *unit);
        }
    }
    note_living();
    const UnitGroups::Left left = kill_groups(now, killing);
    const bool is_dead = !left.has_killed;
    if (disks_->is_noting(now)) {
        return false;
    }
    if (!killing.is_stop_ordered || !is_forbidden || !is_dead) {
        killing.is_stop_ordered = false;
        // The stop is ordered even while systemd is slow to answer: it may be about to restart the
        // units.
        if (killing.take_repeat(now)) {
            stop_all();
            killing.is_stop_ordered = is_forbidden && is_dead;
        }
        return false;
    }
    if (!systemd_->is_fresh()) {
        return false;
    }
    if (!left.paused.empty() || has_live_units() ||
        !groups_.unmounts(systemd_->unit_state()).empty()) {
        for (const Unit* const unit : systemd_->unit_state().all()) {
            if (left.paused.contains(unit->id)) {
                hurry(*unit, killing);
            }
        }
        if (left.paused.empty()) {
            kill_mount_users(systemd_->unit_state(), groups_);
            unmount_beside_stop_command(now, killing);
        }
        if (killing.take_repeat(now)) {
            repeat_stops(systemd_->unit_state().all());
        }
        return false;
    }
    return finish_kill(now, killing);
}

UnitGroups::Left Runner::kill_groups(Instant now, Killing& killing) {
    using Spared = UnitGroups::Spared;
    const auto is_overdue = [&](const std::string& id) {
        const auto paused = killing.paused_since.find(id);
        return paused != killing.paused_since.end() && now >= paused->second + kPauseMax;
    };
    UnitGroups::Left left = groups_.kill(systemd_->unit_state(), [&](const std::string& id) {
        return has_given_up_    ? Spared::Nothing
               : is_overdue(id) ? Spared::BegunStopCommands
                                : Spared::StopCommands;
    });
    std::erase_if(killing.paused_since, [&](const auto& one) {
        return !left.paused.contains(one.first) && !is_overdue(one.first);
    });
    for (const std::string& id : left.paused) {
        killing.paused_since.try_emplace(id, now);
    }
    return left;
}

// Lets the unit's queued stop disregard systemd's order, once for each job.
void Runner::hurry(const Unit& unit, Killing& killing) {
    if (unit.active == "active" && unit.job != 0 && killing.hurried_jobs.insert(unit.job).second) {
        systemd_->stop_at_once(unit.id);
    }
}

// An ExecStop= may hang, and a successor may need the disk meanwhile. So the disks wait only for
// each other: swap goes first, and a mount after those below it.
void Runner::unmount_beside_stop_command(Instant now, Killing& killing) {
    if (find_stop_command(systemd_->unit_state()).empty()) {
        return;
    }
    std::vector<const Unit*> disks = systemd_->unit_state().all();
    std::erase_if(disks,
                  [](const Unit* unit) { return !is_disk_unit(unit->id) || unit->has_ended(); });
    for (const Unit* const disk : disks) {
        const std::string path = mount_of(disk->id);
        const auto goes_first = [&](const Unit* other) {
            return other != disk && (other->id.ends_with(".swap") ||
                                     failover::is_at_or_below(mount_of(other->id), path));
        };
        if (path.empty() || std::ranges::none_of(disks, goes_first)) {
            hurry(*disk, killing);
        }
    }
    if (disks.empty()) {
        disks_->free(now, say);
    }
}

// The units have ended.
bool Runner::finish_kill(Instant now, Killing& killing) {
    if (!std::exchange(killing.are_failures_reset, true)) {
        forget_failures();
    }
    if (!disks_->free(now, say)) {
        return false;
    }
    // Stopping the units also stopped memberd-standby@.target. Restart it, or the stop would look
    // like an operator's, and this machine would be no candidate.
    if (!names_.standby_target.empty() && !std::exchange(killing.is_target_started, true)) {
        systemd_->start(names_.standby_target);
        systemd_->work(now);
        return false;
    }
    if (!systemd_->is_fresh()) {
        return false;  // systemd has yet to reset the failures.
    }
    systemd_->close();
    stopped_units_.clear();
    ::unlink(stopped_units_file(names_.permission).c_str());
    state_ = Idle{};
    on_term_ended();
    return true;
}

// systemd's answer may be late, so an inactive or unknown unit may run too.
void Runner::note_living() {
    if (systemd_->unit_state().units.empty()) {
        for (const std::string& id : names_.ids) {
            note_stopped(id);
        }
    }
    for (const Unit* const unit : systemd_->unit_state().all()) {
        if (unit->active != "failed") {
            note_stopped(unit->id);
        }
    }
}

void Runner::note_stopped(const std::string& id) {
    if (stopped_units_.insert(id).second) {
        std::ofstream(stopped_units_file(names_.permission), std::ios::app) << id << '\n';
    }
}

// systemd marks a unit as failed if it was killed, or if it exits with 143 on SIGTERM, as Java
// does. A unit that a runner stopped had no fault, so its failure is reset.
void Runner::forget_failures() {
    for (const TextLine& line : text_lines_of_file(stopped_units_file(names_.permission))) {
        stopped_units_.insert(line.text);
    }
    for (const Unit* const unit : systemd_->unit_state().all()) {
        if (unit->has_failed() && stopped_units_.contains(unit->id)) {
            systemd_->forget_failure(unit->id);
        }
    }
}

std::string Runner::spared() const {
    for (const Unit* const unit : systemd_->unit_state().all()) {
        if (is_disk_unit(unit->id) && unit->active == "deactivating") {
            const char* const command = unit->id.ends_with(".swap") ? "swapoff" : "umount";
            return fmt::format("the {} of {} has not finished yet", command, unit->id);
        }
    }
    return find_stop_command(systemd_->unit_state());
}

std::vector<pid_t> Runner::processes() const {
    std::vector<pid_t> left = disks_->users();
    const std::vector<pid_t> in_groups = groups_.processes(systemd_->unit_state());
    left.append_range(in_groups);
    return left;
}

}  // namespace memberd::units
