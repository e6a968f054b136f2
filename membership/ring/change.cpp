#include "membership/ring/change.hpp"

#include <algorithm>
#include <cstddef>
#include <limits>
#include <numeric>
#include <span>
#include <tuple>

#include "membership/ring/table.hpp"

namespace memberd {
namespace {

// For each slot of `from`: the slot of the member with the same name in `to`, or kNoRecord.
std::vector<std::uint32_t> namesakes(const RingMembers& from, const RingMembers& to) {
    std::vector<std::uint32_t> found(from.slot_count());
    std::iota(found.begin(), found.end(), 0);
    for (const std::uint32_t slot : from.slots_not_in(to)) {
        found[slot] = to.slot_of(from.in_slot(slot)->name);
    }
    return found;
}

std::string name_of(const Ring& ring, std::uint32_t slot) {
    return slot == kNoRecord ? std::string() : table_of(ring).members.in_slot(slot)->name;
}

// A moved range with slots instead of names, which are cheaper to compare.
struct MovedArc {
    std::uint64_t start;
    std::uint64_t end;
    std::uint32_t from;  // in the ring before
    std::uint32_t to;    // in the ring after

    [[nodiscard]] bool continues(const MovedArc& previous) const {
        return previous.end == start && previous.from == from && previous.to == to;
    }
};

// A walk once around one ring.
class RingWalk {
  public:
    explicit RingWalk(const Circle& circle)
        : next(circle.begin()),
          first_owner_(circle.empty() ? kNoRecord : next->slot()),
          last_hash_(circle.empty() ? 0 : circle.previous(Circle::end())->hash()) {}

    [[nodiscard]] bool is_done() const { return next == Circle::end(); }

    [[nodiscard]] std::uint32_t owner() const { return is_done() ? first_owner_ : next->slot(); }

    [[nodiscard]] std::uint64_t last_hash() const { return last_hash_; }

    void pass(std::uint64_t hash) {
        while (!is_done() && next->hash() == hash) {
            ++next;
        }
    }

    Circle::Iterator next;

  private:
    std::uint32_t first_owner_;
    std::uint64_t last_hash_;
};

// How many points two runs begin with that have the same hash and the same member. A piece that
// both rings share needs no comparison.
std::size_t equal_points(std::span<const CirclePoint> old_run,
                         std::span<const CirclePoint> new_run,
                         const std::vector<std::uint32_t>& successor) {
    if (old_run.data() == new_run.data()) {
        return old_run.size();
    }
    const auto first_unequal =
        std::mismatch(old_run.begin(), old_run.end(), new_run.begin(), new_run.end(),
                      [&](const CirclePoint& a, const CirclePoint& b) {
                          return a.hash() == b.hash() && successor[a.slot()] == b.slot();
                      });
    return static_cast<std::size_t>(first_unequal.first - old_run.begin());
}

// Walks the points of both rings together in ascending order. Between two neighbouring points, each
// ring has one owner. Stops once there are surely more than `count_max` ranges.
std::vector<MovedArc> moved_arcs(const RingTable& before,
                                 const RingTable& after,
                                 std::size_t count_max) {
    const auto successor = namesakes(before.members, after.members);
    RingWalk old_walk(before.circle);
    RingWalk new_walk(after.circle);
    std::vector<MovedArc> arcs;
    std::uint64_t start = std::max(old_walk.last_hash(), new_walk.last_hash());
    while ((!old_walk.is_done() || !new_walk.is_done()) && arcs.size() / 2 <= count_max) {
        old_walk.next.skip_shared_pieces(new_walk.next);
        const auto old_run = old_walk.next.run();
        const auto new_run = new_walk.next.run();
        if (const std::size_t count = equal_points(old_run, new_run, successor); count > 0) {
            start = old_run[count - 1].hash();
            old_walk.next.skip(count);
            new_walk.next.skip(count);
        } else {
            const bool is_old_next =
                new_run.empty() || (!old_run.empty() && old_run[0].hash() < new_run[0].hash());
            const std::uint64_t end = (is_old_next ? old_run : new_run)[0].hash();
            const MovedArc arc{start, end, old_walk.owner(), new_walk.owner()};
            // A range whose owner has left counts as moved even if it has no new owner. Comparing
            // the two owners' slots would miss that, because both are kNoRecord.
            if (arc.from == kNoRecord || arc.to == kNoRecord || successor[arc.from] != arc.to) {
                if (!arcs.empty() && arc.continues(arcs.back())) {
                    arcs.back().end = end;
                } else {
                    arcs.push_back(arc);
                }
            }
            start = end;
        }
        old_walk.pass(start);
        new_walk.pass(start);
    }
    return arcs;
}

}  // namespace

bool MovedRange::contains(std::uint64_t key_hash) const {
    // Compares clockwise distances from `start`. `start` itself is only in a range that covers the
    // whole circle.
    return start == end || (key_hash != start && key_hash - start <= end - start);
}

double MovedRange::share() const {
    return start == end ? 1.0 : static_cast<double>(end - start) / 18446744073709551616.0;
}

std::vector<MovedRange> moved_ranges(const Ring& before, const Ring& after) {
    return *moved_ranges_up_to(before, after, std::numeric_limits<std::size_t>::max());
}

std::optional<std::vector<MovedRange>> moved_ranges_up_to(const Ring& before,
                                                          const Ring& after,
                                                          std::size_t count_max) {
    auto arcs = moved_arcs(table_of(before), table_of(after), count_max);
    // The first moved range may wrap around the end of the hash space. Join it with the last range
    // if it continues that one, else move it to the end of the list.
    if (arcs.size() > 1 && arcs.front().continues(arcs.back())) {
        arcs.back().end = arcs.front().end;
        arcs.erase(arcs.begin());
    } else if (arcs.size() > 1 && arcs.front().start > arcs.front().end) {
        std::rotate(arcs.begin(), arcs.begin() + 1, arcs.end());
    }
    if (arcs.size() > count_max) {
        return std::nullopt;
    }
    std::vector<MovedRange> ranges;
    ranges.reserve(arcs.size());
    for (const MovedArc& arc : arcs) {
        ranges.push_back({arc.start, arc.end, name_of(before, arc.from), name_of(after, arc.to)});
    }
    return ranges;
}

Ring with_members(const Ring& before, std::span<const RingMember> members) {
    const RingMembers& known = table_of(before).members;
    std::vector<RingMember> put;
    std::vector<std::string> gone;
    std::size_t next = 0;
    for (const RingMember& member : members) {
        for (; next < known.size() && known.at(next)->name < member.name; ++next) {
            gone.push_back(known.at(next)->name);
        }
        const bool is_known = next < known.size() && known.at(next)->name == member.name;
        if (!is_known || *known.at(next) != member) {
            put.push_back(member);
        }
        next += is_known ? 1 : 0;
    }
    for (; next < known.size(); ++next) {
        gone.push_back(known.at(next)->name);
    }
    return put.empty() && gone.empty() ? before : before.change(put, gone);
}

RingPlan plan_change(const Ring& before, const Ring& after) {
    RingPlan plan;
    plan.balance_before = before.balance();
    plan.balance_after = after.balance();
    auto ranges = moved_ranges(before, after);
    std::ranges::stable_sort(ranges, [](const MovedRange& a, const MovedRange& b) {
        return std::tie(a.from, a.to) < std::tie(b.from, b.to);
    });
    for (const MovedRange& range : ranges) {
        plan.moved_share += range.share();
        if (plan.transfers.empty() || plan.transfers.back().from != range.from ||
            plan.transfers.back().to != range.to) {
            plan.transfers.push_back({range.from, range.to, 0});
        }
        plan.transfers.back().share += range.share();
    }
    return plan;
}

}  // namespace memberd
