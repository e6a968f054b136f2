// Programs that keep state by key, and hand it over: Cluster::keep() in a simulated cluster.
#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <stdexcept>
#include <string>

#include <gtest/gtest.h>

#include "membership/world.hpp"
#include "tests/support/rounds.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

// The long form: KEEP_FAULTS=50 KEEP_KEYS=5000.
const int kKeys = static_cast<int>(number_from("KEEP_KEYS", 500));
const int kFaults = static_cast<int>(number_from("KEEP_FAULTS", 15));

// A store that keeps two copies of each key. What others would ask over the network, they call.
class Stores {
  public:
    struct Store {
        std::map<std::string, int> data;
        std::unique_ptr<Cluster> cluster;
        std::optional<Keeping> me;
    };

    void add(const std::string& name) {
        const std::string seed = stores.empty() ? name : stores.begin()->first;
        Store& store = stores[name];
        store.cluster = std::make_unique<Cluster>(
            join({.name = name, .seeds = {seed + ":7748"}, .world = &world}));
        store.me =
            store.cluster->keep("kv", 7000,
                                {.take = [this, &store](const Keys& keys) { take(store, keys); },
                                 .forget = [&store](const Keys& keys) { forget(store, keys); },
                                 .copies = 2});
    }

    void take(Store& store, const Keys& keys) {
        for (const auto& [source, some] : keys.sources()) {
            const auto found = stores.find(source.member());
            if (found == stores.end()) {
                throw std::runtime_error(source.member() + " doesn't answer");
            }
            for (const auto& [key, value] : found->second.data) {
                if (some.contains(key) && found->second.me->has(key)) {
                    store.data[key] = value;
                }
            }
        }
    }

    static void forget(Store& store, const Keys& keys) {
        std::erase_if(store.data, [&](const auto& entry) { return keys.contains(entry.first); });
    }

    // Returns true if the write is acknowledged.
    bool write(const std::string& key, int value) {
        const auto owner = stores.begin()->second.cluster->service("kv").owner(key);
        const auto store = stores.find(owner.member());
        if (store == stores.end()) {
            return false;
        }
        const Held held = store->second.me->hold(key);
        if (!held || held.copies().size() != 1) {
            return false;
        }
        const auto copy = stores.find(held.copies().front().member());
        if (copy == stores.end() || !copy->second.me->hold(key, held.token())) {
            return false;
        }
        copy->second.data[key] = value;
        store->second.data[key] = value;
        return true;
    }

    bool are_settled() {
        return std::all_of(stores.begin(), stores.end(), [this](auto& each) {
            return each.second.me->is_settled() &&
                   each.second.cluster->service("kv").instances().size() == stores.size();
        });
    }

    // How many stores have the key with this value, or a later one.
    int copies(const std::string& key, int value) {
        return static_cast<int>(std::count_if(stores.begin(), stores.end(), [&](const auto& each) {
            const auto found = each.second.data.find(key);
            return found != each.second.data.end() && found->second >= value;
        }));
    }

    World world;
    std::map<std::string, Store> stores;
};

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

}  // namespace
}  // namespace memberd::tests
