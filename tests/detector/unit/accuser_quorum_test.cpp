// How many accusers a death needs, by the size of the cluster and the length of the silence.
#include <cstdint>

#include <gtest/gtest.h>

#include "detector/probed_peers.hpp"
#include "tests/support/unit/start.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// All members but the accused answer the observer.
std::size_t accusers_needed_among(std::uint32_t members, Duration silence, Duration stalled = {}) {
    const Instant now = kStart + silence;
    ProbedPeers peers(timing_of(TimingProfile::Lan), kStart);
    for (MemberId member = 2; member < members; ++member) {
        peers.add(member)->traffic.answered_at = now;
    }
    peers.add(1)->silence = ProbedPeer::Silence{{kStart}};
    peers.add_stall(now, stalled);
    return peers.accuser_quorum(now, *peers.find(1), members - 1);
}

TEST(AccuserQuorum, IsAMajorityButAtMostFour) {
    EXPECT_EQ(accusers_needed_among(2, 3s), 2U);
    EXPECT_EQ(accusers_needed_among(3, 3s), 2U);
    EXPECT_EQ(accusers_needed_among(4, 3s), 3U);
    EXPECT_EQ(accusers_needed_among(5, 3s), 3U);
    EXPECT_EQ(accusers_needed_among(6, 3s), 4U);
    EXPECT_EQ(accusers_needed_among(100, 3s), 4U);
}

TEST(AccuserQuorum, FallsByOneForEachFurtherRequiredSilenceDownToTwo) {
    EXPECT_EQ(accusers_needed_among(9, 5599ms), 4U);
    EXPECT_EQ(accusers_needed_among(9, 5600ms), 3U);
    EXPECT_EQ(accusers_needed_among(9, 8399ms), 3U);
    EXPECT_EQ(accusers_needed_among(9, 8400ms), 2U);
    EXPECT_EQ(accusers_needed_among(9, 1h), 2U);
}

TEST(AccuserQuorum, DoesNotFallWhileMembersAreLeftToRecruit) {
    EXPECT_EQ(accusers_needed_among(100, 51s), 4U);
    EXPECT_EQ(accusers_needed_among(100, 52s), 3U);
}

TEST(AccuserQuorum, DoesNotFallWhileTheObserverStalls) {
    EXPECT_EQ(accusers_needed_among(9, 60s, 55s), 4U);
}

}  // namespace
}  // namespace memberd
