#include "membership/addons/services/checks/schedule.hpp"

#include <algorithm>
#include <cmath>

namespace memberd::checks {
namespace {

using std::chrono::milliseconds;

// Until a program is ready, it is checked more often, so that the cluster learns of it soon. Each
// failure makes the interval longer: the program may never become ready.
constexpr Duration kFirstChecks = milliseconds(200);
constexpr Duration kLongerEachTime = milliseconds(20);
// A healthy program is checked again this soon after a failure, to confirm or clear it quickly.
constexpr Duration kAfterFailure = std::chrono::seconds(1);
constexpr Duration kCheckMax = std::chrono::seconds(10);
// A check that starts this late shows that this process was paused. Then all checks are due at
// once, and must be spread again.
constexpr Duration kNotablyLate = std::chrono::seconds(1);

Duration limit_of(const Check& check) {
    return check.timeout > Duration::zero()
               ? check.timeout
               : std::clamp(check.every, Duration(std::chrono::seconds(1)), kCheckMax);
}

// A check's delay, between 0 and `every`, so that checks don't all run at once. Multiples of the
// golden ratio spread the delays evenly, however many checks there are.
Duration spread(Duration every, std::size_t id) {
    constexpr double kGoldenRatio = 0.6180339887498949;
    const double phase = static_cast<double>(id) * kGoldenRatio;
    return from_seconds(seconds(every) * (1 - (phase - std::floor(phase))));
}

}  // namespace

Duration detection_time(const Check& check) {
    return check.every + limit_of(check);
}

void CheckSchedule::begin(Instant now) {
    StuckRuns stuck = std::move(stuck_);
    *this = CheckSchedule(std::move(check_), id_);
    stuck_ = std::move(stuck);
    next_ = now;
}

void CheckSchedule::end() {
    next_ = late_at_ = kNever;
    process_ = 0;
    is_running_ = false;
}

bool CheckSchedule::start_if_due(Instant now) {
    if (is_running_ || now < next_) {
        return false;
    }
    must_spread_ = must_spread_ || now - next_ >= kNotablyLate;
    is_running_ = true;
    was_late_ = false;
    began_at_ = now;
    late_at_ = now + limit_of(check_);
    stuck_.refresh();
    is_held_back_ = !stuck_.allow_start(now);
    return !is_held_back_;
}

bool CheckSchedule::time_out_if_late(Instant now) {
    if (!is_running_ || now < late_at_) {
        return false;
    }
    stuck_.refresh();
    if (is_held_back_ && stuck_.allow_start(began_at_)) {
        is_running_ = false;  // The stuck process has ended, so a real run gives the next result.
        next_ = now;
        return false;
    }
    stuck_text_ = stuck_.text();
    if (process_ != 0) {
        stuck_.add(began_at_, process_);
    }
    was_paused_ = now - late_at_ >= kNotablyLate;
    late_at_ = kNever;
    was_late_ = true;
    return true;
}

void CheckSchedule::ended(Instant now, const Finding& finding) {
    if (!is_running_) {
        return;
    }
    is_running_ = false;
    process_ = 0;
    late_at_ = kNever;
    has_result_ = true;
    is_in_doubt_ = false;
    const bool has_passed = finding.has_passed && !was_late_;
    warning_ = has_passed ? finding.reason : "";
    failures_ = has_passed ? 0 : failures_ + 1;
    // An overloaded server mixes timeouts with errors, which still need their number in a row.
    if (check_.is_one_timeout_enough && has_timed_out_ && !was_late_ && is_sick() &&
        failures_ < 2 * check_.unhealthy_after) {
        next_ = now + std::min(check_.every, kAfterFailure);
        return;
    }
    has_timed_out_ = was_late_;
    // After a pause of the whole machine, a timeout says little about the program.
    if (was_late_ && !was_paused_ && check_.is_one_timeout_enough) {
        failures_ = check_.unhealthy_after;
    }
    successes_ = has_passed ? successes_ + 1 : 0;
    const bool was_well = is_well_;
    is_well_ = is_well_ ? failures_ < check_.unhealthy_after : successes_ >= check_.healthy_after;
    if (was_late_) {
        reason_ = "no result within " + std::to_string(limit_of(check_) / milliseconds(1)) + " ms";
        // The pids belong to the outcome, so that the cluster learns of them.
        reason_ += stuck_text_.empty() ? "" : ", and " + stuck_text_;
    } else if (!has_passed) {
        reason_ = finding.reason.empty() ? "it has failed" : finding.reason;
    } else if (is_well_) {
        reason_.clear();
    }
    if (was_well || outcome_in(reason_) != outcome_in(announced_reason_)) {
        announced_reason_ = reason_;
    }
    has_been_well_ = has_been_well_ || is_well_;
    if (!has_been_well_) {
        next_ = now + std::min(check_.every, std::max(kFirstChecks, failures_ * kLongerEachTime));
    } else if (is_well_ && failures_ > 0) {
        next_ = now + std::min(check_.every, kAfterFailure);
    } else {
        next_ =
            now + (std::exchange(must_spread_, false) ? spread(check_.every, id_) : check_.every);
    }
}

void CheckSchedule::ended_in_doubt(Instant now, const std::string& reason) {
    if (std::exchange(is_running_, false)) {
        process_ = 0;
        late_at_ = kNever;
        has_result_ = is_in_doubt_ = true;
        reason_ = announced_reason_ = reason;
        next_ = now + check_.every;
    }
}

Instant CheckSchedule::wake_at() const {
    return is_running_ ? late_at_ : next_;
}

}  // namespace memberd::checks
