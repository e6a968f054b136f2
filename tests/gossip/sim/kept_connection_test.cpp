// Connections that carry only gossip stay open, and so can die silently. Changes must still reach
// all members, and no message may arrive late.
#include <algorithm>
#include <array>
#include <numeric>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gossip/wire/codec.hpp"
#include "tests/support/sim/cluster_case.hpp"
#include "tests/support/sim/wire_rig.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// Process 0 has sent gossip to process 1, which never answers, 30 s ago.
class KeptStream : public ::testing::Test {
  protected:
    KeptStream() {
        gossip_to(1);
        rig_.run_for(30s);
        rig_.seen.clear();
    }

    void gossip_to(ProcessId to) {
        const std::array<std::uint8_t, 64> message{0x9b, 1, 6};
        EXPECT_TRUE(is_one_way(message));
        rig_.network.request(rig_.now, 0, endpoint_of(to), message, false);
    }

    void cut() {
        Override layer;
        layer.cut = true;
        rig_.network.topology().set_pair(0, 1, layer);
    }

    [[nodiscard]] std::uint64_t opened() const { return rig_.network.counters().connections; }

    WireRig rig_{TransportKind::Stream};
};

TEST_F(KeptStream, CarriesGossipUntilItWasIdleForAMinute) {
    rig_.run_for(29s);
    gossip_to(1);
    EXPECT_EQ(opened(), 1U);

    rig_.run_for(60s);
    gossip_to(1);
    EXPECT_EQ(opened(), 2U);
}

TEST_F(KeptStream, DropsItsGossipIfTheHandshakeTakesThreeSeconds) {
    rig_.network.freeze(2);
    gossip_to(2);
    rig_.run_for(3s);
    rig_.network.thaw(rig_.now, 2);

    rig_.run_for(10s);

    EXPECT_THAT(rig_.numbers(2), ::testing::IsEmpty());
}

TEST_F(KeptStream, EndsThreeSecondsAfterAPingWithoutAnAnswer) {
    cut();
    rig_.send(0, 1, 1);

    rig_.run_for(2999ms);
    gossip_to(1);
    EXPECT_EQ(opened(), 1U);
    rig_.run_for(1ms);
    gossip_to(1);
    EXPECT_EQ(opened(), 2U);
}

TEST_F(KeptStream, DropsGossipThatACutHasHeldUpForFiveSeconds) {
    cut();
    gossip_to(1);
    rig_.run_for(5001ms);
    rig_.network.topology().clear();

    rig_.run_for(30s);
    EXPECT_THAT(rig_.numbers(1), ::testing::IsEmpty());

    gossip_to(1);
    rig_.run_for(100ms);
    EXPECT_EQ(rig_.numbers(1).size(), 1U);
}

TEST_F(KeptStream, LosesOneMessageToARebootedPeer) {
    rig_.network.end(rig_.now, 1, true);
    rig_.network.listen(1, 2, 1);

    for (int i = 0; i < 3; ++i) {
        gossip_to(1);
        rig_.run_for(100ms);
    }

    EXPECT_EQ(rig_.numbers(1).size(), 2U);
}

// With `wan`, a member gossips to its observers too. Among more than nine members, it doesn't ping
// most of them.
ClusterOptions wan_options_of(std::size_t n) {
    ClusterOptions options = options_of(n);
    options.timing = timing_of(TimingProfile::Wan);
    options.network.delay = 20ms;
    options.network.handshake_round_trips = 4;
    return options;
}

// Whether all members show this one as alive, with the tags that it shows itself. A simulated agent
// replaces the test's tag when it announces one of its own, as for a broken link.
bool all_show_tags_of(Cluster& cluster, Member member) {
    const auto tags_in = [&](const MemberView& view) {
        return cluster.world().pool().open(view.metadata).tags;
    };
    const auto tags = tags_in(cluster.engine(member).self());
    const std::vector<Member> up = cluster.up();
    return std::ranges::all_of(up, [&](Member viewer) {
        const auto view = cluster.engine(viewer).find(cluster.name(member));
        return view && view->claim.state == MemberState::Alive && tags_in(*view) == tags;
    });
}

bool tag_spreads(Cluster& cluster, Member member, const std::string& value, Duration within) {
    cluster.set_tag(member, "n", value);
    return cluster.run_until([&] { return all_show_tags_of(cluster, member); }, within, 50ms);
}

// Afterwards, all connections that only gossip uses are open, and older than the reply timeout.
void open_gossip_connections(Cluster& cluster) {
    cluster.run_for(15s);
    EXPECT_TRUE(tag_spreads(cluster, 0, "first", 10s));
    cluster.run_for(5s);
}

// The connections that all members open in 40 s, in which member 0 changes a tag `changes` times.
std::uint64_t connections_opened_with(std::size_t n, int changes) {
    CheckedCluster cluster(wan_options_of(n), TestFaults::None);
    open_gossip_connections(cluster);
    const std::uint64_t before = cluster.world().network().counters().connections;
    for (int i = 0; i < 10; ++i) {
        if (i < changes) {
            cluster.set_tag(0, "n", std::to_string(i));
        }
        cluster.run_for(4s);
    }
    return cluster.world().network().counters().connections - before;
}

class KeptConnections : public Sizes {
  protected:
    // A quarter of the 60 s that rules 2 and 6 of docs/GUARANTEES.md allow with `wan`.
    static constexpr Duration kRecoveryLimit = 15s;
};

INSTANTIATE_TEST_SUITE_P(Of, KeptConnections, ::testing::Values(2, 3, 30));

// Takes 1 s with the parameter 2.
TEST_P(KeptConnections, SpareAChangeItsHandshakes) {
    EXPECT_LT(connections_opened_with(GetParam(), 10), connections_opened_with(GetParam(), 0) + 30);
}

// The partitions end during TCP's backoff, after its timeout, and after the deaths.
// Takes 2 s with the parameter 2.
TEST_P(KeptConnections, LetChangesReachAllMembersAfterAPartition) {
    for (const Duration length : {2s, 4s, 6s, 9s, 40s}) {
        SCOPED_TRACE(seconds(length));
        CheckedCluster cluster(wan_options_of(GetParam()));
        open_gossip_connections(cluster);
        std::vector<Member> half(GetParam() / 2);
        std::ranges::iota(half, Member{0});
        const auto last = static_cast<Member>(GetParam() - 1);

        cluster.partition({half});
        cluster.set_tag(0, "n", "during");
        cluster.run_for(length);
        cluster.heal();
        cluster.set_tag(last, "n", "after");

        const auto all_know = [&] {
            return cluster.all_see_all() && all_show_tags_of(cluster, 0) &&
                   all_show_tags_of(cluster, last);
        };
        EXPECT_TRUE(cluster.run_until(all_know, kRecoveryLimit, 50ms)) << cluster.explain();
        for (const Death& death : cluster.deaths()) {
            EXPECT_NE(death.observer < half.size(), death.victim < half.size())
                << cluster.explain();
        }
    }
}

// Takes 1 s with the parameter 2.
TEST_P(KeptConnections, LetChangesReachAMemberThatHasLostPowerAndRebooted) {
    for (const Duration length : {1s, 20s}) {
        SCOPED_TRACE(seconds(length));
        CheckedCluster cluster(wan_options_of(GetParam()));
        open_gossip_connections(cluster);

        cluster.power_off(1);
        cluster.run_for(length);
        cluster.restart(1);

        EXPECT_TRUE(tag_spreads(cluster, 0, "after", kRecoveryLimit)) << cluster.explain();
        EXPECT_TRUE(tag_spreads(cluster, 1, "back", kRecoveryLimit)) << cluster.explain();
        EXPECT_EQ(cluster.deaths_except(std::array{Member{1}}), 0U) << cluster.explain();
    }
}

// With a round trip of 0.4 s, a new connection takes 2 s to open.
// Takes 1 s with the parameter 2.
TEST_P(KeptConnections, CarryChangesOverASlowLinkSoonerThanAHandshakeTakes) {
    ClusterOptions options = wan_options_of(GetParam());
    options.network.delay = 200ms;
    CheckedCluster cluster(options);
    open_gossip_connections(cluster);
    cluster.lose(0.01);

    for (int i = 0; i < 10; ++i) {
        EXPECT_TRUE(tag_spreads(cluster, 0, std::to_string(i), 2s)) << i;
        cluster.run_for(10s);
    }

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

}  // namespace
}  // namespace memberd::sim
