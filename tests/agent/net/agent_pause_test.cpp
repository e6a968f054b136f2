// Agents that are stopped with SIGSTOP and then continue. For others, this looks like a starved
// or swapping process: its machine still accepts connections.
#include <atomic>
#include <csignal>
#include <string>
#include <thread>

#include <gtest/gtest.h>

#include "membership/cluster.hpp"
#include "tests/support/net/agent_process.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

TEST(AgentPause, APauseOfFourSecondsCausesNoDeath) {
    TestCluster cluster(5);
    ASSERT_TRUE(cluster.start_all());
    EventLog other(cluster[0].runtime_dir());
    EventLog stopped(cluster[3].runtime_dir());

    cluster[3].process().signal(SIGSTOP);
    std::this_thread::sleep_for(4s);
    cluster[3].process().signal(SIGCONT);
    std::this_thread::sleep_for(3s);  // Longer than the rest of a death would take.

    EXPECT_EQ(other.count(EventType::Dead), 0);
    EXPECT_EQ(stopped.count(EventType::Dead), 0);
    EXPECT_EQ(other.count(EventType::Ring), 0);
    EXPECT_TRUE(cluster.expect_all_alive(10s));
}

TEST(AgentPause, AMemberThatDiesOfItReturnsAndAccusesNobody) {
    TestCluster cluster(5);
    ASSERT_TRUE(cluster.start_all());
    EventLog other(cluster[0].runtime_dir());

    cluster[3].process().signal(SIGSTOP);
    ASSERT_TRUE(eventually(30s, [&] { return other.count(EventType::Dead, "a3") == 1; }));
    const int dead_of_all = other.count(EventType::Dead);
    EXPECT_EQ(dead_of_all, 1);
    // 6 s of silence, a probe period before its first ping, and the age of the last heartbeat.
    EXPECT_EQ(cluster[0].ask("snapshot")["takeover"]["hung_s"], 8.0);

    EventLog third(cluster[1].runtime_dir());
    cluster[3].process().signal(SIGCONT);

    EXPECT_TRUE(cluster.expect_all_alive(20s));
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1, 2, 3, 4}, 10s));
    EXPECT_EQ(other.count(EventType::Dead), dead_of_all);
    EXPECT_EQ(third.count(EventType::Dead), 0);
    EXPECT_EQ(cluster[3].ask("info")["counters"]["deaths"], 0);
    EXPECT_GE(cluster[3].ask("info")["counters"]["pauses"], 1);
}

// Three of five agents run only a twentieth of the time, so the death needs one of them as accuser.
// Takes 36 s.
TEST(AgentPause, AnAgentThatKeepsStallingDetectsAFrozenMemberAndSaysWhyItTakesLonger) {
    TestCluster cluster(5);
    ASSERT_TRUE(cluster.start_all());
    std::atomic<bool> is_over = false;
    std::thread throttle([&] {
        while (!is_over) {
            for (const auto& [number, length] : {std::pair{SIGSTOP, 950ms}, {SIGCONT, 50ms}}) {
                cluster[0].process().signal(number);
                cluster[1].process().signal(number);
                cluster[3].process().signal(number);
                std::this_thread::sleep_for(length);
            }
        }
    });
    const bool is_stretched =
        eventually(60s, [&] { return cluster[0].ask("info")["load"]["cause"].is_string(); });

    cluster[4].process().signal(SIGSTOP);
    const bool has_died = cluster.expect_everywhere({0, 1, 2, 3}, "a4", "dead", 60s);
    is_over = true;
    throttle.join();

    EXPECT_TRUE(is_stretched);
    EXPECT_TRUE(has_died);
    EXPECT_NE(cluster[0].process().errors().find(" s instead of 2.8 s"), std::string::npos);
    EXPECT_NE(cluster[2].ask("why", {{"name", "a4"}}).dump().find("timeouts-stretched"),
              std::string::npos);
    cluster[4].process().signal(SIGCONT);
}

// It freezes twice, and would move keys each time.
// Takes 9 s.
TEST(AgentPause, AMemberThatWasRemovedTwiceReturnsAtOnceWithoutKeys) {
    TestCluster cluster(5);
    for (int i = 0; i < cluster.size(); ++i) {
        cluster[i].more_arguments = {"--profile", "local"};
    }
    ASSERT_TRUE(cluster.start_all());
    TestAgent& removed = cluster[3];
    const auto freeze = [&] {
        removed.process().signal(SIGSTOP);
        const bool has_died = cluster.expect_everywhere({0, 1, 2, 4}, "a3", "dead", 30s);
        removed.process().signal(SIGCONT);
        return has_died;
    };
    ASSERT_TRUE(freeze());
    ASSERT_TRUE(cluster.expect_all_alive(20s));
    Cluster application = connect(removed.runtime_dir());
    Cluster elsewhere = connect(cluster[0].runtime_dir());
    const Registration mine = application.serve("kv", 7000, {.listens = {"0.0.0.0:7000"}});
    const Registration other = elsewhere.serve("kv", 7001, {.listens = {"0.0.0.0:7001"}});
    // With only two instances, both would keep their keys.
    Cluster third = connect(cluster[1].runtime_dir());
    const Registration more = third.serve("kv", 7002, {.listens = {"0.0.0.0:7002"}});
    const auto owns_some = [&](Cluster& seen_by) {
        const Service service = seen_by.service("kv");
        for (int i = 0; i < 100; ++i) {
            if (service.owner("key-" + std::to_string(i)) == mine) {
                return true;
            }
        }
        return false;
    };
    EXPECT_TRUE(eventually(10s, [&] { return owns_some(application) && owns_some(elsewhere); }));

    ASSERT_TRUE(freeze());
    EXPECT_TRUE(cluster.expect_everywhere({0, 1, 2, 3, 4}, "a3", "alive", 10s));
    EXPECT_TRUE(eventually(5s, [&] {
        return elsewhere.service("kv").instances().size() == 3 && !application.problem();
    }));
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1, 2, 3, 4}, 5s));
    EXPECT_FALSE(owns_some(application));
    EXPECT_FALSE(owns_some(elsewhere));
    EXPECT_TRUE(eventually(2s, [&] { return *elsewhere.service("kv").pick() == mine; }))
        << "it gets requests";
    EXPECT_TRUE(removed.ask("info")["keyless_until"].is_string());
}

}  // namespace
}  // namespace memberd::tests
