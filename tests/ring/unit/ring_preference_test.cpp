// The preference list of a key, with and without zones, and the choice with bounded load.
#include <algorithm>
#include <cmath>
#include <map>
#include <set>

#include <gtest/gtest.h>

#include "membership/ring/ring.hpp"
#include "tests/support/unit/ring_samples.hpp"

namespace memberd {
namespace {

// All members in the order in which their first points follow the key. Without zones, this is the
// preference list.
std::vector<std::uint32_t> walk_order(const Ring& ring, std::uint64_t hash) {
    const auto points = ring.points();
    std::vector<std::uint32_t> order;
    std::vector<bool> seen(ring.members().size());
    const auto first =
        std::ranges::lower_bound(points, hash, {}, &RingPoint::hash) - points.begin();
    for (std::size_t i = 0; i < points.size(); ++i) {
        const std::uint32_t member =
            points[(static_cast<std::size_t>(first) + i) % points.size()].member;
        if (!seen[member]) {
            seen[member] = true;
            order.push_back(member);
        }
    }
    return order;
}

// Computed as the specification says: a stable sort of that order by the number of earlier members
// in the same zone.
std::vector<std::string> specified_preference(const Ring& ring,
                                              std::uint64_t hash,
                                              std::size_t replicas) {
    std::map<std::string, int> met;
    std::vector<std::pair<int, std::string>> ranked;
    for (const auto member : walk_order(ring, hash)) {
        ranked.emplace_back(met[ring.members()[member].zone]++, ring.members()[member].name);
    }
    std::ranges::stable_sort(ranked, {}, [](const auto& entry) { return entry.first; });
    std::vector<std::string> names;
    for (std::size_t i = 0; i < std::min(replicas, ranked.size()); ++i) {
        names.push_back(ranked[i].second);
    }
    return names;
}

std::vector<std::string> without_name(std::vector<std::string> names, const std::string& name) {
    std::erase(names, name);
    return names;
}

TEST(RingPreference, AgreesWithTheSpecificationForRandomRings) {
    Random random(20266);
    const auto keys = fixed_key_hashes(50);
    for (int round = 0; round < 40; ++round) {
        const Ring ring = Ring::build(random_members(random, 20));
        for (const auto hash : keys) {
            const std::size_t replicas = random.below(23);
            ASSERT_EQ(preference_names(ring, hash, replicas),
                      specified_preference(ring, hash, replicas))
                << "round " << round;
        }
    }
}

TEST(RingPreference, StartsWithTheOwnerAndAShorterListIsThePrefixOfALongerOne) {
    Random random(20267);
    for (int round = 0; round < 20; ++round) {
        const Ring ring = Ring::build(random_members(random, 15));
        for (const auto hash : fixed_key_hashes(50)) {
            const auto whole = preference_names(ring, hash, 100);
            ASSERT_EQ(whole.empty() ? "" : whole.front(), owner_name(ring, hash));
            for (std::size_t r = 0; r <= whole.size(); ++r) {
                const auto shorter = preference_names(ring, hash, r);
                ASSERT_EQ(shorter.size(), r);
                ASSERT_TRUE(std::equal(shorter.begin(), shorter.end(), whole.begin()));
            }
        }
    }
}

TEST(RingPreference, UsesEveryZoneOnceBeforeItUsesOneAgain) {
    const Ring ring = Ring::build(equal_members(12, 3));
    for (const auto hash : fixed_key_hashes(1000)) {
        std::map<std::string, int> used;
        const auto list = ring.preference(hash, 7);
        for (std::size_t i = 0; i < list.size(); ++i) {
            ++used[list[i]->zone];
            const auto [least, most] =
                std::ranges::minmax_element(used, {}, [](const auto& e) { return e.second; });
            ASSERT_EQ(used.size(), std::min<std::size_t>(i + 1, 3));
            ASSERT_LE(most->second - least->second, 1);
        }
    }
}

TEST(RingPreference, MembersWithoutAZoneCountAsOneZone) {
    const std::vector<RingMember> members{
        {"a", "", 1000, ""}, {"b", "", 1000, ""}, {"c", "", 1000, "z"}};
    const Ring ring = Ring::build(members);
    for (const auto hash : fixed_key_hashes(200)) {
        const auto list = preference_names(ring, hash, 2);
        ASSERT_EQ(std::ranges::count(list, "c"), 1);
    }
}

TEST(RingPreference, WithoutZonesARemovedMemberIsReplacedAtTheEndOfTheList) {
    const auto keys = fixed_key_hashes(300);
    for (const std::size_t zones :
         {std::size_t{0}, std::size_t{12}}) {  // no zones, or a zone for each member
        const Ring before = Ring::build(equal_members(12, zones));
        for (const auto& member : before.members()) {
            const Ring after = before.without(member.name);
            for (const auto hash : keys) {
                const auto kept = without_name(preference_names(before, hash, 5), member.name);
                const auto list = preference_names(after, hash, 5);
                ASSERT_EQ(list.size(), 5U);
                ASSERT_TRUE(std::equal(kept.begin(), kept.end(), list.begin()));
            }
        }
    }
}

// With zones, the new member is not always the last one in the list.
TEST(RingPreference, ARemovedMemberIsReplacedByExactlyOneOther) {
    Random random(20268);
    const auto keys = fixed_key_hashes(40);
    for (int round = 0; round < 30; ++round) {
        const Ring before = Ring::build(random_members(random, 16));
        for (const auto& member : before.members()) {
            const Ring after = before.without(member.name);
            const std::size_t replicas = 1 + random.below(8);
            for (const auto hash : keys) {
                const auto old_list = preference_names(before, hash, replicas);
                const auto list = preference_names(after, hash, replicas);
                const auto kept = without_name(old_list, member.name);
                if (kept.size() == old_list.size()) {
                    ASSERT_EQ(list, old_list) << "round " << round;
                    continue;
                }
                const std::set<std::string> names(list.begin(), list.end());
                for (const auto& name : kept) {
                    ASSERT_TRUE(names.contains(name)) << "round " << round << ": lost " << name;
                }
                ASSERT_LE(list.size(), kept.size() + 1);
            }
        }
    }
}

TEST(RingPreference, WithUnusedZonesLeftARemovalKeepsTheOrderOfTheOthers) {
    const auto keys = fixed_key_hashes(300);
    const Ring before = Ring::build(equal_members(20, 4));
    int in_the_middle = 0;
    for (const auto& member : before.members()) {
        const Ring after = before.without(member.name);
        for (const auto hash : keys) {
            const auto kept = without_name(preference_names(before, hash, 4), member.name);
            auto list = preference_names(after, hash, 4);
            in_the_middle += std::equal(kept.begin(), kept.end(), list.begin()) ? 0 : 1;
            std::erase_if(list,
                          [&](const auto& name) { return !std::ranges::contains(kept, name); });
            ASSERT_EQ(list, kept);
        }
    }
    // The new member isn't always the last. If it were, RING.md should promise that.
    EXPECT_GT(in_the_middle, 0);
}

TEST(RingPick, WithoutLoadItIsTheOwner) {
    const Ring ring = Ring::build(equal_members(10, 0));
    const std::vector<std::uint64_t> loads(10, 0);
    for (const auto hash : fixed_key_hashes(1000)) {
        ASSERT_EQ(ring.pick(hash, {[&](std::size_t i) { return loads[i]; }, 0}, 1.25),
                  ring.owner(hash));
    }
}

// Takes 1 s.
TEST(RingPick, ItIsTheFirstMemberWhoseLoadIsBelowTheLimit) {
    Random random(20269);
    for (const double bound : {1.05, 1.25, 2.0}) {
        auto members = equal_members(20, 0);
        double weight_sum = 0;
        for (auto& member : members) {
            member.weight_milli = static_cast<std::uint32_t>(500 * (1 + random.below(4)));
            weight_sum += member.weight_milli;
        }
        const Ring ring = Ring::build(members);
        std::vector<std::uint64_t> loads(members.size(), 0);
        std::uint64_t total = 0;
        for (const auto hash : fixed_key_hashes(1000)) {
            const auto capacity = [&](std::size_t i) {
                return std::ceil(bound * static_cast<double>(total + 1) *
                                 ring.members()[i].weight_milli / weight_sum);
            };
            const auto walk = walk_order(ring, hash);
            const auto expected = std::ranges::find_if(walk, [&](std::uint32_t i) {
                return static_cast<double>(loads[i]) + 0.5 < capacity(i);
            });
            const RingMember* picked =
                ring.pick(hash, {[&](std::size_t i) { return loads[i]; }, total}, bound);
            ASSERT_NE(expected, walk.end());
            ASSERT_EQ(picked->name, ring.members()[*expected].name);
            ++loads[*expected];
            ++total;
        }
        for (std::size_t i = 0; i < loads.size(); ++i) {
            EXPECT_LE(static_cast<double>(loads[i]),
                      std::ceil(bound * static_cast<double>(total) * members[i].weight_milli /
                                weight_sum));
        }
    }
}

TEST(RingPick, IfAllAreAtTheirLimitItIsTheOwner) {
    const Ring ring = Ring::build(equal_members(3, 0));
    const std::vector<std::uint64_t> loads(3, 1000);
    EXPECT_EQ(ring.pick(42, {[&](std::size_t i) { return loads[i]; }, 0}, 1.25), ring.owner(42));
}

}  // namespace
}  // namespace memberd
