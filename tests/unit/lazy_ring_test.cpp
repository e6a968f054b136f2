#include "membership/balancer/lazy_ring.hpp"

#include <array>
#include <string>
#include <thread>

#include <gtest/gtest.h>

#include "membership/ring/change.hpp"

namespace memberd {
namespace {

std::vector<RingMember> numbered_ring_members(int first, int last) {
    std::vector<RingMember> members;
    for (int i = first; i <= last; ++i) {
        members.emplace_back().name = "m" + std::to_string(i);
    }
    return members;
}

TEST(LazyRing, ComputesPointsInAdvanceOnlyAfterALookup) {
    const LazyRing first(numbered_ring_members(1, 3), LazyRing());
    EXPECT_FALSE(LazyRing(numbered_ring_members(2, 4), first).is_used());

    EXPECT_NE(first.ring().owner(0), nullptr);

    EXPECT_TRUE(LazyRing(numbered_ring_members(2, 4), first).is_used());
}

TEST(LazyRing, DerivesTheSameRingAsANewBuild) {
    const LazyRing first(numbered_ring_members(1, 6), LazyRing());
    ASSERT_EQ(first.ring().members().size(), 6U);
    std::vector<RingMember> members = numbered_ring_members(3, 9);
    members[0].weight_milli = 2500;
    members[1].zone = "other";

    const LazyRing second(members, first);

    EXPECT_EQ(second.ring().digest(), Ring::build(members).digest());
    EXPECT_TRUE(moved_ranges(second.ring(), Ring::build(members)).empty());
}

TEST(LazyRing, GivesAllThreadsTheSameRing) {
    const LazyRing lazy(numbered_ring_members(100, 200), LazyRing());
    std::array<const Ring*, 4> seen{};
    std::array<std::thread, 4> threads;
    for (std::size_t i = 0; i < threads.size(); ++i) {
        threads[i] = std::thread([&, i] { seen[i] = &lazy.ring(); });
    }
    for (std::size_t i = 0; i < threads.size(); ++i) {
        threads[i].join();
        EXPECT_EQ(seen[i], &lazy.ring());
    }
}

}  // namespace
}  // namespace memberd
