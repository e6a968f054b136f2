#include "membership/client/handoff/moving_keys.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace memberd {
namespace {

template <typename Ranges>
const typename Ranges::value_type* range_at(const Ranges& ranges, std::uint64_t hash) {
    const auto found =
        std::ranges::lower_bound(ranges, hash, {}, [](const auto& range) { return range.last; });
    return found != ranges.end() && found->first <= hash ? &*found : nullptr;
}

}  // namespace

bool Keys::contains(std::string_view key) const {
    return range_at(ranges_, ring_key_hash(key)) != nullptr;
}

namespace handoff {

void MovingKeys::mark_all_stale() {
    ranges = {MovingRange{{0, kHashMax}, true}};
}

const MovingRange* MovingKeys::find(std::uint64_t key_hash) const {
    return range_at(ranges, key_hash);
}

void MovingKeys::on_ring_changed(const RingEpoch& before,
                                 const RingEpoch& after,
                                 const std::string& name,
                                 std::uint32_t session) {
    std::set<std::uint64_t> bounds{kHashMax};
    before.add_bounds(name, after, bounds);
    after.add_bounds(name, before, bounds);
    for (const MovingRange& range : ranges) {
        if (range.first > 0) {
            bounds.insert(range.first - 1);
        }
        bounds.insert(range.last);
    }
    const std::pair self(name, session);
    const auto includes_self = [&](const ReplicaSet& replicas) {
        return std::ranges::find(replicas, self) != replicas.end();
    };
    std::vector<MovingRange> next;
    std::uint64_t first = 0;
    for (const std::uint64_t last : bounds) {
        const MovingRange* const known = find(last);
        const ReplicaSet old_set = before.replicas(last);
        const ReplicaSet new_set = after.replicas(last);
        MovingRange range =
            known != nullptr ? *known : MovingRange{{}, false, includes_self(old_set)};
        // Evict outgoing keys even if they never fully arrived: a fetch (`take`) that failed may
        // have stored some of them.
        const bool must_evict = known != nullptr || range.has;
        range.first = first;
        range.last = last;
        range.is_outgoing = !includes_self(new_set);
        if (range.is_outgoing ? must_evict : known != nullptr || new_set != old_set) {
            next.push_back(range);
        }
        first = last + 1;
    }
    ranges = std::move(next);
}

void MovingKeys::split_at(Keys::Range range) {
    const auto split_before = [this](std::uint64_t hash) {
        const MovingRange* const found = find(hash);
        if (found != nullptr && found->first != hash) {
            MovingRange lower = *found;
            lower.last = hash - 1;
            const auto upper = ranges.begin() + (found - ranges.data());
            upper->first = hash;
            ranges.insert(upper, lower);
        }
    };
    split_before(range.first);
    split_before(range.last + 1);  // After the highest hash comes 0, where no range is split.
}

}  // namespace handoff
}  // namespace memberd
