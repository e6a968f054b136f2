// The simulated network's datagrams and conditions: delay, loss, duplication, corruption and cuts.
#include "chaos/sim/network.hpp"

#include <algorithm>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/sim/wire_rig.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

Conditions plain() {
    Conditions conditions;
    conditions.delay = 1ms;
    conditions.jitter = {};
    return conditions;
}

TEST(Datagrams, ArriveAfterTheDelayAndAreAnsweredByToken) {
    WireRig rig(TransportKind::Datagram);
    rig.answers = true;
    rig.send(0, 1, 42);

    rig.run_for(1s);

    ASSERT_EQ(rig.seen.size(), 2U);
    EXPECT_EQ(rig.seen[0].at, Instant(1000s) + 1ms);
    EXPECT_NE(rig.seen[0].token, 0U);
    EXPECT_EQ(rig.seen[1].to, 0U);
    EXPECT_EQ(rig.seen[1].at, Instant(1000s) + 2ms);
    EXPECT_EQ(rig.seen[1].token, 0U);
}

TEST(Datagrams, DontCrossAPartitionToAProcessThatHasRestarted) {
    WireRig rig(TransportKind::Datagram);
    rig.network.topology().set_group(1, 1);
    rig.network.end(rig.now, 1, true);
    rig.send(0, 1, 1);
    rig.run_for(1s);
    rig.network.listen(1, 2, 1);

    rig.send(0, 1, 2);
    rig.run_for(1s);

    EXPECT_THAT(rig.seen, IsEmpty());
}

TEST(Datagrams, AreLostWithTheGivenProbability) {
    WireRig rig(TransportKind::Datagram);
    Conditions lossy = plain();
    lossy.loss = 0.3;
    rig.network.topology().set_default(lossy);
    for (std::uint32_t i = 0; i < 10000; ++i) {
        rig.send(0, 1, i);
    }

    rig.run_for(1s);

    EXPECT_GT(rig.seen.size(), 6800U);
    EXPECT_LT(rig.seen.size(), 7200U);
}

TEST(Datagrams, OfOnePairHaveTheSameFateWhateverOthersSend) {
    const auto survivors = [](bool others_talk) {
        WireRig rig(TransportKind::Datagram, 9);
        Conditions lossy = plain();
        lossy.loss = 0.5;
        rig.network.topology().set_default(lossy);
        for (std::uint32_t i = 0; i < 200; ++i) {
            rig.send(0, 1, i);
            if (others_talk) {
                rig.send(2, 1, 1000 + i);
                rig.send(1, 0, 1000 + i);
            }
        }
        rig.run_for(1s);
        std::vector<std::uint32_t> numbers = rig.numbers(1);
        std::erase_if(numbers, [](std::uint32_t number) { return number >= 1000; });
        return numbers;
    };

    EXPECT_EQ(survivors(false), survivors(true));
}

TEST(Datagrams, AreDuplicatedReorderedAndCorruptedWithTheGivenProbabilities) {
    WireRig rig(TransportKind::Datagram);
    Conditions bad = plain();
    bad.duplicate = 0.1;
    bad.reorder = 0.25;
    bad.corrupt = 0.05;
    rig.network.topology().set_default(bad);
    for (std::uint32_t i = 0; i < 10000; ++i) {
        rig.send(0, 1, i);
        rig.run_for(1ms);
    }
    rig.run_for(1s);

    const NetworkCounters& counters = rig.network.counters();
    EXPECT_NEAR(static_cast<double>(counters.duplicated), 1000.0, 120.0);
    EXPECT_NEAR(static_cast<double>(counters.corrupted), 500.0, 90.0);
    const std::vector<std::uint32_t> numbers = rig.numbers(1);
    EXPECT_FALSE(std::ranges::is_sorted(numbers));
}

TEST(Datagrams, AreLostInBurstsWithTheGivenMeans) {
    WireRig rig(TransportKind::Datagram, 3);
    Conditions bursty = plain();
    bursty.burst_good_mean = 900ms;
    bursty.burst_bad_mean = 100ms;
    rig.network.topology().set_default(bursty);
    std::uint32_t sent = 0;
    for (; sent < 100'000; ++sent) {
        rig.send(0, 1, sent);
        rig.run_for(10ms);
    }

    const double lost = 1.0 - static_cast<double>(rig.seen.size()) / static_cast<double>(sent);
    EXPECT_NEAR(lost, 0.1, 0.02);
    const std::vector<std::uint32_t> numbers = rig.numbers(1);
    std::size_t gaps = 0;
    for (std::size_t i = 1; i < numbers.size(); ++i) {
        gaps += numbers[i] != numbers[i - 1] + 1 ? 1U : 0U;
    }
    // A burst loses ten messages on average, so there are far fewer gaps than lost messages.
    EXPECT_LT(static_cast<double>(gaps) * 5.0, lost * static_cast<double>(sent));
}

TEST(Datagrams, ReachTheNewOwnerOfAnAddress) {
    WireRig rig(TransportKind::Datagram);
    rig.network.end(rig.now, 1, false);
    rig.network.listen(4, 1, 1);
    rig.send(0, 1, 5);

    rig.run_for(1s);

    EXPECT_THAT(rig.numbers(4), ElementsAre(5));
}

TEST(Datagrams, WithAReplyDoNotReachTheNextRunOfTheRequester) {
    WireRig rig(TransportKind::Datagram);
    rig.send(0, 1, 5);
    rig.run_for(1s);
    const ReplyToken token = rig.seen.front().token;
    rig.network.end(rig.now, 0, false);
    rig.network.listen(0, 2, 0);
    rig.answer(1, token, 6);

    rig.run_for(1s);

    EXPECT_THAT(rig.numbers(0), IsEmpty());
}

TEST(Conditions, OfTheDefaultAreOverriddenByZonesMembersAndPairs) {
    Topology topology;
    topology.set_default(plain());
    topology.set_zone(1, 7);
    Override zones;
    zones.delay = 40ms;
    zones.loss = 0.1;
    topology.set_zone_pair(0, 7, zones);
    Override member;
    member.loss = 0.5;
    topology.set_ingress(1, member);
    Override pair;
    pair.delay = 2ms;
    topology.set_pair(0, 1, pair);

    EXPECT_EQ(topology.resolve(0, 1).delay, 2ms);
    EXPECT_EQ(topology.resolve(2, 1).delay, 40ms);
    EXPECT_EQ(topology.resolve(1, 2).delay, 1ms);
    EXPECT_DOUBLE_EQ(topology.resolve(2, 1).loss, 0.55);
}

TEST(Conditions, CutGroupsFromEachOtherUntilTheyAreCleared) {
    Topology topology;
    topology.set_group(1, 1);

    EXPECT_TRUE(topology.resolve(0, 1).cut);
    EXPECT_FALSE(topology.resolve(0, 2).cut);

    topology.clear();

    EXPECT_FALSE(topology.resolve(0, 1).cut);
    EXPECT_TRUE(topology.is_uniform());
}

}  // namespace
}  // namespace memberd::sim
