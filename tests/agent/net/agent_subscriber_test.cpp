// Subscribers of a real agent: slow ones, stopped ones, and one in Python.
#include <csignal>
#include <map>
#include <sstream>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/net/agent_process.hpp"
#include "tests/support/paths.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

std::string last_line(const std::string& text) {
    const std::size_t end = text.find_last_not_of('\n');
    if (end == std::string::npos) {
        return "";
    }
    const std::size_t start = text.rfind('\n', end);
    return text.substr(start == std::string::npos ? 0 : start + 1, end - start);
}

// The agent's members, in the format of view_follower.
std::string members_of(TestAgent& agent) {
    Document members = agent.ask("members");
    for (Document& member : members) {
        member["phi"] = nullptr;
        member["rtt_ms"] = nullptr;
    }
    return members.dump();
}

void change_tags(TestAgent& agent, int first, int count) {
    for (int i = first; i < first + count; ++i) {
        const std::string key = "k" + std::to_string(i % 7);
        ASSERT_FALSE(agent.ask("tags_set", {{"tags", {{key, std::to_string(i)}}}}).is_null());
    }
}

// Takes 2 s.
TEST(AgentSubscriber, AfterAPauseWithThousandsOfChangesItHasTheAgentsView) {
    TestCluster cluster(2);
    cluster[0].has_data_dir = false;  // Else each change would wait for the disk.
    ASSERT_TRUE(cluster.start_all());
    TestAgent& agent = cluster[0];
    ChildProcess follower({program_path("view_follower"), agent.runtime_dir()},
                          cluster.directory() + "/follower");
    ASSERT_TRUE(eventually(10s, [&] { return !follower.output().empty(); }));
    change_tags(agent, 0, 300);  // until here, memory may still grow
    ASSERT_TRUE(eventually(20s, [&] {
        return last_line(follower.output()).find(members_of(agent)) != std::string::npos;
    }));

    follower.signal(SIGSTOP);
    change_tags(agent, 300, 300);
    const long before = agent.process().resident_kib();
    change_tags(agent, 600, 2000);
    const long after = agent.process().resident_kib();
    follower.signal(SIGCONT);

    EXPECT_TRUE(eventually(
        30s,
        [&] { return last_line(follower.output()).find(members_of(agent)) != std::string::npos; }))
        << last_line(follower.output()) << "\n"
        << members_of(agent);
    EXPECT_THAT(agent.ask("info")["seq"], ::testing::Ge(2600));
    if (memory_is_measurable()) {
        // The agent's history takes 0.7 KiB for each.
        EXPECT_LE(after - before, 2048) << "KiB grown over 2,000 changes that nobody took";
    }
    RecordProperty("resident_kib_before", std::to_string(before));
    RecordProperty("resident_kib_after", std::to_string(after));
}

// A heartbeat must not have the number of a change that isn't published yet. A subscriber would
// think that it has lost the change, and would ask for a snapshot.
TEST(AgentSubscriber, AFastSubscriberNeedsNoSecondSnapshot) {
    TestCluster cluster(1);
    cluster[0].has_data_dir = false;
    ASSERT_TRUE(cluster.start_all());
    TestAgent& agent = cluster[0];
    auto client = Client::open(agent.runtime_dir());
    ASSERT_TRUE(client);
    ASSERT_TRUE(client->follow());
    ASSERT_TRUE(eventually(10s, [&] {
        client->poll(100ms);
        return client->is_current();
    }));
    const std::uint64_t first = client->view().seq();
    int snapshots = 0;

    for (int i = 0; i < 500; ++i) {
        change_tags(agent, i, 1);
        snapshots += client->poll(0ms).resynced ? 1 : 0;
    }

    EXPECT_TRUE(eventually(10s, [&] {
        snapshots += client->poll(100ms).resynced ? 1 : 0;
        return client->view().seq() >= first + 500;
    }));
    EXPECT_EQ(snapshots, 0);
}

TEST(AgentSubscriber, ThePythonExampleFollowsItsAgentThroughAKillAndARestart) {
    TestCluster cluster(2);
    ASSERT_TRUE(cluster.start_all());
    ChildProcess follower(
        {python_path(), source_path("membership/examples/follow.py"), cluster[0].runtime_dir()},
        cluster.directory() + "/follower");
    ASSERT_TRUE(eventually(10s, [&] { return !follower.output().empty(); })) << follower.errors();

    cluster[1].kill();
    EXPECT_TRUE(eventually(20s, [&] {
        return last_line(follower.output()).find(R"("a1": "dead")") != std::string::npos;
    })) << follower.output();
    cluster[0].kill();
    ASSERT_TRUE(cluster[0].start());
    ASSERT_TRUE(cluster[1].start());

    EXPECT_TRUE(eventually(20s, [&] {
        const std::string line = last_line(follower.output());
        return line.contains(cluster[0].ask("info")["epoch"].dump()) &&
               line.contains(R"("a0": "alive")") && line.contains(R"("a1": "alive")");
    })) << follower.output();
    EXPECT_EQ(follower.errors(), "");
}

TEST(AgentSubscriber, AClientThatStartsBeforeItsAgentConnectsLater) {
    TestCluster cluster(1);
    auto client = Client::open(cluster[0].runtime_dir());
    ASSERT_TRUE(client);
    ASSERT_TRUE(client->follow());
    EXPECT_FALSE(client->request("info", Document::object(), 100ms));
    EXPECT_TRUE(client->poll(50ms).empty());

    ASSERT_TRUE(cluster.start_all());

    EXPECT_TRUE(eventually(10s, [&] {
        client->poll(100ms);
        return client->is_current() && client->view().find("a0") != nullptr;
    }));
    EXPECT_TRUE(client->request("info", Document::object(), 5s));
}

TEST(AgentSubscriber, ASilentAgentMakesTheViewStale) {
    TestCluster cluster(1);
    ASSERT_TRUE(cluster.start_all());
    EventLog log(cluster[0].runtime_dir());
    auto client = Client::open(cluster[0].runtime_dir());
    ASSERT_TRUE(client->follow());
    ASSERT_TRUE(eventually(10s, [&] {
        client->poll(100ms);
        return client->is_current();
    }));

    cluster[0].kill();

    EXPECT_TRUE(eventually(15s, [&] {
        client->poll(100ms);
        return !client->is_current();
    }));
    EXPECT_NE(client->view().find("a0"), nullptr);
}

}  // namespace
}  // namespace memberd::tests
