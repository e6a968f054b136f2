// Partial partitions: what programs on each machine see, and who keeps its keys.
#include <algorithm>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "gossip/wire/link_tags.hpp"
#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

ClusterOptions serving_options(std::size_t n) {
    ClusterOptions options = options_of(n);
    options.has_services = true;
    return options;
}

void use_service_everywhere(Cluster& cluster) {
    for (const Member member : cluster.up()) {
        cluster.world().use_service(member, kSimulatedService);
    }
}

const MemberInfo& shown_at(const Cluster& cluster, Member observer, Member member) {
    return *cluster.seen_by_programs(observer).view().find(cluster.name(member));
}

// How many members show programs this about the member.
template <typename Condition>
std::size_t count_showing(const Cluster& cluster, Member member, const Condition& condition) {
    const std::vector<Member> all = cluster.up();
    return static_cast<std::size_t>(std::ranges::count_if(
        all, [&](Member observer) { return condition(shown_at(cluster, observer, member)); }));
}

bool owns_no_keys(const MemberInfo& member) {
    return member.weight_milli == 0;
}

const Problem& problem_at(const Cluster& cluster, Member member) {
    return cluster.seen_by_programs(member).view().problem();
}

double regular_probes_a_second(const Cluster& cluster, Member member) {
    double per_second = 1.0 / 30;  // the random contact
    for (const std::string_view name : cluster.engine(member).subjects()) {
        const auto subject = static_cast<Member>(std::stoul(std::string(name.substr(1))));
        per_second += 1.0 / static_cast<double>(cluster.engine(subject).observers().size());
    }
    return per_second;
}

TEST(Links, ProgramsAvoidABrokenLinkWithinFiveSecondsAndAllMembersHearOfIt) {
    CheckedCluster cluster(serving_options(6));
    use_service_everywhere(cluster);
    const auto names_it = [&](const MemberInfo& member) {
        const auto tag = member.tags.find(std::string(kBrokenLinkTag) + '1');
        return tag != member.tags.end() && tag->second == cluster.name(1);
    };
    for (int round = 0; round < 6; ++round) {
        cluster.run_for(20s + 700ms * round);

        round % 3 == 0   ? cluster.cut(0, 1)
        : round % 3 == 1 ? cluster.cut_one_way(1, 0)
                         : cluster.filter(0, 1);

        EXPECT_TRUE(cluster.run_until([&] { return shown_at(cluster, 0, 1).has_broken_link; }, 5s));
        EXPECT_TRUE(
            cluster.run_until([&] { return count_showing(cluster, 0, names_it) == 6; }, 15s));
        cluster.run_for(round == 0 ? 40s : 0s);
        EXPECT_EQ(count_showing(cluster, 0, owns_no_keys) + count_showing(cluster, 1, owns_no_keys),
                  0U);
        cluster.heal();
        EXPECT_TRUE(
            cluster.run_until([&] { return count_showing(cluster, 0, names_it) == 0; }, 15s));
        EXPECT_FALSE(shown_at(cluster, 0, 1).has_broken_link);
    }
    EXPECT_TRUE(cluster.deaths().empty());
}

TEST(Links, BothEndsLearnOfItThoughNeitherObservesTheOther) {
    CheckedCluster cluster(serving_options(20));
    const auto observes = [&](Member observer, Member member) {
        const auto subjects = cluster.engine(observer).subjects();
        return std::ranges::contains(subjects, cluster.name(member));
    };
    Member other = 1;
    while (observes(0, other) || observes(other, 0)) {
        ++other;
    }
    const auto count_ends = [&] {
        return count_showing(cluster, 0, [](const auto& one) { return one.has_broken_link; }) +
               count_showing(cluster, other, [](const auto& one) { return one.has_broken_link; });
    };
    cluster.world().use_service(0, kSimulatedService);
    cluster.world().use_service(other, kSimulatedService);
    cluster.run_for(15s);

    cluster.cut(0, other);

    EXPECT_TRUE(cluster.run_until([&] { return count_ends() == 2; }, 12s));
    cluster.run_for(10s);
    EXPECT_EQ(count_ends(), 2U);
    EXPECT_EQ(cluster.history().links_called_broken, 2U);
    cluster.heal();
    EXPECT_TRUE(cluster.run_until([&] { return count_ends() == 0; }, 15s));
    EXPECT_EQ(cluster.history().suspicions, 0U);
}

// Under a hypervisor, a paused machine answers no packet, so TCP backs off on each connection to
// it. Among twelve members, some use its service without observing it.
TEST(Links, NoneIsCalledBrokenAfterAMachinesPause) {
    for (const std::size_t n : {3U, 12U}) {
        ClusterOptions options = serving_options(n);
        options.timing.phi_threshold = 16;
        CheckedCluster cluster(options);
        use_service_everywhere(cluster);
        cluster.run_for(15s);

        for (Duration length = 1500ms; length <= 4500ms; length += 250ms) {
            cluster.pause_machine(1);
            cluster.run_for(length);
            cluster.resume_machine(1);
            cluster.run_for(10370ms);  // not a multiple of the probe period

            ASSERT_EQ(cluster.history().links_called_broken, 0U)
                << n << " members, a pause of " << seconds(length) << " s";
        }
        EXPECT_TRUE(cluster.deaths().empty());
    }
}

// Takes 2 s.
TEST(Links, AreStillProbedAfterAPeerHasDiedAndReturnedWithinASecond) {
    for (Member peer = 1; peer < 20; peer += 2) {  // Each dies at another moment of the second.
        CheckedCluster cluster(serving_options(20));
        cluster.world().use_service(0, kSimulatedService);
        cluster.run_for(15s);
        cluster.pause(peer);
        ASSERT_TRUE(
            cluster.run_until([&] { return cluster.state(0, peer) == MemberState::Dead; }, 10s));
        cluster.resume(peer);
        cluster.run_for(20s);

        cluster.cut_one_way(0, peer);

        EXPECT_TRUE(
            cluster.run_until([&] { return shown_at(cluster, 0, peer).has_broken_link; }, 20s));
    }
}

TEST(Links, OnlyAMemberWhoseProgramsUseAServiceSendsMorePingsAndAtMostTwoASecond) {
    CheckedCluster cluster(serving_options(20), TestFaults::None);
    cluster.world().use_service(0, kSimulatedService);
    cluster.world().use_service(1, "unknown");
    cluster.run_for(10s);
    const auto probes = [&](Member member) { return cluster.engine(member).counters().probes; };
    const auto regular = [&](Member member) { return regular_probes_a_second(cluster, member); };
    const std::vector<std::uint64_t> before{probes(0), probes(1)};

    cluster.run_for(40s);

    EXPECT_NEAR(static_cast<double>(probes(0) - before[0]) / 40, regular(0) + 2, 0.2);
    EXPECT_NEAR(static_cast<double>(probes(1) - before[1]) / 40, regular(1), 0.2);
}

// Takes 2 s.
TEST(Links, AUsedPeerIsProbedMoreRarelyAsMembersWithoutItsServiceJoin) {
    CheckedCluster cluster(options_of(6), TestFaults::None);
    ServiceInstance instance;
    instance.service = "orders";
    for (Member peer = 1; peer < 6; ++peer) {
        cluster.offer(peer, instance);
    }
    cluster.world().use_service(0, instance.service);
    cluster.run_for(10s);
    for (int members = 6; members < 100; ++members) {
        cluster.add();
    }
    cluster.run_for(30s);
    const std::uint64_t before = cluster.engine(0).counters().probes;

    cluster.run_for(40s);

    const double probes = static_cast<double>(cluster.engine(0).counters().probes - before) / 40;
    EXPECT_NEAR(probes - regular_probes_a_second(cluster, 0), 0.5, 0.25) << "five peers in 10 s";
}

TEST(Links, AMemberThatReachesOnlyOneOtherIsToldAndGivesUpItsKeysForThatTime) {
    CheckedCluster cluster(serving_options(7));
    use_service_everywhere(cluster);
    cluster.run_for(15s);

    for (Member other = 1; other < 6; ++other) {
        cluster.cut(0, other);
    }

    EXPECT_TRUE(
        cluster.run_until([&] { return count_showing(cluster, 0, owns_no_keys) == 7; }, 35s));
    EXPECT_EQ(problem_at(cluster, 0).kind, ProblemKind::Unreached);
    for (Member other = 1; other < 7; ++other) {
        EXPECT_EQ(shown_at(cluster, 0, other).has_broken_link, other < 6);
        EXPECT_EQ(count_showing(cluster, other, owns_no_keys), 0U);
        EXPECT_FALSE(problem_at(cluster, other));
    }
    cluster.heal();
    cluster.run_for(15s);
    EXPECT_EQ(count_showing(cluster, 0, owns_no_keys), 7U) << "its links may fail again";
    EXPECT_TRUE(
        cluster.run_until([&] { return count_showing(cluster, 0, owns_no_keys) == 0; }, 20s));
    cluster.run_for(1s);
    EXPECT_FALSE(problem_at(cluster, 0));
    EXPECT_TRUE(cluster.deaths().empty());
}

// Three groups of two can't reach each other, and a seventh member reaches all.
TEST(Links, NoMemberGivesUpItsKeysIfMostAreAsHardToReach) {
    CheckedCluster cluster(options_of(7));
    cluster.run_for(15s);
    const auto has_any_given_up = [&] {
        const std::vector<Member> all = cluster.up();
        return std::ranges::any_of(
            all, [&](Member member) { return owns_no_keys(shown_at(cluster, member, member)); });
    };

    for (Member a = 0; a < 6; ++a) {
        for (Member b = a / 2 * 2 + 2; b < 6; ++b) {
            cluster.cut(a, b);
        }
    }

    EXPECT_FALSE(cluster.run_until(has_any_given_up, 50s, 250ms));
    EXPECT_EQ(problem_at(cluster, 0).kind, ProblemKind::Unreached);
    cluster.heal();
    EXPECT_FALSE(cluster.run_until(has_any_given_up, 30s, 250ms)) << "nor the last to recover";
}

TEST(Links, AMemberBehindNatJoinsOnlyWhenAPeerHasReachedIt) {
    CheckedCluster cluster(serving_options(4));
    cluster.run_for(5s);
    const Member hidden = cluster.reserve({});
    cluster.filter_ingress(hidden);

    cluster.restart(hidden);
    cluster.run_for(60s);

    for (Member member = 0; member < 4; ++member) {
        EXPECT_FALSE(cluster.state(member, hidden));
    }
    EXPECT_EQ(problem_at(cluster, hidden).kind, ProblemKind::Alone);
    EXPECT_NE(problem_at(cluster, hidden).text.find(to_string(cluster.endpoint(hidden))),
              std::string::npos);
    cluster.heal();
    EXPECT_TRUE(sees_all(cluster, 12s));
}

TEST(Links, ANewcomerJoinsAlthoughOnlyItsSeedCannotConnectToIt) {
    CheckedCluster cluster(serving_options(4));
    cluster.run_for(5s);
    const Member newcomer = cluster.reserve({});
    cluster.filter(0, newcomer);

    cluster.restart(newcomer);

    EXPECT_TRUE(sees_all(cluster, 5s)) << cluster.explain();
    cluster.run_for(30s);
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

TEST(Links, AMemberThatNoPeerReachesAnyMoreReturnsOnceAndThenStaysOut) {
    CheckedCluster cluster(serving_options(5));
    cluster.run_for(15s);

    cluster.filter_ingress(4);
    cluster.run_for(40s);
    cluster.set_tag(4, "role", "db");
    cluster.run_for(110s);

    EXPECT_EQ(cluster.history().returns, 4U) << "once at each of the others";
    EXPECT_TRUE(cluster.everywhere(4, MemberState::Dead));
    EXPECT_EQ(problem_at(cluster, 4).kind, ProblemKind::Removed);
    EXPECT_NE(problem_at(cluster, 4).text.find("firewall"), std::string::npos);
    cluster.heal();
    EXPECT_TRUE(sees_all(cluster, 12s));
}

}  // namespace
}  // namespace memberd::sim
