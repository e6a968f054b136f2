// Phi in a cluster: what observers learn from a member's pauses, and when they declare it dead.
// Each pause stops a whole machine, because a stopped process gets more time without learning.
#include <algorithm>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr Member kErratic = 1;
// The required silence, and a probe period until the first ping.
constexpr double kSteadyFoundS = 4.0;
constexpr double kErraticFoundS = 7.2;
// The first ack after a return can be slow. That sample fades in this time, but a pause doesn't.
constexpr Duration kSlowAckFades = 2min;

ClusterOptions phi_options(std::size_t n) {
    ClusterOptions options = options_of(n);
    options.timing = timing_of(n == 2 ? TimingProfile::Pair : TimingProfile::Lan);
    return options;
}

// One letter for each pause: D if any member has shown a death, else a dot.
std::string deaths_in_pauses(Cluster& cluster, int count, Duration length, Duration gap = 20s) {
    std::string letters;
    for (int i = 0; i < count; ++i) {
        const std::size_t before = cluster.deaths().size();
        cluster.pause_machine(kErratic);
        cluster.run_for(length);
        cluster.resume_machine(kErratic);
        cluster.run_for(gap + 370ms);  // not a multiple of the probe period
        letters += cluster.deaths().size() > before ? 'D' : '.';
    }
    return letters;
}

double seconds_until_any_shows(Cluster& cluster, Member member, MemberState state) {
    const Instant begin = cluster.now();
    const std::vector<Member> up = cluster.up();
    const auto shows = [&](Member each) { return cluster.state(each, member) == state; };
    cluster.run_until([&] { return std::ranges::any_of(up, shows); }, 60s);
    return seconds(cluster.now() - begin);
}

double seconds_to_find_lost(Cluster& cluster, Member member) {
    cluster.power_off(member);
    return seconds_until_any_shows(cluster, member, MemberState::Dead);
}

class ErraticMember : public Sizes {
  protected:
    ErraticMember() { cluster_.run_for(15s); }

    CheckedCluster cluster_{phi_options(GetParam())};
};

INSTANTIATE_TEST_SUITE_P(Phi, ErraticMember, ::testing::Values(2U, 3U, 12U));

// Takes 1 s with the parameter 2.
TEST_P(ErraticMember, DiesOnlyInItsFirstPauseAndDelaysNoOtherDeath) {
    EXPECT_EQ(deaths_in_pauses(cluster_, 5, 4s), "D....");
    EXPECT_EQ(deaths_in_pauses(cluster_, 5, 5s), ".....");

    EXPECT_LE(seconds_to_find_lost(cluster_, 0), kSteadyFoundS);
}

// Takes 7 s.
TEST_P(ErraticMember, IsRememberedWhileItPausesEveryFiveMinutesAndForgottenWithinAnHour) {
    EXPECT_EQ(deaths_in_pauses(cluster_, 11, 5s, 5min), "D..........");

    cluster_.run_for(50min);

    EXPECT_LE(seconds_to_find_lost(cluster_, kErratic), kSteadyFoundS);
}

TEST_P(ErraticMember, IsSuspectedAsSoonAsEverAndDeadWithinTheUpperBound) {
    ASSERT_EQ(deaths_in_pauses(cluster_, 1, 4s), "D");
    for (int i = 0; i < 8; ++i) {  // Unlike a pause, this delivers the late acks.
        cluster_.block(kErratic);
        cluster_.run_for(4s);
        cluster_.unblock(kErratic);
        cluster_.run_for(20370ms);
    }

    cluster_.power_off(kErratic);

    const double suspected = seconds_until_any_shows(cluster_, kErratic, MemberState::Suspect);
    const double dead = suspected + seconds_until_any_shows(cluster_, kErratic, MemberState::Dead);
    EXPECT_LE(suspected, 2.75);
    EXPECT_GE(dead, 5.0);
    EXPECT_LE(dead, kErraticFoundS);
}

TEST_P(ErraticMember, IsFoundAsQuicklyAsEverWhenItIsKilled) {
    ASSERT_EQ(deaths_in_pauses(cluster_, 2, 4s), "D.");

    cluster_.kill(kErratic);

    EXPECT_TRUE(
        cluster_.expect_everywhere(kErratic, MemberState::Dead, GetParam() == 2 ? 3500ms : 1500ms));
}

TEST_P(ErraticMember, IsSteadyAgainAfterItsRestart) {
    ASSERT_EQ(deaths_in_pauses(cluster_, 2, 4s), "D.");

    ASSERT_LE(seconds_to_find_lost(cluster_, kErratic), kErraticFoundS);
    cluster_.restart(kErratic);
    cluster_.run_for(kSlowAckFades);

    EXPECT_LE(seconds_to_find_lost(cluster_, kErratic), kSteadyFoundS);
}

TEST_P(ErraticMember, DiesAtMostOnceMoreAfterTheRestartOfAnObserver) {
    ASSERT_EQ(deaths_in_pauses(cluster_, 2, 4s), "D.");

    cluster_.announce_restart(0);
    cluster_.run_for(3s);
    cluster_.restart(0);
    cluster_.run_for(20s);

    EXPECT_LE(std::ranges::count(deaths_in_pauses(cluster_, 5, 4s), 'D'), 1);
}

TEST_P(ErraticMember, GetsNoTimeForALongOutage) {
    ASSERT_EQ(deaths_in_pauses(cluster_, 1, 12s, kSlowAckFades), "D");

    EXPECT_LE(seconds_to_find_lost(cluster_, kErratic), kSteadyFoundS);
}

TEST_P(ErraticMember, IsLearnedAlsoWhileItIsDamped) {
    ASSERT_EQ(deaths_in_pauses(cluster_, 2, 12s, 15s), "DD");

    EXPECT_EQ(deaths_in_pauses(cluster_, 4, 4s, 25s), "D...");
}

// Takes 1 s.
TEST(PhiLearning, HoldsAmongAHundredMembers) {
    CheckedCluster cluster(phi_options(100));
    cluster.run_for(15s);

    EXPECT_EQ(deaths_in_pauses(cluster, 5, 5s, 10s), "D....");
    EXPECT_LE(seconds_to_find_lost(cluster, 0), kSteadyFoundS);
}

TEST(PhiLearning, HoldsIfABackupPausesOneMemberRightAfterAnother) {
    CheckedCluster cluster(phi_options(4));
    cluster.run_for(15s);
    std::size_t early_deaths = 0;

    for (int round = 0; round < 7; ++round) {
        early_deaths = round == 3 ? cluster.deaths().size() : early_deaths;
        for (const Member member : {1U, 2U}) {
            cluster.pause_machine(member);
            cluster.run_for(4s);
            cluster.resume_machine(member);
        }
        cluster.run_for(20370ms);
    }

    EXPECT_GT(early_deaths, 0U);
    EXPECT_EQ(cluster.deaths().size(), early_deaths);
}

TEST(PhiLearning, TakesNoPartitionForAPauseOfTheOtherSide) {
    CheckedCluster cluster(phi_options(6));
    cluster.run_for(15s);
    cluster.partition({{0, 1, 2}});
    cluster.run_for(7s);
    ASSERT_EQ(cluster.state(0, 3), MemberState::Dead);
    cluster.heal();
    cluster.run_for(30s);

    cluster.leave(4);  // Only members of the other side remain to observe member 3.
    cluster.leave(5);
    cluster.run_for(15s);

    EXPECT_LE(seconds_to_find_lost(cluster, 3), kSteadyFoundS);
}

TEST(PhiLearning, TakesNoPauseOfTheObserverForOneOfItsPeer) {
    CheckedCluster cluster(phi_options(2));
    cluster.run_for(15s);
    ASSERT_EQ(deaths_in_pauses(cluster, 1, 5s, kSlowAckFades), "D");

    EXPECT_LE(seconds_to_find_lost(cluster, 0), kSteadyFoundS);
}

TEST(PhiLearning, StillRemovesAMemberThatLosesMostPackets) {
    CheckedCluster cluster(phi_options(8));
    cluster.run_for(15s);
    ASSERT_EQ(deaths_in_pauses(cluster, 2, 4s), "D.");

    cluster.lose_egress(kErratic, 0.8);

    EXPECT_TRUE(cluster.expect_everywhere(kErratic, MemberState::Dead, 60s));
}

double highest_phi_shown(const Cluster& cluster, Member member) {
    double highest = 0;
    for (const Member each : cluster.up()) {
        const auto seen = cluster.engine(each).observation(cluster.now(), cluster.name(member));
        highest = seen && seen->phi > highest ? seen->phi : highest;
    }
    return highest;
}

// Powers the member off, and returns the highest phi that is shown before its first death.
double phi_at_death(Cluster& cluster, Member member) {
    const std::size_t before = cluster.death_count(member);
    double highest = 0;
    cluster.power_off(member);
    cluster.run_until(
        [&] {
            highest = std::max(highest, highest_phi_shown(cluster, member));
            return cluster.death_count(member) > before;
        },
        60s);
    return highest;
}

TEST_P(ErraticMember, DiesWhenItsPhiReachesTheThreshold) {
    ASSERT_EQ(deaths_in_pauses(cluster_, 2, 4s), "D.");

    EXPECT_NEAR(phi_at_death(cluster_, kErratic), 8, 0.1);
}

TEST(ShownPhi, ReachesTheThresholdAtTheDeathOfASteadyMemberAlsoUnderLoad) {
    for (const Duration delay : {0ms, 150ms}) {
        CheckedCluster cluster(phi_options(5));
        cluster.run_for(15s);
        if (delay > 0ms) {
            cluster.delay(delay, 1ms);
        }
        cluster.run_for(30s);
        const Instant lost = cluster.now();

        EXPECT_NEAR(phi_at_death(cluster, 1), 8, 0.1);
        EXPECT_EQ(seconds(cluster.now() - lost) > kSteadyFoundS, delay > 0ms);
    }
}

TEST(ShownPhi, IsLowAgainAfterAPauseAlsoAtTheHelpers) {
    CheckedCluster cluster(phi_options(30));
    cluster.run_for(15s);

    ASSERT_EQ(deaths_in_pauses(cluster, 2, 5s, 10s), "D.");

    EXPECT_LT(highest_phi_shown(cluster, kErratic), 1);
}

ClusterOptions threshold_options(std::size_t n, TimingProfile profile, double threshold) {
    ClusterOptions options = options_of(n);
    options.timing = timing_of(profile);
    options.timing.phi_threshold = threshold;
    return options;
}

// Pauses the member three times, each time for longer than a steady member would live.
void expect_avoided_only_in_pauses(Cluster& cluster, Duration length) {
    const std::size_t deaths = cluster.deaths().size();
    for (int i = 0; i < 3; ++i) {
        cluster.pause_machine(kErratic);
        cluster.run_for(4500ms);
        for (const Member member : cluster.up()) {
            EXPECT_TRUE(member == kErratic ||
                        cluster.state(member, kErratic) == MemberState::Suspect)
                << member;
        }
        cluster.run_for(length - 4500ms);
        cluster.resume_machine(kErratic);
        EXPECT_TRUE(cluster.expect_everywhere(kErratic, MemberState::Alive, 2s));
        cluster.run_for(10370ms);
    }
    EXPECT_EQ(cluster.deaths().size(), deaths);
}

TEST(ExtraTime, OfAHighThresholdDelaysNoMemberInAvoidingTheSilentOne) {
    CheckedCluster cluster(threshold_options(100, TimingProfile::Lan, 32));
    cluster.run_for(15s);

    expect_avoided_only_in_pauses(cluster, 10s);

    EXPECT_EQ(cluster.history().needless_returns, 0U);
}

TEST(ExtraTime, OfALearnedPauseDelaysNoMemberInAvoidingTheSilentOne) {
    CheckedCluster cluster(phi_options(20));
    cluster.run_for(15s);
    ASSERT_EQ(deaths_in_pauses(cluster, 1, 5s), "D");

    expect_avoided_only_in_pauses(cluster, 5s);
}

TEST(ExtraTime, GrowsOnlyAfterADeath) {
    CheckedCluster cluster(threshold_options(8, TimingProfile::Lan, 16));
    cluster.run_for(15s);
    ASSERT_EQ(deaths_in_pauses(cluster, 2, 4s, kSlowAckFades), "..");

    EXPECT_LE(seconds_to_find_lost(cluster, kErratic), kSteadyFoundS + 2.8);
}

class HighThreshold : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Phi, HighThreshold, ::testing::Values(2U, 3U, 20U));

// Takes 1 s with the parameter 2.
TEST_P(HighThreshold, CarriesAMemberThroughThePauseThatInfoNames) {
    for (const TimingProfile profile :
         {TimingProfile::Lan, TimingProfile::Pair, TimingProfile::Local, TimingProfile::Wan}) {
        for (const double threshold : {13, 32}) {
            SCOPED_TRACE(::testing::Message() << to_string(profile) << ' ' << threshold);
            CheckedCluster cluster(threshold_options(GetParam(), profile, threshold));
            cluster.run_for(15s);

            EXPECT_EQ(
                deaths_in_pauses(cluster, 2, longest_tolerated_pause(cluster.options().timing)),
                "..");
            EXPECT_EQ(cluster.history().needless_returns, 0U) << "a cache was emptied";
            EXPECT_EQ(cluster.history().links_called_broken, 0U);
        }
    }
}

TEST_P(HighThreshold, DelaysTheDeathInProportionButNotTheSuspicion) {
    CheckedCluster cluster(threshold_options(GetParam(), TimingProfile::Pair, 32));
    cluster.run_for(15s);
    const Instant lost = cluster.now();
    cluster.pause_machine(1);

    EXPECT_LE(seconds_until_any_shows(cluster, 1, MemberState::Suspect), 2.75);
    EXPECT_NEAR(phi_at_death(cluster, 1), 32, 0.1);
    EXPECT_NEAR(seconds(cluster.now() - lost), 11.7, 0.55);
}

TEST_P(HighThreshold, FindsAKilledAgentAsQuicklyAsEver) {
    CheckedCluster cluster(threshold_options(GetParam(), TimingProfile::Lan, 32));
    cluster.run_for(15s);

    cluster.kill(1);

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, GetParam() == 2 ? 3500ms : 1500ms));
}

TEST_P(HighThreshold, GivesAnErraticMemberNoMoreThanTheCeiling) {
    CheckedCluster cluster(threshold_options(GetParam(), TimingProfile::Lan, 32));
    cluster.run_for(15s);
    ASSERT_EQ(deaths_in_pauses(cluster, 1, 15s), "D");

    EXPECT_LE(seconds_to_find_lost(cluster, kErratic), GetParam() == 2 ? 14 : 16.2);
}

}  // namespace
}  // namespace memberd::sim
