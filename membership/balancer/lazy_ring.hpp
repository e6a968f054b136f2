// A hash ring whose points are computed only if a program looks up keys.
//
// Many programs only balance requests over a service. Its ring would cost them 4 KiB per instance,
// and a pass over all points for each change. Any number of threads may read a LazyRing; it takes
// no lock, so it also works after fork().
#pragma once

#include <atomic>
#include <vector>

#include "membership/ring/ring.hpp"

namespace memberd {

class LazyRing {
  public:
    LazyRing() = default;
    // `members` are sorted by name. If `similar` is in use, computes the points now, and only those
    // that differ. So only a program's first lookup waits for them.
    LazyRing(std::vector<RingMember> members, const LazyRing& similar);
    LazyRing(const LazyRing&) = delete;
    LazyRing& operator=(const LazyRing&) = delete;

    ~LazyRing() { delete ring_.load(); }

    [[nodiscard]] const std::vector<RingMember>& members() const { return members_; }

    [[nodiscard]] bool is_used() const { return is_used_; }

    [[nodiscard]] const Ring& ring() const {
        const Ring* const ring = ring_.load(std::memory_order_acquire);
        return ring != nullptr ? *ring : compute_from(Ring());
    }

  private:
    const Ring& compute_from(const Ring& before) const;

    std::vector<RingMember> members_;
    mutable std::atomic<bool> is_used_ = false;
    mutable std::atomic<const Ring*> ring_ = nullptr;  // owned; set once
};

}  // namespace memberd
