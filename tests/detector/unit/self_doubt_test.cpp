// LocalHealth: when a member doubts its own health, and when it is alone.
#include <chrono>
#include <utility>

#include <gtest/gtest.h>

#include "detector/local_health.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

constexpr Instant kStart{1h};
constexpr LocalHealthSettings kSettings{2500ms, 10s, 500ms};

TEST(LocalHealth, BeginsWhereNothingIsAnsweredAndEndsWithAnAnswer) {
    LocalHealth doubt(kSettings);
    EXPECT_EQ(doubt.doubt(kStart), DoubtReason::None);
    doubt.on_request_sent(kStart);
    doubt.on_request_sent(kStart + 2s);
    EXPECT_EQ(doubt.next_change(kStart), kStart + 2500ms);
    EXPECT_EQ(doubt.doubt(kStart + 2499ms), DoubtReason::None);
    EXPECT_EQ(doubt.doubt(kStart + 2500ms), DoubtReason::Silence);
    EXPECT_TRUE(doubt.on_answer(kStart + 3s, 1s));
    EXPECT_EQ(doubt.doubt(kStart + 1h), DoubtReason::None);
    EXPECT_FALSE(doubt.on_answer(kStart + 1h, 1s)) << "it had none";
}

TEST(LocalHealth, LastsThroughAnAnswerToWhatWasAskedLongAgo) {
    LocalHealth doubt(kSettings);
    doubt.on_request_sent(kStart);
    doubt.on_request_sent(kStart + 1s);
    EXPECT_FALSE(doubt.on_answer(kStart + 4s, 4s));
    EXPECT_EQ(doubt.doubt(kStart + 4s), DoubtReason::Silence);
}

TEST(LocalHealth, KnowsNothingAfterAStallUntilSomebodyAnswers) {
    LocalHealth doubt(kSettings);
    doubt.on_stall(kStart, 500ms, DoubtReason::Pause);
    EXPECT_EQ(doubt.doubt(kStart), DoubtReason::Pause);
    EXPECT_FALSE(doubt.is_survivor_wait_over(kStart + 9s));
    doubt.on_request_sent(kStart);
    EXPECT_FALSE(doubt.on_answer(kStart + 1ms, 1ms)) << "its suspicions stay";
    EXPECT_EQ(doubt.doubt(kStart + 1ms), DoubtReason::None);
}

TEST(LocalHealth, CountsNoStallAsSilence) {
    LocalHealth doubt(kSettings);
    doubt.on_request_sent(kStart);

    doubt.on_stall(kStart + 3s, 2s, DoubtReason::LateLoop);

    EXPECT_EQ(doubt.next_change(kStart + 3s), kStart + 4500ms);
}

TEST(LocalHealth, IsAloneLaterTheMoreOthersThereWere) {
    for (const auto& [others, after] : {std::pair{1U, 10s}, {2U, 20s}, {4U, 30s}, {127U, 70s}}) {
        LocalHealth doubt(kSettings);
        doubt.set_peer_count(others);
        doubt.on_request_sent(kStart);
        EXPECT_FALSE(doubt.is_survivor_wait_over(kStart + 2499ms + after)) << others;
        EXPECT_TRUE(doubt.is_survivor_wait_over(kStart + 2500ms + after)) << others;
    }
}

TEST(LocalHealth, IsAloneAtOnceWhereAllRefuseUnlessSomebodySpeaks) {
    LocalHealth doubt(kSettings);
    doubt.set_peer_count(4);
    doubt.on_request_sent(kStart);
    doubt.skip_wait(kStart + 1s);
    EXPECT_FALSE(doubt.is_survivor_wait_over(kStart + 2500ms))
        << "others have answered just before";
    doubt.skip_wait(kStart + 2s);
    EXPECT_TRUE(doubt.is_survivor_wait_over(kStart + 2500ms));
    doubt.on_message(kStart + 3s);
    EXPECT_FALSE(doubt.is_survivor_wait_over(kStart + 3s));
}

}  // namespace
}  // namespace memberd::tests
