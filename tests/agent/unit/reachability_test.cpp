// When an agent reports that no member reaches it, or that others have suspected it.
#include "membership/member/core/reachability.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

class ReachedTest : public ::testing::Test {
  protected:
    ReachedTest() { status_.alive = 3; }

    // One second passes, in which others have sent this many requests.
    std::string second(std::uint64_t requests) {
        now_ += 1s;
        received_ += requests;
        return reached_.update(now_, received_, status_, counters_);
    }

    Instant now_{};
    std::uint64_t received_ = 0;
    EngineStatus status_;
    EngineCounters counters_;
    Reachability reached_{Instant{}, "192.0.2.7:7747", kAgentWording};
};

TEST_F(ReachedTest, SaysOnceThatNobodyReachesThisAgent) {
    int sentences = 0;
    for (int i = 0; i < 40; ++i) {
        const std::string news = second(0);
        sentences += news.empty() ? 0 : 1;
        EXPECT_EQ(news.empty(), !news.contains("192.0.2.7:7747")) << news;
    }
    EXPECT_EQ(sentences, 1);
    EXPECT_NE(reached_.problem(), "");
    EXPECT_EQ(second(1), "other members reach this agent again");
    EXPECT_EQ(reached_.problem(), "");
}

TEST_F(ReachedTest, ExpectsNoRequestsWhileItIsAloneOrInDoubt) {
    status_.alive = 1;
    for (int i = 0; i < 40; ++i) {
        EXPECT_EQ(second(0), "");
    }
    status_.alive = 3;
    status_.doubt = "no answers";
    for (int i = 0; i < 40; ++i) {
        EXPECT_EQ(second(0), "");
    }
}

// The others remove it, because they can't reach it. It returns, and they remove it again.
TEST_F(ReachedTest, SeesThatNobodyReachesItThoughItComesAndGoes) {
    for (int i = 0; i < 8; ++i) {
        status_.doubt = "removed";
        second(0);
        second(0);
        status_.doubt = "";
        for (int k = 0; k < 4; ++k) {
            second(0);
        }
    }
    EXPECT_NE(reached_.problem(), "");

    // Only a message shows that they reach it again, and not that it was removed.
    status_.doubt = "removed";
    for (int i = 0; i < 40; ++i) {
        now_ -= 100ms;  // Its turns aren't as regular as the clock.
        EXPECT_EQ(second(0).find("again"), std::string::npos);
        EXPECT_NE(reached_.problem(), "");
    }
    EXPECT_EQ(second(1), "other members reach this agent again");
}

TEST_F(ReachedTest, KnowsItSoonerIfNobodyComesAfterAnAccusation) {
    counters_.refutations = 1;
    for (const unsigned requests : {0U, 1U, 0U, 0U, 0U}) {
        second(requests);
    }
    EXPECT_EQ(reached_.problem(), "") << "a request came afterwards";

    counters_.refutations = 2;
    for (int i = 0; i < 3; ++i) {
        EXPECT_EQ(second(0), "");
    }
    EXPECT_NE(second(0).find("firewall"), std::string::npos);
}

TEST_F(ReachedTest, BlamesNoFirewallForItsOwnPause) {
    now_ += 30s;
    EXPECT_EQ(second(0), "");
}

TEST_F(ReachedTest, SaysThatOthersSuspectedThisAgent) {
    counters_.refutations = 1;
    EXPECT_NE(second(1).find("suspected this agent"), std::string::npos);
    EXPECT_EQ(second(1), "");
}

}  // namespace
}  // namespace memberd
