// When to run a check, and what its results mean. The caller runs it.
#pragma once

#include <cstddef>
#include <string>
#include <sys/types.h>
#include <utility>

#include "detector/base/time.hpp"
#include "membership/addons/services/checks/check.hpp"
#include "membership/addons/services/checks/stuck_runs.hpp"

namespace memberd::checks {

// A service with a lease fails over if a check that has once passed keeps failing for this long.
inline constexpr Duration kFailsFor = std::chrono::minutes(1);

// The longest time from a failure of the program to the first failed result of this check.
Duration detection_time(const Check& check);

class CheckSchedule {
  public:
    // All checks of a machine fall due together at boot and after a pause. Each `id` gives a check
    // another offset within its interval, so that the checks don't keep running in bursts.
    explicit CheckSchedule(Check check, std::size_t id = 0) : check_(std::move(check)), id_(id) {}

    // The program runs. The first check is due now.
    void begin(Instant now);

    void end();

    // True once each time the caller must start the check; it then counts as running. While
    // StuckRuns allows no start, a run has no process, and times out like any other.
    bool start_if_due(Instant now);

    // The running check is a command, and this is its process.
    void started(pid_t process) { process_ = is_running_ ? process : 0; }

    // 0 if no command runs. The exit of any other process is no result.
    [[nodiscard]] pid_t process() const { return process_; }

    // True once if the running check takes too long. The caller then calls ended(), and stops it.
    bool time_out_if_late(Instant now);
    void ended(Instant now, const Finding& finding);
    // The check can't tell, so the program stays as healthy or unhealthy as it was.
    void ended_in_doubt(Instant now, const std::string& reason);

    [[nodiscard]] Instant wake_at() const;

    [[nodiscard]] const Check& check() const { return check_; }

    // Whether the program counts as healthy. False from its start until `healthy_after` passes.
    [[nodiscard]] bool is_well() const { return is_well_; }

    // True after `unhealthy_after` failures in a row. A new program is neither well nor sick.
    [[nodiscard]] bool is_sick() const { return !is_well_ && failures_ >= check_.unhealthy_after; }

    [[nodiscard]] bool has_been_well() const { return has_been_well_; }  // since its start

    // Why the latest failure happened. Empty once the program is well and the check has passed.
    [[nodiscard]] const std::string& reason() const { return reason_; }

    // The reason to announce to the cluster. It changes only with the outcome, such as the exit
    // code: many checks print a response time, and each new text is an event on every member.
    [[nodiscard]] const std::string& announced_reason() const { return announced_reason_; }

    // The latest check couldn't tell, for reason().
    [[nodiscard]] bool is_in_doubt() const { return is_in_doubt_; }

    // What the latest check warned of, if it has passed.
    [[nodiscard]] const std::string& warning() const { return warning_; }

    // The latest result was a timeout.
    [[nodiscard]] bool has_timed_out() const { return has_timed_out_; }

    [[nodiscard]] bool has_result() const { return has_result_; }

  private:
    Check check_;
    std::size_t id_;
    bool must_spread_ = true;  // other checks may have begun at the same time
    Instant next_ = kNever;
    Instant late_at_ = kNever;
    Instant began_at_;  // of the latest run
    pid_t process_ = 0;
    StuckRuns stuck_;
    std::string stuck_text_;  // at the latest deadline
    bool is_running_ = false;
    bool is_held_back_ = false;  // The run has no process, because earlier ones are stuck.
    bool was_late_ = false;
    bool was_paused_ = false;  // This process stood still at the timeout.
    bool has_timed_out_ = false;
    bool has_result_ = false;
    bool is_in_doubt_ = false;
    bool is_well_ = false;
    bool has_been_well_ = false;
    std::uint32_t failures_ = 0;   // in a row
    std::uint32_t successes_ = 0;  // in a row
    std::string reason_;
    std::string announced_reason_;
    std::string warning_;
};

}  // namespace memberd::checks
