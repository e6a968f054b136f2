// When checks run, and what their results mean.
#include <algorithm>
#include <vector>

#include <gtest/gtest.h>

#include "membership/addons/services/checks/schedule.hpp"

namespace memberd::checks {
namespace {

using namespace std::chrono_literals;

class CheckScheduleTest : public testing::Test {
  protected:
    // Runs the check once it is due. Returns how long that took.
    Duration run(bool passes) {
        const Instant before = now_;
        now_ = schedule_.wake_at();
        EXPECT_TRUE(schedule_.start_if_due(now_));
        schedule_.ended(now_, {passes, "no"});
        return now_ - before;
    }

    void begin() { schedule_.begin(now_); }

    Instant now_{std::chrono::hours(1)};
    CheckSchedule schedule_{Check()};
};

TEST_F(CheckScheduleTest, AnnouncesAnotherReasonOnlyForAnotherOutcome) {
    const auto announced_after = [this](const std::string& reason) {
        now_ = schedule_.wake_at();
        EXPECT_TRUE(schedule_.start_if_due(now_));
        schedule_.ended(now_, {false, reason});
        return schedule_.announced_reason();
    };
    begin();
    run(true);
    announced_after("exit code 2: 1 ms");
    announced_after("exit code 2: 2 ms");

    EXPECT_EQ(announced_after("exit code 2: 3 ms"), "exit code 2: 3 ms");
    EXPECT_EQ(announced_after("exit code 2: 4 ms"), "exit code 2: 3 ms");
    EXPECT_EQ(schedule_.reason(), "exit code 2: 4 ms");
    EXPECT_EQ(announced_after("exit code 1: 5 ms"), "exit code 1: 5 ms");
    run(true);
    EXPECT_EQ(schedule_.announced_reason(), "");
}

TEST(CheckReason, HasTheTitleOfAPageAndNoMarkup) {
    EXPECT_EQ(summary_of_body("\r\n the database is down\r\nsince noon"), "the database is down");
    EXPECT_EQ(summary_of_body("<html>\r\n<head><title>502 Bad Gateway</title></head>"),
              "502 Bad Gateway");
    EXPECT_EQ(summary_of_body("\xef\xbb\xbf<!DOCTYPE html><TITLE lang=en>\n Oops</TITLE>"), "Oops");
    EXPECT_EQ(summary_of_body("<html><body>no title</body></html>"), "");
    EXPECT_EQ(summary_of_body("<html><title"), "");
    EXPECT_EQ(summary_of_body(""), "");
}

TEST_F(CheckScheduleTest, OneFailureIsNothingAndThreeInARowAreMuch) {
    begin();
    EXPECT_FALSE(schedule_.is_well());
    run(true);
    EXPECT_TRUE(schedule_.is_well());

    run(false);
    run(false);
    run(true);
    run(false);
    run(false);
    EXPECT_TRUE(schedule_.is_well());
    run(false);

    EXPECT_FALSE(schedule_.is_well());
    EXPECT_EQ(schedule_.reason(), "no");
    run(true);
    EXPECT_TRUE(schedule_.is_well());
    EXPECT_EQ(schedule_.reason(), "");
}

TEST_F(CheckScheduleTest, ACheckIsLateAfterItsTimeout) {
    Check check;
    check.timeout = std::chrono::seconds(9);
    schedule_ = CheckSchedule(check);
    begin();
    ASSERT_TRUE(schedule_.start_if_due(now_));
    EXPECT_FALSE(schedule_.time_out_if_late(now_ + std::chrono::seconds(8)));
    EXPECT_TRUE(schedule_.time_out_if_late(now_ + std::chrono::seconds(9)));
}

TEST_F(CheckScheduleTest, AFailureIsCheckedAgainSoon) {
    begin();
    run(true);
    EXPECT_EQ(run(false), std::chrono::seconds(5));
    EXPECT_EQ(run(false), std::chrono::seconds(1));
    EXPECT_EQ(run(false), std::chrono::seconds(1));
    EXPECT_EQ(run(false), std::chrono::seconds(5));  // It is unhealthy now.
}

TEST_F(CheckScheduleTest, AProgramThatIsNeverReadyIsCheckedMoreRarely) {
    begin();
    run(false);
    EXPECT_EQ(run(false), 200ms);
    for (int i = 0; i < 300; ++i) {
        run(false);
    }
    EXPECT_EQ(run(false), 5s);
}

TEST_F(CheckScheduleTest, ACheckThatHangsHasFailedAndNeverRunsTwiceAtOnce) {
    begin();
    ASSERT_TRUE(schedule_.start_if_due(now_));
    now_ += std::chrono::seconds(4);
    EXPECT_FALSE(schedule_.start_if_due(now_));
    EXPECT_FALSE(schedule_.time_out_if_late(now_));
    now_ += std::chrono::seconds(1);
    EXPECT_TRUE(schedule_.time_out_if_late(now_));
    EXPECT_FALSE(schedule_.start_if_due(now_));

    schedule_.ended(now_, {true, ""});

    EXPECT_FALSE(schedule_.is_well());
    EXPECT_EQ(schedule_.reason(), "no result within 5000 ms");
}

// The largest number of checks that begin within a tenth of their interval.
std::size_t crowd(std::vector<CheckSchedule>& checks) {
    std::vector<Instant> due;
    due.reserve(checks.size());
    for (const CheckSchedule& check : checks) {
        due.push_back(check.wake_at());
    }
    std::size_t most = 0;
    for (const Instant begin : due) {
        most = std::max(most,
                        static_cast<std::size_t>(std::ranges::count_if(due, [begin](Instant other) {
                            return other >= begin && other < begin + 500ms;
                        })));
    }
    return most;
}

TEST(CheckSchedules, SpreadOverTheirIntervalAfterAStartAndAfterAPause) {
    Instant now{1h};
    std::vector<CheckSchedule> checks;
    for (std::size_t id = 0; id < 60; ++id) {
        checks.emplace_back(Check(), id * 64);
        checks.back().begin(now);
    }
    for (int i = 0; i < 2; ++i, now += 1h) {  // The second time, all are late.
        for (CheckSchedule& check : checks) {
            ASSERT_TRUE(check.start_if_due(now));
            check.ended(now, {true, ""});
            EXPECT_LE(check.wake_at(), now + check.check().every);
        }
        EXPECT_LE(crowd(checks), 8);

        for (CheckSchedule& check : checks) {  // From then on, the interval is as it should be.
            const Instant due = check.wake_at();
            ASSERT_TRUE(check.start_if_due(due));
            check.ended(due, {true, ""});
            EXPECT_EQ(check.wake_at(), due + check.check().every);
        }
        EXPECT_LE(crowd(checks), 8);
    }
}

}  // namespace
}  // namespace memberd::checks
