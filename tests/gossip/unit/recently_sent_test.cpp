// The memory of recent corrections, which keeps a member from repeating them at once.
#include "gossip/table/recently_sent.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Instant kFirstTold{1000s};
constexpr Duration kPause = 1s;

TEST(RecentlySent, RecognisesARepetitionOnlyWithinThePause) {
    RecentlySent told;
    EXPECT_FALSE(told.detect_repeat(7, kFirstTold, kPause));
    EXPECT_TRUE(told.detect_repeat(7, kFirstTold + kPause - 1ns, kPause));
    EXPECT_FALSE(told.detect_repeat(7, kFirstTold + kPause, kPause));  // the pause starts anew here
    EXPECT_TRUE(told.detect_repeat(7, kFirstTold + 2 * kPause - 1ns, kPause));
}

TEST(RecentlySent, DoesNotTakeNewThingsForRepetitions) {
    RecentlySent told;
    EXPECT_FALSE(told.detect_repeat(0, kFirstTold, kPause));
    EXPECT_FALSE(told.detect_repeat(1, kFirstTold, kPause));
    // stored in the same place as 1
    EXPECT_FALSE(told.detect_repeat(1 + RecentlySent::kSize, kFirstTold, kPause));
    EXPECT_FALSE(told.detect_repeat(1, kFirstTold, kPause));
    EXPECT_TRUE(told.detect_repeat(0, kFirstTold, kPause));
}

}  // namespace
}  // namespace memberd
