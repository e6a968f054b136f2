// No cost that bench/growth.cpp measures may grow with the square of its size.
#include "tests/bench/growth.hpp"

#include <algorithm>

#include <gtest/gtest.h>

#include "tests/support/rounds.hpp"

namespace memberd::bench {
namespace {

constexpr double kRatioMax = 40.0;

TEST(Growth, ASquareIsFound) {
    const Growth square{"", "ms", 300, [](std::size_t n) {
                            return cpu_ms([n] {
                                volatile std::size_t sum = 0;
                                for (std::size_t i = 0; i < n * n; ++i) {
                                    sum = sum + i;
                                }
                            });
                        }};
    EXPECT_GT(measure(square).ratio(), kRatioMax);
}

// Even growth is 10, and the square 100. On a busy machine, some measurements are much too high, so
// the lowest of several counts.
// Takes 6 s.
TEST(Growth, NothingThatOthersMakeGrowCostsTheSquareOfIt) {
    if (tests::is_sanitized()) {
        GTEST_SKIP() << "it would measure the sanitizer";
    }
    for (const Growth& growth : all_growth()) {
        double ratio = 1e9;
        for (int i = 0; i < 5 && ratio > kRatioMax; ++i) {
            const Measured measured = measure(growth);
            ASSERT_GT(measured.few, 0.0) << growth.what;
            ratio = std::min(ratio, measured.ratio());
        }
        EXPECT_LT(ratio, kRatioMax) << growth.what;
    }
}

}  // namespace
}  // namespace memberd::bench
