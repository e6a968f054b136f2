// What a cluster remembers of members that are gone, and how it finds those that return.
#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class LongAbsence : public testing::TestWithParam<int> {};

INSTANTIATE_TEST_SUITE_P(Seed, LongAbsence, testing::Values(1, 2));

// With one member away, it lists the removed ones as alive. Two declare them dead.
// Takes 3 s.
TEST_P(LongAbsence, BringsBackNoMemberThatHasLeftOrWasForgotten) {
    ClusterOptions options = options_of(7);
    CheckedCluster cluster(options);
    cluster.run_for(15s);
    cluster.partition({GetParam() == 1 ? std::vector<Member>{2} : std::vector<Member>{2, 3}});
    cluster.run_for(10s);
    cluster.leave(5);
    cluster.power_off(6);
    cluster.run_for(10s);
    ASSERT_TRUE(cluster.forget(0, 6));
    cluster.run_for(65min);
    ASSERT_EQ(cluster.state(0, 5), std::nullopt);

    cluster.heal();
    const auto lists_one = [&] { return cluster.state(0, 5) || cluster.state(1, 6); };
    EXPECT_FALSE(cluster.run_until(lists_one, 60s));

    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
    EXPECT_TRUE(cluster.views_equal());
    EXPECT_EQ(cluster.state(2, 5), std::nullopt);
    EXPECT_EQ(cluster.state(2, 6), std::nullopt);
}

TEST_P(LongAbsence, MissesNoForgetThoughItMissesTheDeathOrLeave) {
    CheckedCluster cluster(options_of(8));
    cluster.run_for(15s);
    cluster.pause(2);
    cluster.partition({{2}});
    cluster.run_for(10s);
    cluster.leave(5);
    cluster.leave(6);
    cluster.power_off(7);
    cluster.run_for(15s);
    ASSERT_TRUE(cluster.forget(0, 6));
    ASSERT_TRUE(cluster.forget(0, 7));
    if (GetParam() == 2) {  // Then no member that tells of the forget has seen the death itself.
        for (const Member member : {0U, 1U, 3U, 4U}) {
            cluster.run_for(5s);
            member == 0 ? cluster.kill(member) : cluster.announce_restart(member);
            cluster.run_for(3s);
            cluster.restart(member);
        }
    }
    cluster.run_for(10s);

    cluster.heal();
    cluster.resume(2);
    cluster.run_for(30s);

    EXPECT_EQ(cluster.state(2, 5), MemberState::Left);
    EXPECT_EQ(cluster.state(2, 6), std::nullopt);
    EXPECT_EQ(cluster.state(2, 7), std::nullopt);
}

// Takes 2 s.
TEST_P(LongAbsence, OfAForgottenMemberEndsWithItsReturn) {
    CheckedCluster cluster(options_of(5));
    cluster.run_for(15s);
    const bool is_paused = GetParam() == 1;
    is_paused ? cluster.pause(4) : cluster.power_off(4);
    cluster.run_for(10s);
    ASSERT_TRUE(cluster.forget(0, 4));
    cluster.run_for(65min);

    // An old backup of its data directory gives it the generation that was forgotten.
    is_paused ? cluster.resume(4) : cluster.restart(4, DataDirectory::Stale);

    EXPECT_TRUE(cluster.run_until([&] { return cluster.all_see_all(); }, 10s)) << cluster.explain();
}

// Takes 1 s.
TEST_P(LongAbsence, OfManyDeadMembersDoesntDelayAHealing) {
    ClusterOptions options = options_of(66);
    options.seed = static_cast<std::uint64_t>(GetParam());
    CheckedCluster cluster(options);
    cluster.run_for(15s);
    for (Member member = 0; member < 60; ++member) {  // The seed is among them.
        cluster.kill(member);
        cluster.run_for(1s);
    }
    cluster.run_for(15s);
    for (int round = 0; round < 3; ++round) {
        cluster.partition({{60, 61, 62}});
        cluster.run_for(75s);
        cluster.heal();
        EXPECT_TRUE(cluster.run_until([&] { return cluster.all_see_all(); }, 10s));
    }
}

}  // namespace
}  // namespace memberd::sim
