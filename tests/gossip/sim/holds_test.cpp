// All programs agree on the instances that retain their keys after their end, and on how long.
#include <algorithm>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "membership/member/core/event_recorder.hpp"
#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class AHold : public ::testing::Test {
  protected:
    static constexpr Member kHolder = 1;
    static constexpr Duration kHold = 120s;

    AHold() {
        cluster.offer(kHolder, database(ServiceState::Ready));
        cluster.run_for(15s);
    }

    static ServiceInstance database(ServiceState state, std::uint32_t hold_ms = 120'000) {
        ServiceInstance instance;
        instance.service = "db";
        instance.state = state;
        instance.hold_ms = hold_ms;
        return instance;
    }

    [[nodiscard]] bool is_shown_by(Member observer) const {
        const MemberInfo* shown =
            cluster.seen_by_programs(observer).view().find(cluster.name(kHolder));
        return shown != nullptr && !shown->services.empty();
    }

    // The running members whose programs don't see this.
    [[nodiscard]] std::string dissenters(bool owns_keys) const {
        std::string names;
        for (const Member observer : cluster.up()) {
            names += is_shown_by(observer) == owns_keys ? "" : cluster.name(observer) + " ";
        }
        return names;
    }

    void expect_until(Instant end, bool owns_keys) {
        cluster.run_until([&] { return !dissenters(owns_keys).empty(); }, end - cluster.now());
        EXPECT_EQ(dissenters(owns_keys), "") << seconds(end - cluster.now()) << " s too early";
    }

    void expect_end_at(Instant end) {
        expect_until(end - 2s, true);
        cluster.run_for(4s);
        expect_until(end + 20s, false);
    }

    // Returns the time of the death.
    Instant kill_holder() {
        cluster.kill(kHolder);
        EXPECT_TRUE(cluster.expect_everywhere(kHolder, MemberState::Dead, 60s));
        return cluster.now();
    }

    void restart_holder() {
        cluster.restart(kHolder);
        EXPECT_FALSE(cluster.run_until([&] { return !is_shown_by(0); }, 3s, 1ms));
    }

    void restart_all() {
        cluster.run_for(20s);
        const std::vector<Member> members = cluster.up();
        for (const Member member : members) {
            cluster.announce_restart(member);
        }
        cluster.run_for(15s);
        for (const Member member : members) {
            cluster.restart(member);
        }
    }

    CheckedCluster cluster{options_of(5), TestFaults::Optional};
};

TEST_F(AHold, OfADeadMemberEndsAtTheSameTimeOnANewcomer) {
    const Instant ended = kill_holder();
    cluster.run_for(40s);
    cluster.add();
    cluster.run_for(500ms);
    expect_end_at(ended + kHold);
}

TEST_F(AHold, LastsOnANewcomerThatHearsOfAnotherInstanceBeforeTheWholeList) {
    cluster.pause(kHolder);
    ASSERT_TRUE(cluster.expect_everywhere(kHolder, MemberState::Dead, 60s));
    const Member newcomer = cluster.add();
    cluster.run_for(2s);
    const auto shown = [&](std::string_view service) {
        const MemberInfo* const member =
            cluster.seen_by_programs(newcomer).view().find(cluster.name(kHolder));
        return std::ranges::contains(member->services, service, &ServiceInstance::service);
    };
    ServiceInstance web;
    web.service = "web";

    cluster.resume(kHolder);
    cluster.offer(kHolder, web);

    EXPECT_FALSE(cluster.run_until([&] { return !shown("db"); }, 20s, 1ms));
    EXPECT_TRUE(shown("web"));
}

TEST_F(AHold, OfALeftMemberEndsAtTheSameTimeOnANewcomer) {
    const Instant ended = cluster.now();
    cluster.leave(kHolder);
    cluster.run_for(40s);
    cluster.add();
    cluster.run_for(500ms);
    expect_end_at(ended + kHold);
}

TEST_F(AHold, CountsFromTheEndOfTheInstanceIfItsMemberDiesLater) {
    const Instant ended = cluster.now();
    cluster.offer(kHolder, database(ServiceState::Ended));
    cluster.run_for(30s);
    cluster.add();
    cluster.run_for(20s);
    kill_holder();
    expect_end_at(ended + kHold);
}

TEST_F(AHold, IsNeitherEndedNorProlongedByReboots) {
    const Instant ended = kill_holder();
    cluster.run_for(20s);
    restart_holder();
    expect_until(cluster.now() + 30s, true);
    kill_holder();
    restart_holder();
    expect_end_at(ended + kHold);
}

TEST_F(AHold, OnALiveMemberSurvivesACrashOfItsAgent) {
    const Instant ended = cluster.now();
    cluster.offer(kHolder, database(ServiceState::Ended));
    cluster.run_for(30s);
    cluster.kill(kHolder);
    restart_holder();
    expect_end_at(ended + kHold);
}

TEST_F(AHold, BeginsIfARestartedAgentDoesNotAnnounceTheInstanceAgain) {
    cluster.kill(kHolder);
    const Instant dropped = cluster.now() + 5s;
    restart_holder();
    EXPECT_FALSE(cluster.run_until([&] { return !is_shown_by(0); }, 5s));
    expect_end_at(dropped + kHold);
}

TEST_F(AHold, ThatIsOverDoesNotReturnWithItsMember) {
    expect_end_at(kill_holder() + kHold);
    cluster.restart(kHolder);
    expect_until(cluster.now() + 20s, false);
}

TEST_F(AHold, DoesNotRemoveTheInstanceThatHasReturned) {
    const Instant ended = kill_holder();
    restart_holder();
    cluster.offer(kHolder, database(ServiceState::Ready));
    expect_until(ended + kHold + 10s, true);
}

TEST_F(AHold, OfAnEarlierRunEndsWhenTheNewOneGivesItUp) {
    kill_holder();
    restart_holder();
    cluster.offer(kHolder, database(ServiceState::Ended, 0));
    cluster.run_for(1s);
    expect_until(cluster.now() + 20s, false);
}

TEST_F(AHold, EndsWithForgetAlsoOnAMemberThatMissedTheDeath) {
    cluster.pause(2);
    kill_holder();
    ASSERT_TRUE(cluster.forget(0, kHolder));
    cluster.run_for(10s);
    cluster.resume(2);
    cluster.add();
    EXPECT_FALSE(cluster.run_until([&] { return is_shown_by(0); }, 10s));
    cluster.restart(kHolder);
    expect_until(cluster.now() + 20s, false);
}

TEST_F(AHold, DoesNotKeepAForgottenMemberListed) {
    cluster.pause(2);
    cluster.partition({{2}});
    cluster.run_for(10s);
    cluster.kill(kHolder);
    cluster.run_for(15s);
    ASSERT_TRUE(cluster.forget(0, kHolder));
    cluster.run_for(10s);
    cluster.heal();
    cluster.resume(2);
    EXPECT_TRUE(cluster.run_until([&] { return !cluster.state(2, kHolder); }, 30s));
}

TEST_F(AHold, KeepsTheKeysOfALiveMemberThatAMinorityHasForgotten) {
    cluster.partition({{2}});
    cluster.run_for(60s);
    cluster.pause(kHolder);  // so that its refutation is late
    cluster.run_for(1s);
    cluster.heal();
    ASSERT_TRUE(cluster.forget(2, kHolder));
    const auto has_lost_keys = [&] { return !is_shown_by(0); };
    EXPECT_FALSE(cluster.run_until(has_lost_keys, 2500ms, 1ms));
    EXPECT_NE(cluster.state(0, kHolder), MemberState::Left);
    cluster.resume(kHolder);
    EXPECT_FALSE(cluster.run_until(has_lost_keys, 30s, 1ms));
}

TEST_F(AHold, OfALeftMemberEndsWithForget) {
    cluster.leave(kHolder);
    cluster.run_for(10s);
    ASSERT_TRUE(cluster.forget(0, kHolder));
    cluster.run_for(2s);
    cluster.restart(kHolder);
    expect_until(cluster.now() + 20s, false);
}

// Both sides have the same record of the death, so no digest shows that they differ.
TEST_F(AHold, CountsFromTheEarlierDeathAfterAPartition) {
    cluster.add();
    cluster.run_for(15s);
    cluster.partition({{0, kHolder, 2}});
    ASSERT_TRUE(
        cluster.run_until([&] { return cluster.state(3, kHolder) == MemberState::Dead; }, 60s));
    const Instant ended = cluster.now();
    cluster.run_for(40s);
    kill_holder();
    cluster.heal();
    expect_end_at(ended + kHold);
}

TEST_F(AHold, CountsTheTimeForWhichAllAgentsWereAway) {
    const Instant ended = kill_holder();
    restart_all();
    expect_end_at(ended + kHold);
}

TEST_F(AHold, OnALiveMemberSurvivesARestartOfAllAgents) {
    const Instant ended = cluster.now();
    cluster.offer(kHolder, database(ServiceState::Ended));
    restart_all();
    expect_end_at(ended + kHold);
}

TEST_F(AHold, EndsOnTheMemberItselfWhileItIsKeptOut) {
    cluster.offer(kHolder, database(ServiceState::Ready, 4000));
    cluster.run_for(1s);
    cluster.pause(kHolder);
    ASSERT_TRUE(cluster.expect_everywhere(kHolder, MemberState::Dead, 60s));
    const Instant ended = cluster.now();
    cluster.resume(kHolder);
    ASSERT_TRUE(cluster.run_until([&] { return cluster.status(kHolder).held_for > 0s; }, 2s, 20us));
    cluster.cut_egress(kHolder);

    expect_until(ended + 3s, true);
    cluster.run_for(4s);
    ASSERT_TRUE(cluster.engine(kHolder).is_held_back());
    EXPECT_EQ(dissenters(false), "");
}

TEST_F(AHold, CostsAMessageEveryTwoSecondsAndStartsNoSync) {
    const auto sent_in_a_minute = [this] {
        const EngineCounters before = cluster.engine(0).counters();
        cluster.run_for(60s);
        EXPECT_EQ(cluster.engine(0).counters().syncs, before.syncs);
        return cluster.engine(0).counters().sent - before.sent;
    };
    kill_holder();
    cluster.run_for(55s);
    const std::uint64_t while_held = sent_in_a_minute();
    cluster.run_for(10s);
    EXPECT_LE(while_held, sent_in_a_minute() + 40);
}

TEST_F(AHold, EndsOnASoleSurvivor) {
    for (Member member = 1; member < cluster.size(); ++member) {
        cluster.power_off(member);
    }
    ASSERT_TRUE(cluster.expect_everywhere(kHolder, MemberState::Dead, 120s));
    expect_end_at(cluster.now() + kHold);
}

}  // namespace
}  // namespace memberd::sim
