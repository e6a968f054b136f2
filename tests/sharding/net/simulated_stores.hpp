// Programs with Cluster::keep() and two copies, on simulated members.
#pragma once

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>

#include <gtest/gtest.h>

#include "membership/world.hpp"

namespace memberd::tests {

// A store that keeps two copies of each key. What others would ask over the network, they call.
class Stores {
  public:
    struct Store {
        std::map<std::string, int> data;
        std::unique_ptr<Cluster> cluster;
        std::optional<Keeping> me;
    };

    void add(const std::string& name) { add(name, stores.empty() ? name : stores.begin()->first); }

    // A member without a store.
    Cluster member(const std::string& name, const std::string& seeds) {
        return JoinBuilder({.name = name, .seeds = {seeds}, .world = &world}).tags(tags).join();
    }

    void add(const std::string& name, const std::string& seeds) {
        Store& store = stores[name];
        store.cluster = std::make_unique<Cluster>(member(name, seeds));
        store.me =
            store.cluster->keep("kv", 7000,
                                {.take = [this, name](const Keys& keys) { take(name, keys); },
                                 .forget = [&store](const Keys& keys) { forget(store, keys); },
                                 .copies = 2,
                                 .limit = limit});
    }

    // Starts m0, m1 and so on, and counts each key once.
    void begin(unsigned size) {
        for (unsigned i = 0; i < size; ++i) {
            add("m" + std::to_string(i));
        }
        ASSERT_TRUE(world.run_until([&] { return are_settled(); }, std::chrono::seconds(60)));
        ASSERT_EQ(count_all(), kCounters);
    }

    // Each letter is the side of one member, from m0 on. "": no partition.
    void split(const std::string& letters) {
        world.heal();
        sides.clear();
        for (std::size_t i = 0; i < letters.size(); ++i) {
            const std::string name = "m" + std::to_string(i);
            for (const auto& [other, side] : sides) {
                if (side != letters[i]) {
                    world.cut(name, other);
                }
            }
            sides[name] = letters[i];
        }
    }

    bool can_call(const std::string& from, const std::string& to) {
        return stores.contains(to) && (sides.empty() || sides.at(from) == sides.at(to));
    }

    // What only this process had is no longer owed.
    void crash(const std::string& name) {
        world.kill(name);
        stores.erase(name);
        for (auto& [key, count] : owed) {
            int best = 0;
            for (const auto& [other, store] : stores) {
                if (store.data.contains(key) && store.me->has(key)) {
                    best = std::max(best, store.data.at(key));
                }
            }
            count = std::min(count, best);
        }
    }

    // Adds 1 to each counter that this store serves. Returns how many that are.
    int count_on(const std::string& name) {
        int counted = 0;
        Store& store = stores.at(name);
        for (int i = 0; i < kCounters; ++i) {
            const std::string key = "counter-" + std::to_string(i);
            const Held held = store.me->hold(key);
            const auto accepts = [&](const Instance& copy) {
                return can_call(name, copy.member()) &&
                       stores.at(copy.member()).me->hold(key, held.token());
            };
            if (!held) {
                continue;
            }
            if (const auto& replicas = held.copies(); std::ranges::all_of(replicas, accepts)) {
                const int value = ++store.data[key];
                for (const Instance& copy : replicas) {
                    stores.at(copy.member()).data[key] = value;
                }
                EXPECT_GT(value, owed[key]) << name << " has lost a write of " << key;
                owed[key] = value;
                ++counted;
            }
        }
        return counted;
    }

    int count_all() {
        int counted = 0;
        for (const auto& [name, store] : stores) {
            counted += count_on(name);
        }
        return counted;
    }

    void take(const std::string& name, const Keys& keys) {
        Store& store = stores.at(name);
        for (const auto& [source, some] : keys.sources()) {
            if (failing.contains(name)) {
                throw std::runtime_error("this release can't fetch");
            }
            const auto found = stores.find(source.member());
            if (!can_call(name, source.member())) {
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

    bool settle(std::chrono::seconds patience = std::chrono::seconds(60)) {
        return world.run_until([this] { return are_settled(); }, patience);
    }

    bool are_settled() {
        return std::ranges::all_of(stores, [this](auto& each) {
            return each.second.me->is_settled() &&
                   each.second.cluster->service("kv").instances().size() == stores.size();
        });
    }

    // How many stores have the key with this value, or a later one.
    int copies(const std::string& key, int value) {
        return static_cast<int>(std::ranges::count_if(stores, [&](const auto& each) {
            const auto found = each.second.data.find(key);
            return found != each.second.data.end() && found->second >= value;
        }));
    }

    static constexpr int kCounters = 40;

    std::chrono::milliseconds limit = KeepOptions().limit;
    std::map<std::string, std::string> tags;  // of the members that are added next
    std::set<std::string> failing;            // Their `take` throws.
    World world;
    std::map<std::string, Store> stores;
    std::map<std::string, char> sides;
    std::map<std::string, int> owed;  // the acknowledged value of each counter
};

}  // namespace memberd::tests
