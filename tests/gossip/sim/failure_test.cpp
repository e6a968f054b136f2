// Crashes, pauses and leaves.
#include <array>
#include <utility>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class SingleFailure : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Of, SingleFailure, ::testing::Values(2, 3, 5, 16, 50));

TEST_P(SingleFailure, OfAKilledMemberIsShownByAllAndNobodyElseIsDead) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.kill(1);

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, detection_limit(GetParam())))
        << cluster.explain();
    cluster.run_for(10s);
    EXPECT_EQ(cluster.deaths_except(std::array<Member, 1>{1}), 0U) << cluster.explain();
    EXPECT_EQ(cluster.deaths().size(), GetParam() - 1) << cluster.explain();
}

// Takes 1 s with the parameter 4.
TEST_P(SingleFailure, OfAMachineWithoutPowerIsShownByAll) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.power_off(1);

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, detection_limit(GetParam())))
        << cluster.explain();
    EXPECT_EQ(cluster.deaths_except(std::array<Member, 1>{1}), 0U) << cluster.explain();
}

// Takes 1 s with the parameter 4.
TEST_P(SingleFailure, IsNotDeclaredForAPauseOfTwoSeconds) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    for (int i = 0; i < 10; ++i) {
        cluster.pause_machine(1);
        cluster.world().at(cluster.now() + 2s, [&] { cluster.resume_machine(1); });
        cluster.run_for(7300ms);
    }

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
}

// DETECTION.md promises these times. The pauses begin at all phases of the probe period.
TEST(Pauses, ThatAProfileCallsHarmlessCauseNoDeath) {
    for (const auto& [profile, pause] :
         {std::pair(TimingProfile::Local, 1s), std::pair(TimingProfile::Wan, 4s)}) {
        ClusterOptions options = options_of(5);
        options.timing = timing_of(profile);
        CheckedCluster cluster(options);
        cluster.run_for(15s);
        for (int i = 0; i < 40; ++i) {
            // With a little more, as a busy machine takes to run the process again.
            const auto member = static_cast<Member>(i % 5);
            cluster.pause_machine(member);
            cluster.run_for(pause + 100ms);
            cluster.resume_machine(member);
            cluster.run_for(2913ms);
        }

        EXPECT_TRUE(cluster.deaths().empty()) << to_string(profile) << cluster.explain();
    }
}

// Takes 1 s with the parameter 4.
TEST_P(SingleFailure, IsDeclaredForALongPauseAndEndsAfterIt) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.pause_for(1, 60s);
    EXPECT_TRUE(cluster.run_until([&] { return cluster.death_count(1) == GetParam() - 1; }, 60s))
        << cluster.explain();
    cluster.run_until([&] { return cluster.is_up(1); }, 61s);

    EXPECT_TRUE(sees_all(cluster, 10s)) << cluster.explain();
    EXPECT_EQ(cluster.deaths_except(std::array<Member, 1>{1}), 0U) << cluster.explain();
}

// Takes 1 s with the parameter 4.
TEST_P(SingleFailure, IsNotDeclaredForALeave) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    cluster.run_for(15s);
    cluster.leave(1);

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Left, 3s)) << cluster.explain();
    EXPECT_TRUE(cluster.run_until([&] { return !cluster.is_up(1); }, 3s))
        << "the leave is never acknowledged";
    cluster.run_for(20s);
    EXPECT_TRUE(cluster.everywhere(1, MemberState::Left)) << cluster.explain();
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

TEST(MassFailure, OfAThirdOfTheClusterIsFoundAndNoSurvivorIsDead) {
    CheckedCluster cluster(options_of(30));
    cluster.run_for(15s);
    std::vector<Member> victims;
    for (Member member = 1; member < 30; member += 3) {
        victims.push_back(member);
        cluster.power_off(member);
    }

    EXPECT_TRUE(sees_all(cluster, 16s)) << cluster.explain();
    EXPECT_EQ(cluster.deaths_except(victims), 0U) << cluster.explain();
}

// An idle member sends two messages a second.
TEST(Loss, OfAThirdOfAllPacketsAboutDoublesTheMessages) {
    CheckedCluster cluster(options_of(16));
    cluster.run_for(15s);
    const auto before = cluster.history().messages;

    cluster.lose(0.3);
    cluster.run_for(300s);

    EXPECT_LT(static_cast<double>(cluster.history().messages - before) / 16 / 300, 4.5);
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

// They started one after the other, like the machines of a room.
// Takes 1 s.
TEST(MassFailure, OfHalfTheClusterIsKnownToAllAsSoonAsOneDeath) {
    constexpr Member kVictims = 50;
    for (const bool has_power : {true, false}) {
        CheckedCluster cluster(options_of(std::size_t{2} * kVictims));
        cluster.run_for(15s);
        for (Member member = 0; member < kVictims; ++member) {
            has_power ? cluster.kill(member) : cluster.power_off(member);
        }

        EXPECT_TRUE(sees_all(cluster, has_power ? 1300ms : 4s)) << cluster.explain();
        EXPECT_EQ(cluster.deaths().size(), std::size_t{kVictims} * kVictims) << cluster.explain();
    }
}

}  // namespace
}  // namespace memberd::sim
