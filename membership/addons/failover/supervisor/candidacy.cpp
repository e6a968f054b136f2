#include "membership/addons/failover/supervisor/candidacy.hpp"

#include <algorithm>
#include <utility>

#include "membership/local_api/reason_codes.hpp"

namespace memberd::failover {
namespace {

// A command that has run for this long resets the count of consecutive failures.
constexpr Duration kSuccess = std::chrono::seconds(60);
constexpr int kFailuresMax = 6;
// The longest backoff, 8 s, outlasts the wait of a less preferred candidate for its rivals.
constexpr int kRefusalsMax = 4;
// An impaired machine leaves a free lease alone this long; healthy candidates take it at once.
constexpr Duration kOthersFirst = std::chrono::seconds(5);
// A failing check may fail on every machine, so it moves a service only once in this time.
constexpr Duration kStaysAfterMove = std::chrono::minutes(10);
constexpr Duration kFenceAgain = std::chrono::seconds(10);
constexpr Duration kPollWeakness = std::chrono::seconds(1);

}  // namespace

Candidacy::Candidacy(std::string service, std::string member, std::optional<Duration> failback)
    : service_(std::move(service)),
      member_(std::move(member)),
      failback_(failback) {}

bool Candidacy::apply(Instant now, bool can_serve, const Health& health, LeaseMachine& lease) {
    const bool is_able = can_serve && !is_backing_off(now);
    const auto* const weak = std::get_if<Weak>(&state_);
    lease.set_wanted(is_able);  // for may_acquire_soon()
    if (!is_able) {
        state_ = is_backing_off(now) ? state_ : Out{};
    } else if (!health.weakness.empty()) {
        const bool has_waited = weak != nullptr && lease.may_acquire_soon(now);
        state_ = Weak{has_waited ? weak->applies_at : now + kOthersFirst};
    } else if (!health.unfit.empty()) {
        state_ = Unfit{};
    } else if (!std::holds_alternative<Fit>(state_)) {
        state_ = Fit{now};
    }
    const auto* const waiting = std::get_if<Weak>(&state_);
    lease.set_wanted(is_able && (waiting == nullptr || now >= waiting->applies_at));
    lease.set_failback(is_failback_due(now));
    lease.set_priority(now, health.preference, health.measured_at);
    return is_able;
}

bool Candidacy::is_failback_due(Instant now) const {
    const auto* const fit = std::get_if<Fit>(&state_);
    return failback_ && fit != nullptr && now >= std::max(fit->since + *failback_, fail_back_at_);
}

bool Candidacy::is_backing_off(Instant now) const {
    const auto* const backoff = std::get_if<BackingOff>(&state_);
    return backoff != nullptr && now < backoff->until;
}

// Returns from when a failing check may move the service. A takeover delays that, as the check may
// fail everywhere. A planned move or a failback doesn't, because no failure has caused it. A holder
// that regains its own lease goes on waiting.
Instant Candidacy::on_term_started(Instant now, const LeaseMachine& lease) {
    if (std::exchange(has_seen_other_holder_, false)) {
        stays_until_ = lease.was_moved() ? now : now + kStaysAfterMove;
    }
    state_ = Out{};
    started_at_ = now;
    return std::max(now, stays_until_);
}

bool Candidacy::on_failure(Instant now, const std::string& reason, Actions& out) {
    failures_ = now - started_at_ >= kSuccess ? 1 : failures_ + 1;
    if (failures_ >= kFailuresMax) {
        out.emplace_back(action::Say{reason + "; that is failure " + std::to_string(failures_) +
                                     " in a row, so this machine gives up"});
        return false;
    }
    back_off(now, failures_, reason, out);
    return true;
}

void Candidacy::on_refusal(Instant now, const std::string& reason, Actions& out) {
    refusals_ = std::min(refusals_ + 1, kRefusalsMax);
    back_off(now, refusals_, reason, out);
}

void Candidacy::back_off(Instant now, int attempts, const std::string& reason, Actions& out) {
    const int wait_s = 1 << (attempts - 1);
    yield(now, std::chrono::seconds(wait_s));
    out.emplace_back(action::Say{reason + "; this machine waits " + std::to_string(wait_s) +
                                 " s before it tries again"});
}

void Candidacy::on_failing_check(Instant now) {
    yield(now, kOthersFirst);
}

void Candidacy::yield(Instant now, Duration backoff) {
    const auto* const earlier = std::get_if<Yielding>(&state_);
    state_ = Yielding{earlier == nullptr ? backoff : std::max(backoff, earlier->backoff)};
    fail_back_at_ = now + kStaysAfterMove;
}

void Candidacy::on_release(Instant now) {
    if (const auto* const yielding = std::get_if<Yielding>(&state_)) {
        state_ = BackingOff{now + yielding->backoff};
    }
}

Instant Candidacy::wake_at(Instant now) const {
    if (const auto* const backoff = std::get_if<BackingOff>(&state_)) {
        return backoff->until;
    }
    return std::holds_alternative<Weak>(state_) ? now + kPollWeakness : kNever;
}

void Candidacy::fence_lost_holder(Instant now, LeaseMachine& lease, Actions& out) {
    const std::string lost = now >= fence_at_ ? lease.find_fence_target(now) : "";
    if (!lease.has_fence() && lease.has_read()) {  // A gap in the watch changes no message.
        unfenced_ = lost;
    }
    if (!lost.empty() && lease.has_fence()) {
        out.emplace_back(
            action::Say{lost + " no longer renews the lease, and is fenced by --fence"});
        out.emplace_back(action::Fence{lost});
        fence_at_ = kNever;
    }
}

void Candidacy::on_fence(Instant now,
                         const std::string& problem,
                         LeaseMachine& lease,
                         Actions& out) {
    fence_at_ = problem.empty() ? now : now + kFenceAgain;
    if (problem.empty()) {
        lease.on_fenced();
    } else {
        out.emplace_back(
            action::Say{"--fence failed, so this machine doesn't take over: " + problem});
    }
}

std::string Candidacy::explain_missing_fence(const Health& health,
                                             const LeaseMachine& lease) const {
    if (lease.has_fence() || !health.shares_disk.value_or(false)) {
        return "";
    }
    return wording_of(ReasonCode::NeedsFence) +
           (unfenced_.empty()
                ? ". In its service file, add fence = \"COMMAND\", or fence = \"none\" if only one "
                  "machine can attach the disk"
                : ", and " + unfenced_ +
                      " is silent. If that is off or unmounted: memberctl move " + service_ +
                      " --to " + member_ + " --lost " + unfenced_);
}

// Why this machine wouldn't take over although it could run the command. Empty: it would.
std::string Candidacy::explain_standing(Instant now,
                                        const Health& health,
                                        const LeaseMachine& lease) const {
    const auto force = [this] {
        return "memberctl move " + service_ + " --to " + member_ + " --force";
    };
    switch (lease.standing(now)) {
        case Standing::Off:
            return "it is switched off. To switch it on: memberctl start " + service_;
        case Standing::Stale:
            if (lease.has_lost_data()) {
                return "this machine's agent has lost its data directory, so the service's data "
                       "may be lost too. Start a fit standby, or go on with the data here: " +
                       force();
            }
            if (const std::string first = lease.first_applicant(); !first.empty()) {
                return first + " has applied first, so it becomes the first holder. To begin " +
                       "with this machine's data instead: " + force();
            }
            if (lease.needs_force()) {
                return "this machine is promoted only by force: " + force();
            }
            return "this machine was no fit standby of the last holder, so its data may be old. "
                   "Start the last holder, or accept the loss: " +
                   force();
        case Standing::Unfit:
            return health.unfit + ", so this machine is no candidate";
        case Standing::Standby:
        case Standing::Starting:
            break;
    }
    return unfenced_.empty() ? "" : explain_missing_fence(health, lease);
}

void Candidacy::explain(Instant now,
                        const std::string& obstacle,
                        const Health& health,
                        const LeaseMachine& lease,
                        Actions& out) {
    std::string reason =
        obstacle.empty() && std::holds_alternative<Weak>(state_) ? health.weakness : obstacle;
    std::string text = reason + ", so this machine waits";
    if (reason.empty() || lease.is_off()) {
        reason = lease.problem();
        text = reason = reason.empty() ? explain_standing(now, health, lease) : reason;
    }
    if (reason.empty() && !lease.is_job() && !lease.holders().empty()) {
        reason = wording_of(ReasonCode::RunsElsewhere) + lease.holders();
        text = "waiting for the lease: " + reason;
    }
    // Log each new reason to wait, but ignore a lock being briefly free between a holder's runs.
    if (reason != waits_for_ && !(reason.empty() && reason_code(ReasonField::Wait, waits_for_) ==
                                                        ReasonCode::RunsElsewhere)) {
        waits_for_ = reason;
        if (!reason.empty()) {
            out.emplace_back(action::Say{text});
        }
    }
}

}  // namespace memberd::failover
