// A ring whose points are computed at the first lookup.
#include "membership/client/balancer/lazy_ring.hpp"

#include <array>
#include <thread>

#include <gtest/gtest.h>

#include "tests/support/unit/ring_samples.hpp"

namespace memberd {
namespace {

TEST(LazyRing, IsUsedFromTheMomentThatItsComputationBegins) {
    const LazyRing lazy;
    EXPECT_FALSE(lazy.is_used());

    lazy.ring([&] {
        EXPECT_TRUE(lazy.is_used());
        return Ring();
    });

    EXPECT_TRUE(lazy.is_used());
}

TEST(LazyRing, GivesAllThreadsTheSameRing) {
    const LazyRing lazy;
    const auto build = [] { return Ring::build(equal_members(100, 0)); };
    std::array<const Ring*, 4> seen{};
    std::array<std::thread, 4> threads;
    for (std::size_t i = 0; i < threads.size(); ++i) {
        threads[i] = std::thread([&, i] { seen[i] = &lazy.ring(build); });
    }
    for (std::size_t i = 0; i < threads.size(); ++i) {
        threads[i].join();
        EXPECT_EQ(seen[i], &lazy.ring(build));
    }
}

}  // namespace
}  // namespace memberd
