// The tables of times in DETECTION.md and PROTOCOL.md, and the times that other specifications take
// from a profile.
#include <vector>

#include <gtest/gtest.h>

#include "detector/timing.hpp"

namespace memberd::detector_tests {
namespace {

using namespace std::chrono_literals;
using Durations = std::vector<Duration>;

const Timing& lan() {
    return timing_of(TimingProfile::Lan);
}

// The values of `lan`, `local` and `wan`.
template <typename Part>
Durations by_profile(const Part Timing::* part, Duration Part::* time) {
    return {lan().*part.*time, timing_of(TimingProfile::Local).*part.*time,
            timing_of(TimingProfile::Wan).*part.*time};
}

Durations by_profile(Duration Timing::* time) {
    return {lan().*time, timing_of(TimingProfile::Local).*time,
            timing_of(TimingProfile::Wan).*time};
}

// The values without load, at a load delay of 0.25 s, and at most.
Durations by_load(Duration Timeouts::* time) {
    return {timeouts_under(lan(), {}).*time, timeouts_under(lan(), {300ms, 0s, 0s}).*time,
            timeouts_under(lan(), {0s, 1h, 0s}).*time};
}

TEST(DocumentedTimes, OfDetectionHoldInEachProfile) {
    EXPECT_EQ(by_profile(&Timing::period), (Durations{1s, 500ms, 1s}));
    EXPECT_EQ(by_profile(&Timing::probe_timeout_min), (Durations{300ms, 150ms, 500ms}));
    EXPECT_EQ(by_profile(&Timing::probe_timeout_max), (Durations{1s, 500ms, 1500ms}));
    EXPECT_EQ(by_profile(&Timing::silence_min), (Durations{2800ms, 1250ms, 5s}));
    EXPECT_EQ(by_profile(&Timing::silence_max), (Durations{6s, 2s, 10s}));
    EXPECT_EQ(by_profile(&Timing::silence_ceiling), (Durations{15s, 7s, 25s}));
    EXPECT_EQ(by_profile(&Timing::harmless_pause), (Durations{2s, 1s, 4s}));
    EXPECT_EQ(by_profile(&Timing::refused_for), (Durations{1s, 500ms, 1500ms}));
    EXPECT_EQ(by_profile(&Timing::ended_for), (Durations{100ms, 50ms, 500ms}));
    EXPECT_EQ(by_profile(&Timing::suspicion_resend), (Durations{500ms, 170ms, 800ms}));
    EXPECT_EQ(by_profile(&Timing::suspicion_validity), (Durations{1200ms, 400ms, 2s}));
    EXPECT_EQ(by_profile(&Timing::burst_gap), (Durations{5s, 2500ms, 5s}));
    EXPECT_EQ(by_profile(&Timing::reachable_window), (Durations{5s, 2500ms, 5s}));
    EXPECT_EQ(by_profile(&Timing::round_trips, &RoundTripPrior::mean),
              (Durations{10ms, 2ms, 150ms}));
    EXPECT_EQ(by_profile(&Timing::load, &LoadTiming::tolerated_delay),
              (Durations{50ms, 25ms, 80ms}));
    EXPECT_EQ(by_profile(&Timing::local_health, &LocalHealthSettings::silence),
              (Durations{2500ms, 850ms, 4200ms}));
    EXPECT_EQ(lan().open_ping_kept, 20s);
    EXPECT_EQ(notable_pause(lan()), 2s);
    EXPECT_TRUE(timing_of(TimingProfile::Pair).pair_skips_wait);
}

TEST(DocumentedTimes, OfGossipHoldInEachProfile) {
    const auto of = [](Duration MembershipTiming::* time) {
        return by_profile(&Timing::membership, time);
    };
    EXPECT_EQ(of(&MembershipTiming::gossip_delay), (Durations{10ms, 10ms, 5ms}));
    EXPECT_EQ(of(&MembershipTiming::gossip_gap), (Durations{300ms, 150ms, 75ms}));
    EXPECT_EQ(of(&MembershipTiming::gossip_storm), (Durations{700ms, 350ms, 50ms}));
    EXPECT_EQ(of(&MembershipTiming::digest_settle), (Durations{500ms, 250ms, 1s}));
    EXPECT_EQ(of(&MembershipTiming::random_contact_interval), (Durations{30s, 5s, 30s}));
    EXPECT_TRUE(timing_of(TimingProfile::Wan).membership.gossips_both_ways);
}

TEST(DocumentedTimes, OfJoinsLeavesAndPartitionsHoldOnALan) {
    const MembershipTiming& times = lan().membership;
    EXPECT_EQ(times.join_retry_min, 250ms);
    EXPECT_EQ(times.join_retry_max, 5s);
    EXPECT_EQ(times.leave_timeout, 2s);
    EXPECT_EQ(times.restart_grace, 30s);
    EXPECT_EQ(times.dead_window, 72h);
    EXPECT_EQ(times.contact_interval, 2s);
    EXPECT_EQ(times.return_pause, 2s);
    EXPECT_EQ(times.fresh_death, 1s);
    EXPECT_EQ(times.bridging_window, 10s);
    EXPECT_EQ(times.bridged_silence, 1400ms);
    EXPECT_EQ(times.flapping.first, 60s);
    EXPECT_EQ(long_absence(lan()), 10min);
    EXPECT_EQ(lan().links.census_interval, 60s);
    EXPECT_EQ(lan().links.census_after_change, 15s);
}

TEST(DocumentedTimes, HoldUnderLoad) {
    const Duration step = Duration(2800ms) / 6;
    EXPECT_EQ(by_load(&Timeouts::silence), (Durations{2800ms, 4800ms, 15s}));
    EXPECT_EQ(by_load(&Timeouts::silence_max), (Durations{6s, 6s, 15s}));
    EXPECT_EQ(by_load(&Timeouts::probe_timeout_min), (Durations{300ms, 1300ms, 6400ms}));
    EXPECT_EQ(by_load(&Timeouts::ack_limit), (Durations{1s, 1300ms, 6400ms}));
    EXPECT_EQ(by_load(&Timeouts::handshake_allowance), (Durations{0s, 1500ms, 3s}));
    EXPECT_EQ(by_load(&Timeouts::helper_gap), (Durations{0s, 300ms, 5400ms}));
    EXPECT_EQ(by_load(&Timeouts::probe_step), (Durations{step, step + 250ms, step + 1525ms}));
    EXPECT_EQ(by_load(&Timeouts::extra_ping_gap),
              (Durations{step / 4, step / 4 + 750ms, step / 4 + 1500ms}));
    EXPECT_EQ(by_load(&Timeouts::refused_ping_gap), (Durations{step, step + 750ms, step + 1500ms}));
    EXPECT_EQ(by_load(&Timeouts::avoid_handshakes_for), (Durations{0s, 2500ms, 15s}));
    EXPECT_EQ(by_load(&Timeouts::burst_gap), (Durations{5s, 15s, 15s}));
    EXPECT_EQ(by_load(&Timeouts::doubt_after), (Durations{2500ms, 4500ms, 6500ms}));
    EXPECT_EQ(by_load(&Timeouts::health_probe_gap), (Durations{625ms, 1500ms, 2375ms}));
    EXPECT_EQ(by_load(&Timeouts::accusation_validity), (Durations{1200ms, 2700ms, 4200ms}));
    EXPECT_EQ(by_load(&Timeouts::refusal_validity), (Durations{1s, 2500ms, 4s}));
    EXPECT_EQ(by_load(&Timeouts::link_timeout_min), (Durations{0s, 15s, 15s}));
    EXPECT_EQ(by_load(&Timeouts::link_probe_gap), (Durations{500ms, 8s, 15s}));
    EXPECT_EQ(by_load(&Timeouts::refutation_wait), (Durations{8400ms, 14'400ms, 30s}));
    EXPECT_EQ(by_load(&Timeouts::digest_settle), (Durations{500ms, 2s, 3500ms}));
    EXPECT_EQ(by_load(&Timeouts::observer_lateness), (Durations{3s, 18s, 18s}));
}

TEST(DocumentedTimes, CountAsStretchedOnceTheSilenceHasGrownByAFifth) {
    EXPECT_FALSE(is_notably_stretched(lan(), timeouts_under(lan(), {120ms - 1ns, 0s, 0s})));
    EXPECT_TRUE(is_notably_stretched(lan(), timeouts_under(lan(), {120ms, 0s, 0s})));
}

TEST(DocumentedTimes, GrowWithTheThreshold) {
    Timing timing = lan();
    EXPECT_EQ(longest_tolerated_pause(timing), 2s);
    EXPECT_EQ(longest_learned_pause(timing), 10s);

    timing.phi_threshold = 16;
    EXPECT_EQ(longest_tolerated_pause(timing), 4800ms);
    EXPECT_EQ(at_threshold(timing, timing.silence_max), 12s);

    timing.phi_threshold = 32;
    EXPECT_EQ(longest_tolerated_pause(timing), 10s);
    EXPECT_EQ(at_threshold(timing, timing.silence_max), 15s);
}

}  // namespace
}  // namespace memberd::detector_tests
