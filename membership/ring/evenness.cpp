#include "membership/ring/evenness.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/ring/table.hpp"
#include "membership/ring/weight.hpp"

namespace memberd {
namespace {

constexpr double kWholeCircle = 18446744073709551616.0;  // 2^64
// A correction changes a member's number of points by at most this factor, up or down.
constexpr std::uint32_t kCorrectionMax = 2;
// evened() corrects at most 1/32 of the members at once.
constexpr std::size_t kCorrectionGroups = 32;
constexpr int kCorrectionRounds = 3;

// All points that one member could have, around the circle.
class PossiblePoints {
  public:
    // Requires that another member has points.
    PossiblePoints(const Ring& ring, const RingMember& member, std::uint32_t count_max) {
        const auto hashes = ring_point_hashes(member.name, count_max);
        points_.reserve(count_max);
        for (std::uint32_t i = 0; i < count_max; ++i) {
            points_.push_back({hashes[i], i, 0});
        }
        std::ranges::sort(points_, [](const Point& a, const Point& b) { return a.hash < b.hash; });
        const Circle& circle = table_of(ring).circle;
        const std::uint32_t own = table_of(ring).members.slot_of(member.name);
        auto other = Circle::end();  // the nearest point of another member before `searched`
        auto searched = Circle::end();
        for (Point& point : points_) {
            const auto next = circle.successor(point.hash);
            // The walk back ends where the last one began, so a long run of own points is cheap.
            auto at = next;
            while (at != searched && circle.previous(at)->slot() == own) {
                at = circle.previous(at);
            }
            other = at == searched ? other : circle.previous(at);
            searched = next;
            point.reach = point.hash - other->hash();
        }
    }

    // What the member owns with its first `count` points.
    [[nodiscard]] double share(std::uint32_t count) const {
        std::uint64_t previous = 0;
        for (const Point& point : points_) {
            previous = point.number < count ? point.hash : previous;
        }
        double owned = 0;
        for (const Point& point : points_) {
            if (point.number < count) {
                const std::uint64_t distance = point.hash - std::exchange(previous, point.hash);
                // A single point is at distance 0 from itself.
                owned += static_cast<double>(distance == 0 ? point.reach
                                                           : std::min(distance, point.reach));
            }
        }
        return owned / kWholeCircle;
    }

    // The number of virtual nodes, from `low` to `high`, that brings the member's share of keys
    // nearest to `wanted`. Bisection works, because more virtual nodes never lower the share.
    [[nodiscard]] std::uint32_t count_for(double wanted,
                                          std::uint32_t low,
                                          std::uint32_t high) const {
        while (low + 1 < high) {
            const std::uint32_t middle = low + (high - low) / 2;
            (share(middle) < wanted ? low : high) = middle;
        }
        return wanted - share(low) < share(high) - wanted ? low : high;
    }

  private:
    struct Point {
        std::uint64_t hash;
        std::uint32_t number;
        std::uint64_t reach;  // from the nearest point of another member before it
    };

    std::vector<Point> points_;
};

double fair_weights(const Ring& ring) {
    return static_cast<double>(table_of(ring).fair_weight_sum);
}

// A weight that gives a member `count` virtual nodes; preferably the weight `usual`.
std::uint32_t weight_for(std::uint32_t count, std::uint32_t usual) {
    return ring_vnode_count(usual) == count
               ? usual
               : (count * kRingWeightMilliOne + kRingPointsPerWeight / 2) / kRingPointsPerWeight;
}

// As even_weight(). `all` is the sum of the fair weights.
std::uint32_t even_weight_of(const Ring& ring, const RingMember& member, double all) {
    const std::uint32_t present = member.weight_milli;
    const double fair = member.fair_weight() / std::max(all, 1.0);
    if (present == 0 || fair >= 1) {
        return present;
    }
    const std::uint32_t usual = ring_vnode_count(member.fair_weight());
    const std::uint32_t now = ring_vnode_count(present);
    const std::uint32_t low = std::max(1U, usual / kCorrectionMax);
    const std::uint32_t high =
        std::min(usual * kCorrectionMax, ring_vnode_count(kRingWeightMilliMax));
    const PossiblePoints points(ring, member, std::max(high, now));
    const double error = points.share(now) / fair - 1;
    if (std::abs(error) <= kUnevenShare) {
        return present;
    }
    const double wanted = fair * (1 + std::copysign(kUnevenShare / 2, error));
    const std::uint32_t count = points.count_for(wanted, low, high);
    const bool is_better = std::abs(points.share(count) / fair - 1) < std::abs(error);
    return is_better ? weight_for(count, member.fair_weight()) : present;
}

}  // namespace

std::uint32_t even_weight(const Ring& ring, std::string_view name) {
    const RingMember* const member = table_of(ring).members.find(name);
    return member == nullptr ? 0 : even_weight_of(ring, *member, fair_weights(ring));
}

Ring evened(const Ring& ring) {
    Ring result = ring;
    const std::size_t count = table_of(ring).members.size();
    const std::size_t group = std::max<std::size_t>(1, count / kCorrectionGroups);
    const double all = fair_weights(ring);
    for (std::size_t first = 0; first < kCorrectionRounds * count; first += group) {
        std::vector<RingMember> corrected;
        const std::vector<double> shares = result.shares();
        for (std::size_t i = first; i < std::min(first + group, kCorrectionRounds * count); ++i) {
            RingMember member = *table_of(result).members.at(i % count);
            // Skip members whose share is nearly fair, which most are, to save time.
            if (std::abs(shares[i % count] * all / member.fair_weight() - 1) <= kUnevenShare) {
                continue;
            }
            const std::uint32_t weight = even_weight_of(result, member, all);
            if (weight != member.weight_milli) {
                member.set_weight_milli = member.fair_weight();
                member.weight_milli = weight;
                corrected.push_back(std::move(member));
            }
        }
        result = corrected.empty() ? result : result.change(corrected, {});
    }
    return result;
}

}  // namespace memberd
