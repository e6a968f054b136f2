// Requests that hold a key, in threads, beside real agents. keep_test.cpp moves keys in a simulated
// cluster, where nobody waits.
#include <chrono>
#include <string>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

#include "membership/cluster.hpp"
#include "tests/support/net/agent_process.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

class HoldTest : public ::testing::Test {
  protected:
    void SetUp() override { ASSERT_TRUE(agents.start_all()); }

    // Nobody listens at the port, so it says that somebody does.
    static Keeping keep(Cluster& cluster) {
        return cluster.keep("game", 7000,
                            {.give = [](const Keys& /*keys*/) {},
                             .listens = {"127.0.0.1:7000"},
                             .may_lose_writes = true});
    }

    // Empty if it has none.
    static std::string key_of(const Keeping& me) {
        for (int i = 0; i < 100; ++i) {
            if (std::string key = "player-" + std::to_string(i); me.has(key)) {
                return key;
            }
        }
        return "";
    }

    TestCluster agents{2};
};

TEST_F(HoldTest, RequestsGetAKeyInTheirOrderAndWhoGivesUpIsNotInTheWay) {
    Cluster cluster = connect(agents[0].runtime_dir());
    const Keeping me = keep(cluster);
    ASSERT_TRUE(eventually(20s, [&] { return me.is_settled(); }));

    std::vector<int> order;  // The key protects it.
    std::vector<std::jthread> requests;
    {
        const Held first = me.hold("player");
        ASSERT_TRUE(first);
        for (int number = 0; number < 8; ++number) {
            requests.emplace_back([&, number] {
                if (const Held held = me.hold("player", number == 0 ? 10ms : 20s)) {
                    order.push_back(number);
                }
            });
            std::this_thread::sleep_for(170ms);
        }
    }
    requests.clear();
    EXPECT_EQ(order, (std::vector{1, 2, 3, 4, 5, 6, 7}));
}

// The request takes longer than others wait for a process that says nothing.
TEST_F(HoldTest, AKeyMovesOnlyWhenItsRequestHasEnded) {
    Cluster here = connect(agents[0].runtime_dir());
    Cluster there = connect(agents[1].runtime_dir());
    Keeping leaving = keep(here);
    const Keeping staying = keep(there);
    ASSERT_TRUE(eventually(20s, [&] {
        return leaving.is_settled() && staying.is_settled() && !key_of(leaving).empty() &&
               !key_of(staying).empty() && !staying.has(key_of(leaving));
    }));

    const std::string key = key_of(leaving);
    {
        const Held held = leaving.hold(key);
        ASSERT_TRUE(held);
        leaving.set_weight(0);
        std::this_thread::sleep_for(4s);
        EXPECT_FALSE(staying.has(key));
    }
    EXPECT_TRUE(eventually(10s, [&] { return staying.has(key); }));
}

}  // namespace
}  // namespace memberd::tests
