#include "membership/addons/failover/supervisor/program.hpp"

#include <algorithm>
#include <utility>

namespace memberd::failover {
namespace {

// The supervisor kills a watchdog that is this late in killing the command at the lease's deadline.
constexpr Duration kWatchdogDelay = std::chrono::milliseconds(200);
constexpr Duration kForceAgain = std::chrono::milliseconds(50);  // while a process can't be killed
constexpr Duration kKillLimit = std::chrono::seconds(20);
constexpr Duration kNameSurvivors = std::chrono::seconds(5);
// A process that outlives SIGKILL this long counts as unkillable; freeing much memory takes less.
constexpr Duration kEndsAnyway = std::chrono::seconds(60);

}  // namespace

void Program::start(const action::Start& start, Actions& out) {
    state_ = Starting{};
    out.emplace_back(start);
}

bool Program::on_started() {
    if (!in<Starting>()) {
        return false;
    }
    state_ = Running{};
    return true;
}

void Program::on_leaving() {
    if (in<Running>()) {
        state_ = Starting{};
    }
}

void Program::stop(const Action& how, Instant kill_at, Actions& out) {
    state_ = Stopping{kill_at};
    out.push_back(how);
}

void Program::kill(Instant now, Actions& out) {
    state_ = Killing{now, now + kFindSurvivors};
    out.emplace_back(action::KillAll{++kill_number_});
}

void Program::force(Instant now, Actions& out) {
    if (!in<Killing>()) {
        state_ = Killing{now, now + kFindSurvivors};
    }
    std::get<Killing>(state_).force_again_at = now + kForceAgain;
    out.emplace_back(action::Force{kill_number_});
}

// When the supervisor stops waiting for the watchdog, and kills everything itself. Processes may
// end slowly, so it hurries only if the lease is running out and a candidate could take over.
Instant Program::force_at(Instant now, const LeaseMachine& lease) const {
    const auto& killing = std::get<Killing>(state_);
    if (killing.force_again_at != kNever) {
        return killing.force_again_at;
    }
    const Instant patient = killing.since + kKillLimit;
    if (lease.is_stuck() || (!lease.is_held() && !killing.is_lease_lost)) {
        return patient;
    }
    return std::min(patient, std::max(lease.kill_at(now), killing.since) + kWatchdogDelay);
}

void Program::find_survivors(Instant now, Actions& out) {
    if (auto& killing = std::get<Killing>(state_); now >= killing.find_survivors_at) {
        killing.find_survivors_at = now + kFindSurvivors;
        out.emplace_back(action::FindSurvivors{});
    }
}

// No candidate may take over as long as a survivor may still write.
bool Program::on_survivors(Instant now, const Survivors& left, LeaseMachine& lease, Actions& out) {
    auto* const killing = std::get_if<Killing>(&state_);
    if (killing == nullptr || left.text.empty()) {
        return false;
    }
    if (lease.is_held() && !lease.is_stuck() &&
        (left.is_blocked || now >= killing->since + kEndsAnyway)) {
        lease.set_stuck(Stuck{left.ids, left.text});
        killing->is_unkillable = true;
    }
    killing->is_unkillable = killing->is_unkillable || left.is_blocked;
    if (now < killing->since + kNameSurvivors ||
        std::exchange(killing->has_named_survivors, true)) {
        return false;
    }
    const char* const effect =
        ". No standby takes over before it has ended, or this machine is switched off";
    const bool bars_standbys =
        lease.is_held() && (lease.has_written_stuck() || now < lease.kill_at(now));
    out.emplace_back(action::Say{left.text + (bars_standbys ? effect : "")});
    out.emplace_back(action::Show{action::Show::Part::Stopping, left.text});
    return true;
}

// Most such commands end at once, and until then the holder renews its lease if it can.
void Program::on_running_stop(Instant now, const Stuck& stop, LeaseMachine& lease) const {
    if (lease.is_held() && !lease.is_stuck() &&
        now > std::get<Killing>(state_).since + kFindSurvivors) {
        lease.set_stuck(stop);
    }
}

bool Program::on_gone(std::int32_t number) {
    if (!in<Killing>() || number != kill_number_) {
        return false;
    }
    state_ = Absent{};
    return true;
}

}  // namespace memberd::failover
