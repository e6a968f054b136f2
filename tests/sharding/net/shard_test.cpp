// Cluster::shard(), in a simulated cluster and beside a real agent.
// tests/sharding/net/shard_test.py has the same in Python.
#include "membership/shard.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

#include "membership/client/sharding/shard_entries.hpp"
#include "membership/world.hpp"
#include "tests/sharding/net/chat_database.hpp"
#include "tests/support/net/agent_process.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

class ShardTest : public ::testing::Test {
  protected:
    Shard<ChatLines> add(const ShardOptions<ChatLines>& options) {
        const std::string name = "m" + std::to_string(clusters.size());
        clusters.push_back(
            std::make_unique<Cluster>(join({.name = name, .seeds = {"m0:7748"}, .world = &world})));
        shards.push_back(clusters.back()->shard<ChatLines>("chat", 7000, options));
        settle();
        return shards.back();
    }

    void settle() {
        world.run_for(2s);
        EXPECT_TRUE(world.run_until(
            [&] {
                return std::ranges::all_of(shards,
                                           [](const auto& shard) { return shard.is_settled(); });
            },
            120s));
    }

    static std::string key_of(const Shard<ChatLines>& rooms) {
        for (int i = 0; i < 100; ++i) {
            if (std::string key = "room-" + std::to_string(i); rooms.owner(key) == rooms) {
                return key;
            }
        }
        throw std::logic_error(rooms.name() + " has no key");
    }

    void TearDown() override {
        for (Shard<ChatLines>& shard : shards) {
            shard.stop();
        }
        world.run_for(15s);
    }

    ChatDatabase db;
    World world;
    std::vector<std::unique_ptr<Cluster>> clusters;
    std::vector<Shard<ChatLines>> shards;
};

TEST_F(ShardTest, AReadHasWhatAnotherProcessHasWrittenUnlessMaxAgeAllowsTheCache) {
    const auto rooms = add(db.options());
    say_in(rooms, "a", "one");
    db.rows["a"] = {{"other"}, 7};
    EXPECT_EQ(rooms.read("a", 0s, 1s), ChatLines{"one"});
    EXPECT_EQ(rooms.read("a"), ChatLines{"other"});
    EXPECT_EQ(say_in(rooms, "a", "two"), 2U);

    db.rows["a"] = {{"third"}, 8};
    world.run_for(2s);
    EXPECT_EQ(rooms.read("a", 0s, 1s), ChatLines{"third"});

    auto both = db.options(1s);
    both.max_age = 1s;
    EXPECT_THROW(add(both), ClusterError);
}

TEST_F(ShardTest, AConfirmedReadReturnsTheLoadedValueItselfAndACachedOneACopy) {
    auto options = db.options();
    const std::string* loaded = nullptr;
    options.load = [&loaded, load = options.load](const std::string& key) {
        auto row = load(key);
        loaded = row.first.data();
        return row;
    };
    db.rows["a"] = {{"one"}, 7};
    const auto rooms = add(options);
    const ChatLines first = rooms.read("a");
    EXPECT_NE(first.data(), loaded);
    world.run_for(1s);

    const ChatLines confirmed = rooms.read("a");

    EXPECT_EQ(confirmed.data(), loaded);
    EXPECT_EQ(rooms.read("a", 0s, 1h), ChatLines{"one"});
    EXPECT_EQ(rooms.read("a", 0s, 1h), ChatLines{"one"});
}

TEST_F(ShardTest, OnlyAnAcknowledgedHoldChangesAValue) {
    const auto rooms = add(db.options());
    EXPECT_EQ(say_in(rooms, "a", "one"), 1U);
    EXPECT_EQ(db.lines("a"), ChatLines{"one"});

    const auto throws = [](ChatLines& lines) {
        lines.emplace_back("half");
        throw std::range_error("a bug");
    };
    const auto nests = [&](ChatLines& lines) {
        lines.emplace_back("outer");
        try {
            say_in(rooms, "a", "inner");
        } catch (const Elsewhere&) {  // A caller would try again for ever.
        }
    };
    EXPECT_THROW(rooms.hold("a", throws), std::range_error);
    EXPECT_THROW(rooms.hold("a", nests), ClusterError);

    EXPECT_EQ(rooms.read("a", 0s, 1h), ChatLines{"one"});
    EXPECT_EQ(db.loads, 1);
    EXPECT_EQ(db.saves, 1);
}

TEST_F(ShardTest, AfterAFailedLoadOrSaveTheDatabaseDecides) {
    const auto rooms = add(db.options());
    for (const auto fails : {ChatDatabase::Fails::AtLoad, ChatDatabase::Fails::BeforeWrite,
                             ChatDatabase::Fails::AfterWrite}) {
        db.fails = fails;
        EXPECT_THROW(say_in(rooms, "a", "in doubt"), std::domain_error);
        db.fails = ChatDatabase::Fails::Never;
        EXPECT_EQ(rooms.read("a"), db.lines("a"));
    }
    EXPECT_EQ(say_in(rooms, "a", "one"), 2U);
}

TEST_F(ShardTest, ASaveThatItsDriverHasRepeatedIsAcknowledged) {
    auto options = db.options();
    options.save = [save = options.save](const auto&... arguments) {
        save(arguments...);
        save(arguments...);
    };
    const auto rooms = add(options);

    say_in(rooms, "a", "one");
    say_in(rooms, "a", "two");

    EXPECT_EQ(db.lines("a"), (ChatLines{"one", "two"}));
}

TEST_F(ShardTest, ElsewhereComesOnlyFromASaveThatHasWrittenNothing) {
    auto options = db.options();
    options.save = [save = options.save](const std::string& key, const auto&... arguments) {
        if (key == "refused") {
            throw NotSaved("no connection");
        }
        save(key, arguments...);
        throw Elsewhere("of another key", Instance());
    };
    const auto rooms = add(options);

    EXPECT_THROW(say_in(rooms, "refused", "one"), Elsewhere);
    EXPECT_THROW(say_in(rooms, "stored", "one"), UnknownOutcome);

    EXPECT_EQ(rooms.read("stored"), ChatLines{"one"});
}

TEST_F(ShardTest, RepeatedFailuresAreAProblemUntilASaveSucceedsOrForAMinute) {
    const auto rooms = add(db.options());
    const auto fail = [&](ChatDatabase::Fails fails, int count) {
        db.fails = fails;
        for (int i = 0; i < count; ++i) {
            EXPECT_THROW(say_in(rooms, "new", "one"), std::domain_error);
        }
        db.fails = ChatDatabase::Fails::Never;
    };
    fail(ChatDatabase::Fails::AtLoad, 5);
    fail(ChatDatabase::Fails::BeforeWrite, 2);
    EXPECT_EQ(rooms.problem(), "");

    fail(ChatDatabase::Fails::AtLoad, 1);
    EXPECT_NE(rooms.problem().find("the database is down"), std::string::npos);
    say_in(rooms, "a", "one");
    EXPECT_EQ(rooms.problem(), "");

    fail(ChatDatabase::Fails::BeforeWrite, 3);
    EXPECT_NE(rooms.problem(), "");
    world.run_for(61s);
    EXPECT_EQ(rooms.problem(), "");
}

TEST_F(ShardTest, GroupCommitWorksInADrivenClusterButNotWithWriteBehind) {
    const auto rooms = add(db.options());
    rooms.enable_group_commit();

    say_in(rooms, "a", "one");

    EXPECT_EQ(db.lines("a"), ChatLines{"one"});
    EXPECT_THROW(add(db.options(1s)).enable_group_commit(), ClusterError);
}

TEST_F(ShardTest, EntriesAreEvictedWhenIdleAndBeyondTheMaximum) {
    auto options = db.options();
    options.idle = 10s;
    options.max_age = 1h;
    options.max_entries = 2;
    const auto rooms = add(options);

    for (const char* key : {"a", "b", "a", "c", "a", "b"}) {
        static_cast<void>(rooms.read(key));
    }
    EXPECT_EQ(db.loads, 4);

    db.rows["b"] = {{"of another owner"}, 7};
    world.run_for(9s);
    EXPECT_EQ(rooms.read("b"), ChatLines());
    world.run_for(2s);
    EXPECT_EQ(rooms.read("b"), ChatLines{"of another owner"});
}

TEST_F(ShardTest, InAPartitionNoAcknowledgedChangeIsLostAndAfterItNoValueIsStale) {
    const auto first = add(db.options());
    const auto second = add(db.options());
    const std::vector<std::string> keys{key_of(first), key_of(second)};
    try {
        say_in(second, keys[0], "refused");
        ADD_FAILURE();
    } catch (const Elsewhere& error) {
        EXPECT_TRUE(error.owner() == first);
    }

    world.cut("m0", "m1");
    ASSERT_TRUE(world.run_until([&] { return first.has(keys[1]) && second.has(keys[0]); }, 120s));
    settle();
    for (std::size_t i = 0; i < 2; ++i) {
        say_in(shards[i], keys[i], "one");
        say_in(shards[1 - i], keys[i], "two");
        EXPECT_THROW(say_in(shards[i], keys[i], "stale"), Elsewhere);
        say_in(shards[i], keys[i], "three");
        EXPECT_THROW(say_in(shards[1 - i], keys[i], "stale"), Elsewhere);
        say_in(shards[1 - i], keys[i], "four");
    }
    world.heal();
    ASSERT_TRUE(world.run_until(
        [&] { return first.owner(keys[1]) == second && second.owner(keys[0]) == first; }, 120s));
    settle();

    EXPECT_EQ(first.read(keys[0]), (ChatLines{"one", "two", "three", "four"}));
    EXPECT_EQ(second.read(keys[1]), (ChatLines{"one", "two", "three", "four"}));
}

TEST_F(ShardTest, WriteBehindSavesWhenDueAndAtAHandoff) {
    auto first = add(db.options(20s));
    const auto second = add(db.options(20s));
    const std::string key = key_of(first);
    say_in(first, key, "one");
    world.run_for(19s);
    say_in(first, key, "two");
    EXPECT_EQ(db.saves, 0);
    world.run_for(3s);
    EXPECT_EQ(db.lines(key), (ChatLines{"one", "two"}));

    say_in(first, key, "three");
    first.stop();
    ASSERT_TRUE(world.run_until([&] { return second.has(key) && second.is_settled(); }, 10s));

    EXPECT_EQ(second.read(key), (ChatLines{"one", "two", "three"}));
}

TEST_F(ShardTest, WhileWriteBehindFailsNothingIsLostAndHoldsFailToo) {
    const auto rooms = add(db.options(1s));
    ChatLines acknowledged;
    for (const auto fails : {ChatDatabase::Fails::BeforeWrite, ChatDatabase::Fails::AfterWrite}) {
        db.fails = fails;
        say_in(rooms, "a", acknowledged.emplace_back("one"));
        world.run_for(5s);
        EXPECT_NE(rooms.problem().find("the database is down"), std::string::npos);
        EXPECT_THROW(say_in(rooms, "a", "refused"), std::domain_error);
        EXPECT_EQ(rooms.read("a"), acknowledged);

        db.fails = ChatDatabase::Fails::Never;
        world.run_for(5s);
        EXPECT_EQ(rooms.problem(), "");
        EXPECT_EQ(db.lines("a"), acknowledged);
    }
    EXPECT_EQ(db.loads, 1);
}

TEST_F(ShardTest, KeysWhoseSavesFailDontDelayTheOthersInAHandoff) {
    auto rooms = add(db.options(5s));
    db.fails = ChatDatabase::Fails::BeforeWrite;
    say_in(rooms, "bad", "one");
    ASSERT_TRUE(world.run_until([&] { return !db.saved_keys.empty(); }, 20s));
    db.fails = ChatDatabase::Fails::Never;
    say_in(rooms, "good", "one");

    rooms.stop();
    world.run_for(5s);

    EXPECT_EQ(db.saved_keys, (std::vector<std::string>{"bad", "good", "bad"}));
}

TEST_F(ShardTest, WriteBehindDropsAStaleEntryWithAWarning) {
    const auto rooms = add(db.options(1s));
    say_in(rooms, "a", "lost");
    db.rows["a"] = {{"of another owner"}, 7};

    world.run_for(5s);

    EXPECT_EQ(rooms.read("a"), ChatLines{"of another owner"});
    EXPECT_NE(db.warnings.find("lost the unsaved changes"), std::string::npos);
}

TEST_F(ShardTest, BeyondTheMaximumOfDirtyEntriesHoldsWriteThrough) {
    auto options = db.options(1h);
    options.max_entries = 2;
    const auto rooms = add(options);

    for (const char* key : {"a", "b", "c", "a", "d"}) {
        say_in(rooms, key, "one");
    }

    EXPECT_EQ(db.saves, 2);
    EXPECT_EQ(rooms.read("a").size(), 2U);
}

TEST_F(ShardTest, BadOptionsAndASecondInstanceOnThePortAreRefused) {
    add(db.options());
    Cluster& cluster = *clusters[0];

    EXPECT_THROW(static_cast<void>(cluster.shard<ChatLines>("other", 7001, {})), ClusterError);
    EXPECT_THROW(static_cast<void>(cluster.shard("other", 7001, db.options(-1s))), ClusterError);
    EXPECT_THROW(static_cast<void>(cluster.shard("chat", 7000, db.options())), ClusterError);
}

TEST_F(ShardTest, AssignGivesEachInstanceItsShareOnEveryMember) {
    const auto first = add(db.options());
    add(db.options());
    const std::vector<std::string> items{"a", "b", "c", "d", "e", "f"};

    const auto here = clusters[0]->service("chat").assign(items);
    const auto there = clusters[1]->service("chat").assign({items.rbegin(), items.rend()});

    int count = 0;
    for (const std::string& item : items) {
        EXPECT_EQ(here.at(item).name(), there.at(item).name());
        count += here.at(item) == first ? 1 : 0;
    }
    EXPECT_EQ(count, 3);
}

TEST(ShardEntries, GiveEndsBeforeTheTimeoutsOfItsSavesAddUpToTheLimit) {
    ShardEntries::Clock::time_point now;
    ShardOptions<ShardEntries::Value> options;
    options.save = [&now](const auto&... /*arguments*/) {
        now += 2s;
        throw std::domain_error("timed out");
    };
    options.save_after = 1h;
    options.limit = 10s;
    ShardEntries entries(options, [&now] { return now; });
    entries.set_warn([](const std::string& /*text*/) {});
    for (int i = 0; i < 20; ++i) {
        const auto entry = entries.check_out("room-" + std::to_string(i), Ring());
        ASSERT_TRUE(entries.try_to_defer(entry, std::make_shared<int>(i)));
        entries.check_in(entry);
    }
    const Keys all(std::vector<Keys::Range>{{0, UINT64_MAX}});

    EXPECT_THROW(entries.give(all), ClusterError);

    EXPECT_LT(now.time_since_epoch(), options.limit);
}

TEST(ShardWithThreads, SavesWhenDueAndWhenTheLastHandleIsDestroyed) {
    TestCluster agents{1};
    ASSERT_TRUE(agents.start_all());
    ChatDatabase db;
    Cluster cluster = connect(agents[0].runtime_dir());
    {
        const auto rooms = cluster.shard("chat", 0, db.options(200ms));
        ASSERT_TRUE(eventually(20s, [&] { return rooms.is_settled(); }));
        std::vector<std::jthread> requests;
        requests.reserve(4);
        for (int thread = 0; thread < 4; ++thread) {
            requests.emplace_back([&] {
                for (int i = 0; i < 50; ++i) {
                    say_in(rooms, "a", "one");
                }
            });
        }
        requests.clear();
        EXPECT_TRUE(eventually(20s, [&] { return db.lines("a").size() == 200; }));
        say_in(rooms, "a", "last");
    }
    EXPECT_EQ(db.lines("a").size(), 201U);
}

// Takes 10 s.
TEST(ShardWithThreads, ANewWorkerWaitsForTheHandoffOfTheOldOneOnItsPort) {
    TestCluster agents{1};
    ASSERT_TRUE(agents.start_all());
    ChatDatabase db;
    auto options = db.options();
    options.limit = 60s;
    options.listens = {"127.0.0.1:7000"};
    Cluster cluster = connect(agents[0].runtime_dir());
    auto old = cluster.shard("chat", 7000, options);
    ASSERT_TRUE(eventually(20s, [&] { return old.is_settled(); }));
    const std::jthread request([&] {
        old.hold("a", [&](ChatLines& lines) {
            old.stop();
            std::this_thread::sleep_for(8s);  // 2 s in keep(), 5 s for a worker that stays
            lines.emplace_back("one");
        });
    });
    ASSERT_TRUE(eventually(20s, [&] { return !old.owner("a"); }));

    const auto rooms = cluster.shard("chat", 7000, options);

    ASSERT_TRUE(eventually(20s, [&] { return rooms.is_settled(); }));
    EXPECT_EQ(rooms.read("a"), ChatLines{"one"});
}

}  // namespace
}  // namespace memberd::tests
