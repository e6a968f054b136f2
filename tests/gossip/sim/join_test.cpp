// How members become one cluster.
#include <algorithm>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class Joining : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Of, Joining, ::testing::Values(2, 3, 5, 16, 100));

// Takes 1 s with the parameter 4.
TEST_P(Joining, AllAtOnceWorks) {
    ClusterOptions options = options_of(GetParam());
    options.start = StartMode::AllAtOnce;
    CheckedCluster cluster(options, TestFaults::None);

    EXPECT_TRUE(sees_all(cluster, 5s)) << cluster.explain();
    EXPECT_TRUE(cluster.run_until([&] { return cluster.views_equal(); }, 30s));
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

// Takes 1 s with the parameter 4.
TEST_P(Joining, OneAfterTheOtherWorks) {
    ClusterOptions options = options_of(GetParam());
    options.start = StartMode::OneByOne;
    CheckedCluster cluster(options, TestFaults::None);
    cluster.run_for(100ms * static_cast<std::int64_t>(options.n - 1));

    EXPECT_TRUE(sees_all(cluster, 3s)) << cluster.explain();
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

TEST_P(Joining, IsNotNeededByRestoredMembers) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();

    cluster.run_for(60s);

    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
    EXPECT_TRUE(cluster.views_equal());
    EXPECT_EQ(cluster.history().changes, 0U);
}

// A program may offer its service before the agent has found the cluster.
TEST_P(Joining, BringsTheServicesOfANewcomerAtOnce) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    cluster.run_for(5s);
    const Member newcomer = cluster.add();
    ServiceInstance web;
    web.service = "web";

    cluster.offer(newcomer, web);

    const auto is_known = [&](Member observer) {
        return !cluster.engine(observer).services(cluster.name(newcomer)).empty();
    };
    EXPECT_TRUE(cluster.run_until(
        [&] {
            const auto all = cluster.up();
            return std::ranges::all_of(all, is_known);
        },
        500ms))
        << cluster.explain();
}

class Storm : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Of, Storm, ::testing::Values(16, 50));

// Takes 1 s with the parameter 1.
TEST_P(Storm, OfJoinsIntoARunningClusterCausesNoDeath) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    cluster.run_for(10s);
    for (std::size_t i = 0; i < GetParam(); ++i) {
        cluster.add();
    }

    EXPECT_TRUE(sees_all(cluster, 5s)) << cluster.explain();
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

TEST_P(Storm, OfNewTagsReachesEverybody) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    cluster.run_for(5s);
    for (const Member member : cluster.up()) {
        cluster.set_tag(member, "role", "storage");
    }

    const auto all_know = [&] {
        if (!cluster.views_equal()) {
            return false;
        }
        for (const Member member : cluster.up()) {
            const auto view = cluster.engine(0).find(cluster.name(member));
            if (!view || cluster.world().pool().open(view->metadata).tags.size() != 1) {
                return false;
            }
        }
        return true;
    };
    EXPECT_TRUE(cluster.run_until(all_know, 30s)) << cluster.explain();
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
}

}  // namespace
}  // namespace memberd::sim
