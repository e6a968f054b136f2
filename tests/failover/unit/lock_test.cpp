// `memberctl lock`: its exit code, its wait for a new name, and the cluster to which a name
// belongs.
#include <csignal>

#include <gtest/gtest.h>

#include "membership/addons/failover/store/store_address.hpp"
#include "membership/addons/leases/rules/store_age.hpp"
#include "tests/support/unit/failover_cluster.hpp"

namespace memberd::failover {
namespace {

using namespace std::chrono_literals;

SupervisorOptions lock_of(const std::string& cluster = "") {
    SupervisorOptions result;
    result.runs_once = result.lease.is_lock = true;
    result.lease.cluster = cluster;
    return result;
}

TEST(Lock, ExitsWith125IfItsLeaseIsLostThoughTheCommandEndsTidily) {
    for (const bool is_signalled : {false, true}) {
        FailoverCluster cluster;
        FakeMachine& ash = cluster.add("ash", lock_of());
        ash.stops_when_asked = false;
        cluster.pass(7s);
        ASSERT_TRUE(ash.serves());

        ash.is_cut_off = ash.is_alone = true;
        while (ash.stop_count == 0) {
            cluster.pass(10ms);
        }
        if (is_signalled) {
            ash.receives({SIGTERM});
        }
        ash.command_ends(0);
        cluster.pass(5s);

        ASSERT_TRUE(ash.outcome());
        EXPECT_FALSE(ash.outcome()->status);
        EXPECT_EQ(ash.outcome()->exit_code, 125);
    }
}

TEST(Lock, AHotStandbyOfAnotherClusterOnlyWaitsUntilTheNameIsReassigned) {
    FailoverCluster cluster;
    cluster.store.write("cluster", "staging");
    SupervisorOptions standby;
    standby.is_hot = standby.lease.awaits_own_name = true;
    standby.lease.cluster = "prod";
    const std::size_t key_count = cluster.store.entries.size();
    const FakeMachine& ash = cluster.add("ash", standby);
    cluster.pass(20s);
    EXPECT_TRUE(ash.runs_program() && !ash.serves() && !ash.outcome());
    EXPECT_EQ(cluster.store.entries.size(), key_count);

    cluster.store.write("cluster", "prod");
    cluster.pass(20s);
    EXPECT_TRUE(ash.serves());
}

// A candidate alone with a store that tells its age.
class NewLock : public testing::Test {
  protected:
    // Returns whether the candidate holds the lease by then.
    bool acquires_within(Duration time, const LeaseMachineOptions& options) {
        if (!lease) {
            lease.emplace(options);
            lease->set_wanted(true);
        }
        for (const Instant end = now + time; now < end && !lease->is_held(); now += 10ms) {
            if (const auto transaction = lease->next_transaction(now)) {
                StoreReply reply = store.run(*transaction);
                reply.age = transaction->asks_for_age ? std::optional(now - began) : std::nullopt;
                lease->on_store_reply(now, reply);
            }
            for (const Question& question : lease->questions(now)) {
                if (grants) {
                    lease->on_answer(now, {question.number, "ash", "1", *grants, false, {}});
                }
            }
        }
        return lease->is_held();
    }

    Instant now{1000s};
    Instant began = now - 10min;  // the store's countdown
    MemoryStore store;
    std::optional<LeaseMachine> lease;
    std::optional<bool> grants = true;  // Nothing: the agent is silent.
    LeaseMachineOptions lock{.member = "ash", .run = "run", .is_lock = true};
};

TEST_F(NewLock, TakesNoStoreForOlderThanItIs) {
    for (Duration age = 0ms; age < 10s; age += 100ms) {
        const auto remaining = std::chrono::floor<std::chrono::seconds>(100s - age);

        EXPECT_LE(age_of_countdown(100s, remaining), age);
        EXPECT_GE(age_of_countdown(100s, remaining), age - 1s);
    }
}

TEST_F(NewLock, IsAcquiredAtOnce) {
    EXPECT_TRUE(acquires_within(100ms, lock));
}

TEST_F(NewLock, WaitsUntilAYoungStoreIsOneLeasePeriodOld) {
    began = now - 3s;
    EXPECT_FALSE(acquires_within(2400ms, lock));
    EXPECT_TRUE(acquires_within(300ms, lock));
}

TEST_F(NewLock, WaitsWhileItsAgentRefuses) {
    grants = false;
    EXPECT_FALSE(acquires_within(20s, lock));
    grants = true;
    EXPECT_TRUE(acquires_within(2s, lock));
}

TEST_F(NewLock, WaitsOneLeasePeriodIfItsAgentIsSilent) {
    grants.reset();
    EXPECT_FALSE(acquires_within(5400ms, lock));
    EXPECT_TRUE(acquires_within(300ms, lock));
}

TEST_F(NewLock, WaitsIfItHasSeenTheRecordThatWasDeleted) {
    store.write("count", "1");
    store.write("slot/000", "held elm other 7 7 -");
    EXPECT_FALSE(acquires_within(500ms, lock));
    store.entries.clear();
    EXPECT_FALSE(acquires_within(5400ms, lock));
    EXPECT_TRUE(acquires_within(2s, lock));
}

TEST_F(NewLock, AServiceStillWaits) {
    lock.is_lock = false;
    EXPECT_FALSE(acquires_within(5400ms, lock));
}

TEST(Lock, ThePrefixSurvivesTheTextOfAnAddress) {
    const auto reread = [](const std::string& text) {
        return *parse_store_address(to_text(*parse_store_address(text)));
    };
    EXPECT_FALSE(reread("etcd://a:1").names_prefix);
    EXPECT_TRUE(reread("etcd://a:1?prefix=memberd/failover").names_prefix);
    EXPECT_EQ(reread("etcd://a:1?prefix=staging").prefix, "staging/");
    EXPECT_EQ(reread("s3://bucket/office?prefix=staging/").bucket->prefix(), "office/staging/");
    EXPECT_EQ(reread("s3://bucket/office?prefix=/").bucket->prefix(), "office/");
    EXPECT_TRUE(reread("s3://bucket?prefix=/").names_prefix);
    EXPECT_FALSE(parse_store_address("etcd://a:1?prefix=memberd"));
}

}  // namespace
}  // namespace memberd::failover
