// What cluster.hpp promises, for programs that ask an agent, for members with a thread, and for
// members that the application's loop drives.
#include "membership/cluster.hpp"

#include <atomic>
#include <list>
#include <thread>

#include <gtest/gtest.h>

#include "membership/follow.hpp"
#include "tests/support/member_follower.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/ports.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

enum class Way {
    Connect,
    Join,
    Drive
};

class ClusterTest : public ::testing::TestWithParam<Way> {
  protected:
    void SetUp() override { ASSERT_TRUE(agents.start_all()); }

    // Two programs, each on a machine of its own.
    Cluster& open(int machine) {
        if (GetParam() == Way::Connect) {
            return programs.emplace_back(connect(agents[machine].runtime_dir()));
        }
        return programs.emplace_back(join({.name = member(machine),
                                           .seeds = {agents[0].address()},
                                           .listen = "127.0.0.1:" + std::to_string(free_port()),
                                           .driven = GetParam() == Way::Drive}));
    }

    static std::string member(int machine) {
        return (GetParam() == Way::Connect ? "a" : "p") + std::to_string(machine);
    }

    // As an application would: the loops go on meanwhile.
    bool wait(std::chrono::seconds timeout, const std::function<bool()>& is_true) {
        return eventually(timeout, [&] {
            for (Cluster& program : programs) {
                if (GetParam() == Way::Drive) {
                    program.turn();
                }
            }
            return is_true();
        });
    }

    TestCluster agents{2};
    // Functions of the programs use these until the programs end.
    std::atomic<int> came = 0;
    std::atomic<int> left = 0;
    std::atomic<int> changes = 0;
    std::mutex mutex;
    std::vector<std::string> seen_events;
    tests::MemberFollower follower;
    std::list<Cluster> programs;
};

TEST_P(ClusterTest, AnInstanceIsKnownEverywhere) {
    Cluster& here = open(0);
    Cluster& there = open(1);
    const Service seen = there.service("kv");

    Registration mine = here.serve("kv", 7001, {.weight = 2.0, .tags = {{"version", "1"}}});

    EXPECT_EQ(mine.name(), member(0) + "/kv/1");
    EXPECT_EQ(mine.number(), 1U);
    EXPECT_TRUE(here.service("kv").owner("key") == mine) << "at once";
    ASSERT_TRUE(wait(10s, [&] { return seen.owner("key") == mine; }));
    EXPECT_EQ(seen.pick()->address(), "127.0.0.1:7001");
    EXPECT_EQ(seen.pick("key")->name(), mine.name());
    EXPECT_EQ(seen.instances().at(0).weight(), 2.0);
    EXPECT_EQ(seen.owners("key", 3).size(), 1U);

    mine.set_tags({{"version", "2"}});
    EXPECT_TRUE(wait(10s, [&] { return seen.instances().at(0).tags().at("version") == "2"; }));
    mine.set_weight(0.5);
    EXPECT_TRUE(wait(10s, [&] { return seen.instances().at(0).weight() == 0.5; }));
    mine.drain("deploy");
    EXPECT_TRUE(wait(10s, [&] { return seen.instances().at(0).reason() == "deploy"; }));
    EXPECT_FALSE(seen.pick());
    EXPECT_TRUE(seen.owner("key") == mine) << "it keeps its keys";
    mine.ready();
    EXPECT_TRUE(wait(10s, [&] { return static_cast<bool>(seen.pick()); }));
    mine.unhealthy("disk full");
    EXPECT_TRUE(wait(10s, [&] { return seen.instances().at(0).reason() == "disk full"; }));
    mine.stop();
    EXPECT_TRUE(wait(10s, [&] { return seen.instances().empty(); }));
    EXPECT_EQ(here.problem().text, "");
    EXPECT_TRUE(here.is_current());
}

TEST_P(ClusterTest, KeysThatMoveAreReportedToBothSides) {
    Cluster& first = open(0);
    Cluster& second = open(1);
    const Registration old_owner = first.serve("kv", 7001);
    const auto moves = first.service("kv").subscribe_moves(
        [&](const Move& move) { ++(move.is_mine ? came : left); });
    ASSERT_TRUE(wait(10s, [&] { return came == 1; })) << "the whole circle, from nobody";

    Registration new_owner = second.serve("kv", 7002);

    EXPECT_TRUE(wait(10s, [&] { return left > 0; }));
    new_owner.stop();
    EXPECT_TRUE(wait(10s, [&] { return came == 1 + left; })) << came << " " << left;
}

TEST_P(ClusterTest, AnInstanceThatStopsHandsOverItsKeysFirst) {
    Cluster& there = open(1);
    Cluster& here = open(0);
    const Registration heir = there.serve("kv", 7001);
    Registration mine = here.serve("kv", 7002);
    ASSERT_TRUE(wait(10s, [&] { return here.service("kv").instances().size() == 2; }));
    const auto moves = here.service("kv").subscribe_moves([&](const Move& move) {
        std::this_thread::sleep_for(1ms);
        ++(move.is_mine ? came : left);
    });
    ASSERT_TRUE(wait(10s, [&] { return came > 50; }));

    mine.stop();

    EXPECT_EQ(left, came);
}

TEST_P(ClusterTest, AnInstanceCanGiveUpThePlaceThatItHolds) {
    Cluster& there = open(1);
    Registration mine = open(0).serve("kv", 7001, {.hold = 1h});
    const Service seen = there.service("kv");
    ASSERT_TRUE(wait(10s, [&] { return seen.owner("key") == mine; }));

    mine.stop(0ms);

    EXPECT_TRUE(wait(10s, [&] { return !seen.owner("key"); }));
}

TEST_P(ClusterTest, WhoKeepsStateByKeyHandsItOver) {
    Cluster& first = open(0);
    Cluster& second = open(1);
    const KeepOptions options{.give = [&](const Keys& /*keys*/) { ++left; },
                              .take = [&](const Keys& /*keys*/) { ++came; },
                              .may_lose_writes = true};
    const auto keeps_all = [](const Keeping& me) {
        for (int i = 0; i < 50; ++i) {
            if (!me.hold("key-" + std::to_string(i), 0ms)) {
                return false;
            }
        }
        return true;
    };
    const Keeping old_owner = first.keep("kv", 0, options);
    ASSERT_TRUE(wait(20s, [&] { return keeps_all(old_owner); }));
    EXPECT_EQ(came, 1);

    Keeping new_owner = second.keep("kv", 0, options);
    ASSERT_TRUE(wait(20s, [&] { return old_owner.is_settled() && new_owner.is_settled(); }));

    EXPECT_GE(left, 1);
    EXPECT_GE(came, 2);
    int count = 0;
    for (int i = 0; i < 50; ++i) {
        const std::string key = "key-" + std::to_string(i);
        const bool is_here = static_cast<bool>(new_owner.hold(key));
        EXPECT_NE(is_here, static_cast<bool>(old_owner.hold(key))) << key;
        EXPECT_EQ(is_here, new_owner.has(key)) << key;
        count += is_here ? 1 : 0;
    }
    EXPECT_GT(count, 0);
    new_owner.stop();
    EXPECT_TRUE(wait(20s, [&] { return keeps_all(old_owner); }));
}

TEST_P(ClusterTest, ChangesAndEventsAreReportedInOrder) {
    Cluster& here = open(0);
    const auto events = here.subscribe_events([this](const Batch& batch) {
        for (const Event& event : batch.events) {
            if (event.member && event.member->name == "guest" &&
                (event.type == EventType::Alive || event.type == EventType::Left)) {
                const std::lock_guard lock(mutex);
                seen_events.emplace_back(to_string(event.type));
            }
        }
    });
    const auto instances = here.service("kv").subscribe_instances(
        [&](const InstanceChange& /*change*/) { ++changes; });
    {
        Cluster guest = join({.name = "guest",
                              .seeds = {agents[1].address()},
                              .listen = "127.0.0.1:" + std::to_string(free_port())});
        const Registration served = guest.serve("kv", 7001);
        ASSERT_TRUE(wait(10s, [&] { return changes > 0; }));
    }
    EXPECT_TRUE(wait(10s, [&] {
        const std::lock_guard lock(mutex);
        return seen_events == std::vector<std::string>{"alive", "left"};
    })) << ::testing::PrintToString(seen_events);
}

TEST_P(ClusterTest, TheMovesOfMembersAddUpToTheOwners) {
    Cluster& here = open(0);
    const auto gets = [&](const std::string& line) {
        return wait(30s, [&] { return follower.has_line(line) && follower.agrees_with(here); });
    };

    follower.follow(here);

    EXPECT_EQ(here.local_member().name(), member(0));
    EXPECT_TRUE(gets("a1 is alive"));
    {
        const Cluster guest = join({.name = "guest",
                                    .seeds = {agents[1].address()},
                                    .listen = "127.0.0.1:" + std::to_string(free_port())});
        EXPECT_TRUE(gets("guest is alive"));
    }
    EXPECT_TRUE(gets("guest is left"));
}

TEST_P(ClusterTest, ARefusalSaysWhy) {
    Cluster& cluster = open(0);
    try {
        static_cast<void>(cluster.serve("not/valid", 1));
        FAIL() << "a name with a slash is refused";
    } catch (const ClusterError& error) {
        EXPECT_NE(std::string(error.what()).find("name of a service"), std::string::npos);
    }
}

// Nothing waits for ever, and handles may outlive their cluster.
TEST_P(ClusterTest, HandlesKeepTheLastAnswers) {
    Cluster& cluster = open(0);
    Registration mine = cluster.serve("kv", 7001);
    const Service kv = cluster.service("kv");
    const Instance owner = kv.owner("key");

    programs.clear();

    EXPECT_EQ(kv.owner("key").name(), owner.name());
    mine.drain();
    mine.stop();
    EXPECT_FALSE(mine.problem().empty());
}

INSTANTIATE_TEST_SUITE_P(Ways,
                         ClusterTest,
                         ::testing::Values(Way::Connect, Way::Join, Way::Drive),
                         [](const auto& test) {
                             return test.param == Way::Connect ? "Connected"
                                    : test.param == Way::Join  ? "Joined"
                                                               : "Driven";
                         });

}  // namespace
}  // namespace memberd::tests
