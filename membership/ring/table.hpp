// The data behind a Ring: the sorted points, and an index that finds a point by the leading bits of
// its hash.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "gossip/members/ring_digest.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

struct RingTable {
    std::vector<RingMember> members;  // sorted by name
    // For each member: the first one with the same `runs_on`, usually itself. Only one member of
    // such a group can keep a replica of a key.
    std::vector<std::uint32_t> groups;
    std::vector<std::uint32_t> zones;       // the number of each member's zone
    std::vector<std::uint32_t> zone_sizes;  // groups with points in each zone, largest first
    std::uint64_t weight_sum = 0;           // thousandths

    // Sorted by hash, then by member. Unless the ring is empty, there is one extra entry at the
    // end: the largest hash with the member of the first point. So a search always finds an entry
    // and need not wrap around.
    std::vector<RingPoint> points;

    // buckets[b] is the position of the first point whose leading bits are at least b. The number
    // of buckets is a power of two and at least the number of points, so a search looks at one or
    // two points on average.
    std::vector<std::uint32_t> buckets;
    unsigned bucket_shift = 0;  // 64 - log2 of the number of buckets

    RingDigest digest;

    [[nodiscard]] std::size_t point_count() const { return points.empty() ? 0 : points.size() - 1; }

    // The position of the first point at or after the hash. point_count() means that the search
    // wraps to the first point. Requires at least one point.
    [[nodiscard]] std::size_t position_of(std::uint64_t hash) const {
        std::size_t position = buckets[hash >> bucket_shift];
        while (points[position].hash < hash) {
            ++position;
        }
        return position;
    }
};

// The hashes of a member's points. Point i is the same for every `count` above i.
std::vector<std::uint64_t> ring_point_hashes(const std::string& member, std::uint32_t count);

RingTable changed_table(const RingTable& before,
                        std::span<const RingMember> put,
                        std::span<const std::string> remove);

}  // namespace memberd
