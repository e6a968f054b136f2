// Real agents on loopback that join, leave, are killed and restart.
#include <csignal>
#include <fstream>
#include <thread>

#include <gtest/gtest.h>

#include "tests/support/net/agent_process.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

TEST(AgentCluster, AKilledMemberIsDeadEverywhereAndNobodyElseIs) {
    TestCluster cluster(5);
    ASSERT_TRUE(cluster.start_all());
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1, 2, 3, 4}, 10s));
    EventLog log(cluster[0].runtime_dir());
    const std::string digest_before = cluster[0].ask("ring")["digest"];
    const Document info = cluster[4].ask("info");
    EXPECT_EQ(info["members"]["alive"], 5);
    EXPECT_EQ(info["ring_digest"], digest_before);

    cluster[3].kill();

    EXPECT_TRUE(cluster.expect_everywhere({0, 1, 2, 4}, "a3", "dead", 20s));
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1, 2, 4}, 10s));
    EXPECT_NE(cluster[0].ask("ring")["digest"], digest_before);
    EXPECT_TRUE(eventually(5s, [&] { return log.count(EventType::Ring) == 1; }));
    EXPECT_EQ(log.count(EventType::Dead), log.count(EventType::Dead, "a3"));
    EXPECT_FALSE(cluster[0].ask("why", {{"name", "a3"}})["evidence"].empty());
}

TEST(AgentCluster, ALeavingMemberIsAcknowledgedAndEndsNormally) {
    TestCluster cluster(3);
    ASSERT_TRUE(cluster.start_all());
    EventLog log(cluster[0].runtime_dir());

    const Document answer = cluster[2].ask("leave");

    EXPECT_GE(answer["acknowledged"], 1);
    EXPECT_EQ(cluster[2].process().wait(10s), 0);
    EXPECT_TRUE(cluster.expect_everywhere({0, 1}, "a2", "left", 10s));
    EXPECT_EQ(log.count(EventType::Dead), 0);
    EXPECT_EQ(log.count(EventType::Suspect), 0);
}

TEST(AgentCluster, SigtermMakesAnAgentLeaveAndRemoveItsSockets) {
    TestCluster cluster(2);
    ASSERT_TRUE(cluster.start_all());

    EXPECT_EQ(cluster[1].terminate(), 0);

    EXPECT_TRUE(cluster.expect_everywhere({0}, "a1", "left", 10s));
    EXPECT_FALSE(std::ifstream(local::control_path(cluster[1].runtime_dir())));
}

// As an upgrade of all machines, one after the other.
TEST(AgentCluster, ARollingRestartMovesNoKey) {
    TestCluster cluster(3);
    ASSERT_TRUE(cluster.start_all());
    ASSERT_TRUE(cluster.expect_equal_rings({0, 1, 2}, 10s));
    const Document digest = cluster[0].ask("ring")["digest"];

    for (int i = 0; i < cluster.size(); ++i) {
        EventLog log(cluster[(i + 1) % cluster.size()].runtime_dir());
        cluster[i].process().signal(SIGUSR1);  // As `systemctl restart` does.
        EXPECT_EQ(cluster[i].process().wait(10s), 0);
        EXPECT_TRUE(cluster[i].start());
        EXPECT_TRUE(cluster.expect_all_alive(20s));
        // A ring event would list the keys that moved.
        EXPECT_EQ(log.count(EventType::Ring), 0);
        EXPECT_EQ(log.count(EventType::Left), 0);
        EXPECT_EQ(log.count(EventType::Dead), 0);
        EXPECT_TRUE(eventually(10s, [&] { return cluster[i].ask("ring")["digest"] == digest; }));
    }
}

TEST(AgentCluster, ARestartedAgentKnowsTheDead) {
    TestCluster cluster(4);
    ASSERT_TRUE(cluster.start_all());
    cluster[3].kill();
    ASSERT_TRUE(cluster.expect_everywhere({0, 1, 2}, "a3", "dead", 20s));
    std::this_thread::sleep_for(2s);  // Members tell each other the time of a death in seconds.
    ASSERT_TRUE(cluster[1].terminate() == 0 && cluster[1].start());

    EXPECT_TRUE(cluster.expect_everywhere({1}, "a3", "dead", 10s));
    const std::string since = cluster[1].ask("members")[3]["since"];
    EXPECT_LT(since, std::string(cluster[1].ask("info")["started"]));
    EXPECT_FALSE(cluster[1].ask("why", {{"name", "a3"}})["evidence"].empty());
    EXPECT_EQ(cluster[1].ask("forget", {{"name", "a3"}})["name"], "a3");
    EXPECT_TRUE(cluster.expect_everywhere({0, 1, 2}, "a3", "", 10s));
    EXPECT_EQ(cluster[1].ask("info")["members"]["dead"], 0);
}

TEST(AgentCluster, TheConfigurationDecidesWhetherAStopIsALeave) {
    TestCluster cluster(3);
    for (const int i : {1, 2}) {
        const std::string file = cluster.directory() + "/" + std::to_string(i) + ".toml";
        std::ofstream(file) << "leave_on_term = " << (i == 1 ? "false" : "true") << "\n";
        cluster[i].more_arguments = {"--config", file};
    }
    ASSERT_TRUE(cluster.start_all());

    EXPECT_EQ(cluster[1].terminate(), 0);
    cluster[2].process().signal(SIGUSR1);
    EXPECT_EQ(cluster[2].process().wait(10s), 0);

    EXPECT_TRUE(cluster.expect_everywhere({0}, "a2", "left", 10s));
    EXPECT_EQ(cluster[0].state_of("a1"), "alive");
}

TEST(AgentCluster, AQuickRestartIsAnUpdateAndNoDeath) {
    TestCluster cluster(3);
    ASSERT_TRUE(cluster.start_all());
    EventLog log(cluster[0].runtime_dir());
    const auto generation = cluster[2].ask("info")["generation"].get<std::uint64_t>();

    // The others stand still meanwhile. So the restart is quick for them, even if this machine is
    // slow.
    cluster[0].process().signal(SIGSTOP);
    cluster[1].process().signal(SIGSTOP);
    cluster[2].kill();
    ASSERT_TRUE(cluster[2].start());
    cluster[0].process().signal(SIGCONT);
    cluster[1].process().signal(SIGCONT);

    EXPECT_TRUE(eventually(20s, [&] {
        log.collect();
        const MemberInfo* member = log.view().find("a2");
        return member != nullptr && member->generation > generation &&
               member->state == MemberState::Alive;
    }));
    EXPECT_TRUE(cluster.expect_all_alive(20s));
    EXPECT_EQ(log.count(EventType::Dead), 0);
    EXPECT_EQ(log.count(EventType::Ring), 0);
}

TEST(AgentCluster, ARestartAtANewAddressIsKnownToAll) {
    TestCluster cluster(3);
    ASSERT_TRUE(cluster.start_all());

    cluster[2].kill();
    cluster[2].port = free_port();
    ASSERT_TRUE(cluster[2].start());

    EXPECT_TRUE(eventually(30s, [&] {
        for (int i = 0; i < 2; ++i) {
            for (const Document& member : cluster[i].ask("members")) {
                if (member["name"] == "a2" &&
                    (member["address"] != cluster[2].address() || member["state"] != "alive")) {
                    return false;
                }
            }
        }
        return true;
    }));
    EXPECT_TRUE(cluster.expect_all_alive(20s));
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1, 2}, 10s));
}

TEST(AgentCluster, AfterAKillOfAllTheClusterFormsAgainWithoutSeeds) {
    TestCluster cluster(4);
    ASSERT_TRUE(cluster.start_all());
    ASSERT_TRUE(eventually(30s, [&] {
        for (int i = 0; i < cluster.size(); ++i) {
            std::ifstream state(cluster[i].data_dir() + "/state");
            const std::string text((std::istreambuf_iterator<char>(state)), {});
            if (!text.contains("peer ")) {
                return false;
            }
        }
        return true;
    }));

    for (int i = 0; i < cluster.size(); ++i) {
        cluster[i].kill();
        cluster[i].seeds.clear();
    }

    EXPECT_TRUE(cluster.start_all());
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1, 2, 3}, 10s));
}

TEST(AgentCluster, AReloadChangesTagsWeightAndZone) {
    TestCluster cluster(2);
    const std::string file = cluster.directory() + "/agent.toml";
    std::ofstream(file) << "zone = \"one\"\n[tags]\nrole = \"old\"\n";
    cluster[1].more_arguments = {"--config", file, "--consul", "127.0.0.1:0"};
    ASSERT_TRUE(cluster.start_all());

    std::ofstream(file) << "zone = \"two\"\nweight = 0.5\nprofile = \"wan\"\n"
                           "consul_register = true\n[tags]\nrole = \"new\"\n";
    cluster[1].process().signal(SIGHUP);

    EXPECT_TRUE(eventually(10s, [&] {
        for (const Document& member : cluster[0].ask("members")) {
            if (member["name"] == "a1") {
                return member["zone"] == "two" && member["weight"] == 0.5 &&
                       member["tags"]["role"] == "new";
            }
        }
        return false;
    })) << cluster[1].log();
    EXPECT_TRUE(eventually(10s, [&] {
        return cluster[1].log().find(
                   "can't change while the agent runs: profile, "
                   "consul_register") != std::string::npos;
    })) << cluster[1].log();
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1}, 10s));
}

}  // namespace
}  // namespace memberd::tests
