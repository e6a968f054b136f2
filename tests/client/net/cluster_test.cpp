// What the C++ library can do only with an agent. tests/embedded/net/cluster_test.cpp has the rest.
#include "membership/cluster.hpp"

#include <atomic>
#include <thread>
#include <unistd.h>

#include <gtest/gtest.h>

#include "tests/support/net/agent_process.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

TEST(Cluster, AnInstanceIsKnownEverywhereAndStaysWhenItsAgentRestarts) {
    TestCluster agents(2);
    ASSERT_TRUE(agents.start_all());
    Cluster here = connect(agents[0].runtime_dir());
    Cluster there = connect(agents[1].runtime_dir());
    const Service seen = there.service("kv");

    Registration mine = here.serve("kv", 7001);

    EXPECT_TRUE(here.service("kv").owner("key") == mine);
    ASSERT_TRUE(eventually(10s, [&] { return seen.owner("key") == mine; }));
    EXPECT_EQ(seen.pick()->address(), "127.0.0.1:7001");
    agents[0].kill();
    ASSERT_TRUE(agents[0].start());
    mine.drain("deploy");
    EXPECT_TRUE(eventually(20s, [&] {
        const auto instances = seen.instances();
        return instances.size() == 1 && instances[0].reason() == "deploy";
    }));
    EXPECT_EQ(mine.name(), "a0/kv/1");
    EXPECT_EQ(mine.problem(), "");
    EXPECT_FALSE(seen.pick()) << "it is draining";
}

TEST(Cluster, AnInstanceWhoseCheckFailsLosesItsKeysUntilItAnswers) {
    TestCluster agents(1);
    ASSERT_TRUE(agents.start_all());
    Cluster cluster = connect(agents[0].runtime_dir());
    const std::uint16_t open_port = parse_endpoint(agents[0].address())->port;
    const Registration well = cluster.serve("kv", open_port, {.check = "tcp"});

    const Registration sick = cluster.serve("kv", 1, {.check = "tcp"});

    const Service kv = cluster.service("kv");
    EXPECT_TRUE(eventually(20s, [&] { return sick.problem().starts_with("its check fails: "); }))
        << sick.problem();
    for (const char* key : {"a", "b", "c", "d", "e", "f", "g", "h"}) {
        EXPECT_TRUE(eventually(10s, [&] { return kv.owner(key) == well; })) << key;
    }
    EXPECT_EQ(well.problem(), "");
    EXPECT_THROW(static_cast<void>(cluster.serve("kv", 2, {.check = "rm -r /tmp/x"})),
                 ClusterError);
}

// Takes 7 s.
TEST(Cluster, WhatFailsForOneProgramIsAvoidedByAllOnItsMachine) {
    TestCluster agents(2);
    ASSERT_TRUE(agents.start_all());
    Cluster asking = connect(agents[0].runtime_dir());
    Cluster other = connect(agents[0].runtime_dir());
    Cluster there = connect(agents[1].runtime_dir());
    std::vector<Registration> served;
    for (std::uint16_t port = 7001; port <= 7004; ++port) {
        served.push_back(
            there.serve("kv", port, {.listens = {"127.0.0.1:" + std::to_string(port)}}));
    }
    const Service kv = asking.service("kv");
    ASSERT_TRUE(eventually(10s, [&] { return kv.instances().size() == 4; }));
    const auto is_picked = [&](Cluster& cluster) {
        for (int i = 0; i < 8; ++i) {
            if (*cluster.service("kv").pick(By::RoundRobin) == served[0]) {
                return true;
            }
        }
        return false;
    };
    ASSERT_TRUE(is_picked(other));

    EXPECT_TRUE(eventually(10s, [&] {
        Picked picked = kv.pick(By::RoundRobin);
        if (*picked == served[0]) {
            picked.failed();
        }
        return !is_picked(other);
    }));

    EXPECT_TRUE(is_picked(there)) << "this machine has seen no failure";
    EXPECT_TRUE(eventually(20s, [&] { return is_picked(other); })) << "after a rest";
}

}  // namespace
}  // namespace memberd::tests
