// The values of the timing profiles, and the order that they must keep.
#include "detector/timing.hpp"

#include <gtest/gtest.h>

#include "detector/phi.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr TimingProfile kAll[] = {TimingProfile::Lan, TimingProfile::Local, TimingProfile::Wan,
                                  TimingProfile::Pair};

TEST(Timing, IsFoundOnlyByItsName) {
    for (const TimingProfile profile : kAll) {
        const auto parsed = parse_timing_profile(to_string(profile));
        ASSERT_TRUE(parsed.has_value());
        EXPECT_EQ(*parsed, profile);
    }
    for (const auto* bad : {"", "LAN", "lan ", "la", "wide"}) {
        EXPECT_EQ(parse_timing_profile(bad).error().code, ErrorCode::BadInput) << bad;
    }
    EXPECT_EQ(parse_timing_profile("moon").error().text,
              "unknown profile 'moon': it is lan, local, wan or pair");
}

TEST(Timing, KeepsTheOrderOfTheStepsOfDetection) {
    for (const TimingProfile profile : kAll) {
        const Timing& t = timing_of(profile);
        SCOPED_TRACE(to_string(profile));

        EXPECT_LT(t.probe_timeout_min, t.probe_timeout_max);
        // An observer looks at a missed answer before it accuses, after three fifths of the
        // silence.
        EXPECT_LT(t.probe_timeout_max, t.silence_min * 3 / 5);
        // Refused connections lead to a death sooner than silence. Pings go on until then, so there
        // are at least two refusals.
        EXPECT_LE(t.refused_for, t.silence_min * 3 / 5);
        EXPECT_LT(t.silence_min / 6, t.refused_for);
        EXPECT_LT(t.ended_for, t.refused_for);
        EXPECT_LT(t.silence_min, t.silence_max);
        // One suspicion may get lost, and its accuser still counts.
        EXPECT_GE(t.suspicion_validity, 2 * t.suspicion_resend);
        EXPECT_GE(t.silence_min * 2 / 5, 2 * t.suspicion_resend);
        // A member that receives nothing doubts itself before it declares others dead, but not
        // between two of its own probes.
        EXPECT_LT(t.local_health.silence, t.silence_min);
        EXPECT_GT(t.local_health.silence, t.period);
        EXPECT_LT(t.local_health.stall_min, t.silence_min * 3 / 5);
        EXPECT_GE(t.ring_count, t.accuser_count);
    }
}

TEST(Timing, DeclaresANewSteadyPeerAfterP) {
    for (const TimingProfile profile : kAll) {
        const Timing& t = timing_of(profile);
        SCOPED_TRACE(to_string(profile));

        EXPECT_EQ(required_silence(t.silence_min, t.silence_max, t.phi_threshold,
                                   RoundTrips(t.round_trips)),
                  t.silence_min);
    }
}

TEST(Timing, HoldsTheConstantsOfTheLanTable) {
    const Timing& t = timing_of(TimingProfile::Lan);
    EXPECT_EQ(t.period, 1s);
    EXPECT_EQ(t.silence_min, 2800ms);
    EXPECT_EQ(t.silence_max, 6s);
    EXPECT_EQ(t.local_health.silence, 2500ms);
    EXPECT_EQ(t.local_health.doubt_max, 10s);
}

}  // namespace
}  // namespace memberd
