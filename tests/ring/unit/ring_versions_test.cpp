// A ring that results from many changes answers as one that is built from nothing, and shares what
// has not changed with the ring before it.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "membership/ring/change.hpp"
#include "membership/ring/evenness.hpp"
#include "membership/ring/table.hpp"
#include "membership/ring/weight.hpp"
#include "tests/support/unit/ring_samples.hpp"

namespace memberd {
namespace {

// Changes a ring at random, and keeps the same members in a plain map.
class RandomRingChanges {
  public:
    explicit RandomRingChanges(std::uint64_t seed) : random_(seed) {}

    // Takes a step towards `size` members.
    void step(std::size_t size) {
        std::vector<RingMember> put;
        std::vector<std::string> remove;
        const std::uint64_t count = 1 + random_.below(random_.below(4) == 0 ? 60 : 3);
        for (std::uint64_t i = 0; i < count; ++i) {
            if (members_.size() > size || random_.below(5) == 0) {
                remove.push_back(known_name());
            }
            if (members_.size() < size || random_.below(5) == 0) {
                put.push_back(member(random_.below(3) == 0 ? known_name() : any_name()));
            }
        }
        for (const std::string& name : remove) {
            members_.erase(name);
        }
        for (const RingMember& each : put) {
            members_[each.name] = each;
        }
        ring = ring.change(put, remove);
    }

    [[nodiscard]] std::vector<RingMember> members() const {
        std::vector<RingMember> list;
        for (const auto& [name, each] : members_) {
            list.push_back(each);
        }
        return list;
    }

    Ring ring;

  private:
    std::string any_name() { return "m" + std::to_string(random_.below(1000)); }

    std::string known_name() {
        const auto found = members_.lower_bound(any_name());
        return members_.empty() ? "m" : (found == members_.end() ? members_.begin() : found)->first;
    }

    RingMember member(std::string name) {
        const std::vector<std::uint32_t> weights{0, 1, 50, 300, 300, 301, 1000};
        RingMember made{std::move(name), std::to_string(random_.below(2))};
        made.weight_milli = weights[random_.below(weights.size())];
        made.zone = std::string(random_.below(random_.below(8) == 0 ? 12 : 3), 'z');
        made.runs_on = random_.below(3) == 0 ? "" : "host" + std::to_string(random_.below(40));
        return made;
    }

    Random random_;
    std::map<std::string, RingMember> members_;
};

// RING.md, step 2.
std::vector<RingPoint> specified_points(const std::vector<RingMember>& members) {
    std::vector<RingPoint> points;
    for (std::uint32_t i = 0; i < members.size(); ++i) {
        for (const std::uint64_t hash : ring_point_hashes(members[i])) {
            points.push_back({hash, i});
        }
    }
    std::ranges::sort(points, [](const RingPoint& a, const RingPoint& b) {
        return std::tie(a.hash, a.member) < std::tie(b.hash, b.member);
    });
    return points;
}

void expect_same_answers(const Ring& changed, const Ring& built) {
    EXPECT_EQ(changed.digest(), built.digest());
    EXPECT_EQ(changed.shares(), built.shares());
    const RingLoads loads{[](std::size_t index) { return index % 3; }, built.members().size()};
    for (const std::uint64_t hash : fixed_key_hashes(8)) {
        EXPECT_EQ(owner_name(changed, hash), owner_name(built, hash));
        EXPECT_EQ(preference_names(changed, hash, 3), preference_names(built, hash, 3));
        if (built.owner(hash) != nullptr) {
            EXPECT_EQ(changed.pick(hash, loads, 1.1) - changed.members().data(),
                      built.pick(hash, loads, 1.1) - built.members().data());
            const std::string& name = built.owner(hash)->name;
            EXPECT_EQ(even_weight(changed, name), even_weight(built, name));
        }
    }
    EXPECT_EQ(preference_names(changed, 1, 1000), preference_names(built, 1, 1000));
}

// Takes 2 s.
TEST(RingVersions, AnswerAsARingThatIsBuiltFromNothing) {
    for (std::uint64_t seed = 1; seed <= 2; ++seed) {
        RandomRingChanges changes(seed);
        Ring built_before;
        // The sizes make the circle grow and shrink through several cuts, and become empty.
        for (const std::size_t size : {3U, 400U, 0U, 60U}) {
            for (int step = 0; step < 40; ++step) {
                SCOPED_TRACE(testing::Message() << seed << ' ' << size << ' ' << step);
                const Ring before = changes.ring;
                changes.step(size);

                const Ring built = Ring::build(changes.members());
                ASSERT_TRUE(std::ranges::equal(changes.ring.members(), changes.members()));
                ASSERT_TRUE(
                    std::ranges::equal(changes.ring.points(), specified_points(changes.members())));
                expect_same_answers(changes.ring, built);
                ASSERT_EQ(moved_ranges(before, changes.ring), moved_ranges(built_before, built));
                built_before = built;
            }
        }
    }
}

// RING.md, section 6, without any shortcut: compares the owners at each point of either ring.
std::vector<MovedRange> plainly_compared(const Ring& before, const Ring& after) {
    std::vector<std::uint64_t> ends;
    for (const Ring* ring : {&before, &after}) {
        for (const RingPoint& point : ring->points()) {
            ends.push_back(point.hash);
        }
    }
    std::inplace_merge(ends.begin(), ends.begin() + std::ssize(before.points()), ends.end());
    ends.erase(std::unique(ends.begin(), ends.end()), ends.end());
    const auto continues = [](const MovedRange& range, const MovedRange& previous) {
        return previous.end == range.start && previous.from == range.from &&
               previous.to == range.to;
    };
    std::vector<MovedRange> ranges;
    for (std::size_t i = 0; i < ends.size(); ++i) {
        const std::uint64_t end = ends[(i + 1) % ends.size()];
        const MovedRange range{ends[i], end, owner_name(before, end), owner_name(after, end)};
        if (!ranges.empty() && continues(range, ranges.back())) {
            ranges.back().end = end;
        } else if (range.from != range.to) {
            ranges.push_back(range);
        }
    }
    if (ranges.size() > 1 && continues(ranges.front(), ranges.back())) {
        ranges.back().end = ranges.front().end;
        ranges.erase(ranges.begin());
    }
    return ranges;
}

void expect_plain_ranges(const Ring& before, const Ring& after) {
    const std::vector<MovedRange> expected = plainly_compared(before, after);
    const std::vector<MovedRange> ranges = moved_ranges(before, after);
    if (expected.size() == 1 && expected[0].start == expected[0].end) {
        ASSERT_EQ(ranges.size(), 1U);  // The whole circle may begin anywhere.
        EXPECT_EQ(ranges[0],
                  (MovedRange{ranges[0].end, ranges[0].end, expected[0].from, expected[0].to}));
    } else {
        EXPECT_EQ(ranges, expected);
    }
}

// A light member has so few points that its change leaves most pieces shared. In a small ring of
// such members, most pieces are empty too.
TEST(RingVersions, ListTheSameMovedRangesAsAComparisonOfAllPoints) {
    Random random(1);
    const std::vector<std::uint32_t> weights{1, 1, 10, 30, 200, 1000};
    for (const std::uint64_t size : {1U, 2U, 3U, 8U, 60U}) {
        std::vector<Ring> versions(1);
        for (std::uint64_t step = 0; step < size + 150; ++step) {
            SCOPED_TRACE(testing::Message() << "size " << size << ", step " << step);
            const std::uint64_t number = step < size ? step : random.below(size);
            RingMember member{std::to_string(number) + '-' + std::to_string(size), ""};
            member.weight_milli = weights[random.below(weights.size())];
            const Ring before = versions.back();
            const bool leaves = step >= size && random.chance(0.3);
            versions.push_back(leaves ? before.without(member.name) : before.with(member));

            expect_plain_ranges(before, versions.back());
            expect_plain_ranges(versions.back(), versions[random.below(versions.size())]);
            ASSERT_FALSE(HasFailure());
        }
    }
}

TEST(RingVersions, ListTheRangesThatMoveBetweenTwoDescendantsOfOneRing) {
    const Ring parent = Ring::build(equal_members(300, 0)).without("m-0007");

    // Both newcomers get the slot that has become free.
    const Ring one = parent.with({"one", ""});
    const Ring other = parent.with({"other", ""});

    EXPECT_EQ(moved_ranges(one, other),
              moved_ranges(Ring::build(one.members()), Ring::build(other.members())));
}

std::size_t points_not_shared(const Ring& before, const Ring& after) {
    std::set<const CirclePoint*> runs;
    for (auto at = table_of(before).circle.begin(); at != Circle::end(); at.skip(at.run().size())) {
        runs.insert(&*at);
    }
    std::size_t count = 0;
    for (auto at = table_of(after).circle.begin(); at != Circle::end(); at.skip(at.run().size())) {
        count += runs.contains(&*at) ? 0 : at.run().size();
    }
    return count;
}

TEST(RingVersions, CopyOnlyThePiecesWhereAMemberHasItsPoints) {
    const Ring ring = Ring::build(equal_members(2000, 3));
    RingMember moved = *ring.find("m-0007");
    moved.address = "elsewhere:1";

    for (const Ring& after : {ring.without("m-0007"), ring.with({"new", ""})}) {
        EXPECT_GT(points_not_shared(ring, after), 0U);
        EXPECT_LT(points_not_shared(ring, after), kRingPointsPerWeight * 256U);
        EXPECT_LE(table_of(after).members.slots_not_in(table_of(ring).members).size(), 1U);
        EXPECT_FALSE(moved_ranges(ring, after).empty());
        EXPECT_EQ(table_of(after).member_array.computed(), nullptr);
        EXPECT_EQ(table_of(after).point_array.computed(), nullptr);
    }
    EXPECT_EQ(points_not_shared(ring, ring.with(moved)), 0U);
}

// Real hashes are never this uneven: all points are in one bucket, and most pieces are empty.
TEST(Circle, FindsPointsThatCrowdAtOneEndOfAPiece) {
    for (const std::uint64_t first : {std::uint64_t{10}, (std::uint64_t{1} << 61U) - 5000}) {
        CircleChange change;
        for (std::uint32_t i = 0; i < 600; ++i) {
            change.added.emplace_back(first + std::uint64_t{2} * i, i);
        }
        const Circle circle = Circle().changed(change);

        EXPECT_EQ(circle.owner(0), 0U);
        for (std::uint32_t i = 0; i < 1200; ++i) {
            ASSERT_EQ(circle.owner(first + i), (i + 1) / 2 % 600);
        }
        for (std::uint64_t part = 1; part < 64; ++part) {
            EXPECT_EQ(circle.owner(part << 55U), 0U);
        }
        EXPECT_EQ(circle.owner(~std::uint64_t{0}), 0U);
        EXPECT_EQ(circle.previous(circle.begin())->slot(), 599U);
    }
}

}  // namespace
}  // namespace memberd
