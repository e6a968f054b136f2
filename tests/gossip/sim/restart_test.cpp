// Restarts: quick ones, at another address, without the data directory, of the whole cluster, and
// with a name that is in use.
#include <algorithm>
#include <array>
#include <bit>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

std::uint64_t generation_of(const Cluster& cluster, Member observer, Member member) {
    const auto view = cluster.engine(observer).find(cluster.name(member));
    return view ? view->claim.generation : 0;
}

void kill_and_restart(Cluster& cluster, Member member, DataDirectory directory) {
    cluster.kill(member);
    cluster.run_for(500ms);
    cluster.restart(member, directory);
}

class Restart : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Of, Restart, ::testing::Values(3, 10, 50));

// Takes 1 s with the parameter 2.
TEST_P(Restart, AtTheSameAddressIsAnUpdateAndNoDeath) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.kill(1);
    cluster.run_for(500ms);
    cluster.restart(1);

    EXPECT_TRUE(cluster.run_until(
        [&] {
            const auto view = cluster.engine(0).find(cluster.name(1));
            return view && view->claim.generation == 2 && cluster.all_see_all();
        },
        3s))
        << cluster.explain();
    cluster.run_for(20s);
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
}

TEST_P(Restart, OfADeadMemberBringsItBack) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.kill(1);
    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, detection_limit(GetParam())));
    cluster.restart(1);

    EXPECT_TRUE(sees_all(cluster, 5s)) << cluster.explain();
    EXPECT_TRUE(cluster.run_until([&] { return cluster.views_equal(); }, 30s));
}

TEST_P(Restart, AtANewAddressIsKnownToAll) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.kill(1);
    cluster.run_for(2s);
    cluster.restart(1, DataDirectory::Kept, Address::New);

    EXPECT_TRUE(sees_all(cluster, 15s)) << cluster.explain();
    cluster.run_for(30s);
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
    for (const Member observer : cluster.up()) {
        const auto view = cluster.engine(observer).find(cluster.name(1));
        EXPECT_EQ(cluster.world().pool()[view->metadata].endpoint, cluster.endpoint(1));
    }
}

// Takes 1 s with the parameter 2.
TEST_P(Restart, OfAllMembersGivesOneClusterAgain) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    for (const Member member : cluster.up()) {
        cluster.kill(member);
    }
    cluster.run_for(5s);
    for (Member member = static_cast<Member>(cluster.size()); member-- > 0;) {
        cluster.restart(member, member % 2 == 0 ? DataDirectory::Kept : DataDirectory::Lost);
        cluster.run_for(100ms);
    }

    EXPECT_TRUE(sees_all(cluster, 15s)) << cluster.explain();
    EXPECT_TRUE(cluster.run_until([&] { return cluster.views_equal(); }, 30s));
}

TEST_P(Restart, FromAnOldBackupTakesAtMostTenSeconds) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    for (int i = 0; i < 3; ++i) {
        kill_and_restart(cluster, 1, DataDirectory::Kept);
        cluster.run_for(5s);
    }
    ASSERT_EQ(generation_of(cluster, 0, 1), 4U);
    cluster.kill(1);
    cluster.run_for(500ms);
    cluster.restart(1, DataDirectory::Stale);
    EXPECT_EQ(cluster.engine(1).self().claim.generation, 4U) << "the backup was not old";

    EXPECT_TRUE(cluster.run_until(
        [&] { return generation_of(cluster, 0, 1) > 4 && cluster.all_see_all(); }, 10s))
        << cluster.explain();
    EXPECT_EQ(cluster.history().false_deaths(), 0U) << cluster.explain();
}

TEST_P(Restart, WithAWallClockTenYearsBackTakesAtMostTenSeconds) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    kill_and_restart(cluster, 1, DataDirectory::Lost);
    cluster.run_for(5s);
    const std::uint64_t before = generation_of(cluster, 0, 1);
    cluster.jump_wall_clock(1, -10LL * 365 * 86'400);
    cluster.kill(1);
    cluster.run_for(500ms);
    cluster.restart(1, DataDirectory::Lost);
    EXPECT_LT(cluster.engine(1).self().claim.generation, before);

    EXPECT_TRUE(cluster.run_until(
        [&] { return generation_of(cluster, 0, 1) > before && cluster.all_see_all(); }, 10s))
        << cluster.explain();
}

TEST_P(Restart, ThatWasAnnouncedIsNoDeath) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    cluster.run_for(15s);
    cluster.announce_restart(1);
    ASSERT_TRUE(cluster.run_until([&] { return !cluster.is_up(1); }, 3s));
    cluster.run_for(20s);
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
    cluster.restart(1);

    EXPECT_TRUE(sees_all(cluster, 5s)) << cluster.explain();
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

TEST_P(Restart, IsNotNeededToForgetADeadMember) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.kill(1);
    ASSERT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, detection_limit(GetParam())));
    EXPECT_FALSE(cluster.forget(0, 2));
    EXPECT_TRUE(cluster.forget(0, 1));

    EXPECT_TRUE(cluster.run_until(
        [&] { return cluster.state(0, 1) == std::nullopt && cluster.state(2, 1) == std::nullopt; },
        60s))
        << cluster.explain();
}

// Takes 1 s with the parameter 2.
TEST_P(Restart, AsACloneIsRefusedWhileTheOriginalRuns) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    cluster.run_for(15s);
    const Member twin = cluster.clone(1);
    EXPECT_TRUE(cluster.is_up(twin));

    EXPECT_TRUE(cluster.run_until([&] { return !cluster.is_up(twin); }, 10s)) << cluster.explain();
    cluster.run_for(20s);
    EXPECT_TRUE(cluster.is_up(1));
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

// Members contact the address of a missing seed (0) or of a dead member (2), so no seed checks the
// name of a clone that boots there.
// Takes 1 s with the parameter 2.
TEST_P(Restart, AsACloneAtAKnownAddressNeverDisplacesTheOriginal) {
    for (const Member gone : std::array<Member, 2>{0, 2}) {
        CheckedCluster cluster(options_of(GetParam()));
        cluster.run_for(15s);
        cluster.kill(gone);
        ASSERT_TRUE(
            cluster.expect_everywhere(gone, MemberState::Dead, detection_limit(GetParam())));
        const std::vector<Member> members = cluster.up();
        NewMember copy;
        copy.name = cluster.name(1);
        copy.moves_in = gone;
        copy.seeds = {};
        copy.generation = 5;
        const Member twin = cluster.add(copy);

        const auto is_displaced_at = [&](Member observer) {
            const auto view = cluster.engine(observer).find(copy.name);
            return cluster.world().pool()[view->metadata].endpoint != cluster.endpoint(1);
        };
        EXPECT_FALSE(cluster.run_until(
            [&] { return !cluster.is_up(1) || std::ranges::any_of(members, is_displaced_at); },
            15s))
            << cluster.explain();
        EXPECT_GT(generation_of(cluster, 1, 1), copy.generation) << "no member met the clone";
        EXPECT_TRUE(!cluster.is_up(twin) || cluster.status(twin).alive == 1) << cluster.explain();
    }
}

// Takes 1 s with the parameter 2.
TEST_P(Restart, AsACloneBehindAPartitionLeavesOneOfTheTwo) {
    ClusterOptions options = options_of(GetParam());
    options.seed_count = 2;  // one on each side
    CheckedCluster cluster(options);
    cluster.run_for(15s);
    const auto twin = static_cast<Member>(cluster.size());
    cluster.partition({{0, twin}});  // the clone is on the side of member 0
    // A member that is alone doubts itself first. The more others there were, the longer.
    const auto doublings = static_cast<Duration::rep>(std::bit_width(options.n));
    EXPECT_TRUE(cluster.run_until(
        [&] { return cluster.state(0, 2) == MemberState::Dead; },
        detection_limit(GetParam()) * 4 + options.timing.local_health.doubt_max * doublings))
        << cluster.explain();
    ASSERT_EQ(cluster.clone(2), twin);
    ASSERT_TRUE(cluster.run_until(
        [&] { return cluster.state(0, 2) == MemberState::Alive && cluster.is_up(2); }, 10s))
        << cluster.explain();
    ASSERT_TRUE(cluster.is_up(twin));
    cluster.heal();

    EXPECT_TRUE(cluster.run_until([&] { return cluster.is_up(2) != cluster.is_up(twin); },
                                  kHealLimit + 10s))
        << cluster.explain();
    EXPECT_TRUE(sees_all(cluster, kHealLimit + 10s)) << cluster.explain();
    cluster.run_for(30s);
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
}

TEST_P(Restart, OfAnotherClusterAtAnAddressOfOursIsNeverShown) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(15s);
    cluster.kill(1);
    cluster.run_for(500ms);
    NewMember foreigner;
    foreigner.cluster = "another";
    foreigner.moves_in = 1;
    foreigner.seeds = {};
    const Member there = cluster.add(foreigner);
    EXPECT_EQ(cluster.endpoint(there), cluster.endpoint(1));

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, detection_limit(GetParam())))
        << cluster.explain();
    cluster.run_for(20s);
    EXPECT_GT(cluster.engine(there).counters().other_cluster, 0U) << "nobody sent it a message";
    EXPECT_TRUE(cluster.is_up(there));
    EXPECT_EQ(cluster.engine(there).members().size(), 1U);
    EXPECT_EQ(cluster.deaths_except(std::array<Member, 1>{1}), 0U) << cluster.explain();
    cluster.restart(1, DataDirectory::Kept, Address::New);
    EXPECT_TRUE(sees_all(cluster, 15s)) << cluster.explain();
}

TEST_P(Restart, WithASeedOfAnotherClusterIsRefused) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    NewMember first;
    first.cluster = "another";
    first.seeds = {};
    const Member there = cluster.add(first);
    cluster.run_for(5s);
    NewMember lost;
    lost.seeds = {there};
    const Member ours = cluster.add(lost);

    EXPECT_TRUE(cluster.run_until([&] { return !cluster.is_up(ours); }, 5s))
        << "it was not refused";
    ASSERT_FALSE(cluster.world().notices(ours).empty());
    EXPECT_EQ(cluster.world().notices(ours).back().refusal, RefuseCode::OtherCluster);
    EXPECT_EQ(cluster.engine(there).members().size(), 1U);
}

}  // namespace
}  // namespace memberd::sim
