// How memberctl reads and writes times, durations and numbers.
#include <cmath>
#include <limits>

#include <gtest/gtest.h>

#include "cli/terminal/format.hpp"
#include "membership/config/duration.hpp"

namespace memberd::ctl {
namespace {

using std::chrono::hours;
using std::chrono::seconds;

TEST(CtlFormat, WritesDurationsWithOneUnit) {
    EXPECT_EQ(duration_text(Duration{0}), "0 s");
    EXPECT_EQ(duration_text(seconds{-5}), "0 s");
    EXPECT_EQ(duration_text(std::chrono::milliseconds{890}), "0.8 s");
    EXPECT_EQ(duration_text(seconds{59}), "59 s");
    EXPECT_EQ(duration_text(seconds{60}), "1 min");
    EXPECT_EQ(duration_text(seconds{3599}), "59 min");
    EXPECT_EQ(duration_text(hours{23}), "23 h");
    EXPECT_EQ(duration_text(hours{76}), "3 d");
}

TEST(CtlFormat, ReadsDurationsWithAUnit) {
    EXPECT_EQ(parse_duration("500ms"), std::chrono::milliseconds{500});
    EXPECT_EQ(parse_duration("1.5s"), std::chrono::milliseconds{1500});
    EXPECT_EQ(parse_duration("10m"), seconds{600});
    EXPECT_EQ(parse_duration("1h"), hours{1});
    EXPECT_EQ(parse_duration("2d"), hours{48});
    for (const char* text :
         {"", "5", "s", "5 s", "-5s", "5sec", "nans", "infs", "1e99s", "99999999d"}) {
        EXPECT_FALSE(parse_duration(text)) << text;
    }
}

TEST(CtlFormat, ReadsDurationsAsGoDoes) {
    EXPECT_EQ(parse_duration("1d1h1m30.5s"), hours{25} + std::chrono::milliseconds{90'500});
    EXPECT_EQ(parse_duration("0"), seconds{0});
    for (const char* text : {"+2s", "2.s", ".5s1500ms", "2000000us", "2000000\u00b5s", "2e9ns"}) {
        EXPECT_EQ(parse_duration(text), seconds{2}) << text;
    }
    for (const char* text : {"+", "1m30", "1m 30s", "1m-30s", "1m+30s", "1mm", "nans"}) {
        EXPECT_FALSE(parse_duration(text)) << text;
        EXPECT_FALSE(parse_clamped_duration(text)) << text;
    }
    EXPECT_EQ(parse_clamped_duration("2562047h47m16.854775807s"), hours{365 * 24});
}

TEST(CtlFormat, WritesRoundTripsWithThreeDigits) {
    EXPECT_EQ(round_trip_text(0.2134), "0.213 ms");
    EXPECT_EQ(round_trip_text(0.9996), "1.00 ms");
    EXPECT_EQ(round_trip_text(9.0), "9.00 ms");
    EXPECT_EQ(round_trip_text(9.996), "10.0 ms");
    EXPECT_EQ(round_trip_text(12.34), "12.3 ms");
    EXPECT_EQ(round_trip_text(999.0), "999 ms");
    EXPECT_EQ(round_trip_text(999.6), "1.00 s");
    EXPECT_EQ(round_trip_text(1240), "1.24 s");
}

TEST(CtlFormat, WritesPhiPercentagesAndWeights) {
    EXPECT_EQ(phi_text(0.02), "0.02");
    EXPECT_EQ(phi_text(8.1), "8.10");
    EXPECT_EQ(phi_text(123.4), "123");
    EXPECT_EQ(share_text(1), "100.0%");
    EXPECT_EQ(share_text(0.2004), "20.0%");
    EXPECT_EQ(share_text(0.0004), "0.04%");
    EXPECT_EQ(share_text(0), "0.0%");
    EXPECT_EQ(weight_text(1), "1");
    EXPECT_EQ(weight_text(0.5), "0.5");
    EXPECT_EQ(weight_text(10), "10");
    EXPECT_EQ(weight_text(1.2345), "1.234");
    EXPECT_EQ(weight_text(0), "0");
}

TEST(CtlFormat, WritesADashForAMissingNumber) {
    const double nan = std::nan("");
    const double infinite = std::numeric_limits<double>::infinity();
    for (const double number : {nan, infinite}) {
        EXPECT_EQ(phi_text(number), "-");
        EXPECT_EQ(share_text(number), "-");
        EXPECT_EQ(weight_text(number), "-");
        EXPECT_EQ(round_trip_text(number), "-");
    }
    EXPECT_LE(round_trip_text(std::numeric_limits<double>::max()).size(), 12U);
}

TEST(CtlFormat, WritesCountsWithSingularAndPlural) {
    EXPECT_EQ(count_text(0, "member"), "0 members");
    EXPECT_EQ(count_text(1, "member"), "1 member");
    EXPECT_EQ(count_text(2, "member"), "2 members");
}

TEST(Format, ReadsMomentsAsPeopleSayThem) {
    const WallTime now = *parse_time("2026-07-02T12:00:00Z");
    const std::string today = date_text(now).substr(0, 10);
    const std::string clock = date_text(now - std::chrono::hours{1}).substr(11, 5);
    EXPECT_EQ(date_text(*parse_moment(clock, now)), date_text(now - std::chrono::hours{1}));
    const std::string later = date_text(now + std::chrono::hours{1}).substr(11);
    EXPECT_EQ(parse_moment(later, now), now - std::chrono::hours{23});  // That was yesterday.
    EXPECT_EQ(date_text(*parse_moment(today, now)), today + " 00:00:00");
    EXPECT_EQ(date_text(*parse_moment("2026-01-31 02:40", now)), "2026-01-31 02:40:00");
    EXPECT_EQ(rfc3339(*parse_moment("2026-01-31T02:40:01.5Z", now)), "2026-01-31T02:40:01.500000Z");
    for (const char* wrong :
         {"", "14", "14:", "24:00", "14:60", "2026-02-30", "2026-01-31x", "1h"}) {
        EXPECT_FALSE(parse_moment(wrong, now)) << wrong;
    }
}

}  // namespace
}  // namespace memberd::ctl
