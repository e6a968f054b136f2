// A silent member whose machine accepts connections gets the longest silence, and no other does
// (DETECTION.md, "A stalled process").
#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr Member kStalled = 1;

// The time until member 0 shows the stalled member in this state.
double seconds_until_shown(Cluster& cluster, MemberState state) {
    const Instant begin = cluster.now();
    cluster.run_until([&] { return cluster.state(0, kStalled) == state; }, 30s);
    return seconds(cluster.now() - begin);
}

void expect_no_death_in_pauses_of_five_seconds(Cluster& cluster, Member member) {
    const std::size_t before = cluster.deaths().size();
    for (int i = 0; i < 3; ++i) {
        cluster.pause_for(member, 5s);
        cluster.run_for(10370ms);  // not a multiple of the probe period
    }
    EXPECT_EQ(cluster.deaths().size(), before) << cluster.explain();
}

class StalledProcess : public Sizes {
  protected:
    StalledProcess() { cluster_.run_for(15s); }

    CheckedCluster cluster_{options_of(GetParam())};
};

INSTANTIATE_TEST_SUITE_P(Sizes, StalledProcess, ::testing::Values(3U, 20U));

TEST_P(StalledProcess, SurvivesPausesOfFiveSecondsAndDelaysNoLaterPowerLoss) {
    expect_no_death_in_pauses_of_five_seconds(cluster_, kStalled);
    EXPECT_EQ(cluster_.history().needless_returns, 0U) << "a cache was emptied";
    EXPECT_EQ(cluster_.history().links_called_broken, 0U);

    cluster_.power_off(kStalled);

    EXPECT_LE(seconds_until_shown(cluster_, MemberState::Dead), 4.0);
}

TEST_P(StalledProcess, IsAvoidedByAllAfterTheBaseSilenceAndDeadAfterTheLongest) {
    cluster_.pause(kStalled);
    cluster_.run_for(4s);
    for (const Member member : cluster_.up()) {
        EXPECT_TRUE(member == kStalled || cluster_.state(member, kStalled) == MemberState::Suspect)
            << member;
    }

    EXPECT_NEAR(4 + seconds_until_shown(cluster_, MemberState::Dead), 6.55, 0.56);
}

TEST_P(StalledProcess, IsDeadSoonAfterItIsKilled) {
    cluster_.pause(kStalled);
    cluster_.run_for(4s);

    cluster_.kill(kStalled);

    EXPECT_LE(seconds_until_shown(cluster_, MemberState::Dead), 1.0);
}

TEST_P(StalledProcess, IsNotAssumedOfAKilledAgentBehindAProxy) {
    cluster_.kill_behind_proxy(kStalled);

    EXPECT_NEAR(seconds_until_shown(cluster_, MemberState::Dead), 3.35, 0.56);
}

TEST_P(StalledProcess, IsNotAssumedOfAPausedMachine) {
    cluster_.pause_machine(kStalled);

    EXPECT_LE(seconds_until_shown(cluster_, MemberState::Dead), 4.0);
}

TEST_P(StalledProcess, SurvivesRightAfterItsOwnRestartAndAfterThatOfAnObserver) {
    for (const Member restarted : {kStalled, Member{0}}) {
        cluster_.announce_restart(restarted);
        cluster_.run_for(3s);
        cluster_.restart(restarted);
        cluster_.run_for(1s);

        expect_no_death_in_pauses_of_five_seconds(cluster_, kStalled);
    }
}

TEST(StalledSoleMember, GoesOnWithoutADeath) {
    // No peer notices the pauses.
    CheckedCluster cluster(options_of(1), TestFaults::MayBeIdle);
    cluster.run_for(15s);

    expect_no_death_in_pauses_of_five_seconds(cluster, 0);
}

TEST(StalledOnlyPeer, IsDeadAfterASoleSurvivorsWait) {
    CheckedCluster cluster(options_of(2));
    cluster.run_for(15s);
    expect_no_death_in_pauses_of_five_seconds(cluster, kStalled);

    cluster.pause(kStalled);

    EXPECT_NEAR(seconds_until_shown(cluster, MemberState::Dead), 13.0, 0.6);
}

TEST(StalledProcessWithTheProfilePair, GetsMoreTimeOnlyAmongMoreThanTwoMembers) {
    for (const std::size_t n : {2U, 3U}) {
        ClusterOptions options = options_of(n);
        options.timing = timing_of(TimingProfile::Pair);
        CheckedCluster cluster(options);
        cluster.run_for(15s);

        cluster.pause(kStalled);

        EXPECT_NEAR(seconds_until_shown(cluster, MemberState::Dead), n == 2 ? 3.35 : 6.55, 0.56);
    }
}

}  // namespace
}  // namespace memberd::sim
