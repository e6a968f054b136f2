#include "membership/addons/failover/supervisor/term.hpp"

#include <algorithm>
#include <utility>

#include "membership/addons/failover/supervisor/program.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd::failover {
namespace {

// A holder with a faulty network link waits this long before it yields to a candidate. By then
// witnesses have forgotten unreachable candidates, so a failure of all links moves nothing.
constexpr Duration kWeakLimit = kCandidateTtl + std::chrono::seconds(3);
constexpr Duration kSuccessorTtl = std::chrono::seconds(1);
constexpr Duration kNameSlow = std::chrono::seconds(10);

}  // namespace

void Term::stop(Instant now, const std::string& reason, Actions& out) {
    if (is_open() && !in<Stopping>()) {
        state_ = Stopping{reason, now + kFindSurvivors, now + kNameSlow};
        out.emplace_back(action::Show{action::Show::Part::Stopping, reason});
    }
}

void Term::close(Instant release_by, Actions& out) {
    state_ = Releasing{release_by};
    successor_at_.clear();
    deadline_ = kNever;
    out.emplace_back(action::DropAddress{});
    out.emplace_back(action::SetDeadline{kNever});  // Until here, the watchdog would drop them.
    out.emplace_back(action::Show{action::Show::Part::Nothing, ""});
}

bool Term::set_deadline(Instant at, Actions& out) {
    if (std::exchange(deadline_, at) == at) {
        return false;
    }
    out.emplace_back(action::SetDeadline{at});
    return true;
}

bool Term::has_successor(Instant now, Fitness fitness) const {
    return successor_at_.contains(fitness) && now < successor_at_.at(fitness) + kSuccessorTtl;
}

bool Term::decide_yield_for_weakness(Instant now, const Health& health) {
    Instant& since = std::get<Serving>(state_).weak_since;
    since = health.weakness.empty() ? kNever : std::min(since, now);
    return since != kNever && now >= since + kWeakLimit &&
           (has_successor(now, Fitness::Fit) || has_successor(now, Fitness::Unfit) ||
            has_successor(now, Fitness::Failing));
}

bool Term::yields_for_failure(Instant now, bool standbys_run_all_checks) const {
    const bool is_fit = has_successor(now, Fitness::Fit);
    const bool may_do_better = is_fit || has_successor(now, Fitness::Unfit);
    return (is_fit && standbys_run_all_checks) ||
           (may_do_better && now >= std::get<Serving>(state_).stays_until);
}

bool Term::take_survivor_search(Instant now) {
    auto& stopping = std::get<Stopping>(state_);
    if (now < stopping.find_survivors_at) {
        return false;
    }
    stopping.find_survivors_at = now + kFindSurvivors;
    return true;
}

bool Term::detect_dead_disk(Instant now, const Survivors& left) {
    return std::get<Stopping>(state_).disk_waits.detect_endless_wait(now, left.waits);
}

void Term::name_slow_process(Instant now, const Survivors& left, Actions& out) {
    if (auto& stopping = std::get<Stopping>(state_);
        now >= stopping.name_slow_at && !left.name.empty()) {
        stopping.name_slow_at = kNever;
        out.emplace_back(
            action::Say{left.name + " has not ended yet. No standby takes over before it has"});
        out.emplace_back(action::Show{
            action::Show::Part::Stopping,
            stopping.reason + ", but " + left.name + wording_of(ReasonCode::SlowStop)});
    }
}

Instant Term::wake_at(Instant now) const {
    if (in<Releasing>()) {
        return in<Releasing>()->until;
    }
    if (in<Stopping>()) {
        return in<Stopping>()->find_survivors_at;
    }
    return in<Serving>() && in<Serving>()->weak_since != kNever ? now + kSuccessorTtl : kNever;
}

}  // namespace memberd::failover
