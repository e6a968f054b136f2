// Partitions, cut links and loss.
#include <set>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class Partition : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Of, Partition, ::testing::Values(2, 3, 5, 16, 50));

// Takes 2 s.
TEST_P(Partition, IntoHalvesHealsToOneCluster) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    std::vector<Member> half(GetParam() / 2);
    for (Member member = 0; member < half.size(); ++member) {
        half[member] = member;
    }
    cluster.partition({half});
    cluster.run_for(60s);
    for (const Death& death : cluster.deaths()) {
        EXPECT_NE(death.observer < half.size(), death.victim < half.size()) << cluster.explain();
    }
    cluster.heal();

    EXPECT_TRUE(sees_all(cluster, kHealLimit)) << cluster.explain();
    EXPECT_TRUE(cluster.run_until([&] { return cluster.views_equal(); }, 30s));
}

// Cuts links of one member. The clusters are large enough that the two ends of a cut link have two
// neighbours in common.
class Cut : public Sizes {
  protected:
    // All show member 1 as dead, it shows all others as dead, and nobody else is dead.
    static void expect_one_lost(Cluster& cluster) {
        EXPECT_TRUE(cluster.run_until([&] { return cluster.death_count(1) == GetParam() - 1; },
                                      detection_limit(GetParam())))
            << cluster.explain();
        for (const Death& death : cluster.deaths()) {
            EXPECT_TRUE(death.victim == 1 || death.observer == 1) << cluster.explain();
        }
        cluster.heal();
        EXPECT_TRUE(sees_all(cluster, kHealLimit)) << cluster.explain();
    }
};

INSTANTIATE_TEST_SUITE_P(Of, Cut, ::testing::Values(5, 16, 50));

// Takes 1 s with the parameter 2.
TEST_P(Cut, BetweenTwoMembersCausesNoDeath) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    // Member 1 pings this one regularly, so it notices the cut.
    const std::string_view subject = cluster.engine(1).subjects().front();
    for (Member member = 0; member < cluster.size(); ++member) {
        if (cluster.name(member) == subject) {
            cluster.cut(1, member);
        }
    }
    cluster.run_for(120s);

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

TEST_P(Cut, OfAllThatAMemberReceivesRemovesOnlyThisMember) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.world().mark_faulty(1, true);
    cluster.cut_ingress(1);
    expect_one_lost(cluster);
}

TEST_P(Cut, OfAllThatAMemberSendsRemovesOnlyThisMember) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.world().mark_faulty(1, true);
    cluster.cut_egress(1);
    expect_one_lost(cluster);
}

// All others refuse its connections, as if they had been killed.
class Firewall : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Of, Firewall, ::testing::Values(2, 3, 5, 16));

TEST_P(Firewall, ThatRejectsEverythingLetsItsMachineDeclareNobodyDead) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.reject(1);
    cluster.run_for(20s);
    for (Member other = 0; other < cluster.size(); ++other) {
        if (other != 1) {
            EXPECT_EQ(cluster.state(1, other), MemberState::Dead) << cluster.explain();
        }
    }
    EXPECT_EQ(cluster.status(1).alive, 1U);
    EXPECT_EQ(cluster.status(1).suspect, 0U);
    cluster.heal();
    EXPECT_TRUE(sees_all(cluster, kHealLimit)) << cluster.explain();
    for (Member other = 0; other < cluster.size(); ++other) {
        const auto view = cluster.engine(other).find(cluster.name(other));
        // Only in a pair does a member tell its peer that it has shown it as dead.
        EXPECT_TRUE(other == 1 || view->claim.incarnation <= (cluster.size() == 2 ? 1U : 0U))
            << "it had to say that it lives";
    }
}

// The others take over its keys when they declare it dead.
TEST(CutOff, AMachineTellsItsProgramsWhenTheOthersActOnIt) {
    constexpr int kRuns = 10;
    Duration late{};
    for (int run = 0; run < kRuns; ++run) {
        CheckedCluster cluster(options_of(16));
        cluster.run_for(15s + run * 90ms);
        cluster.partition({{1}});
        EXPECT_TRUE(
            cluster.run_until([&] { return cluster.death_count(1) > 0; }, detection_limit(16)));
        const Instant acted = cluster.now();
        EXPECT_TRUE(cluster.run_until(
            [&] {
                const ProblemKind kind = cluster.seen_by_programs(1).view().problem().kind;
                const bool suspects_all = cluster.status(1).alive <= 1;
                return kind == (suspects_all ? ProblemKind::Alone : ProblemKind::Doubt);
            },
            1s))
            << cluster.explain();
        late += cluster.now() - acted;
    }
    EXPECT_LE(late, kRuns * 500ms);
}

// Takes 4 s.
TEST(Loss, OfAFifthOfAllDatagramsCausesNoDeath) {
    ClusterOptions options = options_of(50);
    options.transport = TransportKind::Datagram;
    CheckedCluster cluster(options);
    cluster.lose(0.2);
    cluster.run_for(100s);

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

// Takes 1 s.
TEST(Loss, OfATwentiethOfAllSegmentsCausesNoDeath) {
    CheckedCluster cluster(options_of(50));
    cluster.lose(0.05);
    cluster.run_for(100s);

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

// On one side a member leaves. On the other side, one changes its tags.
TEST(Partition, EndsWithAllKnowingTheChangesOfBothSides) {
    ClusterOptions options = options_of(9);
    options.seed_count = 5;
    CheckedCluster cluster(options);
    cluster.run_for(15s);
    cluster.partition({{0, 1, 2, 3}});
    cluster.run_for(5s);
    cluster.leave(3);
    cluster.set_tag(5, "role", "storage");
    cluster.run_for(30s);
    cluster.heal();

    EXPECT_TRUE(cluster.run_until([&] { return cluster.views_equal(); }, 30s)) << cluster.explain();
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
    const auto view = cluster.engine(0).find(cluster.name(5));
    ASSERT_TRUE(view);
    EXPECT_EQ(cluster.world().pool().open(view->metadata).tags.size(), 1U);
}

}  // namespace
}  // namespace memberd::sim
