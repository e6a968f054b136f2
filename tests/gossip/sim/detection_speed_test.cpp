// How soon a death is found where accusers are scarce: in a pair, and beside members that stall.
#include <array>
#include <tuple>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

ClusterOptions options_with_pair_profile(std::size_t n) {
    ClusterOptions options = options_of(n);
    options.timing = timing_of(TimingProfile::Pair);
    return options;
}

// Member 0 is the observer, and member 1 the victim.
Duration time_until_shown_as(Cluster& cluster, MemberState state) {
    const Instant begin = cluster.now();
    cluster.run_until([&] { return cluster.state(0, 1) == state; }, 100s);
    return cluster.now() - begin;
}

TEST(PairProfile, ShowsTheOnlyPeerAsDeadAfterItsRequiredSilence) {
    for (int phase = 0; phase < 10; ++phase) {
        CheckedCluster cluster(options_with_pair_profile(2));
        cluster.run_for(15s + phase * 100ms);
        phase % 2 == 0 ? cluster.power_off(1) : cluster.pause(1);

        const Duration taken = time_until_shown_as(cluster, MemberState::Dead);
        EXPECT_GE(seconds(taken), 2.79);
        EXPECT_LE(seconds(taken), 3.9);

        phase % 2 == 0 ? cluster.restart(1) : cluster.resume(1);
        EXPECT_TRUE(sees_all(cluster, kHealLimit)) << cluster.explain();
    }
}

TEST(PairProfile, ToleratesPausesOfTwoSecondsAndThenWaitsLongerByPhi) {
    CheckedCluster cluster(options_with_pair_profile(2));
    cluster.run_for(15s);
    for (Member i = 0; i < 40; ++i) {
        cluster.pause_for(i % 2, 2100ms);
        cluster.run_for(5013ms);
    }
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();

    cluster.power_off(1);
    const Duration taken = time_until_shown_as(cluster, MemberState::Dead);
    EXPECT_GE(seconds(taken), 5.0);
    EXPECT_LE(seconds(taken), 7.1);
}

TEST(PairProfile, ToleratesTheLossOfATenthOfAllPackets) {
    CheckedCluster cluster(options_with_pair_profile(2));
    cluster.run_for(15s);
    cluster.lose(0.1);
    cluster.run_for(10min);

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

TEST(PairProfile, LetsTheSoleSurvivorOfThreeWaitAsLongAsLanDoes) {
    const auto wait_with = [](const ClusterOptions& options) {
        CheckedCluster cluster(options);
        cluster.run_for(15s);
        cluster.power_off(1);
        cluster.power_off(2);
        return time_until_shown_as(cluster, MemberState::Dead);
    };

    EXPECT_EQ(wait_with(options_with_pair_profile(3)), wait_with(options_of(3)));
}

// Requests avoid a suspect.
TEST(DefaultPair, SuspectsASilentPeerWithinThreeSecondsButLeavesItItsKeysForTwelve) {
    for (int phase = 0; phase < 10; ++phase) {
        CheckedCluster cluster(options_of(2));
        cluster.run_for(15s + phase * 100ms);
        cluster.power_off(1);

        const Duration taken = time_until_shown_as(cluster, MemberState::Suspect);
        EXPECT_LE(seconds(taken), 2.75);
        EXPECT_FALSE(cluster.run_until([&] { return cluster.state(0, 1) != MemberState::Suspect; },
                                       12s - taken));
    }
}

TEST(StalledMembers, DelayADeathOnlyUpToABound) {
    for (const auto& [n, stalled, limit_s] : {std::tuple(5U, 1U, 4.5), std::tuple(5U, 2U, 12.0),
                                              std::tuple(4U, 1U, 12.0), std::tuple(9U, 6U, 50.0)}) {
        CheckedCluster cluster(options_of(n));
        cluster.run_for(15s);
        for (Member member = n - stalled; member < n; ++member) {
            cluster.slow(member, {50us, {}, 20ms, 1s});
        }
        cluster.run_for(15s);
        cluster.power_off(1);

        EXPECT_LE(seconds(time_until_shown_as(cluster, MemberState::Dead)), limit_s)
            << stalled << " of " << n;
        EXPECT_EQ(cluster.deaths_except(std::array<Member, 1>{1}), 0U) << cluster.explain();
    }
}

}  // namespace
}  // namespace memberd::sim
