#include "membership/addons/failover/supervisor/upkeep.hpp"

#include <algorithm>

namespace memberd::failover {
namespace {

constexpr Duration kFirstRead = std::chrono::seconds(2);

}  // namespace

Upkeep::Upkeep(Instant now, bool has_driver)
    : has_driver_(has_driver),
      start_at_(now + kFirstRead) {}

Upkeep::Step Upkeep::find_step(Instant now,
                               const Program& program,
                               const Role& role,
                               const LeaseMachine& lease,
                               const Health& health) {
    const bool is_off = lease.is_off();
    const bool is_absent = !program.exists();
    const bool is_running = program.in<Program::Running>() != nullptr;
    off_since_ = is_off ? std::min(off_since_, now) : kNever;
    const bool has_primary = has_driver_ && lease.has_healthy_holder(now);
    const bool needs_repair = repair_.advance(
        now, has_primary && is_running && role.is_demoted() && !health.unfit.empty());
    if (program.in<Program::Stopping>()) {
        return Step::None;
    }
    if (!is_off && is_absent && now >= start_at_) {
        return Step::Start;
    }
    // Standbys of a switched-off service stop after the holder, which may still drain to them.
    if (is_off && !is_absent && (!lease.has_live_holder(now) || now >= off_since_ + kHookTimeout)) {
        return Step::Stop;
    }
    if (has_driver_ && is_running && role.is_stop_due(now, has_primary)) {
        return Step::Restart;
    }
    if (needs_repair && role.in<Role::Standby>()) {
        return Step::Repair;
    }
    const bool may_demote = is_running || (is_off && is_absent && role.is_switched_on());
    return may_demote && role.is_demotion_due(now, has_driver_ || !health.unfit.empty())
               ? Step::Demote
               : Step::None;
}

Instant Upkeep::wake_at(Instant now) const {
    return std::min(start_at_ > now ? start_at_ : kNever,
                    repair_.wake_at() > now ? repair_.wake_at() : kNever);
}

}  // namespace memberd::failover
