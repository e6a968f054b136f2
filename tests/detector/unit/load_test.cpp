// How load is measured, which timeouts follow from it, and how the detector treats its own stalls.
#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>

#include <gtest/gtest.h>

#include "detector/failure_detector.hpp"
#include "detector/load_meter.hpp"
#include "detector/stalls.hpp"
#include "tests/support/unit/start.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

class Meter : public testing::Test {
  protected:
    void add_acks(Duration at, Duration delay, std::initializer_list<MemberId> peers) {
        for (const MemberId peer : peers) {
            meter.add_ack(kStart + at, peer, delay);
        }
    }

    LoadMeter meter{timing_of(TimingProfile::Lan).load, kStart};
};

TEST_F(Meter, AssumesSlowResponsesUntilMostOfTheLastNineAreKnown) {
    for (int i = 0; i < 4; ++i) {
        meter.add_response_time(1ms);
    }
    EXPECT_EQ(meter.load().response_time, 1s);

    meter.add_response_time(1ms);
    EXPECT_EQ(meter.load().response_time, 1ms);
}

TEST_F(Meter, SeesLoadInThreeLatePeersButNotInManyLateAcksOfTwo) {
    add_acks(0s, 0s, {3});
    add_acks(0s, 800ms, {1, 1, 1, 2, 2});
    EXPECT_EQ(meter.load().ack_delay, 0s);

    add_acks(0s, 300ms, {3});
    EXPECT_EQ(meter.load().ack_delay, 300ms);
}

TEST_F(Meter, SeesLoadInTwoLatePeersIfNoOtherAnswers) {
    add_acks(0s, 800ms, {1});
    EXPECT_EQ(meter.load().ack_delay, 0s);

    add_acks(0s, 300ms, {2});
    EXPECT_EQ(meter.load().ack_delay, 300ms);
}

TEST_F(Meter, ForgetsAMomentOfLoadAtOnceAndALastingOneSlowly) {
    add_acks(0s, 1s, {1, 2, 3});
    add_acks(1ms, 0s, {1, 2, 3});
    EXPECT_LT(meter.load().ack_delay, 1ms);

    add_acks(1s, 1s, {1, 2, 3});
    add_acks(13s, 0s, {1, 2, 3});
    EXPECT_GT(meter.load().ack_delay, 700ms);
}

TEST_F(Meter, ForgetsAHugeDelayAsSoonAsOneThatStretchesAllTimeouts) {
    add_acks(0s, 12s, {1, 2, 3});
    add_acks(12s, 0s, {1, 2, 3});

    EXPECT_LT(meter.load().ack_delay, 2s);
}

TEST_F(Meter, CountsATimerOnceHoweverOftenItIsReportedLate) {
    for (const Duration lateness : {100ms, 200ms, 300ms}) {
        meter.add_timer(kStart + lateness, lateness);
    }
    EXPECT_EQ(meter.load().timer_delay, 0s);

    meter.add_timer(kStart + 1s, 400ms);
    meter.add_timer(kStart + 2s, 400ms);
    EXPECT_EQ(meter.load().timer_delay, 300ms);
}

TEST_F(Meter, ForgetsLatePeersThatAreGone) {
    add_acks(0s, 1s, {1, 2, 3});

    for (Duration at = 1s; at <= 40s; at += 1s) {
        meter.add_timer(kStart + at, 0s);
    }

    EXPECT_LT(meter.load().ack_delay, 10ms);
}

// A late timer reports a pause first, but only the part since the timer was due.
TEST(Stalls, GrowWhenALongerOneIsReportedForTheSameTime) {
    Stalls stalls;
    stalls.add(kStart + 1s, 100ms);

    EXPECT_EQ(stalls.add(kStart + 5s, 2s), 2s);
    EXPECT_EQ(stalls.add(kStart + 5s, 3s), 1s);
    EXPECT_EQ(stalls.since(kStart), 3100ms);
}

std::array<Duration, 22> all_of(const Timeouts& timeouts) {
    return std::bit_cast<std::array<Duration, 22>>(timeouts);
}

TEST(Timeouts, GrowWithoutAStepAndStayWithinThirtySecondsOnALan) {
    const Timing& timing = timing_of(TimingProfile::Lan);
    auto before = all_of(timeouts_under(timing, {}));
    for (Duration delay = 1ms; delay < 5s; delay += 1ms) {
        const auto after = all_of(timeouts_under(timing, {delay, 0s, delay}));
        for (std::size_t i = 0; i < after.size(); ++i) {
            ASSERT_GE(after[i], before[i]) << i;
            ASSERT_LE(after[i] - before[i], 100ms) << i;
            ASSERT_LE(after[i], 30s) << i;
        }
        const Timeouts timeouts = timeouts_under(timing, {delay, 0s, 0s});
        ASSERT_LT(timeouts.doubt_after, timeouts.silence);
        before = after;
    }
    EXPECT_EQ(all_of(timeouts_under(timing, {1h, 1h, 1h})), before);
}

TEST(Timeouts, RunFromTheSilenceOfEachProfileToItsCeiling) {
    for (const auto profile : {TimingProfile::Lan, TimingProfile::Local, TimingProfile::Wan}) {
        const Timing& timing = timing_of(profile);
        const Duration tolerated = timing.load.tolerated_delay;

        EXPECT_EQ(timeouts_under(timing, {tolerated, tolerated, 0s}).silence, timing.silence_min);
        EXPECT_EQ(timeouts_under(timing, {0s, tolerated + 100ms, 0s}).silence,
                  timing.silence_min + 800ms);
        EXPECT_EQ(timeouts_under(timing, {1h, 0s, 0s}).silence, timing.silence_ceiling);
    }
}

// Subject 1 never answers. Member 7 answers, and accuses it.
class StallingObserver : public testing::Test {
  protected:
    StallingObserver() {
        detector.set_peer_count(100);
        for (std::size_t i = 0; i < LoadMeter::kResponseTimesKept; ++i) {
            detector.on_helper_answer(now, 7, kNoMember, now);
        }
        detector.observe(now, 1, now);
        detector.advance(now);
    }

    void run_for(Duration length) {
        for (const Instant end = now + length; now < end && dead_at == kNever;) {
            now += 10ms;
            detector.on_late_timer(now, 0s);
            detector.on_helper_answer(now, 7, kNoMember, now);
            detector.on_accusation(now, 7, 1, now - kStart);
            detector.advance(now);
            const auto& actions = detector.actions();
            if (std::ranges::any_of(actions, [](const auto& action) {
                    return action.kind == FailureDetector::ActionKind::DeclareDead;
                })) {
                dead_at = now;
            }
        }
    }

    Instant now = kStart;
    Instant dead_at = kNever;
    FailureDetector detector{timing_of(TimingProfile::Lan), kStart};
};

TEST_F(StallingObserver, SubtractsALateTimerFromTheSilence) {
    run_for(1500ms);

    detector.on_late_timer(now += 900ms, 900ms);
    EXPECT_EQ(detector.doubt(), DoubtReason::LateLoop);
    run_for(10s);

    EXPECT_EQ(dead_at, kStart + 2800ms + 900ms);
}

TEST_F(StallingObserver, SubtractsAPauseOnceAndIgnoresTheAccusationsThatHaveWaited) {
    run_for(2700ms);

    detector.on_late_timer(now += 60s, 60s);
    detector.on_resume(now, 60s);
    EXPECT_EQ(detector.silence(now, 1), 2700ms);
    EXPECT_FALSE(detector.on_accusation(now, 8, 1, 2s));
    run_for(10s);

    EXPECT_EQ(dead_at, kStart + 2800ms + 60s);
}

TEST_F(StallingObserver, ReachesAVerdictAtTheCeilingHoweverOftenItStalls) {
    while (dead_at == kNever && now < kStart + 60s) {
        for (int timer = 0; timer < 3; ++timer) {
            detector.on_late_timer(now += 600ms, 600ms);
        }
        run_for(400ms);
    }

    EXPECT_GE(dead_at, kStart + 15s);
    EXPECT_LE(dead_at, kStart + 17s);
}

TEST_F(StallingObserver, TakesAVeryLateAckAsTheEndOfAPartitionButNotAsProofOfLife) {
    run_for(2s);
    ASSERT_TRUE(detector.peers().may_be_partitioned(now, 1));

    detector.on_ack(now, 1, kStart);

    EXPECT_FALSE(detector.peers().may_be_partitioned(now, 1));
    EXPECT_TRUE(detector.has_suspicion(1));
}

}  // namespace
}  // namespace memberd
