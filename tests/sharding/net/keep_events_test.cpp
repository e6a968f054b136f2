// Cluster::keep() with replicas in everyday events: stops, stale seeds, and machines that are gone.
#include <chrono>
#include <string>

#include <gtest/gtest.h>

#include "tests/sharding/net/simulated_stores.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

constexpr int kAll = Stores::kCounters;

bool is_listed(Stores& cluster, const std::string& name) {
    const auto instances = cluster.stores.at(name).cluster->service("kv").instances();
    return std::ranges::any_of(instances, [&](const auto& one) { return one.member() == name; });
}

bool ends_within(Stores& cluster, const std::string& name, std::chrono::seconds limit) {
    return cluster.world.run_until([&] { return !is_listed(cluster, name); }, limit);
}

bool has_problem(Stores& cluster, const std::string& name, const std::string& words) {
    return cluster.stores.at(name).me->problem().find(words) != std::string::npos;
}

// The members m0, m1 and so on are ephemeral. Only `seed` is permanent, and it has no store.
Cluster begin_beside_a_seed(Stores& cluster, int size) {
    Cluster seed = cluster.member("seed", "seed");
    cluster.tags = {{"memberd-ephemeral", "60"}};
    for (int i = 0; i < size; ++i) {
        cluster.add("m" + std::to_string(i), "seed");
    }
    EXPECT_TRUE(cluster.settle());
    EXPECT_EQ(cluster.count_all(), kAll);
    cluster.world.run_for(2s);
    return seed;
}

// A machine that was retired: its address drops all packets.
Cluster stale_seed(Stores& cluster, const std::string& name) {
    Cluster seed = cluster.member(name, name);
    cluster.world.freeze(name);
    return seed;
}

// Takes 2 s.
TEST(KeepStop, WaitsWhileThePeerFailsToFetch) {
    Stores cluster;
    cluster.begin(1);
    cluster.failing = {"m1"};
    cluster.add("m1");
    cluster.world.run_for(5s);

    cluster.stores["m0"].me->stop();
    ASSERT_FALSE(ends_within(cluster, "m0", 120s));

    cluster.failing.clear();
    ASSERT_TRUE(ends_within(cluster, "m0", 20s));
    cluster.stores.erase("m0");
    ASSERT_TRUE(cluster.settle());
    EXPECT_EQ(cluster.count_all(), kAll);
}

TEST(KeepStop, WaitsForAPeerThatHasNoWeight) {
    Stores cluster;
    cluster.begin(2);
    cluster.stores["m1"].me->set_weight(0);
    ASSERT_TRUE(cluster.settle());

    cluster.stores["m0"].me->stop();
    ASSERT_FALSE(ends_within(cluster, "m0", 60s));

    cluster.stores["m1"].me->stop();
    EXPECT_TRUE(ends_within(cluster, "m0", 2s));
}

TEST(KeepStop, EndsAtOnceIfAllInstancesStop) {
    for (const unsigned size : {1U, 2U, 3U}) {
        Stores cluster;
        cluster.begin(size);
        for (auto& [name, store] : cluster.stores) {
            store.me->stop();
        }
        for (const auto& [name, store] : cluster.stores) {
            EXPECT_TRUE(ends_within(cluster, name, 2s)) << name << " of " << size;
        }
    }
}

TEST(KeepStop, WaitsOnTheSideThatLacksTheVote) {
    Stores cluster;
    cluster.begin(2);
    cluster.crash("m0");
    cluster.stores["m1"].me->stop();
    ASSERT_FALSE(ends_within(cluster, "m1", 120s));

    cluster.stores["m1"].cluster->forget("m0");
    EXPECT_TRUE(ends_within(cluster, "m1", 2s));
}

TEST(KeepFounding, OneStaleSeedDelaysItByTenSeconds) {
    Stores cluster;
    const Cluster stale = stale_seed(cluster, "old");
    cluster.add("m0", "m0,old");
    cluster.add("m1", "m0,old");

    cluster.world.run_for(9s);
    EXPECT_EQ(cluster.count_all(), 0);
    cluster.world.run_for(3s);
    EXPECT_EQ(cluster.count_all(), kAll);
}

TEST(KeepFounding, TwoStaleSeedsMustBeForgotten) {
    Stores cluster;
    const Cluster first = stale_seed(cluster, "old");
    const Cluster second = stale_seed(cluster, "older");
    cluster.add("m0", "m0,old,older");
    cluster.add("m1", "m0,old,older");
    cluster.world.run_for(60s);
    EXPECT_EQ(cluster.count_all(), 0);
    EXPECT_TRUE(has_problem(cluster, "m0", "2 seeds are silent"));

    cluster.stores["m0"].cluster->forget("old");
    EXPECT_TRUE(cluster.settle(5s));
}

TEST(KeepFounding, AMemberThatHasMetNobodyWaitsForItsOnlySilentSeed) {
    Stores cluster;
    const Cluster stale = stale_seed(cluster, "old");
    cluster.add("m0", "old");
    cluster.world.run_for(60s);
    EXPECT_EQ(cluster.count_all(), 0);
}

TEST(KeepFounding, TheOnlySeedWaitsForMembersThatDialIt) {
    Stores cluster;
    cluster.add("m0");
    cluster.world.run_for(9s);
    EXPECT_EQ(cluster.count_all(), 0);
    cluster.world.run_for(3s);
    EXPECT_EQ(cluster.count_all(), kAll);
}

// Takes 2 s.
TEST(KeepGone, MachinesDieOneByOneAndTheLastTwoFoundTheServiceAnew) {
    Stores cluster;
    cluster.begin(5);
    for (const char* const name : {"m4", "m3", "m2"}) {
        cluster.crash(name);
        ASSERT_TRUE(cluster.settle());
        EXPECT_EQ(cluster.count_all(), kAll);
        cluster.world.run_for(2s);
    }

    for (auto& [name, store] : cluster.stores) {
        store.me->stop();
    }
    ASSERT_TRUE(ends_within(cluster, "m0", 2s)) << "it waits for a machine that is outlived";
    const auto nothing = [](const Keys& /*keys*/) {};
    const Keeping anew = cluster.stores["m0"].cluster->keep(
        "kv", 7000, {.take = nothing, .forget = nothing, .copies = 2});
    EXPECT_TRUE(cluster.world.run_until([&] { return anew.is_settled(); }, 5s));
}

// Takes 2 s.
TEST(KeepGone, AnOutlivedReplicaYieldsToAYoungerHistory) {
    Stores cluster;
    cluster.begin(3);
    cluster.split("aab");
    cluster.world.run_for(30s);
    cluster.stores.erase("m1");
    cluster.world.run_for(2s);
    cluster.stores.erase("m0");
    cluster.owed.clear();
    cluster.sides.clear();
    cluster.add("n0", "n0");
    cluster.world.run_for(15s);
    for (int i = 0; i < 3; ++i) {
        ASSERT_EQ(cluster.count_on("n0"), kAll);
    }

    const Cluster bridge = cluster.member("bridge", "n0,m2");
    cluster.world.run_for(30s);
    cluster.stores["m2"].cluster->forget("m0");
    cluster.stores["m2"].cluster->forget("m1");
    cluster.world.run_for(60s);

    EXPECT_EQ(cluster.count_on("m2"), 0);
    EXPECT_EQ(cluster.count_on("n0"), kAll);
    EXPECT_TRUE(has_problem(cluster, "m2", "founded twice"));
}

// Takes 2 s.
TEST(KeepGone, KeysOfTwoEphemeralMachinesStartEmptyAtTheirExpiry) {
    Stores cluster;
    const Cluster seed = begin_beside_a_seed(cluster, 5);
    cluster.crash("m3");
    cluster.crash("m4");

    cluster.world.run_for(55s);
    EXPECT_LT(cluster.count_all(), kAll);
    cluster.world.run_for(15s);
    EXPECT_EQ(cluster.count_all(), kAll);
}

// Takes 2 s.
TEST(KeepGone, AnExpiryChangesNoVoteAndTheLoserServesNoKey) {
    Stores cluster;
    const Cluster seed = begin_beside_a_seed(cluster, 5);
    for (const char* const name : {"m2", "m3", "m4"}) {
        cluster.crash(name);
    }

    cluster.world.run_for(120s);

    EXPECT_EQ(cluster.count_all(), 0);
    EXPECT_TRUE(has_problem(cluster, "m0", "for m2, m3, m4"));
}

// Takes 2 s.
TEST(KeepGone, NoMemberExpiresOnTheSideWithoutThePermanentMembers) {
    Stores cluster;
    const Cluster seed = begin_beside_a_seed(cluster, 5);
    cluster.split("aaabb");
    for (const char* const name : {"m0", "m1", "m2"}) {
        cluster.world.cut("seed", name);
    }

    cluster.world.run_for(180s);
    EXPECT_LT(cluster.count_all(), kAll);

    cluster.split("");
    ASSERT_TRUE(cluster.settle(120s));
    EXPECT_EQ(cluster.count_all(), kAll);
}

}  // namespace
}  // namespace memberd::tests
