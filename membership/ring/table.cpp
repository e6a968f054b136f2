#include "membership/ring/table.hpp"

#include <algorithm>
#include <utility>

#include <xxhash.h>

#include "membership/ring/weight.hpp"

namespace memberd {
namespace {

std::uint64_t term_of(const RingMember& member) {
    return ring_digest_term(member.name, member.address, member.weight_milli, member.zone);
}

std::uint32_t point_count_of(const RingMembers::Record& member) {
    return member == nullptr ? 0 : ring_vnode_count(member->weight_milli);
}

CircleChange points_that_change(const RingMembers& after,
                                const std::vector<RingMembers::Change>& changes) {
    // A member's points depend only on its name and on how many it has. So a change that leaves
    // their number the same reuses them all.
    const auto moves_points = [](const RingMembers::Change& change) {
        return point_count_of(change.before) != point_count_of(change.after);
    };
    CircleChange points;
    points.is_dropped.resize(after.slot_count());
    std::size_t added_count = 0;
    for (const RingMembers::Change& change : changes) {
        added_count += moves_points(change) ? point_count_of(change.after) : 0;
    }
    points.added.reserve(added_count);
    for (const RingMembers::Change& change : changes) {
        if (moves_points(change) && change.before != nullptr) {
            const auto hashes = ring_point_hashes(*change.before);
            points.dropped.insert(points.dropped.end(), hashes.begin(), hashes.end());
            points.is_dropped[change.slot] = true;
        }
        if (moves_points(change) && change.after != nullptr) {
            for (const std::uint64_t hash : ring_point_hashes(*change.after)) {
                points.added.emplace_back(hash, change.slot);
            }
        }
    }
    // If two members have a point with the same hash, the one with the smaller name comes first and
    // owns the keys.
    points.precedes = [&after](auto a, auto b) { return after.index_of(a) < after.index_of(b); };
    return points;
}

}  // namespace

std::vector<std::uint64_t> ring_point_hashes(const std::string& member, std::uint32_t count) {
    std::vector<std::uint64_t> hashes;
    hashes.reserve(count);
    std::string bytes = member + std::string(sizeof(std::uint32_t), '\0');
    for (std::uint32_t vnode = 0; vnode < count; ++vnode) {
        for (std::size_t i = 0; i < sizeof vnode; ++i) {
            bytes[member.size() + i] =
                static_cast<char>(static_cast<unsigned char>(vnode >> (8 * i)));
        }
        hashes.push_back(XXH3_64bits_withSeed(bytes.data(), bytes.size(), kRingPointSeed));
    }
    return hashes;
}

std::vector<std::uint64_t> ring_point_hashes(const RingMember& member) {
    return ring_point_hashes(member.name, ring_vnode_count(member.weight_milli));
}

RingTable::RingTable(const RingTable& before,
                     std::vector<RingMembers::Record> put,
                     std::span<const std::string> remove)
    : members(before.members),
      weight_sum(before.weight_sum),
      fair_weight_sum(before.fair_weight_sum),
      digest(before.digest) {
    const std::vector<RingMembers::Change> changes = members.change(std::move(put), remove);
    for (const RingMembers::Change& change : changes) {
        if (change.before != nullptr) {
            digest.remove(term_of(*change.before));
            weight_sum -= std::min(change.before->weight_milli, kRingWeightMilliMax);
            fair_weight_sum -= change.before->fair_weight();
        }
        if (change.after != nullptr) {
            digest.add(term_of(*change.after));
            weight_sum += std::min(change.after->weight_milli, kRingWeightMilliMax);
            fair_weight_sum += change.after->fair_weight();
        }
    }
    placement = before.placement.changed(before.members, members, changes);
    circle = before.circle.changed(points_that_change(members, changes));
}

std::vector<std::uint32_t> RingTable::preference(std::uint64_t key_hash,
                                                 std::size_t replicas) const {
    return placement.preference(circle, key_hash, replicas);
}

std::uint32_t RingTable::pick(std::uint64_t key_hash, const RingLoads& loads, double bound) const {
    if (circle.empty()) {
        return kNoRecord;
    }
    const double capacity_per_weight =
        bound * (static_cast<double>(loads.total) + 1) / static_cast<double>(weight_sum);
    // A whole number is below ceil(x) exactly if it is below x.
    const auto has_room = [&](std::uint32_t slot) {
        const double weight = std::min(members.in_slot(slot)->weight_milli, kRingWeightMilliMax);
        return static_cast<double>(loads.of_member(members.index_of(slot))) <
               capacity_per_weight * weight;
    };
    const std::uint32_t first = circle.owner(key_hash);
    if (has_room(first)) {
        return first;
    }
    auto point = circle.successor(key_hash);
    for (std::size_t step = 1; step < circle.size(); ++step) {
        circle.step_clockwise(point);
        if (has_room(point->slot())) {
            return point->slot();
        }
    }
    // All members are at their load limit, so `total` is too small or `bound` is below 1.
    return first;
}

}  // namespace memberd
