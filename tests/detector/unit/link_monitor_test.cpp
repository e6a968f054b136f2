// When a link counts as broken, and how often the links to used peers are probed.
#include "detector/link_monitor.hpp"

#include <map>
#include <numeric>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/unit/start.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

class LinkMonitorTest : public ::testing::Test {
  protected:
    // Programs use so many peers, which all answer at once. Returns the probes of each in a minute.
    std::map<MemberId, int> probes_in_a_minute(MemberId used_count, std::uint32_t member_count) {
        std::vector<MemberId> used(used_count);
        std::ranges::iota(used, 0);
        Random random(1);
        monitor.set_used(kStart, used, member_count, random);
        std::map<MemberId, int> probes;
        for (Instant now = monitor.deadline(); now < kStart + 60s; now = monitor.deadline()) {
            for (const LinkMonitor::Probe& probe : monitor.advance(now)) {
                ++probes[probe.member];
            }
        }
        return probes;
    }

    const Timing& timing = timing_of(TimingProfile::Lan);
    Timeouts timeouts = timeouts_under(timing, {});
    LinkMonitor monitor{timing.links, timeouts};
};

TEST_F(LinkMonitorTest, CallsALinkBrokenWhenOnlyHelpersGetAnswersForItsPatience) {
    monitor.on_ping_sent(kStart, 1, 2s);

    EXPECT_FALSE(monitor.on_indirect_ack(kStart + 300ms, 1, kStart + 299ms));
    EXPECT_FALSE(monitor.on_indirect_ack(kStart + 1999ms, 1, kStart + 1998ms));
    EXPECT_TRUE(monitor.on_indirect_ack(kStart + 2s, 1, kStart + 1999ms));
    EXPECT_FALSE(monitor.on_indirect_ack(kStart + 3s, 1, kStart + 2999ms)) << "said once";

    EXPECT_FALSE(monitor.on_ack(kStart + 4s, 1, kStart)) << "too late for any use";
    EXPECT_TRUE(monitor.on_ack(kStart + 5s, 1, kStart + 4999ms));
    EXPECT_EQ(monitor.deadline(), kNever);
}

TEST_F(LinkMonitorTest, BlamesNoLinkForAMemberThatWasPaused) {
    monitor.on_ping_sent(kStart, 1, 2s);

    EXPECT_FALSE(monitor.on_indirect_ack(kStart + 2500ms, 1, kStart + 2s));
    EXPECT_FALSE(monitor.on_indirect_ack(kStart + 2501ms, 1, kStart + 2400ms));
    EXPECT_FALSE(monitor.on_ack(kStart + 2502ms, 1, kStart));
    EXPECT_TRUE(monitor.broken().empty());
}

TEST_F(LinkMonitorTest, PingsFourTimesInALongTimeoutButAsksHelpersOnlyTwice) {
    monitor.on_ping_sent(kStart, 1, 12s);

    for (int step = 1; step <= 16; ++step) {
        ASSERT_EQ(monitor.deadline(), kStart + step * 3s);
        const std::vector<LinkMonitor::Probe> probes = monitor.advance(monitor.deadline());
        ASSERT_EQ(probes.size(), 1U);
        EXPECT_EQ(probes[0].proof_within > 0s, step % 2 == 0) << step;
    }
    EXPECT_TRUE(monitor.advance(monitor.deadline()).empty());
    EXPECT_EQ(monitor.deadline(), kNever);
}

TEST_F(LinkMonitorTest, ProbesEveryUsedPeerButOnlyTwiceASecond) {
    int sum = 0;
    const auto probes = probes_in_a_minute(30, 31);
    for (const auto& [member, count] : probes) {
        EXPECT_GE(count, 3) << member;
        sum += count;
    }
    EXPECT_EQ(probes.size(), 30U);
    EXPECT_LE(sum, 120);
}

TEST_F(LinkMonitorTest, ProbesLessOftenWhereManyMembersMayUseTheSamePeer) {
    EXPECT_EQ(probes_in_a_minute(1, 200)[0], 3);
}

TEST_F(LinkMonitorTest, ProbesEachUsedPeerBeforeItsConnectionClosesWhileThatIsPossible) {
    EXPECT_EQ(probes_in_a_minute(100, 101).size(), 100U);
}

TEST_F(LinkMonitorTest, ProbesOnlyEveryThreeSecondsWhereEachProbeOpensAConnection) {
    EXPECT_EQ(probes_in_a_minute(101, 102).size(), 20U);
}

TEST_F(LinkMonitorTest, ProbesLessOftenUnderLoad) {
    timeouts = timeouts_under(timing, {1s, 0s, 0s});
    EXPECT_EQ(probes_in_a_minute(50, 51).size(), 4U);
}

TEST_F(LinkMonitorTest, ProbesOnlyEveryThreeSecondsWhereLoadLetsConnectionsClose) {
    timeouts = timeouts_under(timing, {100ms, 0s, 0s});
    ASSERT_EQ(timeouts.link_probe_gap, 2s);
    EXPECT_EQ(probes_in_a_minute(40, 41).size(), 20U);
}

TEST_F(LinkMonitorTest, ProbesAsRarelyWhereTheClusterIsSoLargeThatConnectionsCloseBetweenProbes) {
    EXPECT_LE(probes_in_a_minute(90, 700).size(), 20U);
}

TEST_F(LinkMonitorTest, TriesABrokenLinkEveryFiveSecondsAmongHundredsOfUsedPeers) {
    monitor.on_ping_sent(kStart - 3s, 1, 2s);
    ASSERT_FALSE(monitor.on_indirect_ack(kStart - 2s, 1, kStart - 2s));
    ASSERT_TRUE(monitor.on_indirect_ack(kStart, 1, kStart));

    const auto probes = probes_in_a_minute(300, 301);

    EXPECT_GE(probes.at(1), 6) << "the first one comes within 30 s";
    EXPECT_GE(probes.size(), 18U) << "the others still have their turns";
}

}  // namespace
}  // namespace memberd
