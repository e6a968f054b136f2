// A failure must not cause so many handshakes that they overload the surviving members.
#include <cstdint>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

std::uint64_t connection_attempts(const Cluster& cluster) {
    return cluster.world().network().counters().connections;
}

std::uint64_t ping_reqs_of_all(const Cluster& cluster) {
    std::uint64_t count = 0;
    for (const Member member : cluster.up()) {
        count += cluster.engine(member).counters().ping_reqs;
    }
    return count;
}

// Takes 2 s.
TEST(Overload, SurvivorsOfAMassFailureAskFewHelpersAboutEachVictim) {
    CheckedCluster cluster(options_of(200));
    cluster.run_for(15s);

    for (Member member = 0; member < 100; ++member) {
        cluster.kill(member);
    }

    EXPECT_TRUE(sees_all(cluster, 1300ms)) << cluster.explain();
    EXPECT_LT(ping_reqs_of_all(cluster) / 100, 60U);
}

// Takes 1 s.
TEST(Overload, ChecksOfTheLinkToASilentMemberDoNotSpreadToItsOtherUsers) {
    ClusterOptions options = options_of(50);
    options.has_services = true;
    options.timing.silence_min = options.timing.silence_max = 10s;
    CheckedCluster cluster(options);
    for (const Member member : cluster.up()) {
        cluster.world().use_service(member, kSimulatedService);
    }
    cluster.run_for(15s);

    cluster.power_off(1);

    EXPECT_TRUE(sees_all(cluster, 25s)) << cluster.explain();
    EXPECT_LT(ping_reqs_of_all(cluster), 400U);
}

// Takes 1 s.
TEST(Overload, OnlyAFewMembersOfALargeClusterContactADeadOne) {
    CheckedCluster cluster(options_of(200));
    cluster.run_for(15s);
    cluster.power_off(1);
    ASSERT_TRUE(sees_all(cluster, 5s)) << cluster.explain();
    const auto before = connection_attempts(cluster);

    cluster.run_for(30s);

    EXPECT_LT((connection_attempts(cluster) - before) / 30, 20U);
}

// The longer delay looks like load, under which observers begin with fewer helpers.
// Takes 1 s.
TEST(Overload, LoadedObserversFindTheTwoMembersThatBridgeAPartition) {
    for (int run = 0; run < 4; ++run) {
        CheckedCluster cluster(options_of(32));
        cluster.run_for(10s);
        cluster.delay(80ms, 0ms);
        cluster.run_for(10s + run * 1700ms);
        ASSERT_GT(cluster.engine(0).timeouts().handshake_allowance, 0s);

        for (Member left = 2; left < 17; ++left) {
            for (Member right = 17; right < 32; ++right) {
                cluster.cut(left, right);
            }
        }
        cluster.run_for(10s);

        EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
    }
}

TEST(Overload, MembersRefuteTheDeathsFromAPartitionWithoutPollingTheirPeers) {
    CheckedCluster cluster(options_of(20));
    cluster.run_for(15s);
    cluster.partition({{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}});
    cluster.run_for(20s);
    const auto before = connection_attempts(cluster);

    cluster.heal();

    EXPECT_TRUE(sees_all(cluster, 5s)) << cluster.explain();
    EXPECT_LT(connection_attempts(cluster) - before, 120U);
}

TEST(Overload, ASoleSurvivorIsSoonAloneAlsoUnderLoad) {
    CheckedCluster cluster(options_of(5));
    cluster.run_for(10s);
    cluster.delay(100ms, 0ms);
    cluster.run_for(20s);
    ASSERT_GT(cluster.engine(0).timeouts().handshake_allowance, 0s);

    for (Member member = 1; member < 5; ++member) {
        cluster.kill(member);
    }

    EXPECT_TRUE(cluster.run_until([&] { return cluster.status(0).is_alone; }, 5s));
}

// The census would cost it more than a hundred handshakes, when the cluster is busy anyway.
TEST(Overload, AMemberTakesNoCensusWhileTheDeathsOfItsObserversAreStillToCome) {
    ClusterOptions options = options_of(70);
    options.timing.silence_min = options.timing.silence_max;
    CheckedCluster cluster(options);
    cluster.run_for(20s);
    const std::vector<std::string_view> observers = cluster.engine(0).observers();
    std::vector<Member> lost = cluster.up();
    std::erase_if(lost, [&](Member member) {
        return !std::ranges::contains(observers, cluster.name(member));
    });

    for (const Member member : lost) {
        cluster.power_off(member);
    }
    cluster.run_for(15s);

    EXPECT_EQ(cluster.status(0).dead, lost.size());
    EXPECT_LT(cluster.engine(0).counters().ping_reqs, 64U);
}

}  // namespace
}  // namespace memberd::sim
