// How the failure detector slows down when this member's timers fire late.
#include <algorithm>
#include <cstddef>

#include <gtest/gtest.h>

#include "detector/failure_detector.hpp"
#include "tests/unit/support/start.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

class OverloadedObserver : public testing::Test {
  protected:
    // Answers have been quick so far, and this many subjects have just been pinged.
    void ping_subjects(MemberId count) {
        detector.set_peer_count(100);
        for (std::size_t i = 0; i < ResponseTimes::kKept; ++i) {
            detector.on_helper_answer(kStart, 99, kNoMember, kStart);
        }
        for (MemberId subject = 1; subject <= count; ++subject) {
            detector.observe(kStart, subject, kStart);
        }
        detector.advance(kStart);
    }

    void fire_timers(int count, Duration at, Duration lateness) {
        for (int i = 0; i < count; ++i) {
            detector.on_late_timer(kStart + at, lateness);
            detector.advance(kStart + at);
        }
    }

    bool has_declared_dead(MemberId subject) {
        const auto& actions = detector.actions();
        return std::any_of(actions.begin(), actions.end(), [subject](const auto& action) {
            return action.kind == FailureDetector::ActionKind::DeclareDead &&
                   action.subject == subject;
        });
    }

    FailureDetector detector{timing_of(TimingProfile::Lan), kStart};
};

TEST_F(OverloadedObserver, SeesCongestionFromThreeLateTimersUntilOnlyOneOfEightIsLate) {
    fire_timers(2, 1s, 100ms);
    fire_timers(1, 1s, 99ms);
    EXPECT_FALSE(detector.peers().is_congested());

    fire_timers(2, 1s, 100ms);
    fire_timers(6, 1s, 0ms);
    EXPECT_TRUE(detector.peers().is_congested());

    fire_timers(1, 1s, 0ms);
    EXPECT_FALSE(detector.peers().is_congested());
}

TEST_F(OverloadedObserver, DeclaresAPeerDeadThatRefusesButNotOneThatIsSilent) {
    ping_subjects(2);
    fire_timers(3, 4s, 600ms);
    detector.on_disconnect(kStart + 20s, 1, FailureDetector::LinkEnd::Refused);
    for (const MemberId subject : {1U, 2U}) {
        detector.on_accusation(kStart + 20s, 7, subject, 20s);
    }

    fire_timers(1, 23s, 600ms);  // Without congestion, refusal and accusation would have expired.

    EXPECT_EQ(detector.doubt(), DoubtReason::LateLoop);
    EXPECT_TRUE(has_declared_dead(1));
    EXPECT_FALSE(has_declared_dead(2));
}

}  // namespace
}  // namespace memberd
