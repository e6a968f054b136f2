#include "membership/addons/services/files/service_program.hpp"

#include <algorithm>
#include <chrono>

#include <fmt/format.h>

#include "membership/addons/services/consul_tags.hpp"
#include "membership/addons/services/systemd/crashes.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/os/process_tree.hpp"

namespace memberd::services {
namespace {

// The holder needs a moment to start or restart a unit.
constexpr Duration kStartsWithin = std::chrono::seconds(10);
// A unit that takes longer to stop is reported as hanging. The supervisor gives a command as long.
constexpr Duration kStopsWithin = std::chrono::seconds(10);

// "redis-server (pid 112)"
std::string process_text(pid_t process) {
    const std::string name = process_name(process);
    return fmt::format("{} (pid {})", name.empty() ? "its process" : name, process);
}

}  // namespace

ServiceProgram::ServiceProgram(const ServiceFile& file,
                               const AgentLink::FindSocket& find_socket,
                               std::size_t first_id)
    : file_(file),
      first_id_(first_id),
      pid_file_(file.pid_file),
      ports_(file.offer.port, 0),
      presence_(presence_options(find_socket)) {}

PresenceOptions ServiceProgram::presence_options(const AgentLink::FindSocket& find_socket) {
    PresenceOptions options;
    options.find_socket = find_socket;
    options.offer = file_.offer;
    options.find_addresses = [this](Duration since_start) {
        return file_.address ? PortUse{{*file_.address}, ""} : ports_.find(since_start);
    };
    options.checks = file_.checks;
    options.standby_checks = file_.policy.standby_checks;
    options.fails_for = file_.policy.fails_for();
    options.first_check_id = first_id_;
    options.source = file_.name;
    options.needs_lease = file_.policy.active > 0;
    options.may_be_known = true;
    // List these even if they have never passed a check: Consul's clients expect to see what they
    // register, and the lease store's members must find a quorum before any of them is healthy.
    options.is_always_shown =
        file_.offer.service == kStoreService ||
        file_.policy.is_address_only ||  // The same checks have passed on the standby.

        std::ranges::any_of(file_.offer.tags,
                            [](const auto& tag) { return tag.first == consul::kIdTag; });
    return options;
}

bool ServiceProgram::set_process(Instant now,
                                 const units::ProcessState& found,
                                 std::uint32_t crashes,
                                 Instant check_at) {
    // A standby isn't registered, so that clients find only the holder.
    const bool is_standby =
        (file_.policy.is_hot || file_.policy.is_address_only) && !role_.is_active;
    if (found.is_known) {
        if (std::exchange(standby_process_, found.process) != found.process) {
            presence_.set_standby(now, false);  // The results so far are about an earlier run.
        }
        presence_.set_standby(now, is_standby && found.runs());
    }
    const std::string absence = is_standby ? "it is a standby" : role_.disk_fault;
    const units::ProcessState state =
        absence.empty() ? found : units::ProcessState{0, false, absence};
    // While systemd doesn't answer, keep the unit's last known pid: the agent itself sees it exit.
    const bool is_same = state == state_ || (!state.is_known && state_ && state_->runs());
    const bool did_run = !state_ || state_->runs();
    const bool is_new = !state_ || !did_run || state.process != state_->process;
    absent_since_ = did_run ? now : absent_since_;
    state_ = is_same ? state_ : state;
    if (!state_->runs()) {
        if (!is_same) {
            // `crashes` counts restarts, so it doesn't include this crash yet.
            const bool is_named = !state.is_starting || crashes + 1 >= units::kCrashesMany;
            if (state.has_failed && is_named && file_.policy.active == 0) {
                presence_.fail(now, wording_of(ReasonCode::UnitOutage) + " has failed",
                               crashes + 1);
                if (!state.is_starting) {
                    presence_.await_repair();
                }
            } else if (!state.is_starting) {
                presence_.forget_outage();
            }
            presence_.end(file_.policy.active > 0 ? "another machine may run it" : state.problem);
        }
        tell_failure(now);
    } else if (is_same) {
        if (state_->is_stopping && now >= hangs_at_) {
            hangs_at_ = kNever;
            presence_.drain(now, "it was told to stop, but " + process_text(state_->process) +
                                     wording_of(ReasonCode::SlowStop));
        }
    } else if (state.is_stopping) {
        hangs_at_ = now + kStopsWithin;
        presence_.drain(now, "it is about to stop");
        presence_.give_up_keys();
    } else if (is_new) {
        presence_.end();
        ports_ = PortWatch(file_.offer.port, state.process);
        presence_.agent_link().set_offer(file_.offer);
        presence_.agent_link().set_process(state.process);
        presence_.begin(now, check_at);
        return true;
    }
    return false;
}

void ServiceProgram::set_role(Instant now, const LocalRole& role) {
    absent_since_ = role.is_active && !role_.is_active ? now : absent_since_;
    role_ = role;
}

void ServiceProgram::tell_failure(Instant now) {
    const bool is_late =
        role_.is_active && state_->is_known && now >= absent_since_ + kStartsWithin;
    const std::string& failure =
        is_late || !role_.disk_fault.empty() ? state_->problem : role_.failure;
    AgentLink& agent_link = presence_.agent_link();
    if (failure.empty()) {
        agent_link.end();
        return;
    }
    ServiceInstance offer = file_.offer;
    offer.weight_milli = 0;  // A program that doesn't run must own no keys.
    agent_link.set_offer(offer);
    agent_link.set_process(0);
    agent_link.want(ServiceState::Unhealthy, wording_of(ReasonCode::DoesNotRun) + failure);
}

bool ServiceProgram::change_to(const ServiceFile& file) {
    ServiceFile same = file;
    same.offer = file_.offer;
    same.warning = file_.warning;
    same.flaw = file_.flaw;
    if (same != file_ || file.offer.service != file_.offer.service ||
        file.offer.port != file_.offer.port) {
        return false;
    }
    file_ = file;
    presence_.agent_link().set_offer(file.offer);
    return true;
}

}  // namespace memberd::services
