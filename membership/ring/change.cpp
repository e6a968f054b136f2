#include "membership/ring/change.hpp"

#include <algorithm>
#include <cstddef>
#include <limits>
#include <span>
#include <tuple>

namespace memberd {
namespace {

constexpr std::uint32_t kNoOwner = std::numeric_limits<std::uint32_t>::max();

// For each member of `from`: the index of the member with the same name in `to`, or kNoOwner. Both
// are sorted by name.
std::vector<std::uint32_t> namesakes(std::span<const RingMember> from,
                                     std::span<const RingMember> to) {
    std::vector<std::uint32_t> found(from.size(), kNoOwner);
    std::size_t j = 0;
    for (std::size_t i = 0; i < from.size(); ++i) {
        while (j < to.size() && to[j].name < from[i].name) {
            ++j;
        }
        if (j < to.size() && to[j].name == from[i].name) {
            found[i] = static_cast<std::uint32_t>(j);
        }
    }
    return found;
}

std::uint32_t owner_at(std::span<const RingPoint> points, std::size_t position) {
    if (points.empty()) {
        return kNoOwner;
    }
    return points[position < points.size() ? position : 0].member;
}

std::string name_of(const Ring& ring, std::uint32_t member) {
    return member == kNoOwner ? std::string() : ring.members()[member].name;
}

// A moved range with member indices instead of names, which are cheaper to compare.
struct Piece {
    std::uint64_t start;
    std::uint64_t end;
    std::uint32_t from;  // in the ring before
    std::uint32_t to;    // in the ring after

    [[nodiscard]] bool continues(const Piece& previous) const {
        return previous.end == start && previous.from == from && previous.to == to;
    }
};

// Walks the points of both rings together in ascending order. Between two neighbouring points, each
// ring has one owner.
std::vector<Piece> moved_pieces(const Ring& before, const Ring& after) {
    const auto old_points = before.points();
    const auto new_points = after.points();
    const auto successor = namesakes(before.members(), after.members());
    std::vector<Piece> pieces;
    if (old_points.empty() && new_points.empty()) {
        return pieces;
    }
    std::uint64_t start = std::max(old_points.empty() ? 0 : old_points.back().hash,
                                   new_points.empty() ? 0 : new_points.back().hash);
    std::size_t i = 0;
    std::size_t j = 0;
    while (i < old_points.size() || j < new_points.size()) {
        const std::uint64_t end =
            j == new_points.size() ||
                    (i < old_points.size() && old_points[i].hash < new_points[j].hash)
                ? old_points[i].hash
                : new_points[j].hash;
        const Piece piece{start, end, owner_at(old_points, i), owner_at(new_points, j)};
        // A range whose owner has left counts as moved even if it has no new owner. Comparing the
        // two owners' indices would miss that, because both are kNoOwner.
        if (piece.from == kNoOwner || piece.to == kNoOwner || successor[piece.from] != piece.to) {
            if (!pieces.empty() && piece.continues(pieces.back())) {
                pieces.back().end = end;
            } else {
                pieces.push_back(piece);
            }
        }
        start = end;
        while (i < old_points.size() && old_points[i].hash == end) {
            ++i;
        }
        while (j < new_points.size() && new_points[j].hash == end) {
            ++j;
        }
    }
    return pieces;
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
    auto pieces = moved_pieces(before, after);
    // The first moved range may wrap around the end of the hash space. Join it with the last range
    // if it continues that one, else move it to the end of the list.
    if (pieces.size() > 1 && pieces.front().continues(pieces.back())) {
        pieces.back().end = pieces.front().end;
        pieces.erase(pieces.begin());
    } else if (pieces.size() > 1 && pieces.front().start > pieces.front().end) {
        std::rotate(pieces.begin(), pieces.begin() + 1, pieces.end());
    }
    std::vector<MovedRange> ranges;
    ranges.reserve(pieces.size());
    for (const Piece& piece : pieces) {
        ranges.push_back(
            {piece.start, piece.end, name_of(before, piece.from), name_of(after, piece.to)});
    }
    return ranges;
}

Ring with_members(const Ring& before, std::span<const RingMember> members) {
    const auto successors = namesakes(before.members(), members);
    std::vector<std::string> gone;
    for (std::size_t i = 0; i < successors.size(); ++i) {
        if (successors[i] == kNoOwner) {
            gone.push_back(before.members()[i].name);
        }
    }
    return std::ranges::equal(before.members(), members) ? before : before.change(members, gone);
}

RingPlan plan_change(const Ring& before, const Ring& after) {
    RingPlan plan;
    plan.balance_before = before.balance();
    plan.balance_after = after.balance();
    auto ranges = moved_ranges(before, after);
    std::stable_sort(ranges.begin(), ranges.end(), [](const MovedRange& a, const MovedRange& b) {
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
