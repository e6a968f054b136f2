// A command check whose processes outlive their deadline. The test just doesn't kill them.
#include <csignal>
#include <string>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "membership/addons/services/checks/schedule.hpp"

namespace memberd::checks {
namespace {

using namespace std::chrono_literals;

class StuckCheck : public testing::Test {
  protected:
    StuckCheck() { schedule_.begin(now_); }

    void TearDown() override { end_processes(); }

    // Lets time pass, in which no process of the check ends. Returns the number of results.
    int hang_for(Duration length) {
        int results = 0;
        for (const Instant end = now_ + length; schedule_.wake_at() <= end;) {
            now_ = schedule_.wake_at();
            if (schedule_.start_if_due(now_)) {
                schedule_.started(start_process());
            }
            if (schedule_.time_out_if_late(now_)) {
                schedule_.ended(now_, {});
                ++results;
            }
        }
        return results;
    }

    pid_t start_process() {
        const pid_t pid = ::fork();
        if (pid == 0) {
            ::pause();
            ::_exit(0);
        }
        return processes_.emplace_back(pid);
    }

    void end_processes() {
        for (const pid_t pid : processes_) {
            if (pid > 0 && ::kill(pid, SIGKILL) == 0) {
                ::waitpid(pid, nullptr, 0);
            }
        }
        processes_.clear();
    }

    Instant now_{1h};
    CheckSchedule schedule_{Check()};
    std::vector<pid_t> processes_;
};

TEST_F(StuckCheck, FailsAtEachDeadlineWithoutANewProcess) {
    EXPECT_EQ(hang_for(16s), 3);

    EXPECT_TRUE(schedule_.is_sick());
    ASSERT_EQ(processes_.size(), 1U);
    EXPECT_EQ(schedule_.announced_reason(),
              fmt::format("no result within 5000 ms, and process {} has survived SIGKILL",
                          processes_[0]));
    EXPECT_EQ(schedule_.process(), 0);
}

TEST_F(StuckCheck, GetsOneNewProcessAMinuteUntilThreeAreStuck) {
    hang_for(59s);
    EXPECT_EQ(processes_.size(), 1U);
    hang_for(11s);
    EXPECT_EQ(processes_.size(), 2U);
    hang_for(10min);
    schedule_.begin(now_);  // The program has restarted.
    hang_for(10min);

    ASSERT_EQ(processes_.size(), 3U);
    EXPECT_EQ(
        schedule_.reason(),
        fmt::format("no result within 5000 ms, and processes {}, {} and {} have survived SIGKILL",
                    processes_[0], processes_[1], processes_[2]));
}

TEST_F(StuckCheck, RunsAgainWithoutAFurtherFailureOnceItsProcessHasEnded) {
    ASSERT_EQ(hang_for(6s), 1);
    end_processes();

    EXPECT_EQ(hang_for(6s), 0);

    ASSERT_EQ(processes_.size(), 1U);
    EXPECT_EQ(schedule_.process(), processes_[0]);
    schedule_.ended(now_, {true, ""});
    EXPECT_TRUE(schedule_.is_well());
}

TEST_F(StuckCheck, HasItsUsualPaceAgainOnceANewProcessHasPassed) {
    hang_for(59s);
    while (schedule_.process() == 0) {
        hang_for(schedule_.wake_at() - now_);
    }
    schedule_.ended(now_, {true, ""});

    EXPECT_TRUE(schedule_.is_well());
    EXPECT_TRUE(schedule_.start_if_due(now_ + 5s));
}

}  // namespace
}  // namespace memberd::checks
