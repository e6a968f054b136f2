// I17: a silent member that stays listed as live is seen, unless its observer couldn't detect it.
#include <gtest/gtest.h>

#include "chaos/sim/detection_checker.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class CheckerDetection : public testing::Test {
  protected:
    // Process 1 is silent, and process 0 observes it.
    bool reports_after(Duration time, bool can_detect, bool shows_live = true) {
        now += time;
        checker.poll(
            now, {{false, can_detect}, {true, false}},
            [=](ProcessId, ProcessId) { return shows_live; }, violations);
        return !violations.list().empty();
    }

    Instant now{1000s};
    DetectionChecker checker{timing_of(TimingProfile::Lan)};
    Violations violations;
};

TEST_F(CheckerDetection, ReportsAMemberThatIsShownAsLiveAfterThirtySecondsOfSilence) {
    EXPECT_FALSE(reports_after(0s, true));
    EXPECT_FALSE(reports_after(29900ms, true));
    EXPECT_TRUE(reports_after(100ms, true));
}

TEST_F(CheckerDetection, CountsOnlyTheTimeSinceTheObserverIsInAWorkingMajority) {
    EXPECT_FALSE(reports_after(0s, false));
    EXPECT_FALSE(reports_after(100s, true));
    EXPECT_FALSE(reports_after(29s, true));
    EXPECT_TRUE(reports_after(1s, true));
}

TEST_F(CheckerDetection, CountsAnewIfADelayedMessageRevivesTheMember) {
    EXPECT_FALSE(reports_after(0s, true, false));
    EXPECT_FALSE(reports_after(40s, true));
    EXPECT_FALSE(reports_after(29s, true));
    EXPECT_TRUE(reports_after(1s, true));
}

}  // namespace
}  // namespace memberd::sim
