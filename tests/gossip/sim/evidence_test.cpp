// Suspicions, missed answers and self-doubt must come to an end and cause no false positives.
#include <algorithm>
#include <array>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

std::uint64_t steps(const Cluster& cluster) {
    return cluster.history().events - cluster.history().deliveries;
}

std::uint64_t missed_probes(const Cluster& cluster) {
    std::uint64_t missed = 0;
    for (Member member = 0; member < cluster.size(); ++member) {
        missed += cluster.engine(member).counters().probes_missed;
    }
    return missed;
}

// Members also ping random others, which aren't their subjects. The connection must be opened
// first, which takes three round trips. That isn't a missed answer.
TEST(Evidence, IgnoresSlowFirstContacts) {
    ClusterOptions options = options_of(40);
    options.network.delay = 90ms;
    CheckedCluster cluster(options, TestFaults::None);
    cluster.run_for(20s);
    const std::uint64_t before = missed_probes(cluster);
    cluster.run_for(60s);  // with 240 first contacts

    EXPECT_EQ(missed_probes(cluster), before);
}

// Takes 1 s.
TEST(Evidence, OfManyLostPingsDoesNotStopDetection) {
    ClusterOptions options = options_of(2);
    options.transport = TransportKind::Datagram;
    CheckedCluster cluster(options);
    cluster.lose(0.1);
    cluster.run_for(2h);  // thousands of pings stay unanswered
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
    cluster.lose(0);
    cluster.run_for(30s);
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
    cluster.kill(1);

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, 20s)) << cluster.explain();
}

TEST(Evidence, OfLifeIsAlsoFoundByMembersThatNeverPingedTheSubject) {
    // No observer can reach its subject any more. The remaining helpers have never pinged it
    // before.
    CheckedCluster cluster(options_of(32));
    cluster.run_for(3s);
    for (const std::string_view name : cluster.engine(5).observers()) {
        for (Member member = 0; member < cluster.size(); ++member) {
            if (cluster.name(member) == name) {
                cluster.cut(member, 5);
            }
        }
    }
    cluster.run_for(60s);

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

TEST(Evidence, DoesNotKeepTheTimersBusyDuringSelfDoubt) {
    CheckedCluster cluster(options_of(3));
    cluster.run_for(12s);
    cluster.cut_ingress(0);
    const auto doubts = [&] { return !cluster.engine(0).status(cluster.now()).doubt.empty(); };
    ASSERT_TRUE(cluster.run_until(doubts, 5s)) << cluster.explain();
    const std::uint64_t before = steps(cluster);
    cluster.run_for(5s);

    EXPECT_LT(steps(cluster) - before, 500U);
}

TEST(Evidence, FromBeforeAPauseLeadsToNoDeath) {
    CheckedCluster cluster(options_of(3));
    cluster.run_for(12s);
    cluster.pause(1);
    cluster.run_until([&] { return cluster.state(0, 1) == MemberState::Suspect; }, 5s);
    cluster.pause(0);  // while it suspects 1; what others say about 1 waits in its sockets
    cluster.run_for(300ms);
    cluster.resume(1);
    cluster.run_for(30s);
    cluster.resume(0);
    cluster.run_for(10s);

    for (const Death& death : cluster.deaths()) {
        EXPECT_FALSE(death.observer == 0 && death.is_first_hand) << cluster.explain();
    }
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
}

TEST(Evidence, OfADeathAlsoEndsAnEarlierRun) {
    CheckedCluster cluster(options_of(5));
    cluster.run_for(12s);
    cluster.pause(0);
    cluster.run_for(1s);
    cluster.kill(1);
    cluster.restart(1);
    const Endpoint seed = cluster.endpoint(2);
    cluster.world().join(1, std::span(&seed, 1));
    cluster.run_for(3s);
    cluster.kill(1);
    cluster.run_for(20s);
    cluster.resume(0);

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, 10s)) << cluster.explain();
    EXPECT_TRUE(cluster.run_until([&] { return cluster.views_equal(); }, 5s)) << cluster.explain();
}

}  // namespace
}  // namespace memberd::sim
