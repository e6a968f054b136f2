// When a starting member takes its member list for the whole one.
#include <string>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

void set_phase(Cluster& cluster, Member member, StartPhase phase) {
    cluster.world().call(member, [phase](Engine& engine, Instant now, Output&) {
        engine.set_start_phase(now, phase);
    });
}

Member start_with_seed(Cluster& cluster, Member seed) {
    NewMember wanted;
    wanted.seeds = {seed};
    const Member member = cluster.add(wanted);
    set_phase(cluster, member, StartPhase::MetSeeds);
    return member;
}

bool gets_whole_list(Cluster& cluster, Member member, Duration within) {
    return cluster.run_until([&] { return cluster.engine(member).list_progress().is_whole; },
                             within, 1ms);
}

TEST(WholeList, IsNotThatOfAChainOfStartingMembersWhoseFirstAwaitsASeed) {
    CheckedCluster cluster(options_of(1), TestFaults::None);
    set_phase(cluster, 0, StartPhase::AwaitsSeeds);
    const Member last = start_with_seed(cluster, start_with_seed(cluster, 0));

    EXPECT_FALSE(gets_whole_list(cluster, last, 5s));
    EXPECT_TRUE(cluster.views_equal());

    set_phase(cluster, 0, StartPhase::Over);
    EXPECT_TRUE(gets_whole_list(cluster, last, 2s));
}

// Gives 30 members so many tags that their list takes four pages.
void lengthen_list(Cluster& cluster) {
    for (Member member = 0; member < 30; ++member) {
        for (int tag = 0; tag < 12; ++tag) {
            cluster.set_tag(member, "tag" + std::to_string(tag), std::string(250, 'x'));
        }
    }
    cluster.run_for(15s);
    cluster.delay(10ms, 1ms);
}

// Runs until the newcomer says that it lacks no page, which must be true by then.
void expect_no_page_missing_in_the_end(Cluster& cluster, Member newcomer) {
    EXPECT_TRUE(cluster.run_until(
        [&] { return !cluster.engine(newcomer).list_progress().lacks_pages; }, 60s, 1ms));
    EXPECT_EQ(cluster.engine(newcomer).members().size(), 31U);
}

// Takes 1 s.
TEST(WholeList, IsKnownToBePartialThroughAnOutageAlsoAfterTheStartIsOver) {
    CheckedCluster cluster(options_of(30));
    lengthen_list(cluster);
    const Member newcomer = start_with_seed(cluster, 0);
    const auto progress = [&] { return cluster.engine(newcomer).list_progress(); };
    ASSERT_TRUE(cluster.run_until([&] { return progress().has_pages; }, 1s, 1ms));

    cluster.cut_ingress(newcomer);
    cluster.power_off(0);
    cluster.run_for(4s);
    set_phase(cluster, newcomer, StartPhase::Over);

    EXPECT_TRUE(progress().lacks_pages && progress().is_partial && !progress().is_whole);
    cluster.heal();
    expect_no_page_missing_in_the_end(cluster, newcomer);
    EXPECT_FALSE(progress().is_partial);
    cluster.run_for(30s);
}

// A sync that loses a message brings no news either.
// Takes 2 s.
TEST(WholeList, IsNeverAPartOfItOnALinkThatLosesMessages) {
    for (std::uint64_t run = 0; run < 4; ++run) {
        ClusterOptions options = options_of(30);
        options.seed += run;
        CheckedCluster cluster(options);
        lengthen_list(cluster);
        const Member newcomer = start_with_seed(cluster, 0);
        ASSERT_TRUE(cluster.run_until(
            [&] { return cluster.engine(newcomer).list_progress().has_pages; }, 1s, 1ms));

        cluster.lose_ingress(newcomer, 0.5);

        expect_no_page_missing_in_the_end(cluster, newcomer);
        cluster.heal();
        cluster.run_for(30s);
    }
}

// Takes 1 s.
TEST(WholeList, ArrivesAlthoughTheSeedLosesPowerBetweenTwoPages) {
    CheckedCluster cluster(options_of(30));
    lengthen_list(cluster);
    const Member newcomer = start_with_seed(cluster, 0);
    const auto progress = [&] { return cluster.engine(newcomer).list_progress(); };
    ASSERT_TRUE(cluster.run_until([&] { return progress().has_pages; }, 1s, 1ms));
    ASSERT_LT(cluster.engine(newcomer).members().size(), 20U);

    cluster.power_off(0);

    EXPECT_TRUE(gets_whole_list(cluster, newcomer, 3s));
    EXPECT_EQ(cluster.engine(newcomer).members().size(), 31U);
    cluster.run_for(15s);
}

TEST(WholeList, IsFoundSoonIfAllMembersBootTogether) {
    CheckedCluster cluster(options_of(1), TestFaults::None);
    set_phase(cluster, 0, StartPhase::MetSeeds);
    for (int i = 0; i < 20; ++i) {
        start_with_seed(cluster, 0);
    }

    EXPECT_TRUE(gets_whole_list(cluster, 20, 200ms));
}

TEST(WholeList, HasAllInstancesAndIsFoundSoonUnderConstantChurn) {
    ClusterOptions options = options_of(30);
    options.has_services = true;
    CheckedCluster cluster(options);
    cluster.run_for(15s);
    cluster.delay(10ms, 1ms);
    const Member newcomer = start_with_seed(cluster, 0);

    ServiceInstance job;
    job.service = "job";
    for (int change = 0; !gets_whole_list(cluster, newcomer, 5ms); ++change) {
        ASSERT_LT(change, 150);
        job.reason = std::to_string(change);
        cluster.offer(0, job);
    }

    EXPECT_NE(cluster.engine(newcomer).view_digest(), cluster.engine(0).view_digest());
    for (const Member member : cluster.up()) {
        EXPECT_FALSE(cluster.engine(newcomer).services(cluster.name(member)).empty());
    }
}

}  // namespace
}  // namespace memberd::sim
