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

    void power_off_from(Member first) {
        for (Member member = first; member < kSize; ++member) {
            cluster.power_off(member);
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

    // Runs until member 1 shows most members as dead.
    bool ends_its_wait(Duration within) {
        return cluster.run_until([&] { return cluster.status(1).dead > kSize * 3 / 4; }, within);
    }

    CheckedCluster cluster;
};

// Takes 1 s.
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
}

// Takes 1 s.
TEST_F(SmallGroup, LearnsOfDeathsAsSoonAsTheOthersJustAfterTheHealing) {
    cut_off({1, 2, 3});
    cluster.run_for(20s);
    cluster.heal();
    cluster.run_for(6s);
    const auto before = static_cast<std::ptrdiff_t>(cluster.deaths().size());

    for (Member member = kSize / 2; member < kSize; ++member) {
        cluster.kill(member);
    }
    cluster.run_for(10s);

    Instant rack_knew = Instant::min();
    Instant others_knew = Instant::min();
    std::for_each(cluster.deaths().begin() + before, cluster.deaths().end(), [&](const Death& d) {
        Instant& knew = d.observer >= 1 && d.observer <= 3 ? rack_knew : others_knew;
        knew = std::max(knew, d.at);
    });
    EXPECT_EQ(cluster.status(1).dead, kSize / 2);
    EXPECT_LT(rack_knew - others_knew, 500ms) << cluster.explain();
}

// Takes 1 s.
TEST_F(SmallGroup, KeepsAMemberThatAnswersOnlyAnotherOfTheGroup) {
    cut_off({1, 2, 3});
    cluster.cut(1, 2);

    cluster.run_for(2 * kWait);

    expect_only_the_rack_alive();
    EXPECT_TRUE(std::ranges::none_of(cluster.deaths(), [](const Death& d) {
        return d.observer == 1 && d.victim == 2;
    })) << cluster.explain();
}

// Takes 1 s.
TEST_F(SmallGroup, HidesNoMemberWhileOneOfTheGroupReachesThem) {
    cut_off({1, 2});

    cluster.run_for(2 * kWait);

    EXPECT_EQ(cluster.status(1).dead, 0U) << cluster.explain();
    EXPECT_EQ(cluster.status(2).dead, 0U) << cluster.explain();
}

TEST_F(SmallGroup, ShowsOnlyTheOneMachineThatComesBack) {
    power_off_from(3);
    cluster.run_for(kWait);
    ASSERT_EQ(cluster.status(1).dead, kSize - 3);
    const std::uint64_t returns = cluster.history().returns;

    cluster.restart(3);
    cluster.run_for(30s);

    EXPECT_EQ(cluster.state(1, 3), MemberState::Alive);
    EXPECT_EQ(cluster.status(1).dead, kSize - 4);
    EXPECT_LE(cluster.history().returns, returns + 3);
}

TEST_F(SmallGroup, ShowsNoStoppedMachineAsAliveWhenRestartsMakeTheGroupLarge) {
    power_off_from(3);
    cluster.run_for(kWait);

    for (const Member member : {3U, 4U, 5U, 6U}) {
        cluster.restart(member);
    }

    for (int step = 0; step < 400; ++step) {
        cluster.run_for(250ms);
        ASSERT_GE(cluster.status(1).dead, kSize - 7) << cluster.explain();
    }
    EXPECT_EQ(cluster.status(1).dead, kSize - 7);
    EXPECT_EQ(cluster.status(6).dead, kSize - 7);
}

TEST_F(SmallGroup, EndsItsWaitThoughOneOfItsMembersIsInACrashLoop) {
    power_off_from(4);

    for (int round = 0; round < 9; ++round) {
        cluster.run_for(9s);
        cluster.kill(3);
        cluster.run_for(1s);
        cluster.restart(3);
    }

    EXPECT_GE(cluster.status(1).dead, kSize - 4) << cluster.explain();
}

TEST_F(SmallGroup, EndsItsWaitThoughNewMachinesKeepJoining) {
    power_off_from(2);
    cluster.run_for(50s);

    for (int round = 0; round < 3; ++round) {
        cluster.add();
        cluster.run_for(9s);
    }

    EXPECT_EQ(cluster.status(0).dead, kSize - 2) << cluster.explain();
}

TEST_F(SmallGroup, WaitsLongerIfAFurtherMemberTurnsUp) {
    power_off_from(3);
    cluster.pause(2);
    cluster.run_for(58s);

    cluster.resume(2);

    EXPECT_FALSE(ends_its_wait(11s)) << "a fifth of the wait must pass without a further member";
    EXPECT_TRUE(ends_its_wait(30s)) << cluster.explain();
}

TEST_F(SmallGroup, ShowsAMemberThatRefusesConnectionsAsDeadWithTheSilentOnes) {
    power_off_from(3);
    cluster.run_for(10s);

    cluster.kill(2);

    ASSERT_TRUE(ends_its_wait(kWait)) << cluster.explain();
    EXPECT_EQ(cluster.state(1, 2), MemberState::Dead) << cluster.explain();
}

TEST_F(SmallGroup, ShowsAMemberThatItHasLostDuringTheWaitAsDeadWithTheOthers) {
    power_off_from(3);
    cluster.run_for(35s);

    cluster.power_off(2);

    ASSERT_TRUE(ends_its_wait(kWait)) << cluster.explain();
    EXPECT_EQ(cluster.state(1, 2), MemberState::Dead) << cluster.explain();
}

// Takes 1 s.
TEST(SmallGroups, FindEachOtherByASeedWhileAllOthersStayAway) {
    constexpr Member kCount = 200;
    CheckedCluster cluster(options_of(kCount));
    cluster.partition({{0, 1}, {2, 3}});
    for (Member member = 4; member < kCount; ++member) {
        cluster.power_off(member);
    }
    cluster.run_for(110s);
    ASSERT_EQ(cluster.state(2, 0), MemberState::Dead);

    cluster.heal();
    cluster.run_for(10s);

    for (const Member member : {2U, 3U}) {
        EXPECT_EQ(cluster.state(member, 0), MemberState::Alive) << cluster.explain();
    }
    cluster.run_for(20s);
    for (const Member member : {0U, 1U, 2U, 3U}) {
        EXPECT_EQ(cluster.status(member).alive, 4U) << cluster.explain();
    }
}

// Takes 1 s.
TEST(SmallGroups, TakeBackAMemberThatStillWaitsForAllOthers) {
    constexpr Member kCount = 200;
    CheckedCluster cluster(options_of(kCount));
    for (Member member = 3; member < kCount; ++member) {
        cluster.power_off(member);
    }
    cluster.run_for(70s);
    cluster.pause(2);
    cluster.run_for(5s);
    cluster.resume(2);  // Its wait begins anew, while that of its mates ends.
    cluster.run_for(35s);
    cluster.pause(2);
    cluster.run_for(10s);
    ASSERT_EQ(cluster.status(0).dead, kCount - 2);

    cluster.resume(2);
    cluster.run_for(30s);

    EXPECT_EQ(cluster.state(0, 2), MemberState::Alive) << cluster.explain();
}

TEST_F(SmallGroup, ForgetsAMissingMemberEverywhereWithoutShowingItAsAlive) {
    power_off_from(3);
    cluster.run_for(kWait);
    const std::uint64_t returns = cluster.history().returns;

    for (Member member = 3; member < kSize; ++member) {
        ASSERT_TRUE(cluster.forget(0, member));
    }
    cluster.run_for(10s);

    EXPECT_EQ(cluster.history().returns, returns);
    EXPECT_EQ(cluster.engine(1).members().size(), 3U) << cluster.explain();
}

}  // namespace
}  // namespace memberd::sim
