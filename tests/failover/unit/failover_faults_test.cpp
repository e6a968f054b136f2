// Faults that made two machines run a command at once, or none although all was well.
#include <chrono>
#include <csignal>
#include <optional>
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/unit/failover_cluster.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

bool writes(const Transaction& transaction, const std::string& state) {
    const auto lease = transaction.writes.find("slot/000");
    return lease != transaction.writes.end() && lease->second.starts_with(state);
}

class FailoverFault : public testing::Test {
  protected:
    // ash serves, and elm waits.
    void start(const SupervisorOptions& options = {}) {
        ash = &cluster.add("ash", options);
        cluster.pass(seconds(1));
        elm = &cluster.add("elm", options);
        cluster.pass(seconds(5));
        ASSERT_TRUE(ash->serves());
    }

    FailoverCluster cluster;
    FakeMachine* ash = nullptr;
    FakeMachine* elm = nullptr;
};

// The renewal and `free` both happen, but their answers are lost. So ash must not believe that it
// still has the lease, and start the command again.
TEST(FailoverFaults, WhoeverHasSentFreeHoldsNothing) {
    for (int late_ms = 0; late_ms < 500; late_ms += 50) {
        SCOPED_TRACE(late_ms);
        FailoverCluster cluster;
        FakeMachine& ash = cluster.add("ash");
        cluster.pass(seconds(1));
        FakeMachine& elm = cluster.add("elm");
        ash.agent.reset();
        elm.agent.reset();
        cluster.pass(seconds(5));
        bool has_renewed = false;
        ash.choose_fate = [&](const Transaction& transaction) -> FakeMachine::Fate {
            if (writes(transaction, "free")) {
                ash.is_deaf = true;
                return {milliseconds(1300), false, milliseconds(700)};
            }
            if (!writes(transaction, "held")) {
                return {std::nullopt, false, milliseconds(10)};
            }
            has_renewed = true;
            return {Duration::zero(), false, milliseconds(60)};
        };
        while (!has_renewed) {
            cluster.pass(milliseconds(10));
        }
        cluster.pass(milliseconds(late_ms));
        ash.command_ends(1 << 8);
        cluster.pass(seconds(20));
        EXPECT_TRUE(elm.serves());
    }
}

TEST_F(FailoverFault, AStandbyThatIsBeingStoppedTakesNothing) {
    SupervisorOptions hot;
    hot.is_hot = true;
    start(hot);
    const FakeMachine& oak = cluster.add("oak", hot);
    cluster.pass(seconds(1));
    elm->stops_when_asked = false;  // It takes long.
    elm->receives({SIGTERM, false});
    cluster.pass(milliseconds(100));
    ash->receives({SIGTERM, false});
    cluster.pass(seconds(1));
    EXPECT_TRUE(oak.serves());
    EXPECT_FALSE(elm->outcome());

    elm->command_ends(0);
    cluster.pass(milliseconds(100));
    EXPECT_TRUE(elm->outcome());
}

SupervisorOptions fencing() {
    SupervisorOptions result;
    result.lease.fences = true;
    return result;
}

TEST_F(FailoverFault, AMachineThatHasRestartedDoesNotFenceItself) {
    ash = &cluster.add("ash", fencing());
    cluster.pass(seconds(1));
    ASSERT_TRUE(ash->serves());

    ash->agent.reset();  // It may start later, and says nothing about that time.
    ash->start_again();
    cluster.pass(seconds(12));
    EXPECT_EQ(ash->fenced_member, "");
    EXPECT_TRUE(ash->serves());
}

TEST_F(FailoverFault, AMachineWhoseAgentAnswersIsNotFenced) {
    start(fencing());
    ash->is_frozen = true;  // Only memberctl. Its guard kills the command.
    cluster.pass(seconds(10));
    EXPECT_EQ(elm->fenced_member, "");
    EXPECT_TRUE(elm->serves());
}

// Two run for a moment, until the old one has no extension. The cluster allows that.
TEST_F(FailoverFault, APauseThatTheClockDoesNotShowEndsTheTurn) {
    start();
    ash->is_cut_off = true;
    cluster.pass(seconds(20));
    ASSERT_TRUE(ash->serves()) << "elm promises";
    ash->is_paused = true;
    cluster.pass(seconds(15));
    EXPECT_TRUE(elm->serves());
    ash->is_paused = false;
    cluster.pass(minutes(2));
    EXPECT_TRUE(elm->serves());
}

// The same, but elm's service was stopped before, so nobody asks elm's agent any more when oak has
// taken over. It forgets its grant after 10 s, or because it starts again.
TEST(FailoverFaults, AnAgentThatHasForgottenItsLeaveKeepsNoOldHolder) {
    for (const bool restarts : {false, true}) {
        SCOPED_TRACE(restarts);
        FailoverCluster cluster;
        FakeMachine& ash = cluster.add("ash");
        cluster.pass(seconds(1));
        FakeMachine& elm = cluster.add("elm");
        cluster.pass(seconds(5));
        ASSERT_TRUE(ash.serves());

        elm.receives({SIGTERM, false});
        ash.is_paused = true;
        cluster.pass(seconds(1));
        ASSERT_TRUE(elm.outcome());
        const FakeMachine& oak = cluster.add("oak");
        cluster.pass(seconds(restarts ? 10 : 25));
        ASSERT_TRUE(oak.serves());
        if (restarts) {
            elm.agent->restart(elm.now());
        }
        ash.is_cut_off = true;  // from the store, but not from the agents
        ash.is_paused = false;
        cluster.pass(minutes(2));
        EXPECT_FALSE(ash.serves());
        EXPECT_TRUE(oak.serves());
    }
}

// They share a store, but have no agents, which would refuse each other.
TEST(FailoverFaults, AMachineWithTheSameNameFreesNoStuckLease) {
    FailoverCluster cluster;
    FakeMachine& debian = cluster.add("debian");
    debian.agent.reset();
    cluster.pass(seconds(8));
    ASSERT_TRUE(debian.serves());
    FakeMachine& clone = cluster.add("debian");
    clone.agent.reset();
    cluster.pass(seconds(1));

    debian.can_be_killed = false;  // It waits for a dead disk.
    debian.receives({SIGTERM, false});
    cluster.pass(minutes(2));
    EXPECT_FALSE(clone.serves());
    debian.boot_again();
    cluster.pass(seconds(20));
    EXPECT_TRUE(debian.serves() || clone.serves());
}

// Each would cut off itself instead of the other one.
TEST(FailoverFaults, AMachineWithTheSameNameIsNotTakenForThisOne) {
    FailoverCluster cluster;
    SupervisorOptions options;
    options.lease.fences = true;
    FakeMachine& debian = cluster.add("debian", options);
    debian.agent.reset();
    cluster.pass(seconds(8));
    ASSERT_TRUE(debian.serves());
    FakeMachine& clone = cluster.add("debian", options);
    clone.agent.reset();
    cluster.pass(seconds(1));

    debian.is_cut_off = debian.is_frozen = true;  // Its guard ends the command.
    cluster.pass(minutes(1));
    EXPECT_FALSE(clone.serves());
    EXPECT_EQ(clone.fenced_member, "");
    EXPECT_THAT(clone.said, testing::Contains(testing::HasSubstr("Give this one another name")));

    debian.boot_again();  // It may take over from itself.
    debian.agent.reset();
    debian.is_cut_off = false;
    cluster.pass(seconds(20));
    EXPECT_TRUE(debian.serves());
}

// Its agent forgets its extensions. But its clock says that it granted nothing in between.
TEST_F(FailoverFault, AHolderNeedsNoStoreWhenAWitnessStartsAgain) {
    start();
    ash->is_cut_off = true;
    cluster.pass(seconds(20));
    elm->agent.reset();
    cluster.pass(seconds(2));
    elm->agent.emplace("elm", elm->now());
    cluster.pass(minutes(2));
    EXPECT_TRUE(ash->serves());
}

// As above, but elm's agent has just started when it grants, and elm stands still before it
// can tell its agent of its write.
TEST_F(FailoverFault, AnAgentThatHasExtendedNothingRemembersItsLeaveToo) {
    start();
    ash->is_cut_off = true;
    cluster.pass(seconds(10));
    ASSERT_TRUE(ash->serves()) << "elm promises";
    ash->is_paused = true;
    elm->agent->restart(cluster.now);
    elm->choose_fate = [this](const Transaction& transaction) -> FakeMachine::Fate {
        elm->is_frozen = elm->is_frozen || writes(transaction, "held");
        return {};
    };
    cluster.pass(seconds(8));
    ASSERT_TRUE(elm->is_frozen);
    ash->is_paused = false;
    cluster.pass(seconds(10));
    elm->choose_fate = nullptr;
    elm->is_frozen = false;
    cluster.pass(seconds(10));
    EXPECT_TRUE(elm->serves());
}

// Those who wait ask its agent all the time, while the holder knows only its last write.
TEST_F(FailoverFault, AnAgentThatWasFrozenExtensionsAgain) {
    start();
    cluster.pass(milliseconds(500));
    cluster.add("oak");
    cluster.pass(seconds(5));
    for (int i = 0; i < 10; ++i) {
        ash->agent->is_frozen = true;
        cluster.pass(seconds(6) + milliseconds(110));
        ash->agent->is_frozen = false;
        cluster.pass(seconds(3));
        EXPECT_EQ(parse_record(cluster.store.entries["slot/000"].value).witnesses,
                  "ash:id,elm:id,oak:id");
    }
}

// It can't go on without oak's extension, so elm's must end too.
TEST_F(FailoverFault, AHolderThatHadToStopKeepsNobodyFromTakingOver) {
    start();
    FakeMachine& oak = cluster.add("oak");
    cluster.pass(seconds(5));
    ash->is_cut_off = true;
    cluster.pass(seconds(10));
    ASSERT_TRUE(ash->serves());
    oak.is_frozen = oak.agent->is_frozen = true;
    cluster.pass(seconds(12));
    EXPECT_TRUE(elm->serves());
}

// As a job from cron does.
TEST_F(FailoverFault, AShortWaitIsEnoughIfAnEarlierProcessHasWaitedToo) {
    SupervisorOptions job;
    job.runs_once = true;
    job.wait = Duration::zero();
    job.lease.clock = "boot";
    start();
    FakeMachine& oak = cluster.add("oak", job);
    cluster.pass(seconds(3));
    EXPECT_TRUE(oak.outcome());

    ash->is_frozen = ash->agent->is_frozen = elm->is_frozen = true;
    for (const bool is_second : {false, true}) {
        cluster.pass(seconds(7));
        oak.start_again();
        cluster.pass(seconds(1));
        EXPECT_EQ(oak.serves(), is_second);
    }
}

// Replicas ask the active machine how far they are behind. It has just died.
TEST_F(FailoverFault, TheLastKnownPreferenceCountsWhenNobodyCanFindItOut) {
    SupervisorOptions replica;
    replica.lease.has_priority = true;
    start(replica);
    FakeMachine& oak = cluster.add("oak", replica);
    FakeMachine& broken = cluster.add("fir", replica);
    elm->lag = 5000;
    oak.lag = 3;
    broken.lag = 0;
    cluster.pass(seconds(3));
    broken.lag = std::nullopt;  // Since then, it may be far behind.
    cluster.pass(minutes(1));

    ash->is_frozen = ash->is_alone = true;
    elm->lag = oak.lag = std::nullopt;
    cluster.pass(seconds(8));
    EXPECT_TRUE(oak.serves());
}

// Takes 1 s.
TEST(SlowBucket, StartsTheCommandAndTakesOver) {
    for (const int takes_ms : {300, 1000, 1300, 1600, 2500}) {
        SCOPED_TRACE(takes_ms);
        FailoverCluster cluster(kS3Properties);
        FakeMachine& ash = cluster.add("ash");
        FakeMachine& elm = cluster.add("elm");
        for (FakeMachine* const machine : {&ash, &elm}) {
            machine->choose_fate = [takes_ms](const Transaction&) -> FakeMachine::Fate {
                return {milliseconds(takes_ms / 2), true, milliseconds(takes_ms)};
            };
        }
        cluster.pass(seconds(60));
        ASSERT_TRUE(ash.serves() || elm.serves());
        FakeMachine& active = ash.serves() ? ash : elm;
        active.is_frozen = active.agent->is_frozen = true;
        active.command_ends(SIGKILL);
        cluster.pass(seconds(20));
        EXPECT_TRUE(ash.serves() || elm.serves());
        cluster.pass(minutes(10));
        EXPECT_TRUE(ash.serves() || elm.serves());
    }
}

// Some storages look at the conditions of two writes first, and then do both. ash's second write
// comes late, when elm may take the lease. So neither knows of the other.
TEST(RacyBucket, ASecondWriteThatComesLateNeedsAThird) {
    FailoverCluster cluster(kS3Properties);
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(milliseconds(20));
    Transaction latest;
    latest.writes["slot/000"] = cluster.store.entries["slot/000"].value;
    ASSERT_TRUE(writes(latest, "held ash"));
    FakeMachine& elm = cluster.add("elm");
    const FakeMachine::Fate lost{std::nullopt, false, milliseconds(10)};
    std::optional<Transaction> taking;
    bool has_happened = false;
    elm.choose_fate = [&](const Transaction& transaction) {
        if (!taking && writes(transaction, "held")) {
            taking = transaction;
            taking->conditions.clear();
        }
        return taking && !has_happened ? lost : FakeMachine::Fate();
    };
    ash.choose_fate = [&](const Transaction& transaction) {
        if (taking && !has_happened && writes(transaction, "held")) {
            has_happened = true;
            cluster.write(milliseconds(20), *taking, nullptr);
        }
        return has_happened ? FakeMachine::Fate() : lost;
    };
    cluster.pass(seconds(20));
    EXPECT_TRUE(has_happened);
    EXPECT_TRUE(elm.serves());
}

}  // namespace
}  // namespace memberd::failover
