// A member whose keys may have been away counts a return (gossip/own_absence.hpp).
#include <cstdint>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

enum class OutageKind : std::uint8_t {
    Pause,
    Cut,
    NoIngress,
    NoEgress,
    Reject
};

// What the libraries watch.
std::uint32_t returns_counted(const Cluster& cluster, Member member) {
    return cluster.seen_by_programs(member).view().find(cluster.name(member))->restarts;
}

// Runs for this long, with member 0 away.
void run_outage(Cluster& cluster, OutageKind kind, Duration length) {
    switch (kind) {
        case OutageKind::Pause:
            cluster.pause(0);
            break;
        case OutageKind::Cut:
            cluster.partition({{0}});
            break;
        case OutageKind::NoIngress:
            cluster.cut_ingress(0);
            break;
        case OutageKind::NoEgress:
            cluster.cut_egress(0);
            break;
        case OutageKind::Reject:
            cluster.reject(0);
            break;
    }
    cluster.run_for(length);
}

void end_outage(Cluster& cluster, OutageKind kind) {
    kind == OutageKind::Pause ? cluster.resume(0) : cluster.heal();
    EXPECT_TRUE(sees_all(cluster, 30s)) << cluster.explain();
    cluster.run_for(6s);
}

// The members from `first` on lose power, and begin anew without their data. A group of members
// confirms itself until it has noticed the outage, so its peers stay off for that long.
void make_peers_forget(Cluster& cluster, Member first) {
    for (Member peer = first; peer < cluster.size(); ++peer) {
        cluster.power_off(peer);
    }
    cluster.run_for(first == 1 ? 0s : 3s);
    for (Member peer = first; peer < cluster.size(); ++peer) {
        cluster.restart(peer, DataDirectory::Lost);
    }
}

void restart_as_announced(Cluster& cluster, Member member, Duration away) {
    cluster.announce_restart(member);
    cluster.run_for(away);
    cluster.restart(member);
}

// Dense around the silence before a death, and the survivor's wait of a pair.
std::vector<Duration> outage_lengths(std::size_t size, OutageKind kind) {
    const bool gets_more_time = kind == OutageKind::Pause && size > 2;
    std::vector<Duration> lengths{7s, 30s};
    for (Duration more = 0s; more < 3500ms; more += 250ms) {
        lengths.push_back((gets_more_time ? 4700ms : 1500ms) + more);
        if (size == 2) {
            lengths.push_back(10500ms + more);
        }
    }
    return lengths;
}

class OwnAbsenceBy : public ::testing::TestWithParam<OutageKind> {
  protected:
    // Calls `finish` at the end of an outage of each length. Each begins at another phase of the
    // pings.
    template <typename Finish>
    static void try_each_length(std::size_t size, TimingProfile profile, const Finish& finish) {
        ClusterOptions options = options_of(size);
        options.timing = timing_of(profile);
        std::size_t deaths = 0;
        for (const Duration length : outage_lengths(size, GetParam())) {
            SCOPED_TRACE(::testing::Message() << size << " members, " << to_string(profile) << ", "
                                              << seconds(length) << " s");
            ++options.seed;
            CheckedCluster cluster(options,
                                   TestFaults::MayBeIdle);  // A short cut may drop nothing.
            cluster.run_for(5s);
            run_outage(cluster, GetParam(), length);
            finish(cluster);
            deaths += cluster.death_count(0);
        }
        EXPECT_GT(deaths, 0U) << "no key was ever away";
    }
};

INSTANTIATE_TEST_SUITE_P(Each,
                         OwnAbsenceBy,
                         ::testing::Values(OutageKind::Pause,
                                           OutageKind::Cut,
                                           OutageKind::NoIngress,
                                           OutageKind::NoEgress,
                                           OutageKind::Reject));

TEST_P(OwnAbsenceBy, CountsOneReturnOnEachSideOfAPairThatLostItsKeys) {
    for (const TimingProfile profile : {TimingProfile::Lan, TimingProfile::Pair}) {
        try_each_length(2, profile, [](Cluster& cluster) {
            EXPECT_EQ(returns_counted(cluster, 1), 0U) << "its cache can still become stale";
            end_outage(cluster, GetParam());

            for (const Member member : {0U, 1U}) {
                EXPECT_GE(returns_counted(cluster, member), cluster.death_count(member)) << member;
                EXPECT_LE(returns_counted(cluster, member), 1U) << member;
            }
        });
    }
}

// Takes 2 s.
TEST_P(OwnAbsenceBy, CountsAReturnThoughThePeersHaveForgottenTheDeath) {
    const auto finish = [](Cluster& cluster) {
        make_peers_forget(cluster, 1);
        end_outage(cluster, GetParam());

        EXPECT_TRUE(cluster.death_count(0) == 0 || returns_counted(cluster, 0) > 0);
    };
    try_each_length(2, TimingProfile::Lan, finish);
    try_each_length(2, TimingProfile::Pair, finish);
    try_each_length(3, TimingProfile::Lan, finish);
}

TEST_P(OwnAbsenceBy, CountsNoReturnInTheMajority) {
    try_each_length(3, TimingProfile::Lan, [](Cluster& cluster) {
        end_outage(cluster, GetParam());

        EXPECT_TRUE(cluster.death_count(0) == 0 || returns_counted(cluster, 0) > 0);
        EXPECT_EQ(returns_counted(cluster, 1) + returns_counted(cluster, 2), 0U);
    });
}

TEST(OwnAbsences, OfTwoAgainstTwoCountThoughTheOtherSideHasForgottenThem) {
    ClusterOptions options = options_of(4);
    for (Duration length = 2s; length < 7s; length += 250ms) {
        ++options.seed;
        CheckedCluster cluster(options);
        cluster.run_for(12s);
        cluster.partition({{0, 1}});
        cluster.run_for(length);
        make_peers_forget(cluster, 2);
        end_outage(cluster, OutageKind::Cut);

        for (const Member member : {0U, 1U}) {
            EXPECT_TRUE((cluster.death_count(member) == 0 && length < 6s) ||
                        returns_counted(cluster, member) == 1)
                << member << " after " << seconds(length)
                << " s: " << returns_counted(cluster, member);
        }
    }
}

// As virtual machines on one host. Each has listed the other without a break.
TEST(OwnAbsences, CountOnMembersThatWerePausedTogether) {
    for (const std::size_t size : {3U, 5U}) {
        CheckedCluster cluster(options_of(size));
        cluster.run_for(12s);
        cluster.pause(1);
        run_outage(cluster, OutageKind::Pause, 30s);
        if (size == 5) {
            make_peers_forget(cluster, 2);
        }
        cluster.resume(1);
        end_outage(cluster, OutageKind::Pause);

        EXPECT_EQ(returns_counted(cluster, 0), 1U) << size;
        EXPECT_EQ(returns_counted(cluster, 1), 1U) << size;
    }
}

TEST(OwnAbsences, OfAMinorityOutlastItsAnnouncedRestart) {
    for (const std::size_t size : {4U, 5U, 17U}) {
        CheckedCluster cluster(options_of(size));
        cluster.run_for(12s);
        cluster.partition({{0, 1}});
        cluster.run_for(100s);
        restart_as_announced(cluster, 1, 3s);
        make_peers_forget(cluster, 2);
        cluster.run_for(5s);
        ASSERT_EQ(returns_counted(cluster, 0) + returns_counted(cluster, 1), 0U) << size;
        end_outage(cluster, OutageKind::Cut);

        EXPECT_EQ(returns_counted(cluster, 0), 1U) << size;
        EXPECT_EQ(returns_counted(cluster, 1), 1U) << size;
    }
}

TEST(OwnAbsences, CountOnAllMembersThatLostTheirSwitch) {
    CheckedCluster cluster(options_of(3));
    cluster.run_for(12s);
    for (const std::uint32_t round : {1U, 2U}) {
        cluster.partition({{0}, {1}});
        cluster.run_for(30s);
        end_outage(cluster, OutageKind::Cut);

        for (const Member member : cluster.up()) {
            EXPECT_EQ(returns_counted(cluster, member), round) << member;
        }
    }
}

TEST(OwnAbsences, CountIfBothSidesHaveCrashedDuringThePartition) {
    CheckedCluster cluster(options_of(2));
    cluster.run_for(12s);
    cluster.partition({{0}});
    for (const Member member : {0U, 1U}) {
        cluster.kill(member);
        cluster.restart(member);
    }
    cluster.run_for(20s);
    end_outage(cluster, OutageKind::Cut);

    EXPECT_EQ(returns_counted(cluster, 0), 1U);
    EXPECT_EQ(returns_counted(cluster, 1), 1U);
}

TEST(OwnAbsences, CountIfARestartedMemberReachesNoPeerWithinItsGrace) {
    CheckedCluster cluster(options_of(3));
    cluster.run_for(12s);
    cluster.announce_restart(0);
    cluster.run_for(15s);
    cluster.reject(0);
    cluster.restart(0);
    cluster.run_for(22s);
    ASSERT_GT(cluster.death_count(0), 0U);
    make_peers_forget(cluster, 1);
    end_outage(cluster, OutageKind::Reject);

    EXPECT_EQ(returns_counted(cluster, 0), 1U);
}

// The seed 67730004 of chaos/live/contract.
TEST(OwnAbsences, CountIfNoPeerHasHeardTheAnnouncementOfARestart) {
    for (const Duration noticed_for : {0ms, 1000ms, 2000ms}) {
        CheckedCluster cluster(options_of(2));
        cluster.run_for(12s);
        run_outage(cluster, OutageKind::Reject, noticed_for);
        restart_as_announced(cluster, 0, 5s);
        ASSERT_GT(cluster.death_count(0), 0U);
        make_peers_forget(cluster, 1);
        end_outage(cluster, OutageKind::Reject);

        EXPECT_EQ(returns_counted(cluster, 0), 1U) << seconds(noticed_for);
    }
}

// Unlike a refused connection, a lost announcement is no long silence by itself.
TEST(OwnAbsences, CountIfTheAnnouncementOfARestartIsLost) {
    for (const std::size_t size : {2U, 3U}) {
        CheckedCluster cluster(options_of(size));
        cluster.run_for(12s);
        cluster.partition({{0}});
        restart_as_announced(cluster, 0, 18s);
        ASSERT_GT(cluster.death_count(0), 0U);
        make_peers_forget(cluster, 1);
        end_outage(cluster, OutageKind::Cut);

        EXPECT_EQ(returns_counted(cluster, 0), 1U) << size;
    }
}

// After the first restart, the member presumes that its peers restart too.
TEST(OwnAbsences, OutlastASecondRestart) {
    for (const std::size_t size : {2U, 3U}) {
        for (const Duration between : {1s, 5s, 20s}) {
            CheckedCluster cluster(options_of(size));
            cluster.run_for(12s);
            cluster.reject(0);
            restart_as_announced(cluster, 0, 5s);
            cluster.run_for(between);
            restart_as_announced(cluster, 0, 3s);
            ASSERT_GT(cluster.death_count(0), 0U);
            make_peers_forget(cluster, 1);
            end_outage(cluster, OutageKind::Reject);

            EXPECT_EQ(returns_counted(cluster, 0), 1U) << size << ", " << seconds(between) << " s";
        }
    }
}

// A member that is cut off writes no table, so the tables of its later restarts have no peer.
TEST(OwnAbsences, OutlastRestartsWithoutPeers) {
    for (const std::size_t size : {2U, 3U}) {
        CheckedCluster cluster(options_of(size));
        cluster.run_for(12s);
        run_outage(cluster, OutageKind::Cut, 30s);
        for (int restart = 0; restart < 3; ++restart) {
            restart_as_announced(cluster, 0, 3s);
            cluster.run_for(5s);
        }
        make_peers_forget(cluster, 1);
        end_outage(cluster, OutageKind::Cut);

        EXPECT_EQ(returns_counted(cluster, 0), 1U) << size;
    }
}

TEST(OwnAbsences, CountIfAMemberHasServedBeforeItsSeedAnswered) {
    for (const std::size_t size : {1U, 2U, 17U}) {
        for (const Duration apart : {4s, 70s}) {
            CheckedCluster cluster(options_of(size));
            const Member late = cluster.reserve({});
            cluster.partition({{late}});
            cluster.restart(late);
            cluster.run_for(apart);
            end_outage(cluster, OutageKind::Cut);

            for (const Member member : cluster.up()) {
                EXPECT_EQ(returns_counted(cluster, member), member == late ? 1U : 0U) << size;
            }
        }
    }
}

TEST(OwnAbsences, CountIfBothRestartWhileCutOffAndMeetWithinSeconds) {
    CheckedCluster cluster(options_of(2));
    cluster.run_for(12s);
    run_outage(cluster, OutageKind::Cut, 20s);
    restart_as_announced(cluster, 0, 3s);
    restart_as_announced(cluster, 1, 3s);
    cluster.run_for(4s);
    end_outage(cluster, OutageKind::Cut);

    EXPECT_EQ(returns_counted(cluster, 0), 1U);
    EXPECT_EQ(returns_counted(cluster, 1), 1U);
}

TEST(OwnAbsences, OfAClusterOfOneDoNotCount) {
    CheckedCluster cluster(options_of(1), TestFaults::MayBeIdle);  // The pause delays no message.
    cluster.run_for(12s);
    restart_as_announced(cluster, 0, 3s);
    run_outage(cluster, OutageKind::Pause, 60s);
    end_outage(cluster, OutageKind::Pause);
    cluster.add();
    cluster.run_for(12s);

    ASSERT_TRUE(cluster.all_see_all());
    EXPECT_EQ(returns_counted(cluster, 0) + returns_counted(cluster, 1), 0U);
}

TEST(OwnAbsences, DoNotCountInAClusterThatShrinksByOneDeathAtATime) {
    CheckedCluster cluster(options_of(5));
    for (const Member member : {2U, 3U, 4U}) {
        cluster.run_for(80s);
        cluster.power_off(member);
    }
    cluster.run_for(20s);
    cluster.restart(4);
    cluster.run_for(12s);

    EXPECT_EQ(returns_counted(cluster, 0) + returns_counted(cluster, 1), 0U);
}

class NoOwnAbsence : public Sizes {
  protected:
    static void expect_no_return(const Cluster& cluster) {
        for (const Member member : cluster.up()) {
            EXPECT_EQ(returns_counted(cluster, member), 0U)
                << member << " at " << seconds(cluster.elapsed()) << " s";
        }
    }
};

INSTANTIATE_TEST_SUITE_P(Of, NoOwnAbsence, ::testing::Values(2, 3, 5));

TEST_P(NoOwnAbsence, InPausesOfTwoSeconds) {
    ClusterOptions options = options_of(GetParam());
    options.timing = timing_of(TimingProfile::Pair);
    CheckedCluster cluster(options);
    for (int round = 0; round < 20; ++round) {
        cluster.run_for(10050ms);
        run_outage(cluster, OutageKind::Pause, 2s);
        cluster.resume(0);
    }
    cluster.run_for(5s);

    expect_no_return(cluster);
}

TEST_P(NoOwnAbsence, InTenMinutesOfPacketLoss) {
    CheckedCluster cluster(options_of(GetParam()));
    cluster.run_for(12s);
    cluster.lose(0.1);
    cluster.run_for(10min);

    expect_no_return(cluster);
}

TEST_P(NoOwnAbsence, InAnnouncedRestartsOfOneOrAll) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    cluster.run_for(12s);
    for (const Duration away : {3s, 20s}) {
        restart_as_announced(cluster, 1, away);
        cluster.run_for(12s);
        expect_no_return(cluster);

        restart_as_announced(cluster, 1, 3s);
        for (const Member member : cluster.up()) {
            cluster.announce_restart(member);
            cluster.run_for(100ms);
        }
        cluster.run_for(3s);
        for (Member member = 0; member < cluster.size(); ++member) {
            cluster.restart(member);
            cluster.run_for(member == 0 ? away : 0s);
        }
        cluster.run_for(12s);
        expect_no_return(cluster);
    }
}

TEST_P(NoOwnAbsence, WhenMembersLeaveAndRejoinInTurn) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    cluster.run_for(12s);
    for (Member member = 0; member < cluster.size(); ++member) {
        cluster.leave(member);
        cluster.run_for(4s);
        expect_no_return(cluster);
        cluster.restart(member);
        cluster.run_for(1s);
    }
    cluster.run_for(12s);

    expect_no_return(cluster);
}

TEST_P(NoOwnAbsence, WhenOnlyANewcomerAnswersWhileThePeersRestart) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::None);
    cluster.run_for(12s);
    for (Member peer = 1; peer < GetParam(); ++peer) {
        cluster.announce_restart(peer);
    }
    cluster.run_for(3s);
    cluster.add();
    cluster.run_for(15s);
    for (Member peer = 1; peer < GetParam(); ++peer) {
        cluster.restart(peer);
    }
    cluster.run_for(12s);

    expect_no_return(cluster);
}

TEST(OwnAbsences, DoNotCountWhenNewcomersReplaceAllObservers) {
    CheckedCluster cluster(options_of(3), TestFaults::None);
    cluster.run_for(12s);
    while (cluster.size() < 48) {
        cluster.add();
    }
    cluster.run_for(15s);

    EXPECT_TRUE(cluster.all_see_all());
    EXPECT_EQ(cluster.history().needless_returns, 0U);
}

// keep() would drop the keys that it is handing off, although its peer has waited for them.
TEST(OwnAbsences, DoNotCountWhileThePeerOfADefaultPairWaits) {
    CheckedCluster cluster(options_of(2));
    cluster.run_for(12s);
    for (const OutageKind kind : {OutageKind::Pause, OutageKind::Cut}) {
        run_outage(cluster, kind, 7s);
        end_outage(cluster, kind);
    }

    EXPECT_EQ(returns_counted(cluster, 0) + returns_counted(cluster, 1), 0U);
}

}  // namespace
}  // namespace memberd::sim
