// Each test fails, by what a user sees, if one rule is switched off. The mutants of the group
// `ablation` in chaos/mutants do that, and may be found by no other test.
#include <cstdint>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// Cuts the two halves of the cluster apart for 12 s. Only members 0 and 1 reach both.
void bridge_halves(Cluster& cluster) {
    const auto size = static_cast<Member>(cluster.size());
    cluster.run_for(15s);
    for (Member left = 2; left < size / 2; ++left) {
        for (Member right = size / 2; right < size; ++right) {
            cluster.cut(left, right);
        }
    }
    cluster.run_for(12s);
}

// Without gossip, most members would wait for a sync.
// Takes 1 s.
TEST(Ablation, AllOfAHundredMembersKnowOfAKilledOneWithinTwoSeconds) {
    CheckedCluster cluster(options_of(100));
    cluster.run_for(15s);

    cluster.kill(1);

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, 2s)) << cluster.explain();
}

// Without indirect probes, each half would declare the other dead.
TEST(Ablation, NoMemberDiesIfTwoOfTenReachBothHalves) {
    CheckedCluster cluster(options_of(10));

    bridge_halves(cluster);

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

// Random helpers seldom are bridges, so observers recruit further accusers. If these asked no
// helpers themselves, they would complete the quorum in most seeds.
// Takes 2 s.
TEST(Ablation, NoMemberDiesIfTwoOfEightyReachBothHalves) {
    for (std::uint64_t seed = 1; seed <= 3; ++seed) {
        ClusterOptions options = options_of(80);
        options.seed = seed;
        CheckedCluster cluster(options);

        bridge_halves(cluster);

        EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
    }
}

// Three quarters of its peers never answer the returning member, so it must do with steady answers
// of one. The 30 s are those of rule 2 in GUARANTEES.md.
TEST(Ablation, ARemovedMemberReturnsAlthoughMostOfItsPeersHaveFailedSince) {
    CheckedCluster cluster(options_of(5));
    cluster.run_for(15s);
    cluster.partition({{1}});
    cluster.run_for(8s);
    ASSERT_EQ(cluster.state(0, 1), MemberState::Dead);

    for (const Member member : {2U, 3U, 4U}) {
        cluster.power_off(member);
    }
    cluster.heal();

    EXPECT_TRUE(cluster.run_until([&] { return cluster.all_live_everywhere(); }, 30s))
        << cluster.explain();
}

// If stalls postponed a death without a limit, this one would take 25 s. The limit is 15 s of
// silence; the rest is for the next ping and for the dissemination.
TEST(Ablation, MembersThatStallFindAPowerLossWithinTheLongestSilence) {
    ClusterOptions options = options_of(5);
    options.timing.phi_threshold = 32;
    CheckedCluster cluster(options);
    cluster.run_for(15s);
    for (const Member member : cluster.up()) {
        cluster.slow(member, {50us, {}, 200ms, 700ms + member * 7ms});
    }
    cluster.run_for(20s);

    cluster.power_off(1);

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, 18s)) << cluster.explain();
}

// Each new helper costs the member a handshake, which makes it slower still. So its observers learn
// from late indirect acks that it is slow, and then ask few helpers. The cluster opens about 90
// connections on average, and over a fifth more without either rule.
// Takes 4 s.
TEST(Ablation, AThrottledMemberCostsFewConnections) {
    constexpr std::uint64_t kSeedCount = 60;
    std::uint64_t connections = 0;
    for (std::uint64_t seed = 1; seed <= kSeedCount; ++seed) {
        ClusterOptions options = options_of(40);
        options.seed = seed;
        options.checks = Checks::Off;  // They would take most of the time.
        CheckedCluster cluster(options);
        cluster.run_for(15s + 83ms * static_cast<int>(seed));
        const std::uint64_t before = cluster.world().network().counters().connections;

        cluster.slow(1, {2ms, {}, 100ms, 1300ms});
        cluster.run_for(25s);

        connections += cluster.world().network().counters().connections - before;
    }
    EXPECT_LT(connections / kSeedCount, 106U);
}

// With the usual rounds of helpers during the whole pause, there would be 10 for each member.
// Takes 1 s.
TEST(Ablation, AToleratedPauseOfTenSecondsCostsUnderSevenConnectionsForEachMember) {
    ClusterOptions options = options_of(100);
    options.timing.phi_threshold = 32;
    CheckedCluster cluster(options);
    cluster.run_for(15s);
    const std::uint64_t before = cluster.world().network().counters().connections;

    cluster.pause(1);
    cluster.run_for(10s);
    cluster.resume(1);
    cluster.run_for(1s);

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
    EXPECT_LT(cluster.world().network().counters().connections - before, 700U);
}

}  // namespace
}  // namespace memberd::sim
