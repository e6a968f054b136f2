// The weights that bring each member near its fair share of the keys.
#include "membership/ring/evenness.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "membership/ring/change.hpp"

namespace memberd {
namespace {

std::vector<RingMember> numbered_members(std::size_t count, const std::string& prefix = "m") {
    std::vector<RingMember> all;
    for (std::size_t i = 0; i < count; ++i) {
        all.push_back({prefix + std::to_string(i), "192.0.2.1:1"});
    }
    return all;
}

// The smallest share in relation to the fair one.
double emptiest(const Ring& ring) {
    double sum = 0;
    for (const RingMember& member : ring.members()) {
        sum += member.fair_weight();
    }
    double least = 1;
    const std::vector<double> shares = ring.shares();
    for (std::size_t i = 0; i < shares.size(); ++i) {
        least = std::min(least, shares[i] * sum / ring.members()[i].fair_weight());
    }
    return least;
}

TEST(Evenness, EachMemberEndsNearItsFairShareAndFewKeysMove) {
    for (const std::size_t count : {2U, 3U, 10U, 100U}) {
        for (const char* const prefix : {"a", "b", "c"}) {
            const Ring before = Ring::build(numbered_members(count, prefix));
            const Ring after = evened(before);
            EXPECT_LT(after.balance(), 1.06) << prefix << count;
            EXPECT_GT(emptiest(after), 0.94) << prefix << count;
            EXPECT_LT(plan_change(before, after).moved_share, 0.06);
        }
    }
    EXPECT_GT(Ring::build(numbered_members(100)).balance(), 1.15) << "else there was nothing to do";
}

TEST(Evenness, MembersKeepTheProportionsThatPeopleHaveSet) {
    std::vector<RingMember> all = numbered_members(9);
    for (std::size_t i = 0; i < all.size(); ++i) {
        all[i].weight_milli = i % 3 == 0 ? 500 : i % 3 == 1 ? 1000 : 4000;
    }
    const Ring after = evened(Ring::build(all));
    EXPECT_LT(after.balance(), 1.06);
    EXPECT_GT(emptiest(after), 0.94);
}

TEST(Evenness, WhoIsNearTheFairShareMovesNothing) {
    const Ring even = evened(Ring::build(numbered_members(10)));
    for (const RingMember& member : even.members()) {
        EXPECT_EQ(even_weight(even, member.name), member.weight_milli);
    }
    EXPECT_EQ(evened(even).digest(), even.digest());
}

TEST(Evenness, NothingChangesWhereNobodyCanShare) {
    EXPECT_EQ(even_weight(Ring(), "m0"), 0U);
    EXPECT_EQ(even_weight(Ring::build(numbered_members(1)), "m0"), kRingWeightMilliOne);
    std::vector<RingMember> two = numbered_members(2);
    two[1].weight_milli = 0;
    EXPECT_EQ(even_weight(Ring::build(two), "m0"), kRingWeightMilliOne) << "the other owns no keys";
    EXPECT_EQ(even_weight(Ring::build(two), "m1"), 0U);
}

TEST(Evenness, TheLargestAndSmallestWeightsStayValid) {
    for (const std::uint32_t weight : {1U, 7U, kRingWeightMilliMax}) {
        std::vector<RingMember> all = numbered_members(4);
        for (RingMember& member : all) {
            member.weight_milli = weight;
        }
        const Ring before = Ring::build(all);
        const Ring after = evened(before);
        EXPECT_LE(after.balance(), before.balance());
        for (const RingMember& member : after.members()) {
            EXPECT_GE(member.weight_milli, 1U);
            EXPECT_LE(member.weight_milli, kRingWeightMilliMax);
        }
    }
}

}  // namespace
}  // namespace memberd
