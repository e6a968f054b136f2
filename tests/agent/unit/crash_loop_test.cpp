// When repeated starts count as a crash loop, in which a member owns no keys.
#include "membership/member/core/crash_loop.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

TEST(CrashLoop, TheFifthStartWithinFiveMinutesPutsAMemberOut) {
    CrashLoop restarts;
    for (const std::int64_t now : {1000, 1001, 1100, 1299}) {
        note_start(restarts, now);
        EXPECT_FALSE(restarts.is_out) << now;
    }
    note_start(restarts, 1300);
    EXPECT_TRUE(restarts.is_out);

    // It stays out until the caller says that it has run for long enough.
    note_start(restarts, 9000);
    EXPECT_TRUE(restarts.is_out);
}

TEST(CrashLoop, RareCrashesAreHarmless) {
    CrashLoop restarts;
    for (std::int64_t now = 0; now < 10'000; now += 76) {
        note_start(restarts, now);
        EXPECT_FALSE(restarts.is_out) << now;
    }
}

TEST(CrashLoop, StartsBeforeTheClockWasSetBackDontCount) {
    CrashLoop restarts;
    for (const std::int64_t now : {9000, 9001, 9002, 9003, 100}) {
        note_start(restarts, now);
    }
    EXPECT_FALSE(restarts.is_out);
    EXPECT_EQ(restarts.starts.size(), 1U);
}

}  // namespace
}  // namespace memberd
