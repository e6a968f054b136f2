// The part of Supervisor that is only for hot standbys: it runs their program without a lease, and
// follows each --on-active with --on-standby.
//
// The hook runs while the program and the lease are still there, if it can. If the program ends or
// is killed first, the hook runs after it, and before the lease is released. If the hook has
// failed, or an earlier run was killed in its term, it runs beside the restarted program, before
// this machine is a candidate again.
#include <string>
#include <utility>

#include "cli/failover/supervisor/supervisor.hpp"
#include "cli/failover/supervisor/supervisor_timing.hpp"

namespace memberd::failover {
namespace {

// A hook may fail only because the restarted program isn't ready yet. But it may also fail because
// nothing is left to undo, so it must not keep the machine out for ever.
constexpr int kDemotionsMax = 4;
constexpr Duration kDemoteAgain = std::chrono::seconds(2);

}  // namespace

// Starts and stops the program while this machine waits.
void Supervisor::keep_standby(Instant now) {
    if (!has_read_ && lease_.has_read()) {
        has_read_ = true;
        owes_demotion_ = lease_.reported_fitness() == Fitness::Active;
    }
    if (!lease_.is_off()) {
        off_since_ = kNever;
        // Only the store knows whether the service is switched off. But a standby needs no store.
        const bool may_start = has_read_ || now >= start_unread_at_;
        if (may_start && !end_ && now >= contend_at_ && !has_standby_) {
            has_standby_ = true;
            actions_.emplace_back(action::Start{kCommand});
        }
    } else if (off_since_ == kNever) {
        off_since_ = now;
    }
    // The holder goes first: its --on-standby may wait until the standbys have its last writes.
    if (off_since_ != kNever && command_runs_ && !is_switching_off_ && !end_ &&
        (!lease_.has_live_holder(now) || now >= off_since_ + kHookTimeout)) {
        is_switching_off_ = true;
        late_at_ = now + options_.stop_timeout;
        actions_.emplace_back(action::AskToEnd{});
    }
    if (now >= late_at_) {
        kill(now, "it is switched off");
    } else if (owes_demotion_ && has_read_ && !end_ && !is_switching_off_ && now >= demote_at_ &&
               (command_runs_ || (off_since_ != kNever && !has_standby_))) {
        part_ = Part::Demoting;
        demote(now);
    }
}

void Supervisor::demote(Instant now) {
    demoting_since_ = now;
    late_at_ = now + kHookTimeout;
    actions_.emplace_back(action::Start{kOnStandby});
}

void Supervisor::promotion_ended(Instant now, bool passed) {
    if (part_ != Part::Starting) {
        return;
    }
    late_at_ = kNever;
    if (passed) {
        part_ = Part::Active;
        show(action::Show::Part::Active);
    } else {
        give_way(now, "--on-active failed", kFailure);
    }
}

void Supervisor::demotion_ended(Instant now, bool passed) {
    if (part_ == Part::Killing) {
        owes_demotion_ = owes_demotion_ && !passed;
        return;
    }
    late_at_ = kNever;
    count_demotion(now, passed);
    if (part_ == Part::Demoting) {
        if (!passed && owes_demotion_) {
            say("--on-standby failed");
        }
        part_ = Part::Waiting;
        free_lease(now);
    } else if (passed) {  // A standby again: it may run without a lease.
        actions_.emplace_back(action::SetDeadline{kNever});
        actions_.emplace_back(action::DropAddress{});
        show(action::Show::Part::Nothing);
        part_ = Part::Waiting;
        free_lease(now);
    } else if (!end_) {
        give_way(now, "--on-standby failed", kFailure);
    }
    if (const auto signal = std::exchange(deferred_signal_, std::nullopt)) {
        actions_.emplace_back(action::PassOn{*signal});
    }
}

// The hook has ended by itself, or has taken too long.
void Supervisor::count_demotion(Instant now, bool passed) {
    // The backoff after a failure is a head start for other candidates, and they had no chance yet.
    if (part_ == Part::Demoting && contend_at_ > demoting_since_) {
        contend_at_ += now - demoting_since_;
    }
    demoting_since_ = kNever;
    demote_at_ = now + kDemoteAgain;
    owes_demotion_ = !passed && ++failed_demotions_ < kDemotionsMax;
    if (!passed && !owes_demotion_) {
        say("--on-standby has failed " + std::to_string(kDemotionsMax) +
            " times, so what --on-active has switched on may still be on");
    }
}

}  // namespace memberd::failover
