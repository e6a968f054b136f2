// Members that even out their shares of keys, together with members that don't.
#include <utility>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

Ring ring_at(const Cluster& cluster, Member member) {
    return cluster.seen_by_programs(member).view().build_ring();
}

// Runs for a while. Whenever all have the same news, they must agree on every owner. Returns how
// many rings there were.
int run_in_agreement(Cluster& cluster, Duration length) {
    int rings = 0;
    std::uint64_t before = cluster.status(0).ring_digest;
    for (const Instant end = cluster.now() + length; cluster.now() < end;) {
        EXPECT_TRUE(cluster.run_until([&cluster] { return cluster.all_see_all(); }, 2s))
            << cluster.explain();
        const std::uint64_t ring = cluster.status(0).ring_digest;
        rings += std::exchange(before, ring) != ring ? 1 : 0;
        cluster.run_for(500ms);
    }
    return rings;
}

TEST(WeightBalancer, OldAndNewMembersAgreeOnEveryOwnerAllTheTime) {
    ClusterOptions options = options_of(12);
    options.start = StartMode::AllAtOnce;
    options.even_count = 8;
    CheckedCluster cluster(options);
    cluster.run_for(5s);
    const Ring first = ring_at(cluster, 0);

    EXPECT_GT(run_in_agreement(cluster, 110s), 0);
    const Ring even = ring_at(cluster, 11);
    EXPECT_LT(even.balance(), first.balance());
    for (Member member = 0; member < 12; ++member) {
        const RingMember& entry = *even.find(cluster.name(member));
        const double share =
            even.shares()[static_cast<std::size_t>(&entry - even.members().data())];
        EXPECT_EQ(entry.fair_weight(), kRingWeightMilliOne);
        if (member < 8) {
            EXPECT_NEAR(share * 12, 1, 0.07) << cluster.name(member);
        } else {
            EXPECT_EQ(entry.weight_milli, kRingWeightMilliOne) << "it doesn't even out its share";
        }
    }

    // When a member fails, only its own keys move.
    cluster.kill(3);
    cluster.run_for(5s);
    const std::uint64_t without = even.without(cluster.name(3)).digest();
    EXPECT_EQ(ring_at(cluster, 0).digest(), without);
    EXPECT_EQ(run_in_agreement(cluster, 110s), 0);

    // It returns to the place that it had.
    cluster.restart(3);
    cluster.run_for(5s);
    EXPECT_EQ(ring_at(cluster, 0).digest(), even.digest());
    EXPECT_EQ(run_in_agreement(cluster, 110s), 0);
}

}  // namespace
}  // namespace memberd::sim
