// With a driver, the supervisor fences by the address, repairs standbys, and kills nothing.
#include <set>
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/unit/failover_cluster.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;
using testing::Contains;
using testing::ElementsAre;

SupervisorOptions driver_options() {
    SupervisorOptions result;
    result.is_hot = result.has_driver = result.lease.has_priority = true;
    result.lease.standbys.takeover = StandbyRules::Takeover::InSync;
    return result;
}

// ash serves. Its standbys are elm and oak, and oak is preferred.
class DriverFailover : public testing::Test {
  protected:
    DriverFailover() {
        elm_.lag = 2;
        oak_.lag = 1;
        cluster_.pass(seconds(12));
        EXPECT_TRUE(ash_.serves());
        ash_.hooks.clear();
        elm_.hooks.clear();
    }

    void move_to(const std::string& request) {
        cluster_.store.write("move", "asked " + request);
        cluster_.pass(seconds(4));
    }

    [[nodiscard]] std::set<std::string> in_sync() const {
        return in_sync_set(cluster_.store.entries, lease_key(0)).value_or(InSyncSet()).members;
    }

    FailoverCluster cluster_;
    FakeMachine& ash_ = cluster_.add("ash", driver_options());
    FakeMachine& elm_ = (cluster_.pass(seconds(3)), cluster_.add("elm", driver_options()));
    FakeMachine& oak_ = cluster_.add("oak", driver_options());
};

TEST_F(DriverFailover, AFrozenHolderLosesItsAddressAndIsDemotedWithoutAKill) {
    ash_.is_frozen = true;
    cluster_.pass(seconds(10));
    EXPECT_TRUE(oak_.serves());

    ash_.is_frozen = false;
    cluster_.pass(seconds(5));
    EXPECT_THAT(ash_.hooks, ElementsAre("demote "));
    EXPECT_EQ(ash_.kill_count + ash_.stop_count, 0);
    EXPECT_THAT(in_sync(), Contains("ash"));
}

TEST_F(DriverFailover, APrimaryThatCanNotBeDemotedStopsInOrderOnceASuccessorServes) {
    ash_.demotion_fails = true;
    oak_.promotion_takes = seconds(10);
    move_to("oak slot/000");
    EXPECT_FALSE(ash_.has_address);
    EXPECT_EQ(ash_.stop_count, 0) << "The successor may still fetch writes from it.";

    cluster_.pass(minutes(2));
    EXPECT_TRUE(oak_.serves());
    EXPECT_EQ(ash_.stop_count, 1);
    EXPECT_EQ(ash_.kill_count, 0);
    EXPECT_TRUE(ash_.runs_program());
}

TEST_F(DriverFailover, AnAddressThatCanNotBeRemovedCausesAKill) {
    ash_.can_drop_address = false;
    cluster_.store.write("off", "by root");
    cluster_.pass(seconds(1));
    EXPECT_EQ(ash_.kill_count, 1);
}

TEST_F(DriverFailover, RefusedPromotionsEndNoProgramAndNoSupervisor) {
    elm_.promotion_fails = oak_.promotion_fails = true;
    ash_.power_off();
    cluster_.pass(minutes(5));
    for (const FakeMachine* const machine : {&elm_, &oak_}) {
        EXPECT_EQ(machine->kill_count + machine->stop_count, 0);
        EXPECT_FALSE(machine->outcome());
    }

    elm_.promotion_fails = false;
    cluster_.pass(seconds(15));
    EXPECT_TRUE(elm_.serves());
}

TEST_F(DriverFailover, APromotionThatHangsIsKilledAlone) {
    oak_.promotion_takes = minutes(60);
    move_to("oak slot/000");
    cluster_.pass(seconds(40));
    EXPECT_FALSE(oak_.has_address);
    EXPECT_EQ(oak_.kill_count, 0);
    EXPECT_TRUE(ash_.serves() || elm_.serves());
}

TEST_F(DriverFailover, AStopOfTheUnitDrainsToTheStandbysInTheOrderOfPreference) {
    ash_.lagging = {"oak"};
    ash_.unit_begins_to_stop();
    cluster_.pass(seconds(3));
    EXPECT_THAT(ash_.hooks, ElementsAre("prepare MEMBERD_SUCCESSOR=oak",
                                        "prepare MEMBERD_SUCCESSOR=elm", "demote MEMBERD_ENDED=1"));
    EXPECT_TRUE(elm_.serves());
}

TEST_F(DriverFailover, NoStandbyTakesOverAfterAStopWhoseLastWritesNoneHasConfirmed) {
    ash_.lagging = {"oak", "elm"};
    ash_.unit_begins_to_stop();
    cluster_.pass(seconds(10));
    EXPECT_FALSE(ash_.has_address);
    EXPECT_FALSE(elm_.serves() || oak_.serves());
    EXPECT_THAT(in_sync(), ElementsAre());
}

TEST_F(DriverFailover, AnUnhealthyHolderTriesADrainAndYieldsEvenIfThatFails) {
    ash_.lagging = {"oak", "elm"};
    ash_.is_healthy = false;
    ash_.failure = "it refuses writes";
    cluster_.pass(seconds(3));
    EXPECT_THAT(ash_.hooks, ElementsAre("prepare MEMBERD_SUCCESSOR=oak", "demote "));
    EXPECT_TRUE(oak_.serves());
}

// Takes 1 s.
TEST_F(DriverFailover, AnUnfitStandbyIsDemotedAgainWithABackoffOnlyBesideAHealthyPrimary) {
    elm_.unfit = "it is no replica";
    cluster_.pass(seconds(2));
    EXPECT_EQ(elm_.hooks.size(), 0U);
    cluster_.pass(seconds(48));
    EXPECT_EQ(elm_.hooks.size(), 4U) << "after 3, 9, 21 and 45 s";

    ash_.is_healthy = false;
    cluster_.pass(minutes(5));
    EXPECT_EQ(elm_.hooks.size(), 4U);
}

TEST_F(DriverFailover, AConfirmationOfAnEarlierTermRevivesNoStaleStandby) {
    move_to("elm slot/000");
    move_to("oak slot/000");
    elm_.unfit = "its link is down";
    cluster_.pass(seconds(10));
    ASSERT_THAT(in_sync(), ElementsAre("ash"));

    ash_.promotion_fails = true;
    ash_.promotion_takes = seconds(5);
    move_to("ash slot/000");
    EXPECT_THAT(in_sync(), ElementsAre("oak"));
}

TEST_F(DriverFailover, ForceHoldsForOnePromotion) {
    move_to("elm slot/000 force");
    ASSERT_THAT(elm_.hooks, ElementsAre("promote MEMBERD_FORCED=1"));
    ash_.is_cut_off = elm_.is_cut_off = oak_.is_cut_off = true;
    cluster_.pass(seconds(10));

    elm_.unit_restarts();
    cluster_.pass(seconds(5));
    EXPECT_EQ(elm_.hooks.back(), "promote MEMBERD_TAKEOVER=1");
}

TEST_F(DriverFailover, AFormerHolderThatWasSilentDuringFailedPromotionsTakesOverAgain) {
    oak_.promotion_takes = elm_.promotion_takes = seconds(20);
    oak_.promotion_fails = elm_.promotion_fails = true;
    ash_.is_frozen = true;
    cluster_.pass(seconds(60));

    ash_.lag = 0;
    ash_.unfit = "it has no primary";
    ash_.is_frozen = false;
    cluster_.pass(seconds(30));
    EXPECT_TRUE(ash_.serves());
}

TEST_F(DriverFailover, ASwitchedOffStandbyReportsItsEndOnlyWhenItsProgramHasEnded) {
    elm_.stops_when_asked = false;
    cluster_.store.write("off", "by root");
    cluster_.pass(seconds(10));
    ASSERT_EQ(elm_.stop_count, 1);
    EXPECT_EQ(fitness_in(cluster_.store.entries, "elm"), Fitness::Unfit);

    elm_.command_ends(0);
    cluster_.pass(seconds(1));
    EXPECT_EQ(fitness_in(cluster_.store.entries, "elm"), Fitness::Ended);
}

TEST_F(DriverFailover, AMachineThatNeedsForceIsPromotedOnlyByForce) {
    SupervisorOptions options = driver_options();
    options.lease.standbys.needs_force = true;
    FakeMachine& fir = cluster_.add("fir", options);
    cluster_.pass(seconds(5));
    move_to("fir slot/000");
    EXPECT_TRUE(ash_.serves());
    EXPECT_THAT(in_sync(), ElementsAre("elm", "oak"));

    move_to("fir slot/000 force");
    ASSERT_TRUE(fir.serves());
    for (FakeMachine* const other : {&ash_, &elm_, &oak_}) {
        other->power_off();
    }
    cluster_.pass(seconds(10));
    fir.unit_restarts();
    cluster_.pass(seconds(30));
    EXPECT_FALSE(fir.serves()) << "not even as the last holder";
}

TEST_F(DriverFailover, AReservedLeaseGoesToNoOtherMachine) {
    cluster_.store.write("off", "by root");
    cluster_.pass(seconds(5));
    Transaction choice;
    reserve_lease(lease_key(0), "elm", choice);
    choice.removed = {"off"};
    elm_.start_fails = true;
    cluster_.write(Duration::zero(), choice, nullptr);
    cluster_.pass(seconds(14));
    EXPECT_FALSE(ash_.serves() || oak_.serves());

    elm_.start_fails = false;
    cluster_.pass(seconds(20));
    EXPECT_TRUE(elm_.serves());
}

TEST(HotUnit, ASlowPromotionByHooksDropsTheMachinesThatAreDown) {
    SupervisorOptions options = driver_options();
    options.has_driver = false;
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", options);
    cluster.pass(seconds(3));
    FakeMachine& elm = cluster.add("elm", options);
    FakeMachine& oak = cluster.add("oak", options);
    elm.lag = 2;
    oak.lag = 1;
    cluster.pass(seconds(12));

    oak.promotion_takes = seconds(25);
    elm.unfit = "it has no primary";
    ash.power_off();
    cluster.pass(seconds(9));
    EXPECT_THAT(in_sync_set(cluster.store.entries, lease_key(0))->members,
                ElementsAre("ash", "elm"));
    cluster.pass(seconds(6));
    EXPECT_THAT(in_sync_set(cluster.store.entries, lease_key(0))->members, ElementsAre("elm"));
}

TEST(HotUnit, AnOrderedRestartIsNoFailure) {
    FailoverCluster cluster;
    SupervisorOptions options;
    options.is_hot = true;
    FakeMachine& ash = cluster.add("ash", options);
    for (int i = 0; i < 7; ++i) {
        cluster.pass(seconds(2));
        ASSERT_TRUE(ash.serves()) << i;
        ash.unit_begins_to_stop();
        cluster.pass(milliseconds(300));
        ash.unit_restarts();
    }
}

}  // namespace
}  // namespace memberd::failover
