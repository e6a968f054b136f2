// The simulated TCP connections.
#include <algorithm>
#include <numeric>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "chaos/sim/network.hpp"
#include "tests/support/sim/wire_rig.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

void cut(WireRig& rig, ProcessId from, ProcessId to) {
    Override layer;
    layer.cut = true;
    rig.network.topology().set_pair(from, to, layer);
}

void set_loss(WireRig& rig, double loss) {
    Conditions conditions = rig.network.topology().defaults();
    conditions.loss = loss;
    rig.network.topology().set_default(conditions);
}

// Opens a connection from 0 to 1, with a first answer.
void connect(WireRig& rig) {
    rig.answers = true;
    rig.send(0, 1, 1000);
    rig.run_for(100ms);
    rig.seen.clear();
}

TEST(Streams, OpenWithAHandshakeAndAreUpAfterTheFirstAnswer) {
    WireRig rig(TransportKind::Stream);
    rig.answers = true;
    rig.send(0, 1, 1);

    rig.run_for(1s);

    ASSERT_EQ(rig.seen.size(), 3U);
    EXPECT_EQ(rig.seen[0].at, Instant(1000s) + 2ms) << "TCP's round trip";
    EXPECT_EQ(rig.seen[1].at, Instant(1000s) + 7ms) << "two more of ZMTP, and one way";
    EXPECT_THAT(rig.links(0), ElementsAre(LinkState::Accepted, LinkState::Up));
    EXPECT_EQ(rig.network.counters().connections, 1U);
}

TEST(Streams, KeepTheOrderAndLoseNothingDespiteLoss) {
    WireRig rig(TransportKind::Stream);
    connect(rig);
    set_loss(rig, 0.05);
    std::vector<std::uint32_t> expected(1000);
    std::ranges::iota(expected, 0);
    for (const std::uint32_t number : expected) {
        rig.send(0, 1, number);
        rig.run_for(50ms);
    }
    rig.run_for(2s);

    EXPECT_EQ(rig.numbers(1), expected);
    EXPECT_GT(rig.network.counters().lost, 30U);
    EXPECT_EQ(rig.network.counters().connections, 1U);
}

TEST(Streams, DeliverDataAfterACutWithTheNextRetransmission) {
    WireRig rig(TransportKind::Stream);
    connect(rig);
    const Instant began = rig.now;
    cut(rig, 0, 1);
    rig.send(0, 1, 1);
    rig.run_for(500ms);
    rig.send(0, 1, 2);
    rig.run_for(500ms);
    rig.network.topology().clear();

    rig.run_for(2s);

    EXPECT_THAT(rig.numbers(1), ElementsAre(1, 2));
    EXPECT_GE(rig.seen.front().at, began + 1s);
    EXPECT_LT(rig.seen.front().at, began + 1750ms) << "200 ms, 400 ms and 800 ms later";
}

TEST(Streams, AreReplacedIfNothingWasAnsweredForThreeSeconds) {
    WireRig rig(TransportKind::Stream);
    connect(rig);
    cut(rig, 0, 1);
    rig.send(0, 1, 1);
    rig.run_for(3100ms);
    rig.network.topology().clear();
    rig.send(0, 1, 2);

    rig.run_for(5s);

    EXPECT_THAT(rig.numbers(1), ElementsAre(2));
    EXPECT_EQ(rig.network.counters().connections, 2U);
}

TEST(Streams, DropTheirWaitingMessagesWhenTheyAreReplaced) {
    WireRig rig(TransportKind::Stream);
    connect(rig);
    cut(rig, 0, 1);
    rig.send(0, 1, 1);
    rig.run_for(10ms);
    rig.network.topology().clear();
    rig.send(0, 1, 2, true);

    rig.run_for(1s);

    EXPECT_THAT(rig.numbers(1), ElementsAre(2));
}

TEST(Streams, DropRepliesOnClosedConnections) {
    WireRig rig(TransportKind::Stream);
    rig.send(0, 1, 1);
    rig.run_for(100ms);
    const ReplyToken token = rig.seen.back().token;
    rig.send(0, 1, 2, true);
    rig.answer(1, token, 3);

    rig.run_for(1s);

    EXPECT_THAT(rig.numbers(0), IsEmpty());
    EXPECT_EQ(rig.network.counters().stale_replies, 1U);
}

TEST(Streams, ReportThatAKilledProcessClosedAndThenRefuses) {
    WireRig rig(TransportKind::Stream);
    connect(rig);
    rig.network.end(rig.now, 1, false);
    rig.run_for(100ms);
    EXPECT_THAT(rig.links(0), ElementsAre(LinkState::Closed, LinkState::Refused))
        << "the transport tries once to connect again";

    rig.send(0, 1, 1);
    rig.run_for(100ms);

    EXPECT_THAT(rig.links(0),
                ElementsAre(LinkState::Closed, LinkState::Refused, LinkState::Refused));
    EXPECT_THAT(rig.numbers(1), IsEmpty());
}

// The firewall closes what is open, and refuses what is opened in this direction. The other one
// goes on.
TEST(Streams, AreRefusedByAFirewallThatRejects) {
    WireRig rig(TransportKind::Stream);
    connect(rig);
    Override firewall;
    firewall.rejects = true;
    rig.network.topology().set_ingress(1, firewall);
    rig.send(0, 1, 1);
    rig.run_for(100ms);
    EXPECT_THAT(rig.links(0), ElementsAre(LinkState::Closed, LinkState::Refused));
    rig.send(1, 0, 2);
    rig.run_for(100ms);
    EXPECT_THAT(rig.numbers(0), ElementsAre(2));
    EXPECT_THAT(rig.numbers(1), ElementsAre(2)) << "only the answer";

    rig.network.topology().clear();
    rig.send(0, 1, 3);
    rig.run_for(100ms);
    EXPECT_THAT(rig.numbers(1), ElementsAre(2, 3));
}

TEST(Streams, ReportNothingIfTheMachineIsOff) {
    WireRig rig(TransportKind::Stream);
    connect(rig);
    rig.network.end(rig.now, 1, true);
    rig.send(0, 1, 1);
    rig.send(0, 1, 2, true);

    rig.run_for(60s);

    EXPECT_THAT(rig.links(0), IsEmpty());
}

TEST(Streams, ReachAPausedProcessOnlyIfTheyWereOpen) {
    WireRig rig(TransportKind::Stream);
    connect(rig);
    rig.network.freeze(1);
    rig.send(0, 1, 1);
    rig.send(2, 1, 2);

    rig.run_for(1s);
    EXPECT_THAT(rig.numbers(1), ElementsAre(1));

    rig.network.thaw(rig.now, 1);
    rig.run_for(1s);
    EXPECT_THAT(rig.numbers(1), ElementsAre(1, 2));
}

TEST(Streams, AreAcceptedForAPausedProcessAndAbortedWhenItIsKilled) {
    WireRig rig(TransportKind::Stream);
    rig.network.freeze(1);
    rig.send(0, 1, 1);
    rig.run_for(100ms);
    EXPECT_THAT(rig.links(0), ElementsAre(LinkState::Accepted));

    rig.network.end(rig.now, 1, false);
    rig.run_for(100ms);

    EXPECT_THAT(rig.links(0),
                ElementsAre(LinkState::Accepted, LinkState::Aborted, LinkState::Refused));
}

TEST(Streams, AreAcceptedAndAbortedByAProxyWithoutItsProcess) {
    WireRig rig(TransportKind::Stream);
    rig.network.end(rig.now, 1, false);
    rig.network.leave_to_proxy(1);

    rig.send(0, 1, 1);
    rig.run_for(1s);

    EXPECT_THAT(rig.links(0), ElementsAre(LinkState::Accepted, LinkState::Aborted));
}

TEST(Streams, KeepThirtyTwoMessagesUntilTheyOpen) {
    WireRig rig(TransportKind::Stream);
    rig.network.freeze(1);
    for (std::uint32_t i = 0; i < 40; ++i) {
        rig.send(0, 1, i);
    }
    rig.run_for(1s);
    rig.network.thaw(rig.now, 1);

    rig.run_for(1s);

    EXPECT_EQ(rig.numbers(1).size(), 32U);
    EXPECT_EQ(rig.network.counters().queue_full, 8U);
}

TEST(Streams, OfAnEarlierRunAreReset) {
    WireRig rig(TransportKind::Stream);
    connect(rig);
    rig.network.end(rig.now, 1, true);
    rig.network.listen(1, 2, 1);
    rig.send(0, 1, 1);

    rig.run_for(1s);

    EXPECT_THAT(rig.numbers(1), IsEmpty());
    EXPECT_THAT(rig.links(0), Contains(LinkState::Closed));

    rig.send(0, 1, 2);
    rig.run_for(1s);
    EXPECT_THAT(rig.numbers(1), ElementsAre(2));
}

TEST(Streams, ReportThatAProcessWasKilledEvenIfMostIsLost) {
    std::uint32_t closed = 0;
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        WireRig rig(TransportKind::Stream, seed);
        connect(rig);
        set_loss(rig, 0.6);
        rig.network.end(rig.now, 1, false);
        rig.run_for(60s);
        const auto links = rig.links(0);
        closed += std::ranges::count(links, LinkState::Closed) == 1 ? 1U : 0U;
    }

    EXPECT_GE(closed, 48U) << "nine attempts of 40 %";
    EXPECT_LE(closed, 50U);
}

TEST(Streams, BeyondTheLimitReplaceTheLeastRecentlyUsed) {
    WireRig rig(TransportKind::Stream, 1, 2);
    rig.answers = true;
    rig.send(0, 1, 1);
    rig.run_for(3s);
    rig.send(0, 2, 2);
    rig.run_for(1s);
    rig.send(0, 3, 3);
    rig.run_for(1s);
    EXPECT_EQ(rig.network.counters().evicted, 1U);

    rig.send(0, 2, 4);
    rig.run_for(1s);
    EXPECT_EQ(rig.network.counters().connections, 3U) << "the second is still open";

    rig.send(0, 1, 5);
    rig.run_for(1s);
    EXPECT_EQ(rig.network.counters().connections, 4U) << "the first had to go";
}

TEST(Streams, ReleaseAllPackets) {
    WireRig rig(TransportKind::Stream);
    rig.answers = true;
    set_loss(rig, 0.3);
    for (std::uint32_t i = 0; i < 500; ++i) {
        rig.send(i % 4, (i + 1) % 4, i, i % 7 == 0);
        rig.run_for(20ms);
    }
    set_loss(rig, 0.0);

    rig.run_for(100s);
    for (std::uint32_t i = 0; i < 4; ++i) {  // An expired connection is closed at its next use.
        rig.send(i, (i + 1) % 4, i);
    }
    rig.run_for(100s);

    EXPECT_TRUE(rig.events.empty());
    EXPECT_EQ(rig.packets.in_use(), 0U);
}

}  // namespace
}  // namespace memberd::sim
