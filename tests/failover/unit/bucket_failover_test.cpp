// Two machines and a bucket: they take over from each other, and rarely ask the bucket.
#include <chrono>
#include <string>

#include <gtest/gtest.h>

#include "tests/support/unit/failover_cluster.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

class BucketFailover : public testing::Test {
  protected:
    BucketFailover() { cluster.pass(minutes(1)); }

    // How long nobody serves from now on.
    Duration gap() {
        const Instant begin = cluster.now;
        while (!ash.serves() && !elm.serves() && cluster.now < begin + minutes(10)) {
            cluster.pass(milliseconds(10));
        }
        return cluster.now - begin;
    }

    // The one that doesn't serve.
    FakeMachine& standby() { return ash.serves() ? elm : ash; }

    FakeMachine& active() { return ash.serves() ? ash : elm; }

    static void turn_off(FakeMachine& machine) {
        machine.is_frozen = true;
        machine.agent->is_frozen = true;
        machine.command_ends(9);
    }

    FailoverCluster cluster{kS3Properties};
    FakeMachine& ash = cluster.add("ash");
    FakeMachine& elm = cluster.add("elm");
};

// Takes 1 s.
TEST_F(BucketFailover, NeedsFewRequestsWhileBothAreWell) {
    const int before = cluster.request_count;
    cluster.pass(minutes(20));
    EXPECT_TRUE(ash.serves() || elm.serves());
    EXPECT_LT(24 * 3 * (cluster.request_count - before), 4000) << "a day";
}

TEST_F(BucketFailover, TakesOverWithinSevenSecondsFromAMachineThatIsOff) {
    turn_off(active());
    EXPECT_LT(gap(), seconds(7));
    cluster.pass(minutes(10));
    EXPECT_TRUE(active().serves()) << "it goes on alone";
}

TEST_F(BucketFailover, TakesOverWithinASecondFromACommandThatFailed) {
    active().command_ends(256);
    EXPECT_LT(gap(), seconds(1));
}

TEST(BucketStandby, TakesOverThoughItHasJustCome) {
    FailoverCluster cluster{kS3Properties};
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(minutes(2));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(3));
    ASSERT_TRUE(ash.serves());

    ash.is_frozen = ash.agent->is_frozen = true;
    ash.command_ends(9);
    cluster.pass(seconds(7));
    EXPECT_TRUE(elm.serves());
}

// Each command fails twice: the second time when its machine may not know yet who waits.
TEST_F(BucketFailover, StartsAFailedCommandAgainThoughTheBucketLosesRequestsAndAnswers) {
    for (int i = 0; i < 24; ++i) {
        SCOPED_TRACE(i);
        ash.loses = elm.loses = 0.3;
        active().command_ends(256);
        cluster.pass(milliseconds(10));
        ASSERT_LT(gap(), seconds(30));
        ash.loses = elm.loses = 0;
        // Whoever fails too often in a row gives up.
        cluster.pass(i % 2 == 0 ? seconds(1) : seconds(61));
    }
}

TEST_F(BucketFailover, TakesOverWithinASecondFromASupervisorThatIsToldToEnd) {
    active().receives({15, false});
    cluster.pass(milliseconds(50));
    EXPECT_LT(gap(), seconds(1));
}

// Takes 1 s.
TEST_F(BucketFailover, StopsNothingWhileTheBucketIsAway) {
    FakeMachine& before = active();
    ash.is_cut_off = elm.is_cut_off = true;
    for (int i = 0; i < 60; ++i) {
        cluster.pass(minutes(1));
        ASSERT_TRUE(before.serves());
    }
    before.command_ends(256);
    EXPECT_LT(gap(), seconds(5)) << "it starts again where it was";
    EXPECT_TRUE(before.serves());
    ash.is_cut_off = elm.is_cut_off = false;
    cluster.pass(minutes(2));
    EXPECT_TRUE(before.serves());
}

TEST_F(BucketFailover, GoesOnWhenTheStandbyIsOffAndNeedsItsOwnAgentAndTheBucketFromThenOn) {
    FakeMachine& before = active();
    turn_off(standby());
    cluster.pass(minutes(10));
    EXPECT_TRUE(before.serves());

    before.is_cut_off = true;
    cluster.pass(minutes(3));
    EXPECT_TRUE(before.serves());
    cluster.pass(minutes(2));
    EXPECT_FALSE(before.serves()) << "others may take the slot soon, without leave";
}

TEST_F(BucketFailover, IsTakenFromALoneHolderThatDiedAfterSomeMinutes) {
    turn_off(standby());
    cluster.pass(minutes(1));
    turn_off(active());
    FakeMachine& oak = cluster.add("oak");
    cluster.pass(minutes(4));
    EXPECT_FALSE(oak.serves());
    cluster.pass(minutes(1));
    EXPECT_TRUE(oak.serves());
}

// Some storages look at the condition of a write first, and write later. Then two may take the
// lease at the same moment, and both hear that it has worked.
TEST(BucketLease, IsHeldOnlyAfterASecondWrite) {
    MemoryStore store;
    store.write("count", "1");
    store.write("slot/000", "free x");
    Instant now{seconds(1000)};
    const StoreReply free = store.run({});
    const auto options = [](const std::string& name) {
        LeaseMachineOptions result{name, "run-" + name, 1};
        result.store = kS3Properties;
        return result;
    };
    LeaseMachine ash(options("ash"));
    LeaseMachine elm(options("elm"));
    for (LeaseMachine* const lease : {&ash, &elm}) {
        lease->set_wanted(true);
        ASSERT_TRUE(lease->next_transaction(now));
        lease->on_store_reply(now, free);
        const auto take = lease->next_transaction(now);
        ASSERT_TRUE(take);
        store.write("slot/000", take->writes.at("slot/000"));
        lease->on_store_reply(now, store.run({}));
        EXPECT_EQ(lease->ttl_start(now), Instant()) << "nothing may run yet";
    }
    EXPECT_FALSE(ash.next_transaction(now + milliseconds(250)));

    now += milliseconds(300);
    for (LeaseMachine* const lease : {&ash, &elm}) {
        const auto again = lease->next_transaction(now);
        ASSERT_TRUE(again);
        lease->on_store_reply(now, store.run(*again));
    }
    EXPECT_FALSE(ash.is_held());
    EXPECT_EQ(elm.ttl_start(now + seconds(200)), now + seconds(200));
}

// An old holder may still run, with an extension by this machine's agent.
TEST(BucketLease, WhoseObjectWasDeletedNeedsTheGrantOfTheOwnAgent) {
    MemoryStore store;
    Instant now{seconds(1000)};
    LeaseMachineOptions options{"ash", "run-a", 1};
    options.store = kS3Properties;
    LeaseMachine ash(options);
    ash.set_wanted(true);
    const auto pass = [&](Duration time, bool is_yes) {
        for (const Instant end = now + time; now < end; now += milliseconds(100)) {
            while (const auto transaction = ash.next_transaction(now)) {
                ash.on_store_reply(now, store.run(*transaction));
            }
            for (const Question& question : ash.questions(now)) {
                ash.on_answer(now, {question.number, "ash", "1", is_yes, false, {}});
            }
        }
    };
    pass(seconds(60), false);
    EXPECT_FALSE(ash.is_held());
    pass(seconds(2), true);
    EXPECT_TRUE(ash.is_held());
}

}  // namespace
}  // namespace memberd::failover
