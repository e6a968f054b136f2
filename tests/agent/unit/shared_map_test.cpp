// The sorted map whose copies share their records and know their differences.
#include "membership/member/core/shared_map.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"

namespace memberd {
namespace {

using PlainMap = std::map<std::string, int>;

// The later map, made from the earlier one and the reported changes.
PlainMap with_changes(const SharedMap<int>& earlier, const SharedMap<int>& later) {
    PlainMap plain(earlier.begin(), earlier.end());
    std::string last;
    later.for_each_change(earlier,
                          [&](const std::string& name, const int* before, const int* after) {
                              EXPECT_LT(std::exchange(last, name), name);
                              EXPECT_EQ(before, earlier.get(name));
                              EXPECT_NE(before, after) << name << " hasn't changed";
                              if (after == nullptr) {
                                  plain.erase(name);
                              } else {
                                  plain[name] = *after;
                              }
                          });
    return plain;
}

TEST(SharedMap, IsAMapWhoseCopiesNeverChangeAndKnowTheirDifferences) {
    Random random(1);
    SharedMap<int> shared;
    PlainMap plain;
    std::vector<std::pair<SharedMap<int>, PlainMap>> versions(1);
    // The map grows to several leaves and shrinks to nothing, twice.
    for (int step = 0; step < 12'000; ++step) {
        const bool grows = step / 3000 % 2 == 0;
        std::string name = std::to_string(random.below(700));
        if (random.chance(grows ? 0.8 : 0.1)) {
            shared.set(name, step);
            plain[name] = step;
        } else {
            const auto next = plain.lower_bound(name);
            name = grows || next == plain.end() ? name : next->first;
            ASSERT_EQ(shared.erase(name), plain.erase(name) > 0) << step;
        }
        ASSERT_EQ(shared.size(), plain.size()) << step;
        ASSERT_EQ(shared.contains(name), plain.contains(name)) << step;
        if (step % 100 == 0) {
            ASSERT_EQ(with_changes(versions.back().first, shared), plain) << step;
            ASSERT_EQ(with_changes(versions[random.below(versions.size())].first, shared), plain)
                << step;
            versions.emplace_back(shared, plain);
        }
    }

    for (const auto& [copy, expected] : versions) {
        EXPECT_EQ(PlainMap(copy.begin(), copy.end()), expected);
    }
}

TEST(SharedMap, NoWayOfCopyingLetsOneMapEditAnother) {
    constexpr std::size_t kMaps = 3;
    Random random(1);
    std::vector<SharedMap<int>> maps(kMaps);
    std::vector<PlainMap> plain(kMaps);
    for (int step = 0; step < 2000; ++step) {
        const std::size_t one = random.below(kMaps);
        const std::size_t other = random.below(kMaps);
        const std::uint64_t action = random.below(16);
        if (action == 0) {
            maps[one] = maps[other];
            plain[one] = plain[other];
        } else if (action == 1) {
            maps[one] = SharedMap<int>(maps[other]);
            plain[one] = plain[other];
        } else if (action == 2 && one != other) {
            std::swap(maps[one], maps[other]);
            std::swap(plain[one], plain[other]);
        } else if (const std::string name = std::to_string(random.below(300)); action < 6) {
            maps[one].erase(name);
            plain[one].erase(name);
        } else {
            maps[one].set(name, step);
            plain[one][name] = step;
        }
        for (std::size_t i = 0; i < kMaps; ++i) {
            ASSERT_TRUE(std::ranges::equal(maps[i], plain[i])) << step;
        }
    }
}

// ThreadSanitizer also checks that the writer touches nothing that a reader can reach.
TEST(SharedMap, ThreadsCopyAndReadOneVersionWhileItsSourceChanges) {
    SharedMap<int> map;
    const auto fill = [](SharedMap<int>& target, int value) {
        for (int number = 0; number < 300; ++number) {
            target.erase(std::to_string(299 - number));
            target.set(std::to_string(299 - number), value);
        }
    };
    fill(map, 0);
    for (int round = 0; round < 10; ++round) {
        const SharedMap<int> version = map;
        const auto read = [&] {
            SharedMap<int> copy = version;
            fill(copy, -1);
            EXPECT_EQ(std::ranges::count_if(
                          version, [round](const auto& record) { return record.second == round; }),
                      300);
        };
        std::thread first(read);
        std::thread second(read);
        fill(map, round + 1);
        first.join();
        second.join();
    }
}

TEST(SharedMap, ASubsetHasTheRecordsThemselves) {
    const SharedMap<int> whole{{"ash", 1}, {"birch", 2}};
    SharedMap<int> subset;

    subset.share(whole, "ash", true);
    subset.share(whole, "cedar", true);
    EXPECT_EQ(subset.get("ash"), whole.get("ash"));
    EXPECT_EQ(subset.size(), 1U);

    subset.share(whole, "ash", false);
    EXPECT_TRUE(subset.empty());
}

}  // namespace
}  // namespace memberd
