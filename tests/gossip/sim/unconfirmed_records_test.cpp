// A member that was away for long revives no member, although its peers have lost their tombstones.
#include <algorithm>
#include <numeric>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// An absence is long after 50 s. Records of leaves are gone after 8 min, and all others after 18.
ClusterOptions short_memory(std::size_t n) {
    ClusterOptions options = options_of(n);
    options.timing.membership.tombstone_window = 5min;
    options.timing.membership.dead_window = 15min;
    return options;
}

std::vector<Member> members_between(Member first, Member end) {
    std::vector<Member> members(end - first);
    std::ranges::iota(members, first);
    return members;
}

void reboot_in_turn(Cluster& cluster, const std::vector<Member>& members) {
    for (const Member member : members) {
        cluster.leave(member);
        cluster.run_for(3s);
        cluster.restart(member);
        cluster.run_for(5s);
    }
}

bool any_lists(const Cluster& cluster,
               const std::vector<Member>& observers,
               const std::vector<Member>& members) {
    return std::ranges::any_of(observers, [&](Member observer) {
        return std::ranges::any_of(
            members, [&](Member member) { return cluster.state(observer, member).has_value(); });
    });
}

struct LongAbsenceCase {
    const char* name;
    Member staying;
    Member away;
    Member departing;
    bool is_paused;
    bool do_others_reboot;  // otherwise their tombstones expire
};

class OldKnowledge : public testing::TestWithParam<LongAbsenceCase> {};

INSTANTIATE_TEST_SUITE_P(
    Ways,
    OldKnowledge,
    testing::Values(LongAbsenceCase{"AloneOfThree", 1, 1, 1, false, false},
                    LongAbsenceCase{"Alone", 3, 1, 6, false, false},
                    LongAbsenceCase{"AloneDuringReboots", 3, 1, 9, false, true},
                    LongAbsenceCase{"SmallGroup", 4, 2, 58, false, false},
                    LongAbsenceCase{"SmallGroupDuringReboots", 10, 2, 52, false, true},
                    LongAbsenceCase{"Side", 3, 3, 2, false, false},
                    LongAbsenceCase{"SideDuringReboots", 3, 3, 2, false, true},
                    LongAbsenceCase{"PausedOfThree", 1, 1, 1, true, false},
                    LongAbsenceCase{"Paused", 12, 1, 6, true, false},
                    LongAbsenceCase{"PausedTogetherDuringReboots", 3, 3, 3, true, true}),
    [](const auto& each) { return each.param.name; });

// Takes 3 s with the parameter SmallGroupDuringReboots.
TEST_P(OldKnowledge, RevivesNoMemberAndKeepsNoLiveOneOut) {
    const LongAbsenceCase& way = GetParam();
    const Member n = way.staying + way.away + way.departing;
    const std::vector<Member> staying = members_between(0, way.staying);
    const std::vector<Member> away = members_between(way.staying, n - way.departing);
    const std::vector<Member> departing = members_between(n - way.departing, n);
    CheckedCluster cluster(short_memory(n));
    cluster.run_for(15s);
    cluster.partition({away});
    for (const Member member : way.is_paused ? away : std::vector<Member>()) {
        cluster.pause(member);
    }
    cluster.run_for(20s);
    for (const Member member : departing) {
        cluster.leave(member);
        cluster.run_for(500ms);
    }
    cluster.run_for(way.do_others_reboot ? 8min : 19min);
    reboot_in_turn(cluster, way.do_others_reboot ? staying : std::vector<Member>());

    cluster.heal();
    for (const Member member : away) {
        cluster.resume(member);
    }

    EXPECT_FALSE(
        cluster.run_until([&] { return any_lists(cluster, staying, departing); }, 30s, 200ms));
    EXPECT_FALSE(any_lists(cluster, away, departing));
    EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
    cluster.run_for(30s);
    EXPECT_TRUE(cluster.views_equal());
}

TEST(Unconfirmed, MessagesThatWaitedDuringAPauseReviveNoMember) {
    CheckedCluster cluster(short_memory(6));  // Most stay alive, so that the deaths expire.
    cluster.run_for(15s);
    cluster.pause(2);
    cluster.set_tag(3, "role", "cache");
    const Member newcomer = cluster.add();
    cluster.run_for(1500ms);
    cluster.power_off(3);
    cluster.power_off(newcomer);
    cluster.run_for(19min);
    ASSERT_FALSE(any_lists(cluster, {0, 1}, {3, newcomer}));

    cluster.resume(2);
    cluster.run_for(20s);

    EXPECT_FALSE(any_lists(cluster, {0, 1, 2}, {3, newcomer}));
}

// The restart comes while the live records are unconfirmed, or when only a death still is.
TEST(Unconfirmed, RecordsDontReturnThroughTheTableOfARestart) {
    for (const bool has_seen_death : {false, true}) {
        CheckedCluster cluster(short_memory(4));
        cluster.run_for(15s);
        cluster.power_off(3);
        cluster.run_for(has_seen_death ? 10s : 0s);
        cluster.pause(2);
        cluster.partition({{2}});
        cluster.run_for(30s);
        ASSERT_TRUE(cluster.forget(0, 3));
        cluster.run_for(8min);
        reboot_in_turn(cluster, {0, 1});

        cluster.heal();
        cluster.resume(2);
        cluster.run_for(1500ms);
        cluster.announce_restart(2);
        cluster.run_for(3s);
        cluster.restart(2);
        cluster.run_for(30s);

        EXPECT_FALSE(any_lists(cluster, {0, 1, 2}, {3})) << has_seen_death;
        EXPECT_TRUE(cluster.all_see_all()) << cluster.explain();
    }
}

// Member 0 is the only seed, so only the addresses in the records can merge the others.
TEST(Unconfirmed, MembersStayListedAndPingedIfThePeerWasAwayToo) {
    CheckedCluster cluster(short_memory(4));
    cluster.run_for(15s);
    cluster.partition({{0}, {1}, {2}});
    cluster.run_for(3min);

    cluster.partition({{1, 2}, {0}});
    cluster.run_for(2min);
    EXPECT_EQ(cluster.state(1, 2), MemberState::Alive);
    EXPECT_EQ(cluster.state(1, 3), MemberState::Dead);

    cluster.partition({{0}});
    cluster.run_for(15s);
    EXPECT_EQ(cluster.state(1, 3), MemberState::Alive);
}

TEST(Unconfirmed, MembersAreUnknownToANewcomerAndExpireLikeDeadOnes) {
    for (const bool is_paused : {false, true}) {
        CheckedCluster cluster(short_memory(2));
        cluster.run_for(15s);
        cluster.power_off(1);
        if (is_paused) {
            cluster.pause_for(0, 6min);
        }
        cluster.run_for(6min);

        const Member newcomer = cluster.add();
        cluster.run_for(8min);
        EXPECT_EQ(cluster.state(0, 1), MemberState::Dead);
        EXPECT_EQ(cluster.state(newcomer, 1), std::nullopt);
        EXPECT_TRUE(cluster.views_equal());

        cluster.run_for(4min);
        EXPECT_EQ(cluster.state(0, 1), std::nullopt);
    }
}

TEST(Unconfirmed, MemberThatHasRestartedAndDiedMeanwhileStaysDead) {
    CheckedCluster cluster(short_memory(4));
    cluster.run_for(15s);
    cluster.partition({{2}});
    reboot_in_turn(cluster, {3});
    cluster.power_off(3);
    cluster.run_for(6min);

    cluster.heal();

    EXPECT_FALSE(cluster.run_until([&] { return !cluster.everywhere(3, MemberState::Dead); }, 30s));
    EXPECT_TRUE(cluster.views_equal());
}

TEST(Unconfirmed, ClaimThatOnlyTheAbsentMemberHasHeardRefutesNoDeath) {
    CheckedCluster cluster(short_memory(5));
    cluster.run_for(15s);
    cluster.partition({{3, 4}});
    cluster.set_tag(4, "role", "cache");
    cluster.run_for(500ms);
    cluster.power_off(4);
    cluster.run_for(6min);

    cluster.heal();

    EXPECT_FALSE(cluster.run_until([&] { return !cluster.everywhere(4, MemberState::Dead); }, 40s));
    EXPECT_TRUE(cluster.views_equal());
}

TEST(Unconfirmed, RecordsAllCountAgainAfterAPauseOfTheWholeCluster) {
    for (const Member n : {1U, 2U, 3U, 40U}) {
        CheckedCluster cluster(short_memory(n + 1));
        cluster.run_for(15s);
        n == 1 ? cluster.leave(n) : cluster.power_off(n);
        cluster.run_for(15s);
        const std::size_t death_count = cluster.deaths().size();
        const std::uint64_t digest = cluster.status(0).view_digest;

        for (const Member member : cluster.up()) {
            cluster.pause_for(member, 2min);
        }
        cluster.run_for(2min + 30s);

        EXPECT_EQ(cluster.deaths().size(), death_count) << cluster.explain();
        EXPECT_EQ(cluster.status(0).view_digest, digest) << n;
        EXPECT_TRUE(cluster.views_equal());
    }
}

}  // namespace
}  // namespace memberd::sim
