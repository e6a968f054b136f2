// A hash ring whose points are computed only if a program looks up keys.
//
// Many programs only balance requests over a service. Its ring would cost them 2 KiB per instance.
// Any number of threads may read a LazyRing; it takes no lock, so it also works after fork().
#pragma once

#include <atomic>

#include "membership/base/lazy.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

class LazyRing {
  public:
    // True from the moment that a thread begins to compute the ring. The next version of a ring in
    // use is derived from it at once, so only a program's first lookup waits for the points.
    [[nodiscard]] bool is_used() const { return is_used_; }

    template <typename Compute>
    const Ring& ring(Compute compute) const {
        return ring_.value([this, compute] {
            is_used_ = true;
            return compute();
        });
    }

  private:
    mutable std::atomic<bool> is_used_ = false;
    Lazy<Ring> ring_;
};

}  // namespace memberd
