// How long a member that was removed repeatedly must wait.
#include "detector/flap_damping.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr FlapSettings kSettings{10min, 60s, 10min};

TEST(FlapDamping, LetsAMemberReturnAtOnceTheFirstTimeAndLaterAfterAWait) {
    FlapDamping damping;
    const Instant start = Instant{} + 1h;
    EXPECT_EQ(damping.on_removal(start, kSettings), 0s);
    EXPECT_EQ(damping.on_removal(start + 40s, kSettings), 60s);
    EXPECT_EQ(damping.on_removal(start + 140s, kSettings), 10min);
    EXPECT_EQ(damping.on_removal(start + 760s, kSettings), 10min);
}

TEST(FlapDamping, ForgetsEverythingAfterATimeWithoutARemoval) {
    FlapDamping damping;
    const Instant start = Instant{} + 1h;
    EXPECT_EQ(damping.on_removal(start, kSettings), 0s);
    EXPECT_EQ(damping.on_removal(start + 10min, kSettings), 0s);
    EXPECT_EQ(damping.on_removal(start + 20min - 1ns, kSettings), 60s);
    // That time starts with the return, a minute later.
    EXPECT_EQ(damping.on_removal(start + 31min - 2ns, kSettings), 10min);
    EXPECT_EQ(damping.on_removal(start + 51min - 2ns, kSettings), 0s);
}

TEST(FlapDamping, CountsThatTimeFromTheReturn) {
    FlapDamping damping;
    const Instant start = Instant{} + 1h;
    EXPECT_EQ(damping.on_removal(start, kSettings), 0s);
    damping.on_return(start + 11min);
    EXPECT_EQ(damping.on_removal(start + 12min, kSettings), 60s);
    damping.on_return(start + 12min + 30s);  // Earlier than it had to be.
    EXPECT_EQ(damping.on_removal(start + 22min + 30s - 1ns, kSettings), 10min);
    damping.on_return(start + 23min);
    EXPECT_EQ(damping.on_removal(start + 33min, kSettings), 0s);
}

TEST(FlapDamping, WorksAtTimeZero) {
    FlapDamping damping;
    EXPECT_EQ(damping.on_removal(Instant{}, kSettings), 0s);
    EXPECT_EQ(damping.on_removal(Instant{} + 1s, kSettings), 60s);
}

}  // namespace
}  // namespace memberd
