// Members that lack CPU time cause no death in and after a partition, but still detect failures.
#include <cstddef>
#include <vector>

#include <gtest/gtest.h>

#include "tests/sim/support/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class WithoutCpuTime : public testing::Test {
  protected:
    void SetUp() override {
        for (const Member member : cluster.up()) {
            cluster.slow(member, {{}, {}, 20ms, 230ms});
        }
        cluster.run_for(20s);
        ASSERT_TRUE(cluster.engine(0).lacks_cpu());
    }

    void cut_off_rack() {
        cluster.partition({rack});
        cluster.run_for(30s);
        ASSERT_EQ(cluster.state(0, 1), MemberState::Dead);
    }

    void merge() {
        cut_off_rack();
        cluster.heal();
        ASSERT_TRUE(cluster.run_until([&] { return cluster.status(0).dead == 0; }, 25s));
        cluster.run_for(2s);
    }

    const std::vector<Member> rack{1, 2, 3, 4, 5, 6};
    Cluster cluster{options_of(140)};
};

TEST_F(WithoutCpuTime, TheSmallSideDoubtsItselfAndDeclaresDeathsOnlyAfterItsBackoff) {
    cut_off_rack();

    for (const Member member : rack) {
        EXPECT_FALSE(cluster.run_until([&] { return !cluster.status(member).lacks_verdicts; }, 4s));
    }

    EXPECT_EQ(cluster.deaths_except(rack), 0U) << cluster.explain();
    EXPECT_FALSE(cluster.status(0).lacks_verdicts);
    EXPECT_TRUE(cluster.run_until([&] { return cluster.status(1).dead > 0; }, 90s));
    expect_sound(cluster);
}

TEST_F(WithoutCpuTime, AMemberThatStallsAfterItsReturnDoesNotDieAgain) {
    merge();
    const std::size_t death_count = cluster.deaths().size();

    cluster.pause_for(1, 18s);
    cluster.run_for(25s);

    EXPECT_EQ(cluster.deaths().size(), death_count) << cluster.explain();
    EXPECT_TRUE(cluster.status(0).doubt.empty());
    expect_sound(cluster);
}

TEST_F(WithoutCpuTime, AfterAMergeAKillIsDetectedSoonAndALossOfPowerLater) {
    merge();

    cluster.kill(10);
    cluster.power_off(11);

    EXPECT_TRUE(cluster.expect_everywhere(10, MemberState::Dead, 20s)) << cluster.explain();
    EXPECT_TRUE(cluster.expect_everywhere(11, MemberState::Dead, 80s)) << cluster.explain();
    expect_sound(cluster);
}

TEST_F(WithoutCpuTime, TheReturnOfOneMemberDoesNotDelayTheNextDeath) {
    cluster.pause(1);
    ASSERT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, 20s)) << cluster.explain();
    cluster.resume(1);
    cluster.run_for(5s);

    cluster.power_off(11);

    EXPECT_TRUE(cluster.run_until([&] { return cluster.death_count(11) > 0; }, 18s));
    expect_sound(cluster);
}

TEST_F(WithoutCpuTime, AMemberSurvivesAStallOfNineSeconds) {
    cluster.pause_for(1, 9s);
    cluster.run_for(15s);

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
    expect_sound(cluster);
}

TEST(Merge, AReturningMemberGivesItsBusyNeighbourTimeToRefute) {
    Cluster cluster(options_of(140));
    cluster.run_for(15s);
    cluster.pause(1);
    cluster.pause_for(2, 18s);
    cluster.power_off(3);
    cluster.run_for(10s);

    cluster.resume(1);

    EXPECT_FALSE(cluster.run_until([&] { return cluster.state(1, 2) == MemberState::Dead; }, 12s));
    EXPECT_TRUE(sees_all(cluster, 15s)) << cluster.explain();
    expect_sound(cluster);
}

}  // namespace
}  // namespace memberd::sim
