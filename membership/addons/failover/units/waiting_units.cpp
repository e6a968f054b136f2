#include "membership/addons/failover/units/waiting_units.hpp"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "membership/addons/failover/units/drop_ins.hpp"
#include "membership/addons/failover/units/shared_disks.hpp"
#include "membership/addons/services/checks/schedule.hpp"
#include "membership/addons/services/files/listening.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/os/child.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::units {
namespace {

namespace fs = std::filesystem;

constexpr Duration kHeadStart = std::chrono::seconds(10);
constexpr Duration kFirstAnswer = std::chrono::seconds(1);
constexpr Duration kStopAgain = std::chrono::seconds(10);
constexpr std::chrono::seconds kRestartLimit{60};
constexpr std::chrono::seconds kTargetStartLimit{5};
constexpr Duration kReadFileAgain = std::chrono::seconds(1);
// An unmount that ends within this time raises no fault in the status.
constexpr Duration kUnmountsWithin = std::chrono::seconds(2);
constexpr Duration kPollPortOwner = std::chrono::seconds(5);

std::set<std::string> own_ids(const UnitState& unit_state) {
    std::set<std::string> result;
    for (const Unit* const unit : unit_state.all_own()) {
        result.insert(unit->id);
    }
    return result;
}

}  // namespace

bool let_running_unit_go_first(const UnitState& unit_state, const std::string& standby_target) {
    const std::vector<const Unit*> units = unit_state.all_own();
    if (units.empty()) {
        return true;
    }
    const fs::path file = "/etc/systemd/system/" + units.front()->id + ".d/memberd.conf";
    std::error_code error;
    const auto written = fs::last_write_time(file, error);
    const auto age = fs::file_time_type::clock::now() - written;
    const bool runs =
        std::ranges::any_of(units, [](const Unit* unit) { return !unit->has_ended(); });
    if (error || age < Duration::zero() || age >= kHeadStart || runs) {
        return true;
    }
    const Instant end = os_now() + std::chrono::duration_cast<Duration>(kHeadStart - age);
    const bool has_target =
        !standby_target.empty() &&
        run_to_end({"systemctl", "start", standby_target}, kTargetStartLimit).exit_code == 0;
    std::this_thread::sleep_for(end - os_now());
    const auto target = has_target ? look_at({standby_target}, kFirstAnswer) : std::nullopt;
    return !target || !is_stopped(*target, standby_target);  // No answer shows no stop.
}

WaitingUnits::WaitingUnits(services::ServiceFile known,
                           std::string path,
                           std::string runtime_dir,
                           std::shared_ptr<Disks> disks)
    : known_(std::move(known)),
      path_(std::move(path)),
      systemd_(known_.policy.units),
      stop_at_(os_now() + kHeadStart),
      restart_("systemctl --no-block restart memberd-unit@" + fs::path(path_).stem().string(),
               kRestartLimit),
      checks_(std::move(runtime_dir), fs::path(path_).filename(), known_),
      disks_(std::move(disks)) {
    if (guards_disks() || runs_in_parallel()) {
        systemd_.follow_dependencies();
    }
    if (!standby_target().empty()) {
        systemd_.observe(standby_target());
        systemd_.start(standby_target());
    }
    systemd_.poll(kFirstAnswer);
}

std::string WaitingUnits::standby_target() const {
    return standby_target_of(fs::path(path_).stem(), known_.policy);
}

bool WaitingUnits::is_withdrawn() const {
    return systemd_.is_fresh() && is_stopped(systemd_.unit_state(), standby_target());
}

std::string WaitingUnits::find_obstacle(Instant now, Lease lease) {
    systemd_.work(now);
    forget_ended_strays();
    if (const auto changed = find_changed_policy(now); changed || must_restart_) {
        must_restart_ = must_restart_ || (changed->is_hot && known_.policy.is_hot &&
                                          changed->units == known_.policy.units);
        if (!must_restart_) {
            restart_.start();
        }
        return "its service file has changed";
    }
    // A hot standby that runs needs nothing of systemd for a takeover.
    if (systemd_.is_silent(now) && phase_ != Phase::HotStandby) {
        return "its systemd or D-Bus doesn't answer";
    }
    if (std::string obstacle = units::find_obstacle(systemd_.unit_state()); !obstacle.empty()) {
        return obstacle;
    }
    if (detect_new_parts()) {
        restart_.start();
        return "other units belong to it now";
    }
    if (lease == Lease::Off || (lease == Lease::Elsewhere && !known_.policy.is_hot)) {
        stop_strays(now, lease);
    }
    return find_port_conflict(now);
}

// True if the service has gained a unit, such as a new PostgreSQL cluster. The supervisor then
// restarts, and gives that unit the drop-in that keeps it from starting on every machine.
bool WaitingUnits::detect_new_parts() {
    if (!systemd_.is_fresh()) {
        return false;
    }
    const std::set<std::string> now = own_ids(systemd_.unit_state());
    if (ids_.empty()) {
        ids_ = now;
    }
    return !std::ranges::includes(ids_, now);
}

void WaitingUnits::stop_strays(Instant now, Lease lease) {
    if ((now < stop_at_ && lease != Lease::Off) || !systemd_.is_fresh()) {
        return;
    }
    for (const Unit* const unit : systemd_.unit_state().all_own()) {
        if (!unit->has_ended() && unit->active != "deactivating") {
            message_ = fmt::format(
                "{} was started here, but {}. So it stops", unit->id,
                lease == Lease::Off ? "it is switched off" : "another machine holds the lease");
            stop_at_ = now + kStopAgain;
            systemd_.stop(unit->id);
            strays_.insert(unit->id);
            if (!standby_target().empty()) {
                systemd_.start(standby_target());  // This stop is no operator's.
            }
        }
    }
}

// systemd calls a mount failed even if only its first umount has failed. That is no lasting fault.
void WaitingUnits::forget_ended_strays() {
    if (!systemd_.is_fresh()) {
        return;
    }
    for (const Unit* const unit : systemd_.unit_state().all_own()) {
        if (unit->has_ended() && strays_.erase(unit->id) > 0 && unit->has_failed()) {
            systemd_.forget_failure(unit->id);
        }
    }
}

// Finds a program that uses the service's port outside systemd, as after `pg_ctlcluster` by the
// user postgres.
std::string WaitingUnits::find_port_conflict(Instant now) {
    if (known_.offer.port == 0 || known_.policy.is_hot || known_.policy.is_address_only ||
        now < poll_port_at_) {
        return port_conflict_;
    }
    poll_port_at_ = now + kPollPortOwner;
    const services::PortOwner owner = services::owner_of_port(known_.offer.port);
    const std::string& unit = known_.policy.units.front();
    const bool is_socket_unit = owner.pid == 1;
    port_conflict_ =
        !owner.name.empty() && !is_socket_unit && find_rest(systemd_.unit_state(), unit).empty()
            ? fmt::format("port {} belongs to {}, which isn't part of {}", known_.offer.port,
                          owner.name, unit)
            : "";
    return port_conflict_;
}

bool WaitingUnits::guards_disks() const {
    return !known_.policy.is_hot && known_.policy.fence != services::kNoFence;
}

bool WaitingUnits::runs_in_parallel() const {
    return !known_.policy.units.empty() && (known_.policy.is_hot || known_.policy.active > 1);
}

std::string WaitingUnits::find_takeover_obstacle() {
    if (!guards_disks()) {
        return "";
    }
    if (std::optional<std::string> verdict = find_lingering_disk(systemd_.unit_state())) {
        lingering_disk_ = std::move(verdict);
    }
    if (!lingering_disk_) {
        return "systemd doesn't tell about its dependencies";
    }
    // A holder reads its service file again only after its term.
    return lingering_disk_->empty()
               ? ""
               : fmt::format(
                     "{}: add {} to `unit`, first on the holder, and restart memberd-unit@{} "
                     "there",
                     wording_of(ReasonCode::UnnamedDisk), *lingering_disk_,
                     fs::path(path_).stem().string());
}

std::optional<bool> WaitingUnits::find_shared_disk() {
    if (const std::optional<bool> verdict = mounts_shared_disk(systemd_.unit_state())) {
        shares_disk_ = verdict;
    }
    return shares_disk_;
}

std::string WaitingUnits::find_failure(Instant now) {
    systemd_.work(now);
    return failure_.find(now, systemd_.is_recent() ? &systemd_.unit_state() : nullptr);
}

std::string WaitingUnits::find_disk_fault(Instant now, Ending ending) {
    if (known_.policy.is_hot) {
        return "";  // A hot standby has a disk of its own, which needs no lease.
    }
    std::string disk = ending == Ending::All ? disks_->find_mounted(systemd_.unit_state()) : "";
    for (const Unit* const unit : systemd_.unit_state().all_own()) {
        if (unit->is_mounted() && strays_.contains(unit->id)) {
            disk = unit->id;
        }
    }
    mounted_since_ = disk.empty() ? kNever : std::min(mounted_since_, now);
    return !disk.empty() && now >= mounted_since_ + kUnmountsWithin
               ? disk + wording_of(ReasonCode::StillMounted) + "the lease"
               : "";
}

std::string WaitingUnits::find_hang(Instant now) {
    if (!systemd_.is_recent()) {
        return "";
    }
    for (const Unit* const unit : systemd_.unit_state().all()) {
        if (unit->active == "active") {
            disks_->note(now, *unit);
        }
    }
    const std::string hanging = find_hanging(systemd_.unit_state());
    hangs_since_ = hanging.empty() ? kNever : std::min(hangs_since_, now);
    return hangs_since_ != kNever && now >= hangs_since_ + checks::kFailsFor
               ? hanging + " has ended by itself, but hangs while it stops"
               : "";
}

services::CheckState WaitingUnits::find_check_state(Instant now, Phase phase) {
    const bool is_waiting = phase != Phase::Term;
    if (std::exchange(phase_, phase) != phase) {
        checks_.forget(now);
        strays_.clear();
        if (is_waiting && !standby_target().empty()) {
            systemd_.start(standby_target());  // Also refreshes the units' state after the term.
        }
    }
    const bool has_standby_checks = !known_.policy.standby_checks.empty();
    auto state =
        !is_waiting || has_standby_checks ? checks_.ask(now) : services::CheckState{"", true};
    state.unfit = has_standby_checks ? state.unfit : "";
    if (!is_waiting) {
        const std::string hang = find_hang(now);
        state.failure = hang.empty() ? state.failure : hang;
        for (const std::string& unit : known_.policy.units) {
            state.is_healthy = state.is_healthy && find_process(systemd_.unit_state(), unit).runs();
        }
    }
    return state;
}

// A file that is wrong, or has gone, changes nothing.
std::optional<services::FailoverPolicy> WaitingUnits::find_changed_policy(Instant now) {
    if (now < read_at_) {
        return std::nullopt;
    }
    read_at_ = now + kReadFileAgain;
    const Result<services::ServiceFile> file = services::load_service_file(path_);
    const bool has_changed =
        file && file->policy.active > 0 &&
        (file->policy != known_.policy || file->offer.service != known_.offer.service) &&
        find_other_owner(name_of(*file), file->policy.units, kSystemdFolder).empty();
    return has_changed ? std::optional(file->policy) : std::nullopt;
}

}  // namespace memberd::units
