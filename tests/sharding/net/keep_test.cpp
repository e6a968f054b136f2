// Programs that keep state by key, and hand it over: Cluster::keep() in a simulated cluster.
#include <algorithm>
#include <iterator>
#include <map>
#include <random>
#include <string>
#include <tuple>

#include <gtest/gtest.h>

#include "membership/world.hpp"
#include "tests/sharding/net/simulated_stores.hpp"
#include "tests/support/rounds.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

// The long form: KEEP_FAULTS=50 KEEP_KEYS=5000.
const int kKeys = static_cast<int>(number_from("KEEP_KEYS", 500));
const int kFaults = static_cast<int>(number_from("KEEP_FAULTS", 15));
// The long form: KEEP_SCHEDULES=40.
const auto kSchedules = static_cast<unsigned>(number_from("KEEP_SCHEDULES", 3));
const auto kFirstSchedule = static_cast<unsigned>(number_from("KEEP_FIRST_SCHEDULE", 0));

// Takes 2 s.
TEST(Keep, ANewcomerGetsItsKeysAtOnceAlsoWhenOthersHaveJustCome) {
    Stores cluster;
    for (int i = 0; i < 8; ++i) {
        cluster.add("m" + std::to_string(i));
    }
    ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 60s));
    for (int i = 8; i < 12; ++i) {
        cluster.add("m" + std::to_string(i));
        EXPECT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 600ms)) << i;
    }
}

TEST(Keep, NoAcknowledgedWriteIsLostWhenInstancesComeStopAndDie) {
    Stores cluster;
    for (int i = 0; i < 4; ++i) {
        cluster.add("m" + std::to_string(i));
    }
    ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 60s));
    std::map<std::string, int> acknowledged;
    const auto write_all = [&](int value) {
        for (int i = 0; i < kKeys; ++i) {
            const std::string key = "key-" + std::to_string(i);
            if (cluster.write(key, value)) {
                acknowledged[key] = value;
            }
        }
    };
    write_all(1);
    ASSERT_EQ(acknowledged.size(), static_cast<std::size_t>(kKeys));
    std::mt19937 chance(1);
    for (int fault = 0; fault < kFaults; ++fault) {
        const int what = cluster.stores.size() < 4   ? 0
                         : cluster.stores.size() > 6 ? 1
                                                     : static_cast<int>(chance() % 3);
        const auto victim =
            std::next(cluster.stores.begin(), static_cast<int>(chance() % cluster.stores.size()));
        const std::string name = victim->first;
        if (what == 0) {
            cluster.add("m" + std::to_string(fault + 4));
        } else if (what == 1) {
            victim->second.me->stop();
            ASSERT_TRUE(cluster.world.run_until(
                [&] {
                    return victim->second.cluster->service("kv").instances().size() <
                           cluster.stores.size();
                },
                60s))
                << name << " doesn't stop";
            cluster.stores.erase(victim);
        } else {
            cluster.world.kill(name);
            cluster.stores.erase(victim);
        }
        cluster.world.run_for(std::chrono::milliseconds(chance() % 50));
        write_all(fault + 2);
        ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 60s))
            << "fault " << fault << ": " << what << ' ' << name;
        for (const auto& [key, value] : acknowledged) {
            ASSERT_EQ(cluster.copies(key, value), 2)
                << key << " after fault " << fault << ": " << what << ' ' << name;
        }
    }
}

TEST(Keep, WhoWasCutOffTakesTheChangesOfOthersAndForgetsTheRest) {
    Stores cluster;
    for (int i = 0; i < 5; ++i) {
        cluster.add("m" + std::to_string(i));
    }
    ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 60s));
    const auto write_all = [&](int value) {
        bool are_written = true;
        for (int i = 0; i < 100; ++i) {
            are_written = cluster.write("key-" + std::to_string(i), value) && are_written;
        }
        return are_written;
    };
    ASSERT_TRUE(write_all(1));
    // The others hold m4 dead only if it is away for long. If not, some miss that it has another
    // weight, and hear it later.
    int value = 2;
    for (const auto length : {10s, 1s}) {
        for (int i = 0; i < 4; ++i) {
            cluster.world.cut("m4", "m" + std::to_string(i));
        }
        cluster.world.run_for(length);
        EXPECT_TRUE(write_all(value)) << "the others don't go on";
        cluster.stores["m4"].me->set_weight(1.0 / value);
        cluster.world.run_for(1s);
        cluster.world.heal();
        ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 60s));
        for (int i = 0; i < 100; ++i) {
            const std::string key = "key-" + std::to_string(i);
            EXPECT_EQ(cluster.copies(key, value), 2) << key << " after " << length.count() << " s";
            EXPECT_EQ(cluster.copies(key, 0), 2) << key << " is where nobody needs it";
        }
        ++value;
    }
}

TEST(Keep, RefusesOneCopyUnlessTheProgramAcceptsTheLoss) {
    World world;
    Cluster cluster = join({.name = "m0", .world = &world});
    const auto nothing = [](const Keys& /*keys*/) {};

    EXPECT_THROW(std::ignore = cluster.keep("a", 0, {.give = nothing}), ClusterError);
    EXPECT_THROW(std::ignore = cluster.keep("a", 0, {.take = nothing}), ClusterError);
    EXPECT_THROW(std::ignore = cluster.keep("a", 0, {.give = nothing, .copies = 2}), ClusterError);
    const Keeping cache = cluster.keep("b", 0, {.forget = nothing});
    const Keeping risky = cluster.keep("c", 0, {.give = nothing, .may_lose_writes = true});
}

TEST(Keep, TheLargerSideWaitsWhileAllCopiesOfAKeyAreSilent) {
    Stores cluster;
    cluster.begin(5);

    cluster.split("aaabb");
    cluster.world.run_for(90s);
    const int served = cluster.count_all();
    EXPECT_GT(served, 0) << "keys that needn't move are refused";
    EXPECT_LT(served, Stores::kCounters);
    EXPECT_NE(cluster.stores["m0"].me->problem().find("cluster.forget() for m3, m4"),
              std::string::npos);

    cluster.split("");
    ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 60s));
    EXPECT_EQ(cluster.count_all(), Stores::kCounters);
}

TEST(Keep, ForgetOnOneMemberReleasesTheWaitOfAll) {
    Stores cluster;
    cluster.begin(4);
    EXPECT_THROW(cluster.stores["m2"].cluster->forget("m0"), ClusterError) << "it is live";
    cluster.crash("m0");
    cluster.crash("m1");
    cluster.world.run_for(30s);
    EXPECT_LT(cluster.count_all(), Stores::kCounters);

    cluster.stores["m2"].cluster->forget("m0");
    cluster.stores["m2"].cluster->forget("m1");

    ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 20s));
    EXPECT_EQ(cluster.count_all(), Stores::kCounters);
}

// m0 goes on without m1, and shares its keys with m2. Its end must not let m1 serve old values.
TEST(Keep, AnInstanceThatWasCutOffWaitsForTheSuccessorsOfItsPeers) {
    Stores cluster;
    cluster.begin(3);
    cluster.stores.erase("m2");
    ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 60s));
    cluster.split("aba");
    cluster.add("m2", "m0");
    ASSERT_TRUE(cluster.world.run_until(
        [&] { return cluster.count_on("m2") > 0 && cluster.stores["m0"].me->is_settled(); }, 60s));
    ASSERT_EQ(cluster.count_all(), Stores::kCounters);

    cluster.crash("m0");
    cluster.split("aab");
    cluster.add("m0", "m2");
    cluster.world.run_for(40s);
    EXPECT_EQ(cluster.count_all(), 0);

    cluster.split("");
    ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 90s));
    EXPECT_EQ(cluster.count_all(), Stores::kCounters);
}

TEST(Keep, AStoppingInstanceWaitsBeyondItsLimitForAFrozenOwner) {
    Stores cluster;
    cluster.limit = 2s;
    cluster.begin(3);

    cluster.world.freeze("m2");
    cluster.sides = {{"m0", 'a'}, {"m1", 'a'}, {"m2", 'b'}};
    cluster.stores["m1"].me->stop();
    cluster.world.run_for(10s);

    EXPECT_EQ(cluster.count_on("m0"), Stores::kCounters);
}

void run_partitions_and_restarts(unsigned seed) {
    std::mt19937 chance(seed);
    const unsigned size = 2 + seed % 4;
    Stores cluster;
    cluster.begin(size);
    std::string steps;
    for (int step = 0; step < 8 && !::testing::Test::HasFailure(); ++step) {
        const std::string name = "m" + std::to_string(chance() % size);
        if (chance() % 3 == 0) {
            cluster.crash(name);
            cluster.add(name, std::string("m0,m1,m2,m3,m4").substr(0, 3 * size - 1));
            steps += " restart " + name;
        } else {
            std::string letters(size, 'a');
            std::ranges::generate(letters, [&] { return "aab"[chance() % 3]; });
            cluster.split(letters);
            steps += ' ' + letters;
        }
        SCOPED_TRACE(steps);
        const auto pause = std::chrono::milliseconds(20 << (chance() % 9));
        for (int i = 0; i < 4; ++i) {
            cluster.world.run_for(pause);
            cluster.count_all();
        }
    }
    SCOPED_TRACE(steps);
    cluster.split("");
    ASSERT_TRUE(cluster.world.run_until([&] { return cluster.are_settled(); }, 120s));
    EXPECT_EQ(cluster.count_all(), Stores::kCounters);
}

TEST(Keep, NoAcknowledgedWriteIsLostInPartitionsWithRestarts) {
    for (unsigned i = 0; i < kSchedules && !HasFailure(); ++i) {
        SCOPED_TRACE("KEEP_FIRST_SCHEDULE=" + std::to_string(kFirstSchedule + i));
        run_partitions_and_restarts(kFirstSchedule + i);
    }
}

}  // namespace
}  // namespace memberd::tests
