// The checkers of I10 to I12, I14 and I18: message rate, queues, tables, false positives, and
// memory that isn't released.
#include <gtest/gtest.h>

#include "chaos/sim/accuracy_checker.hpp"
#include "chaos/sim/load_checker.hpp"
#include "tests/sim/support/checker_rig.hpp"
#include "tests/sim/support/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class LoadRig : public CheckerRig {
  public:
    LoadRig() : checker(config.timing) {
        checker.disturbed(now);
        judge_load();  // the first call tells the checker about the network's conditions
        now += LoadChecker::kRest;
    }

    void judge_load() {
        struct Load {
            LoadChecker& checker;

            void judge(const EngineCall& call, Violations& violations) {
                checker.judge(call, 1, violations);
            }
        } load{checker};

        judge(load);
    }

    void send(int count) {
        for (int i = 0; i < count; ++i) {
            say(1, [&](Encoder& encoder) { encoder.message(envelope(0), Nack{1}, 0); });
        }
        judge_load();
    }

    LoadChecker checker;
};

TEST(CheckerLoad, AcceptsTheMessagesOfProbing) {
    LoadRig rig;
    for (int second = 0; second <= 10; ++second) {
        rig.send(2);
        rig.now += 1s;
    }
    EXPECT_EQ(rig.reported(), "");
}

TEST(CheckerLoad, ReportsAnIdleMemberThatSendsTooMuch) {
    LoadRig rig;
    for (int second = 0; second <= 10; ++second) {
        rig.send(3);
        rig.now += 1s;
    }
    EXPECT_TRUE(rig.has_reported("I10")) << rig.reported();
}

TEST(CheckerLoad, AllowsManyMessagesWhileMembersChange) {
    LoadRig rig;
    for (int second = 0; second <= 10; ++second) {
        rig.show(1, rig.claim(1), ChangeKind::Updated);
        rig.send(30);
        rig.now += 1s;
    }
    EXPECT_EQ(rig.reported(), "");
}

// The engine has an update to send, but its timers never fire.
TEST(CheckerLoad, ReportsAnUpdateThatIsNeverSent) {
    LoadRig rig;
    rig.raise(0);
    EXPECT_GT(rig.engines[0]->backlog(rig.now).updates, 0U);
    rig.judge_load();
    EXPECT_TRUE(rig.has_reported("I11")) << rig.reported();
}

class AccuracyRig {
  public:
    AccuracyRig() { set_groups({1, 1, 1, 1, 1}); }

    // Processes of the same group reach each other. 0: the process is at fault.
    void set_groups(const std::vector<std::uint32_t>& groups) {
        std::vector<ProcessHealth> all;
        for (const std::uint32_t group : groups) {
            const auto reach = std::count(groups.begin(), groups.end(), group);
            ProcessHealth health;
            health.group = group;
            health.reach = group == 0 ? 0 : static_cast<std::uint32_t>(reach);
            all.push_back(health);
        }
        checker.set_health(now, all);
    }

    void dies(ProcessId observer, ProcessId victim) {
        Death death;
        death.at = now;
        death.observer = observer;
        death.victim = victim;
        death.is_of_present_run = true;
        death.observer_is_away = observer == away;
        checker.died(death, violations);
    }

    // The process is at fault for a while.
    void fail(ProcessId process, Duration length) {
        std::vector<std::uint32_t> groups(5, 1);
        groups[process] = 0;
        set_groups(groups);
        now += length;
        set_groups({1, 1, 1, 1, 1});
    }

    std::size_t reported() {
        checker.poll(now,
                     {[this](ProcessId, ProcessId) { return !has_returned; },
                      [this](ProcessId member) { return member == away; }},
                     violations);
        return violations.list().size();
    }

    ProcessId away = kNone;
    bool has_returned = false;
    Instant now{1000s};
    Violations violations;
    AccuracyChecker checker{timing_of(TimingProfile::Lan)};
};

TEST(CheckerAccuracy, ReportsTheDeathOfAHealthyMember) {
    AccuracyRig rig;
    rig.now += 10s;
    rig.dies(1, 0);
    EXPECT_EQ(rig.reported(), 0U) << "the evidence may be from before they were healthy";
    rig.now += 1ms;
    rig.dies(2, 0);
    EXPECT_EQ(rig.reported(), 1U);
}

TEST(CheckerAccuracy, LetsOnlyAFreshDeathCrossAPartitionAndOnlyAsItHeals) {
    const auto reported = [](Duration age, bool heals, std::uint32_t other = 2) {
        AccuracyRig rig;
        rig.now += 20s;
        rig.set_groups({1, 1, other, other, other});
        rig.dies(2, 0);
        rig.now += age;
        if (heals) {
            rig.set_groups({1, 1, 1, 1, 1});
        }
        rig.dies(1, 0);
        return rig.reported();
    };

    EXPECT_EQ(reported(2s, true), 0U);
    EXPECT_EQ(reported(2001ms, true), 1U);
    EXPECT_EQ(reported(2s, false), 1U);
    EXPECT_EQ(reported(2s, true, 0), 1U) << "the accuser was at fault, not partitioned";
}

TEST(CheckerAccuracy, ReportsAHealthyMemberThatIsShownAsDeadForLong) {
    AccuracyRig rig;
    rig.dies(1, 0);
    rig.now += 10s;
    EXPECT_EQ(rig.reported(), 0U);
    rig.now += 1ms;
    EXPECT_EQ(rig.reported(), 1U);
}

TEST(CheckerAccuracy, AcceptsAMemberThatIsSoonBackAndOneThatIsOnTheOtherSide) {
    AccuracyRig rig;
    rig.dies(1, 0);
    rig.has_returned = true;
    EXPECT_EQ(rig.reported(), 0U);
    rig.has_returned = false;
    rig.set_groups({1, 1, 1, 2, 2});
    rig.now += 20s;
    rig.dies(1, 4);
    rig.now += 60s;
    EXPECT_EQ(rig.reported(), 0U);
}

TEST(CheckerAccuracy, AcceptsThatAMemberStaysAwayOnlyAfterTwoFaults) {
    for (const int faults : {1, 2}) {
        AccuracyRig rig;
        for (int i = 0; i < faults; ++i) {
            rig.fail(4, 5s);
        }
        rig.dies(1, 4);
        rig.away = 4;
        rig.now += 30s;
        EXPECT_EQ(rig.reported(), faults == 1 ? 1U : 0U);
    }
}

TEST(CheckerAccuracy, ReportsAMemberThatStaysAwayAfterHalvesWereCut) {
    AccuracyRig rig;
    for (int i = 0; i < 3; ++i) {
        rig.set_groups({1, 1, 1, 2, 2});
        rig.now += 30s;
        rig.set_groups({1, 1, 1, 1, 1});
    }
    rig.dies(1, 4);
    rig.away = 4;
    rig.now += 30s;
    EXPECT_EQ(rig.reported(), 1U);
}

// It shows what the others tell it. And whoever is cut off with it is alone.
TEST(CheckerAccuracy, AcceptsTheDeathsThatAMemberShowsWhileItStaysAway) {
    AccuracyRig rig;
    rig.fail(4, 5s);
    rig.fail(4, 5s);
    rig.away = 4;
    rig.now += 30s;
    rig.dies(4, 0);
    rig.now += 30s;
    EXPECT_EQ(rig.reported(), 0U);
    rig.dies(1, 0);
    EXPECT_EQ(rig.reported(), 1U);
}

class Busy : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Of, Busy, ::testing::Values(4, 20));

// A cluster with many events and faults must break no invariant and release all its memory.
TEST_P(Busy, ClusterBreaksNoInvariantAndReleasesItsMemory) {
    ClusterOptions options = options_of(GetParam());
    options.start = StartMode::AllAtOnce;
    options.zone_count = 3;
    Cluster cluster(options);
    cluster.run_for(10s);
    cluster.lose(0.05);
    cluster.set_tag(1, "role", "cache");
    cluster.pause_for(2, 4s);
    cluster.run_for(10s);
    cluster.lose(0.0);
    cluster.kill(3);
    cluster.run_for(40s);
    cluster.restart(3, DataDirectory::Lost, Address::New);
    const Member guest = cluster.add();
    cluster.run_for(10s);
    cluster.leave(guest);
    cluster.partition({{0, 1}});
    cluster.run_for(30s);
    cluster.heal();
    cluster.run_for(200s);

    EXPECT_GT(cluster.history().changes, 0U);
    cluster.world().close();
    expect_sound(cluster);
}

TEST(CheckerLeaks, ReportsAProfileThatIsNeverReleased) {
    Cluster cluster(options_of(3));
    cluster.run_for(5s);
    cluster.world().pool().retain(cluster.engine(0).self().profile);

    cluster.world().close();

    ASSERT_EQ(cluster.violations().size(), 1U);
    EXPECT_EQ(cluster.violations().front().invariant, "I18");
}

}  // namespace
}  // namespace memberd::sim
