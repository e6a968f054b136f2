// Group commit in C++, with threads and a real agent. membership/python/memberd/shard/groups.py
// states the invariants G1 to G6.
#include <array>
#include <atomic>
#include <condition_variable>
#include <future>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

#include "membership/shard.hpp"
#include "tests/sharding/net/chat_database.hpp"
#include "tests/support/net/agent_process.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

enum class SaveEnd {
    Commits,
    IsStale,
    IsNotSaved,
    FailsBeforeWrite,
    FailsAfterWrite
};
enum class BlockEnd {
    Returns,
    Throws,
    Nests,
    ReturnsLate
};

constexpr std::array kSaveEnds{SaveEnd::Commits, SaveEnd::IsStale, SaveEnd::IsNotSaved,
                               SaveEnd::FailsBeforeWrite, SaveEnd::FailsAfterWrite};
constexpr std::array kBlockEnds{BlockEnd::Returns, BlockEnd::Throws, BlockEnd::Nests,
                                BlockEnd::ReturnsLate};

// A counting semaphore whose waits end after a minute.
class Permits {
  public:
    void release(int count = 1) {
        const std::lock_guard lock(mutex_);
        count_ += count;
        changed_.notify_all();
    }

    [[nodiscard]] bool acquire() {
        std::unique_lock lock(mutex_);
        return changed_.wait_for(lock, 60s, [this] { return count_ > 0; }) && count_-- > 0;
    }

  private:
    std::mutex mutex_;
    std::condition_variable changed_;
    int count_ = 0;
};

class GroupCommit : public ::testing::Test {
  protected:
    void SetUp() override {
        ASSERT_TRUE(agents.start_all());
        cluster.emplace(connect(agents[0].runtime_dir()));
        rooms = add(1);
    }

    // The save of a key that begins with "gated" waits for `gate`, and ends as `save_end` says.
    Shard<ChatLines> add(double weight) {
        auto options = db.options();
        options.limit = 60s;
        options.weight = weight;
        options.load = [this, load = options.load](const std::string& key) {
            if (key == "slow to load") {
                pass_gate();
            }
            return load(key);
        };
        options.save = [this, save = options.save](const std::string& key,
                                                   const auto&... arguments) {
            const SaveEnd end = key.starts_with("gated") ? pass_gate() : SaveEnd::Commits;
            if (end == SaveEnd::IsStale) {
                throw Stale();
            }
            if (end == SaveEnd::IsNotSaved) {
                throw NotSaved("no connection");
            }
            if (end != SaveEnd::FailsBeforeWrite) {
                save(key, arguments...);
            }
            if (end != SaveEnd::Commits) {
                throw std::domain_error("no answer");
            }
        };
        auto shard = cluster->shard("chat", 0, options);
        shard.enable_group_commit();
        EXPECT_TRUE(eventually(60s, [&] { return shard.is_settled(); }));
        return shard;
    }

    SaveEnd pass_gate() {
        EXPECT_EQ(++at_gate, 1) << "SAFETY VIOLATION: two saves of one key";
        at_gate_began.release();
        EXPECT_TRUE(gate.acquire());
        --at_gate;
        return save_end;
    }

    void await_gate() { ASSERT_TRUE(at_gate_began.acquire()); }

    void open_gate(SaveEnd end) {
        save_end = end;
        gate.release();
    }

    // Returns when the block has begun, and so after all earlier blocks of the key have ended.
    std::future<std::string> request(const std::string& key,
                                     const std::string& text,
                                     BlockEnd end = BlockEnd::Returns) {
        const auto block = [=, this](ChatLines& lines) {
            lines.push_back(text);
            block_began.release();
            if (end == BlockEnd::Throws) {
                throw std::range_error("refused by the application");
            }
            if (end == BlockEnd::Nests) {
                rooms->hold("inner " + key, [&](ChatLines& inner) { inner = lines; }, 60s);
            }
            EXPECT_TRUE(end != BlockEnd::ReturnsLate || may_return.acquire());
        };
        auto result = std::async(std::launch::async, [=, this]() -> std::string {
            try {
                rooms->hold(key, block, 60s);
                return "saved";
            } catch (const Elsewhere&) {
                return "elsewhere";
            } catch (const UnknownOutcome&) {
                return "unknown";
            } catch (const std::range_error&) {
                return "thrown";
            }
        });
        EXPECT_TRUE(block_began.acquire());
        return result;
    }

    static std::string result_of(SaveEnd end) {
        return end == SaveEnd::Commits                                 ? "saved"
               : end == SaveEnd::IsStale || end == SaveEnd::IsNotSaved ? "elsewhere"
                                                                       : "unknown";
    }

    static bool is_stored(SaveEnd end) {
        return end == SaveEnd::Commits || end == SaveEnd::FailsAfterWrite;
    }

    TestCluster agents{1};
    ChatDatabase db;
    Permits gate, at_gate_began, block_began, may_return;
    std::atomic<int> at_gate = 0;
    std::atomic<SaveEnd> save_end = SaveEnd::Commits;
    std::optional<Cluster> cluster;
    std::optional<Shard<ChatLines>> rooms;
};

TEST_F(GroupCommit, ABlockThatHasSeenAnUnsavedValueSharesItsFate) {
    int number = 0;
    for (const SaveEnd first_end : kSaveEnds) {
        for (const BlockEnd block_end : kBlockEnds) {
            const std::string key = "gated " + std::to_string(++number);
            SCOPED_TRACE(key);
            auto first = request(key, "one");
            await_gate();
            auto second = request(key, "two", block_end);
            EXPECT_EQ(second.wait_for(10ms), std::future_status::timeout);
            EXPECT_EQ(rooms->read(key, 0ms), ChatLines());
            EXPECT_EQ(db.lines("inner " + key), ChatLines());

            open_gate(first_end);
            EXPECT_EQ(first.get(), result_of(first_end));
            may_return.release(block_end == BlockEnd::ReturnsLate ? 1 : 0);
            ChatLines stored(is_stored(first_end) ? 1 : 0, "one");
            if (first_end == SaveEnd::Commits && block_end != BlockEnd::Throws) {
                await_gate();
                open_gate(SaveEnd::Commits);
                stored.emplace_back("two");
            }

            const char* const if_saved = block_end == BlockEnd::Throws ? "thrown" : "saved";
            EXPECT_EQ(second.get(), first_end == SaveEnd::Commits ? if_saved : "elsewhere");
            EXPECT_EQ(db.lines(key), stored);
            EXPECT_EQ(rooms->read(key), stored);
            EXPECT_EQ(db.lines("inner " + key).empty(),
                      block_end != BlockEnd::Nests || first_end != SaveEnd::Commits);
        }
    }
}

TEST_F(GroupCommit, OneSaveCoversTheHoldsThatEndedDuringTheLastOne) {
    int number = 0;
    for (const SaveEnd end : kSaveEnds) {
        const std::string key = "gated " + std::to_string(++number);
        SCOPED_TRACE(key);
        auto first = request(key, "one");
        await_gate();
        auto second = request(key, "two");
        auto third = request(key, "three");
        auto observer = request(key, "never", BlockEnd::Throws);

        open_gate(SaveEnd::Commits);
        EXPECT_EQ(first.get(), "saved");
        await_gate();
        EXPECT_EQ(third.wait_for(10ms), std::future_status::timeout);
        EXPECT_EQ(rooms->read(key, 0ms), ChatLines{"one"});
        open_gate(end);

        EXPECT_EQ(second.get(), result_of(end));
        EXPECT_EQ(third.get(), result_of(end));
        EXPECT_EQ(observer.get(), end == SaveEnd::Commits ? "thrown" : "elsewhere");
        EXPECT_EQ(db.lines(key),
                  (is_stored(end) ? ChatLines{"one", "two", "three"} : ChatLines{"one"}));
        EXPECT_EQ(rooms->read(key), db.lines(key));
    }
}

TEST_F(GroupCommit, AHandoffWaitsForEveryGroup) {
    auto heir = add(0);
    auto first = request("gated", "one");
    await_gate();
    auto second = request("gated", "two");
    heir.set_weight(1);
    rooms->set_weight(0);
    ASSERT_TRUE(eventually(60s, [&] { return heir.owner("gated") == heir; }));

    EXPECT_THROW(static_cast<void>(heir.read("gated", 1s)), Elsewhere);
    open_gate(SaveEnd::Commits);
    await_gate();
    EXPECT_THROW(static_cast<void>(heir.read("gated", 1s)), Elsewhere);
    open_gate(SaveEnd::Commits);

    EXPECT_EQ(heir.read("gated", 60s), (ChatLines{"one", "two"}));
    EXPECT_EQ(first.get(), "saved");
    EXPECT_EQ(second.get(), "saved");
}

TEST_F(GroupCommit, AReadWaitsForALoadButNotForTheBlockAfterIt) {
    const auto block = [&](ChatLines& /*lines*/) { EXPECT_TRUE(may_return.acquire()); };
    const std::jthread holding([&] { rooms->hold("slow to load", block); });
    await_gate();
    auto reading =
        std::async(std::launch::async, [&] { return rooms->read("slow to load", 60s, 1h); });
    EXPECT_EQ(reading.wait_for(100ms), std::future_status::timeout);

    open_gate(SaveEnd::Commits);

    EXPECT_EQ(reading.wait_for(30s), std::future_status::ready);
    may_return.release();
    EXPECT_EQ(reading.get(), ChatLines());
}

TEST_F(GroupCommit, ReadsThatWaitTogetherShareALoadThatBeganAfterThem) {
    const auto read = [&] { return rooms->read("slow to load", 60s); };
    open_gate(SaveEnd::Commits);
    EXPECT_EQ(read(), ChatLines());
    await_gate();
    auto first = std::async(std::launch::async, read);
    await_gate();
    std::array<std::future<ChatLines>, 3> later;
    for (auto& one : later) {
        one = std::async(std::launch::async, read);
        EXPECT_EQ(one.wait_for(300ms), std::future_status::timeout);
    }
    EXPECT_THROW(static_cast<void>(rooms->read("slow to load", 10ms)), Elsewhere);

    open_gate(SaveEnd::Commits);
    EXPECT_EQ(first.get(), ChatLines());
    await_gate();
    for (auto& one : later) {  // A thread that wakes only after this load would begin another.
        EXPECT_EQ(one.wait_for(500ms), std::future_status::timeout);
    }
    db.rows["slow to load"] = {{"other"}, 7};
    open_gate(SaveEnd::Commits);

    for (auto& one : later) {
        EXPECT_EQ(one.get(), ChatLines{"other"});
    }
    EXPECT_EQ(db.loads, 3);
}

TEST_F(GroupCommit, ThreadsThatRaceStoreEachChangeOnce) {
    std::vector<std::jthread> requests;
    requests.reserve(8);
    for (int thread = 0; thread < 8; ++thread) {
        requests.emplace_back([&] {
            for (int i = 0; i < 50; ++i) {
                const std::size_t size = say_in(*rooms, "a", "one");
                EXPECT_GE(db.lines("a").size(), size) << "SAFETY VIOLATION: not saved";
                EXPECT_GE(rooms->read("a").size(), size);
            }
        });
    }
    requests.clear();

    EXPECT_EQ(db.lines("a").size(), 400U);
}

}  // namespace
}  // namespace memberd::tests
