// A small group that is cut off from the cluster. The scenario `cut-off` has the ordinary case.
#include <algorithm>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// Members 1 to 3 are a rack.
class SmallGroup : public ::testing::Test {
  protected:
    static constexpr std::size_t kSize = 48;
    static constexpr Duration kWait = 75s;  // a sole survivor's 60 s, and time to notice

    SmallGroup() : cluster(options_of(kSize)) { cluster.run_for(15s); }

    void cut_off(std::initializer_list<Member> members) {
        for (const Member member : members) {
            for (Member other = 0; other < kSize; ++other) {
                if (other == 0 || other > 3) {
                    cluster.cut(member, other);
                }
            }
        }
    }

    void expect_only_the_rack_alive() {
        for (const Member member : {1U, 2U, 3U}) {
            EXPECT_EQ(cluster.status(member).dead, kSize - 3) << cluster.explain();
            for (const Member mate : {1U, 2U, 3U}) {
                EXPECT_NE(cluster.state(member, mate), MemberState::Dead) << cluster.explain();
            }
        }
    }

    Cluster cluster;
};

TEST_F(SmallGroup, ShowsTheOthersAsDeadWithoutDeclaringTheirDeaths) {
    cut_off({1, 2, 3});
    cluster.run_for(10s);
    const std::uint64_t declared = cluster.engine(1).counters().deaths;
    EXPECT_FALSE(cluster.status(1).doubt.empty()) << "programs are told meanwhile";

    cluster.run_for(kWait);

    expect_only_the_rack_alive();
    EXPECT_EQ(cluster.engine(1).counters().deaths, declared);
    EXPECT_TRUE(cluster.status(1).doubt.empty());
    cluster.heal();
    EXPECT_TRUE(sees_all(cluster, 30s)) << cluster.explain();
    expect_sound(cluster);
}

TEST_F(SmallGroup, KeepsAMemberThatAnswersOnlyAnotherOfTheGroup) {
    cut_off({1, 2, 3});
    cluster.cut(1, 2);

    cluster.run_for(2 * kWait);

    expect_only_the_rack_alive();
    EXPECT_TRUE(std::none_of(cluster.deaths().begin(), cluster.deaths().end(), [](const Death& d) {
        return d.observer == 1 && d.victim == 2;
    })) << cluster.explain();
}

TEST_F(SmallGroup, HidesNoMemberWhileOneOfTheGroupReachesThem) {
    cut_off({1, 2});

    cluster.run_for(2 * kWait);

    EXPECT_EQ(cluster.status(1).dead, 0U) << cluster.explain();
    EXPECT_EQ(cluster.status(2).dead, 0U) << cluster.explain();
}

TEST_F(SmallGroup, ShowsOnlyTheOneMachineThatComesBack) {
    for (Member member = 3; member < kSize; ++member) {
        cluster.power_off(member);
    }
    cluster.run_for(kWait);
    ASSERT_EQ(cluster.status(1).dead, kSize - 3);
    const std::uint64_t returns = cluster.history().returns;

    cluster.restart(3);
    cluster.run_for(30s);

    EXPECT_EQ(cluster.state(1, 3), MemberState::Alive);
    EXPECT_EQ(cluster.status(1).dead, kSize - 4);
    EXPECT_LE(cluster.history().returns, returns + 3);
}

}  // namespace
}  // namespace memberd::sim
