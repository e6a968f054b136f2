// When the agent reports that an iteration of its loop was slow.
#include "membership/agent/loop_watch.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Instant kLoopStart{1000s};

TEST(LoopWatch, NamesWhatASlowTurnWasBusyWith) {
    LoopWatch watch;
    watch.begin(kLoopStart, 5s);
    watch.enter("messages", kLoopStart);
    watch.enter("requests", kLoopStart + 10ms);
    watch.enter("timers", kLoopStart + 100ms);

    const auto slow = watch.end(kLoopStart + 101ms, 5s + 20ms);

    ASSERT_TRUE(slow);
    EXPECT_EQ(slow->busy_with, "requests");
    EXPECT_EQ(slow->took, 101ms);
    EXPECT_EQ(slow->cpu, 20ms);
    EXPECT_EQ(watch.slow_count(), 1U);
}

TEST(LoopWatch, CountsNoTurnOfAtMost100Ms) {
    LoopWatch watch;
    watch.begin(kLoopStart, 0s);

    EXPECT_FALSE(watch.end(kLoopStart + 100ms, 0s));
    EXPECT_EQ(watch.slow_count(), 0U);
}

TEST(LoopWatch, ReportsAtMostOneSlowTurnIn10SecondsAndCountsTheOthers) {
    LoopWatch watch;
    int reports = 0;
    std::uint64_t unreported = 0;
    for (int second = 0; second <= 10; ++second) {
        const Instant begin = kLoopStart + std::chrono::seconds(second);
        watch.begin(begin, 0s);
        if (const auto slow = watch.end(begin + 200ms, 0s)) {
            ++reports;
            unreported = slow->unreported;
        }
    }

    EXPECT_EQ(reports, 2);
    EXPECT_EQ(unreported, 9U);
    EXPECT_EQ(watch.slow_count(), 11U);
}

}  // namespace
}  // namespace memberd
