// The limits of what the detector's small classes keep and accept, from both sides.
#include <vector>

#include <gtest/gtest.h>

#include "detector/accusations.hpp"
#include "detector/flap_damping.hpp"
#include "detector/load_meter.hpp"
#include "detector/local_health.hpp"
#include "detector/pause_history.hpp"
#include "detector/phi.hpp"
#include "detector/stalls.hpp"
#include "tests/support/unit/start.hpp"

namespace memberd::detector_tests {
namespace {

using namespace std::chrono_literals;
using Members = std::vector<MemberId>;

TEST(AccusationList, ReportsASubjectOnceWhenItsLastAccuserIsGone) {
    Accusations accusations;
    for (const MemberId accuser : {7U, 8U, 9U}) {
        accusations.add(2, accuser, kStart);
        accusations.add(1, accuser, kStart);
    }

    EXPECT_EQ(accusations.withdraw(1, 7), Members{});
    EXPECT_EQ(accusations.accusers_of(kStart - 1ns, 1), (Members{8, 9}));
    EXPECT_EQ(accusations.accusers_of(kStart - 1ns, 2), (Members{7, 8, 9}));
    EXPECT_EQ(accusations.accusers_of(kStart, 2), Members{});
    EXPECT_EQ(accusations.expire(kStart), (Members{1, 2}));
}

TEST(AccusationList, HasRoomFor4096) {
    Accusations accusations;
    for (MemberId subject = 0; subject < 4097; ++subject) {
        accusations.add(subject, 1, kStart);
    }
    EXPECT_EQ(accusations.size(), 4096U);
}

TEST(StallList, KeepsTheLast256AndCountsAdjacentOnesAsOne) {
    Stalls apart;
    Stalls adjacent;
    for (int i = 1; i <= 300; ++i) {
        apart.add(kStart + i * 1s, 100ms);
        adjacent.add(kStart + i * 1s, 1s);
    }
    EXPECT_EQ(apart.since(kStart), 256 * 100ms);
    EXPECT_EQ(adjacent.since(kStart), 300s);
}

TEST(LoadSamples, GiveTheMedianOfTheResponseTimes) {
    LoadMeter meter(timing_of(TimingProfile::Lan).load, kStart);
    EXPECT_EQ(meter.load().response_time, 1s);

    for (const Duration time : {5ms, 9ms, 8ms, 7ms, 1ms, 2ms, 3ms, 4ms, 6ms}) {
        meter.add_response_time(time);
    }
    EXPECT_EQ(meter.load().response_time, 5ms);
}

TEST(LoadSamples, CountUntilEightOtherPeersHaveAnswered) {
    LoadMeter meter(timing_of(TimingProfile::Lan).load, kStart);
    for (MemberId peer = 1; peer <= 8; ++peer) {
        meter.add_ack(kStart, peer, peer <= 3 ? 1s : 0s);
    }
    EXPECT_EQ(meter.load().ack_delay, 1s);

    meter.add_ack(kStart, 9, 0s);
    EXPECT_EQ(meter.load().ack_delay, 0s);
}

TEST(LoadSamples, CountForSixteenSeconds) {
    LoadMeter meter(timing_of(TimingProfile::Lan).load, kStart);
    meter.add_ack(kStart, 1, 1s);
    meter.add_ack(kStart, 2, 1s);

    meter.add_timer(kStart + 16s - 1ns, 0s);
    EXPECT_EQ(meter.load().ack_delay, 1s);
    meter.add_timer(kStart + 16s, 0s);
    EXPECT_LT(meter.load().ack_delay, 1s);
}

// The doubt begins after 2.5 s, and the sole survivor's wait takes 10 s.
class SurvivorWait : public testing::Test {
  protected:
    [[nodiscard]] bool ends_at(Duration time) const {
        return !health.is_survivor_wait_over(kStart + time - 1ns) &&
               health.is_survivor_wait_over(kStart + time);
    }

    LocalHealth health{timing_of(TimingProfile::Lan).local_health};
};

TEST_F(SurvivorWait, BeginsWithALongStallAndEndsTheDoubt) {
    health.on_stall(kStart, 1s, DoubtReason::LateLoop);

    EXPECT_TRUE(ends_at(12'500ms));
    EXPECT_EQ(health.doubt(kStart + 12'500ms), DoubtReason::None);
}

TEST_F(SurvivorWait, GoesOnWhereItWasAfterALongStall) {
    health.on_request_sent(kStart);
    health.on_message(kStart + 3s);
    health.on_stall(kStart + 8s, 2s, DoubtReason::Pause);
    EXPECT_TRUE(ends_at(3s + 2s + 12'500ms));
}

TEST_F(SurvivorWait, IsSkippedOnlyAfterHalfTheDoubtTime) {
    health.on_request_sent(kStart);

    health.skip_wait(kStart + 1250ms - 1ns);
    EXPECT_EQ(health.waiting_since(), kStart);
    health.skip_wait(kStart + 1250ms);
    EXPECT_EQ(health.waiting_since(), kNever);
}

TEST_F(SurvivorWait, IsShorterByTheTimeInWhichAllSubjectsWereRestarting) {
    health.on_message(kStart);
    health.on_request_sent(kStart + 6s);

    health.await_restarts(kStart + 4s);
    EXPECT_TRUE(ends_at(6s + 12'500ms - 4s));
    health.await_restarts(kStart + 30s);
    EXPECT_TRUE(ends_at(30s));
}

TEST_F(SurvivorWait, IsWholeIfNoMessageShowsWhenTheRestartsBegan) {
    health.await_restarts(kStart + 4s);
    EXPECT_EQ(health.next_change(kStart), kNever) << "no request is unanswered";

    health.on_request_sent(kStart + 6s);
    EXPECT_TRUE(ends_at(6s + 12'500ms));
}

TEST(PauseLimits, TakeOnlyALongerSilenceThanTheLongestPauseForAnOutage) {
    PauseHistory pauses(10s);
    pauses.on_death(kStart + 3s, 1, 77, kStart);

    pauses.add(kStart + 10s, 2, kStart - 1ns);
    pauses.add(kStart + 10s, 3, kStart);
    pauses.end_fatal_silence(kStart + 10s, 1);

    EXPECT_EQ(pauses.of(1).length, 10s);
    EXPECT_EQ(pauses.of(2).length, 0s);
    EXPECT_EQ(pauses.of(3).length, 10s);
}

TEST(PauseLimits, CountOnlySilencesThatBeginAfterTheObserversAbsenceOrPause) {
    for (const bool is_pause : {false, true}) {
        PauseHistory pauses(10s);
        is_pause ? pauses.on_own_pause(kStart, 1s) : pauses.on_own_absence(kStart);

        for (const MemberId member : {1U, 2U}) {
            const Instant since = member == 1 ? kStart - 1ns : kStart;
            pauses.add(kStart + 4s, member, since);
            pauses.on_death(kStart + 4s, member + 10, 77, since);
            pauses.end_fatal_silence(kStart + 4s, member + 10);

            EXPECT_EQ(pauses.of(member).length, member == 1 ? 0s : 4s);
            EXPECT_EQ(pauses.of(member + 10).length, member == 1 ? 0s : 4s);
        }
    }
}

// After three quarters of its time, a pause weighs as much as a new one of half its length.
TEST(PauseLimits, KeepAPauseAgainstOneOfTheSameWeight) {
    PauseHistory pauses(10s);
    pauses.add(kStart, 1, kStart - 4s);
    const Instant later = kStart + PeerPause::kFadesIn * 3 / 4;
    pauses.add(later, 1, later - 2s);
    EXPECT_EQ(pauses.of(1).length, 4s);
}

TEST(PauseLimits, LeaveRoomFor256Peers) {
    PauseHistory pauses(10s);
    for (MemberId member = 1; member <= 257; ++member) {
        pauses.add(kStart + 4s, member, kStart);
    }
    EXPECT_EQ(pauses.of(256).length, 4s);
    EXPECT_EQ(pauses.of(257).length, 0s);
}

TEST(DetectorSettingsDeathTest, RefuseALimitOfDoubtThatIsZero) {
    const auto start = [](const LocalHealthSettings& settings) { LocalHealth{settings}; };
    EXPECT_DEATH(start({0s, 1s, 1s}), "zero or less");
    EXPECT_DEATH(start({1s, 0s, 1s}), "zero or less");
    EXPECT_DEATH(start({1s, 1s, 0s}), "zero or less");
}

TEST(DetectorSettingsDeathTest, RefuseAPriorThatIsNegativeOrHasNoFloor) {
    const auto start = [](const RoundTripPrior& prior) { RoundTrips{prior}; };
    start({0s, 0s, 1ms});
    EXPECT_DEATH(start({-1ns, 0s, 1ms}), "a prior");
    EXPECT_DEATH(start({0s, 0s, 0s}), "a prior");
}

TEST(DetectorSettingsDeathTest, RefuseAWaitOfFlapDampingThatShrinks) {
    EXPECT_EQ(FlapDamping().on_removal(kStart, {1min, 0s, 0s}), 0s);
    EXPECT_DEATH((void)FlapDamping().on_removal(kStart, {1min, 2s, 1s}), "does not shrink");
}

TEST(DetectorSettingsDeathTest, RefuseANegativeThresholdOrRoundTrip) {
    LocalHealth health(timing_of(TimingProfile::Lan).local_health);
    EXPECT_DEATH(silence_for_phi(-1, 1s, 1s), "never negative");
    EXPECT_DEATH((void)health.on_answer(kStart, -1ns), "before its request");
}

}  // namespace
}  // namespace memberd::detector_tests
