// One agent can't reach another, but all others reach both. What are subscribers told?
#include <chrono>
#include <string>

#include <gtest/gtest.h>

#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/link_relay.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

// a1 can't reach a3. a3 can reach a1, and all others can reach both.
// Takes 17 s.
TEST(AgentLink, ABrokenLinkIsReportedByItsAgentAndCausesNoDeath) {
    TestCluster cluster(4);
    LinkRelay relay(cluster[3].port);
    cluster[3].more_arguments = {"--advertise", relay.address()};
    ASSERT_TRUE(cluster.start_all());
    ASSERT_EQ(cluster[3].ask("info")["address"], relay.address());
    EventLog seed(cluster[0].runtime_dir());
    EventLog cut_off(cluster[1].runtime_dir());
    EventLog other(cluster[2].runtime_dir());
    EventLog subject(cluster[3].runtime_dir());
    EXPECT_EQ(relay.swallowed_bytes(), 0U);

    relay.cut("a1");
    ASSERT_TRUE(
        eventually(60s, [&] { return cut_off.count_links(LinkCondition::Broken, "a3") == 1; }));
    EXPECT_GT(relay.swallowed_bytes(), 0U);
    EXPECT_EQ(cluster[1].state_of("a3"), "alive");
    EXPECT_EQ(cut_off.count_links(LinkCondition::Mended, "a3"), 0);

    relay.heal();
    ASSERT_TRUE(
        eventually(60s, [&] { return cut_off.count_links(LinkCondition::Mended, "a3") == 1; }));

    EXPECT_EQ(cut_off.count(EventType::Link), 2);
    for (EventLog* log : {&seed, &other, &subject}) {
        EXPECT_EQ(log->count(EventType::Link), 0);
    }
    for (EventLog* log : {&seed, &cut_off, &other, &subject}) {
        EXPECT_EQ(log->count(EventType::Dead), 0);
        EXPECT_EQ(log->count(EventType::Ring), 0);
    }
    EXPECT_TRUE(cluster.expect_all_alive(10s));
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1, 2, 3}, 10s));
}

}  // namespace
}  // namespace memberd::tests
