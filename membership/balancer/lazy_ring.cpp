#include "membership/balancer/lazy_ring.hpp"

#include <memory>
#include <utility>

#include "membership/ring/change.hpp"

namespace memberd {

LazyRing::LazyRing(std::vector<RingMember> members, const LazyRing& similar)
    : members_(std::move(members)) {
    if (similar.is_used()) {
        compute_from(similar.ring());
    }
}

// If several threads compute the points at once, all use the result of the first to finish.
const Ring& LazyRing::compute_from(const Ring& before) const {
    is_used_ = true;
    auto ring = std::make_unique<const Ring>(with_members(before, members_));
    const Ring* first = nullptr;
    return ring_.compare_exchange_strong(first, ring.get()) ? *ring.release() : *first;
}

}  // namespace memberd
