// An announced restart changes no owner (GUARANTEES.md, rule 7), and hides no death.
#include <algorithm>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// Empty if each running member shows its programs all members, each with a ready instance.
std::string lost_owner(const Cluster& cluster) {
    const auto is_ready = [](const ServiceInstance& instance) {
        return instance.service == kSimulatedService && instance.state == ServiceState::Ready &&
               instance.weight_milli > 0;
    };
    for (const Member observer : cluster.up()) {
        const SharedView& view = cluster.seen_by_programs(observer).view();
        for (Member member = 0; member < cluster.size(); ++member) {
            const MemberInfo* const shown = view.find(cluster.name(member));
            if (shown == nullptr || !shown->is_on_ring() || shown->weight_milli == 0 ||
                std::ranges::none_of(shown->services, is_ready)) {
                return cluster.name(observer) + " has lost " + cluster.name(member);
            }
        }
    }
    return "";
}

void stop_for_restart(Cluster& cluster, Member member) {
    cluster.announce_restart(member);
    ASSERT_TRUE(cluster.run_until([&] { return !cluster.is_up(member); }, 4s));
}

class AnnouncedRestart : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Of, AnnouncedRestart, ::testing::Values(2, 3, 8, 24));

// Takes 5 s.
TEST_P(AnnouncedRestart, OfAnyMembersAtAnyTimesChangesNoOwner) {
    ClusterOptions options = options_of(GetParam());
    options.has_services = true;
    options.start = StartMode::OneByOne;
    CheckedCluster cluster(options, TestFaults::None);
    Random random(options.seed);
    cluster.run_for(15s);

    for (const Duration spread : {1ms, 3000ms, 15000ms}) {
        for (const Duration away_max : {2s, 25s}) {
            std::vector<Instant> stops;
            std::vector<Instant> starts;
            for (Member member = 0; member < cluster.size(); ++member) {
                stops.push_back(cluster.now() + random.between(0s, spread));
                starts.push_back(stops.back() + random.between(0s, away_max));
            }
            stops[0] = random.below(2) == 0 ? kNever : stops[0];
            for (const Instant end = cluster.now() + spread + away_max + 10s;
                 cluster.now() < end;) {
                for (Member member = 0; member < cluster.size(); ++member) {
                    if (cluster.now() >= stops[member]) {
                        stops[member] = kNever;
                        cluster.announce_restart(member);
                    } else if (cluster.now() >= starts[member] && !cluster.is_up(member)) {
                        cluster.restart(member);
                    }
                }
                cluster.run_for(random.between(1ms, 200ms));
                ASSERT_EQ(lost_owner(cluster), "") << cluster.explain();
                ASSERT_TRUE(cluster.violations().empty()) << cluster.explain();
            }
        }
    }
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

// Takes 1 s with the parameter 3.
TEST_P(AnnouncedRestart, OfAllItsPeersStartsNoDoubtSoAMemberAnnouncesItsOwn) {
    for (const TimingProfile profile : {TimingProfile::Lan, TimingProfile::Pair}) {
        ClusterOptions options = options_of(GetParam());
        options.timing = timing_of(profile);
        CheckedCluster cluster(options, TestFaults::None);
        cluster.run_for(15s);
        for (Member member = 1; member < cluster.size(); ++member) {
            cluster.announce_restart(member);
        }

        EXPECT_FALSE(cluster.run_until([&] { return !cluster.status(0).doubt.empty(); }, 20s));
        stop_for_restart(cluster, 0);
        for (Member member = 0; member < cluster.size(); ++member) {
            cluster.restart(member);
        }
        cluster.run_for(5s);

        EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
        EXPECT_EQ(cluster.seen_by_programs(0).view().find(cluster.name(0))->restarts, 0U);
    }
}

TEST_P(AnnouncedRestart, RevivesNoMemberThatHasDiedMeanwhile) {
    CheckedCluster cluster(options_of(GetParam() + 2));
    cluster.run_for(15s);
    stop_for_restart(cluster, 1);
    cluster.kill(2);
    ASSERT_TRUE(cluster.expect_everywhere(2, MemberState::Dead, 15s));
    cluster.restart(1);
    ASSERT_EQ(cluster.state(1, 2), MemberState::Alive) << "it has no table";

    EXPECT_FALSE(cluster.run_until([&] { return cluster.state(0, 2) != MemberState::Dead; }, 5s));
    EXPECT_TRUE(cluster.everywhere(2, MemberState::Dead)) << cluster.explain();
}

TEST_P(AnnouncedRestart, OfOneObserverDelaysNoDeath) {
    CheckedCluster cluster(options_of(GetParam() + 1));
    cluster.run_for(15s);
    stop_for_restart(cluster, 1);
    cluster.kill(2);
    cluster.restart(1);

    EXPECT_TRUE(cluster.expect_everywhere(2, MemberState::Dead, 6s)) << cluster.explain();
}

// Takes 1 s with the parameter 3.
TEST_P(AnnouncedRestart, OfItsObserversDoesNotRenewTheGraceOfAMember) {
    CheckedCluster cluster(options_of(GetParam() + 1), TestFaults::None);
    cluster.run_for(15s);
    stop_for_restart(cluster, 2);
    cluster.run_for(20s);
    const std::vector<Member> others = cluster.up();
    for (const Member member : others) {
        cluster.announce_restart(member);
    }
    cluster.run_for(3s);
    for (const Member member : others) {
        cluster.restart(member);
    }

    EXPECT_TRUE(cluster.expect_everywhere(2, MemberState::Dead, 15s)) << cluster.explain();
}

TEST_P(AnnouncedRestart, ThatFollowsAnotherAtOnceIsNoDeath) {
    // The cut lasts no time, so it may drop no message.
    CheckedCluster cluster(options_of(GetParam()), TestFaults::MayBeIdle);
    cluster.run_for(15s);
    stop_for_restart(cluster, 1);
    cluster.cut_egress(1);
    cluster.restart(1);
    cluster.announce_restart(1);
    cluster.heal();
    cluster.run_for(20s);

    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

TEST(SoleSurvivorOfRestarts, TakesOverSoonAfterTheGraceIfItsPeersLosePower) {
    for (const std::size_t size : {2U, 3U}) {
        CheckedCluster cluster(options_of(size));
        cluster.run_for(15s);
        for (Member peer = 1; peer < size; ++peer) {
            cluster.cut_ingress(peer);  // It waits for an ack, and so runs until its power fails.
            cluster.announce_restart(peer);
            cluster.run_for(100ms);
            cluster.power_off(peer);
        }

        const auto has_taken_over = [&] { return cluster.state(0, 1) == MemberState::Dead; };
        EXPECT_FALSE(cluster.run_until(has_taken_over, 30s)) << size;
        EXPECT_TRUE(cluster.run_until(has_taken_over, 5s)) << size;
    }
}

TEST(OutbidDeath, IsStillReportedToTheProgramsOfTheMember) {
    CheckedCluster cluster(options_of(8));
    cluster.run_for(15s);
    cluster.partition({{5, 6, 7}});
    cluster.run_for(60s);
    cluster.set_tag(5, "role", "cache");
    stop_for_restart(cluster, 6);
    cluster.restart(6);
    cluster.run_for(10s);
    cluster.heal();
    cluster.run_for(30s);

    for (const Member member : {5U, 6U, 7U}) {
        EXPECT_EQ(cluster.seen_by_programs(member).view().find(cluster.name(member))->restarts, 1U)
            << member;
    }
}

TEST(OutbidDeath, IsReportedOnceThoughTheMemberAndItsAccusersRestartDuringTheHealing) {
    CheckedCluster cluster(options_of(8));
    const auto returns = [&] {
        return cluster.seen_by_programs(6).view().find(cluster.name(6))->restarts;
    };
    cluster.run_for(15s);
    cluster.partition({{5, 6, 7}});
    cluster.run_for(60s);
    stop_for_restart(cluster, 6);
    cluster.heal();
    ASSERT_TRUE(cluster.expect_everywhere(6, MemberState::Alive, 12s)) << cluster.explain();
    for (const Member member : {0U, 1U, 2U, 3U, 4U}) {
        stop_for_restart(cluster, member);
        cluster.restart(member);
    }

    cluster.restart(6);
    EXPECT_TRUE(cluster.run_until([&] { return returns() == 1; }, 5s, 1ms));
    stop_for_restart(cluster, 6);
    cluster.restart(6);
    cluster.run_for(20s);

    EXPECT_EQ(returns(), 0U);
}

}  // namespace
}  // namespace memberd::sim
