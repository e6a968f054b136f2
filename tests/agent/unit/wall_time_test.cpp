#include "membership/base/wall_time.hpp"

#include <gtest/gtest.h>

#include "membership/os/os_clock.hpp"

namespace memberd {
namespace {

TEST(WallTimes, HasMicrosecondsAndUtc) {
    EXPECT_EQ(rfc3339(from_unix_time(Duration(1'714'564'800'000'001'999))),
              "2024-05-01T12:00:00.000001Z");
    EXPECT_EQ(rfc3339(from_unix_time(Duration(-1))), "1969-12-31T23:59:59.999999Z");
}

TEST(WallTimes, ReadsTheTimesThatItWrites) {
    for (const char* text : {"2026-01-02T03:04:05.678901Z", "1970-01-01T00:00:00.000000Z",
                             "2024-02-29T23:59:59.999999Z", "0001-01-01T00:00:00.000000Z",
                             "9999-12-31T23:59:59.999999Z"}) {
        const auto time = parse_time(text);
        ASSERT_TRUE(time) << text;
        EXPECT_EQ(rfc3339(*time), text);
    }
}

TEST(WallTimes, ReadsOtherFormsOfATime) {
    const auto time = parse_time("2026-01-02T03:04:05Z");
    ASSERT_TRUE(time);
    EXPECT_EQ(parse_time("2026-01-02T04:34:05+01:30"), time);
    EXPECT_EQ(parse_time("2026-01-01T22:04:05-05:00"), time);
    EXPECT_EQ(parse_time("2026-01-02t03:04:05.0000000001z"), time);
    EXPECT_EQ(*parse_time("2026-01-02T03:04:05.5Z") - *time, std::chrono::milliseconds{500});
}

TEST(WallTimes, RefusesTextThatIsNotATime) {
    for (const char* text :
         {"", "now", "2026-01-02", "2026-13-02T03:04:05Z", "2026-02-30T03:04:05Z",
          "2026-01-02T24:04:05Z", "2026-01-02T03:04:05", "2026-01-02T03:04:05.Z",
          "2026-01-02T03:04:05Zx", "2026-01-02T03:04:05+1:00", "-026-01-02T03:04:05Z"}) {
        EXPECT_FALSE(parse_time(text)) << text;
        EXPECT_LT(wall_time_in(text), WallTime()) << text;
    }
}

TEST(WallTimes, KeepsTheOrderOfTimesBeyondTheRangeOfNanoseconds) {
    const Moment now{Instant(std::chrono::hours(1)), wall_time_in("2026-01-02T03:04:05Z")};
    const WallTime late = wall_time_in("9999-01-01T00:00:00Z");
    EXPECT_GT(instant_of(late, now), now.at + std::chrono::years(100));
    EXPECT_LT(instant_of(wall_time_in("0001-01-01T00:00:00Z"), now),
              now.at - std::chrono::years(100));
    EXPECT_EQ(rfc3339(time_after(late, std::chrono::hours(1))), "9999-01-01T01:00:00.000000Z");
    EXPECT_EQ(unix_seconds(late), 253'370'764'800);
}

}  // namespace
}  // namespace memberd
