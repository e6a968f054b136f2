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
        cluster.run_for(30s);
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
        ASSERT_TRUE(sees_all(cluster, 25s)) << cluster.explain();
    }

    const std::vector<Member> rack{1, 2, 3, 4};
    Cluster cluster{options_of(48)};
};

TEST_F(WithoutCpuTime, TheSmallSideDoubtsItselfAndDeclaresDeathsOnlyAfterAMinute) {
    cut_off_rack();
    cluster.run_for(25s);

    EXPECT_EQ(cluster.deaths_except(rack), 0U) << cluster.explain();
    EXPECT_FALSE(cluster.status(1).doubt.empty());
    EXPECT_TRUE(cluster.run_until([&] { return cluster.status(1).alive == rack.size(); }, 60s));
    expect_sound(cluster);
}

TEST_F(WithoutCpuTime, AMemberThatStallsAfterItsReturnDoesNotDieAgain) {
    merge();
    const std::size_t death_count = cluster.deaths().size();

    cluster.pause_for(1, 15s);
    cluster.run_for(25s);

    EXPECT_EQ(cluster.deaths().size(), death_count) << cluster.explain();
    EXPECT_TRUE(cluster.status(0).doubt.empty());
    expect_sound(cluster);
}

TEST_F(WithoutCpuTime, AfterAMergeAKillIsDetectedAtOnceAndALossOfPowerLater) {
    merge();

    cluster.kill(10);
    cluster.power_off(11);

    EXPECT_TRUE(cluster.expect_everywhere(10, MemberState::Dead, 20s)) << cluster.explain();
    EXPECT_TRUE(cluster.expect_everywhere(11, MemberState::Dead, 80s)) << cluster.explain();
    expect_sound(cluster);
}

TEST_F(WithoutCpuTime, AMemberThatLosesPowerIsDetectedIfThereWasNoPartition) {
    cluster.power_off(11);

    EXPECT_TRUE(cluster.expect_everywhere(11, MemberState::Dead, 15s)) << cluster.explain();
    expect_sound(cluster);
}

}  // namespace
}  // namespace memberd::sim
