#include "membership/member/core/ring_cache.hpp"

#include <cstddef>

namespace memberd {
namespace {

// The cache is bounded, because any client may ask for any service's ring.
constexpr std::size_t kCachedRingsMax = 100;

}  // namespace

Ring RingCache::of_service(const std::shared_ptr<const SharedView>& view,
                           const std::string& service) {
    return ring_of(view, service, Ring());
}

Ring RingCache::of_members(const std::shared_ptr<const SharedView>& view, const Ring& older) {
    return ring_of(view, std::nullopt, older);
}

void RingCache::forget_members() {
    const std::lock_guard lock(mutex_);
    rings_.erase(std::nullopt);
}

Ring RingCache::ring_of(const std::shared_ptr<const SharedView>& view,
                        const std::optional<std::string>& service,
                        const Ring& older) {
    KnownRing known{{}, older};
    {
        const std::lock_guard lock(mutex_);
        if (const auto found = rings_.find(service); found != rings_.end()) {
            known = found->second;
        }
    }
    if (known.view.lock() == view) {
        return known.ring;
    }
    known = {view,
             service ? service_ring(*view, *service, known.ring) : members_ring(*view, known.ring)};
    const std::lock_guard lock(mutex_);
    if (rings_.size() >= kCachedRingsMax && !rings_.contains(service)) {
        rings_.clear();
    }
    rings_.insert_or_assign(service, known);
    return known.ring;
}

}  // namespace memberd
