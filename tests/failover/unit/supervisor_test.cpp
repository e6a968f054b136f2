// When a command starts and ends: the rules of
// membership/addons/failover/supervisor/supervisor.hpp.
#include "membership/addons/failover/supervisor/supervisor.hpp"

#include <csignal>
#include <map>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"
#include "tests/support/rounds.hpp"
#include "tests/support/unit/failover_cluster.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

SupervisorOptions hot_standby() {
    SupervisorOptions result;
    result.is_hot = true;
    return result;
}

TEST(Supervisor, RunsTheCommandOnOneMachineAndOnTheNextWhenItEnds) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(milliseconds(100));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(10));
    EXPECT_TRUE(ash.serves());
    EXPECT_FALSE(elm.serves());

    ash.command_ends(SIGKILL);
    cluster.pass(milliseconds(50));
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, StopsTheCommandWhenItCantReachTheStore) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(1));

    ASSERT_TRUE(ash.serves());
    ash.is_cut_off = ash.is_alone = true;
    cluster.pass(kLeaseTtl);
    EXPECT_FALSE(ash.serves());
    cluster.pass(seconds(1));
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, NamesWhoTakesLongToEnd) {
    FailoverCluster cluster;
    SupervisorOptions patient;
    patient.stop_timeout = std::chrono::hours(100);
    FakeMachine& ash = cluster.add("ash", patient);
    cluster.pass(seconds(1));
    cluster.add("elm", patient);
    cluster.pass(seconds(10));
    ASSERT_TRUE(ash.serves());

    ash.stops_when_asked = false;
    cluster.store.write("move", "ready elm slot/000");
    cluster.pass(seconds(5));
    EXPECT_EQ(ash.shown_reason, "it moves to another member");
    cluster.pass(seconds(10));
    EXPECT_TRUE(ash.serves());
    EXPECT_EQ(ash.shown_reason, "it moves to another member, but db (pid 7) has not ended");
}

TEST(Supervisor, GoesOnWhileTheStoreIsAwayIfThoseWhoWaitExtend) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(3));

    ash.is_cut_off = elm.is_cut_off = true;
    cluster.pass(minutes(5));
    EXPECT_TRUE(ash.serves());

    elm.is_cut_off = false;  // The store is back, but only for one side.
    cluster.pass(minutes(1));
    EXPECT_TRUE(ash.serves());
    ash.is_cut_off = false;
    cluster.pass(minutes(1));
    EXPECT_TRUE(ash.serves());
}

TEST(Supervisor, StopsWhileTheStoreIsAwayIfAMemberThatMayTakeOverIsSilent) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(3));

    ash.is_cut_off = true;
    cluster.pass(seconds(20));
    ASSERT_TRUE(ash.serves());
    ash.is_alone = true;
    cluster.pass(seconds(5));
    EXPECT_FALSE(ash.serves());
    cluster.pass(seconds(1));
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, TakesOverFromADeadMachineWithTheGrantOfItsOwnAgent) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(3));
    ASSERT_TRUE(ash.serves());

    ash.is_frozen = ash.is_alone = true;
    cluster.pass(kTakeoverDelay + milliseconds(300));
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, StartsAFailedCommandAgainWhileTheStoreIsAway) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(3));
    ash.is_cut_off = elm.is_cut_off = true;
    cluster.pass(seconds(10));

    ash.command_ends(SIGKILL);
    cluster.pass(milliseconds(500));
    EXPECT_FALSE(ash.serves());
    cluster.pass(milliseconds(700));
    EXPECT_TRUE(ash.serves());
}

TEST(Supervisor, TheReplicaThatIsLeastBehindTakesOver) {
    SupervisorOptions replica;
    replica.lease.has_priority = true;
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", replica);
    cluster.pass(seconds(2));
    for (const auto& [name, number] :
         std::map<std::string, int>{{"elm", 300}, {"fir", 7}, {"oak", 40}}) {
        cluster.add(name, replica).lag = number;
    }
    FakeMachine& gum = cluster.add("gum", replica);  // It doesn't know how far it is behind.
    cluster.pass(seconds(3));

    ash.receives({SIGTERM, false});
    cluster.pass(milliseconds(100));
    EXPECT_TRUE(cluster.find("fir")->serves());
    cluster.find("fir")->is_frozen = cluster.find("fir")->is_alone = true;
    cluster.pass(seconds(7));
    EXPECT_TRUE(cluster.find("oak")->serves());
    cluster.find("elm")->lag = 0;
    cluster.pass(seconds(5));
    EXPECT_TRUE(cluster.find("oak")->serves()) << "nobody is stopped for a better one";
    EXPECT_FALSE(gum.serves());
}

TEST(Supervisor, TakesOverFromASilentMachineOnlyWhenThatIsCutOff) {
    SupervisorOptions fencing;
    fencing.lease.fences = true;
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", fencing);
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm", fencing);
    elm.fence_problem = "no such plug";
    cluster.pass(seconds(3));
    ASSERT_TRUE(ash.serves()) << "a free slot needs no fence";

    ash.is_frozen = ash.is_alone = true;
    cluster.pass(seconds(8));
    EXPECT_EQ(elm.fenced_member, "ash");
    EXPECT_FALSE(elm.serves());

    FakeMachine& oak = cluster.add("oak", fencing);
    cluster.pass(seconds(8));
    EXPECT_TRUE(oak.serves());
}

TEST(Supervisor, LeavesAMachineWhoseCableIsOutIfAnotherOneWaits) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(3));

    ash.weakness = "the cable of eth0 is out";
    cluster.pass(seconds(5));
    ash.weakness = "";
    cluster.pass(seconds(20));
    EXPECT_TRUE(ash.serves()) << "it was out for a moment only";
    ash.weakness = "the cable of eth0 is out";
    cluster.pass(seconds(15));
    EXPECT_TRUE(elm.serves());
    cluster.pass(minutes(1));
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, MovesNothingWhileTheCablesOfAllMachinesAreOut) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(3));

    ash.weakness = elm.weakness = "the cable of eth0 is out";
    for (int i = 0; i < 60; ++i) {
        cluster.pass(seconds(1));
        ASSERT_TRUE(ash.serves());
    }

    ash.is_frozen = ash.is_alone = true;
    cluster.pass(seconds(15));
    EXPECT_TRUE(elm.serves()) << "a machine without a cable is better than none";
}

TEST(Supervisor, DoesNotTakeBackWhatItLeavesToASlowMachine) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    elm.choose_fate = [](const Transaction&) {
        return FakeMachine::Fate{milliseconds(300), true, milliseconds(300)};
    };
    cluster.pass(seconds(3));
    ash.failure = "its check fails";
    while (ash.serves()) {
        cluster.pass(milliseconds(10));
    }
    for (int i = 0; i < 200 && !elm.serves(); ++i) {
        cluster.pass(milliseconds(10));
        ASSERT_FALSE(ash.serves());
    }
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, AFailingCheckMovesTheServiceOnceInTenMinutes) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    ash.failure = "its check fails";
    cluster.pass(seconds(20));
    EXPECT_TRUE(ash.serves()) << "nobody else waits";

    FakeMachine& elm = cluster.add("elm");
    elm.failure = "its check fails";  // It fails everywhere.
    cluster.pass(seconds(3));
    EXPECT_TRUE(elm.serves());
    cluster.pass(minutes(9));
    EXPECT_TRUE(elm.serves());
    cluster.pass(minutes(2));
    EXPECT_TRUE(ash.serves());
}

SupervisorOptions nightly_job() {
    SupervisorOptions result;
    result.runs_once = true;
    result.lease.once = Once{minutes(10), std::chrono::hours(400'000)};
    return result;
}

TEST(Supervisor, LetsOneMachineDoAJobAndTheOthersEndWithoutIt) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", nightly_job());
    cluster.pass(seconds(1));
    const FakeMachine& elm = cluster.add("elm", nightly_job());
    cluster.pass(minutes(5));
    ASSERT_TRUE(ash.serves());
    EXPECT_FALSE(elm.outcome()) << "the job may still fail";

    ash.command_ends(7 << 8);
    cluster.pass(seconds(1));
    ASSERT_TRUE(elm.outcome());
    EXPECT_EQ(elm.outcome()->exit_code, 125) << "the job has failed";
    EXPECT_EQ(ash.outcome()->status, 7 << 8);

    const FakeMachine& late = cluster.add("oak", nightly_job());
    cluster.pass(seconds(1));
    EXPECT_TRUE(late.outcome()) << "its clock is late";
    cluster.pass(minutes(10));
    const FakeMachine& next = cluster.add("fir", nightly_job());
    cluster.pass(seconds(1));
    EXPECT_TRUE(next.serves());
}

TEST(Supervisor, DoesAJobThoughAClockWasFarAhead) {
    FailoverCluster cluster;
    cluster.store.write("job", "done 99999999999");
    const FakeMachine& ash = cluster.add("ash", nightly_job());
    cluster.pass(seconds(1));
    EXPECT_TRUE(ash.serves());
}

TEST(Supervisor, FencesAllLostMachinesBeforeTheirNumberChanges) {
    SupervisorOptions fencing;
    fencing.lease.fences = true;
    FailoverCluster cluster;
    cluster.store.write("count", "2");
    cluster.store.write("slot/000", "held ash run-1 7 7 -");
    cluster.store.write("slot/001", "held fir run-2 7 7 -");
    FakeMachine& elm = cluster.add("elm", fencing);
    cluster.pass(seconds(20));
    EXPECT_EQ(elm.fenced_member, "fir");
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, RepeatsAJobWhoseMachineHasDied) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", nightly_job());
    cluster.pass(seconds(1));
    const FakeMachine& elm = cluster.add("elm", nightly_job());
    cluster.pass(seconds(3));

    ash.is_frozen = ash.is_alone = true;
    cluster.pass(seconds(6));
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, RepeatsNoJobThatEndsWhileTheStoreIsAway) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", nightly_job());
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm", nightly_job());
    cluster.pass(seconds(3));

    ash.is_cut_off = elm.is_cut_off = true;
    cluster.pass(seconds(5));
    ash.command_ends(0);
    cluster.pass(seconds(60));
    EXPECT_FALSE(elm.serves() || elm.outcome());
    elm.is_cut_off = false;
    cluster.pass(seconds(60));
    EXPECT_FALSE(elm.serves());
    ash.is_cut_off = false;
    cluster.pass(seconds(2));
    EXPECT_TRUE(ash.outcome() && elm.outcome());
}

TEST(Supervisor, GetsAFreeLeaseEvenIfItDoesNotWait) {
    SupervisorOptions at_once;
    at_once.wait = Duration::zero();
    FailoverCluster cluster;
    const FakeMachine& ash = cluster.add("ash", at_once);
    cluster.pass(milliseconds(100));
    EXPECT_TRUE(ash.serves());

    const FakeMachine& elm = cluster.add("elm", at_once);
    cluster.pass(milliseconds(100));
    ASSERT_TRUE(elm.outcome()) << "ash has it";

    FakeMachine& oak = cluster.add("oak", at_once);
    oak.is_cut_off = true;
    cluster.pass(seconds(1));
    EXPECT_FALSE(oak.outcome());
    cluster.pass(seconds(4));
    EXPECT_TRUE(oak.outcome()) << "the store doesn't answer";
}

TEST(Supervisor, WaitsForItsInterfaceAndLeavesTheLeaseToOthers) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    ash.has_interface = false;
    cluster.pass(seconds(60));
    EXPECT_EQ(cluster.store.entries.at("slot/000").value, "free x");
    ash.has_interface = true;
    cluster.pass(seconds(2));
    EXPECT_TRUE(ash.serves()) << "it has not given up";
}

TEST(Supervisor, GivesWayWhenItsInterfaceIsAwayForLong) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(1));

    ash.has_interface = false;
    cluster.pass(seconds(3));
    ash.has_interface = true;
    cluster.pass(seconds(3));
    EXPECT_TRUE(ash.serves()) << "it was made again in time";
    ash.has_interface = false;
    cluster.pass(seconds(5));
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, KillsACommandThatTakesTooLongToStop) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    ash.stops_when_asked = false;
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.store.write("move", "asked elm slot/000");

    cluster.pass(seconds(25));
    EXPECT_TRUE(ash.serves()) << "it still has time";
    cluster.pass(seconds(10));
    EXPECT_TRUE(elm.serves());
}

TEST(Supervisor, AnIdleClientDoesntKeepTheCommandFromItsEnd) {
    for (const bool is_told : {false, true}) {
        FailoverCluster cluster;
        FakeMachine& ash = cluster.add("ash");
        cluster.pass(seconds(1));
        FakeMachine& elm = cluster.add("elm");
        cluster.pass(seconds(5));
        ASSERT_TRUE(ash.serves());
        ash.stops_when_asked = false;
        ash.has_idle_client = true;
        if (is_told) {
            ash.receives({SIGTERM, false});
        } else {
            cluster.store.write("move", "asked elm slot/000");
        }
        cluster.pass(seconds(3));
        EXPECT_TRUE(elm.serves());
    }
}

TEST(Supervisor, EndsWithItsCommandWhenItIsToldToStop) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", hot_standby());
    cluster.pass(seconds(1));
    ASSERT_TRUE(ash.serves());

    ash.receives({SIGTERM, false});
    cluster.pass(milliseconds(100));
    ASSERT_TRUE(ash.outcome());
    EXPECT_EQ(ash.outcome()->status, SIGTERM);
    EXPECT_EQ(cluster.store.entries.at("slot/000").value, "free ash");
}

TEST(Supervisor, EndsThoughItIsToldToStopWhileItsCommandStarts) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", hot_standby());
    cluster.pass(milliseconds(10));
    ash.receives({SIGTERM, false});
    cluster.pass(seconds(1));
    EXPECT_TRUE(ash.outcome());
}

TEST(Supervisor, KeepsTheLeaseAndTriesAgainWhileAProcessCantBeKilled) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    ash.can_be_killed = ash.stops_when_asked = false;
    ash.receives({SIGTERM, false});
    cluster.store.write("slot/000", "free x");  // so that it must be killed

    cluster.pass(seconds(25));
    const int before = ash.forced_count;
    cluster.pass(seconds(10));
    EXPECT_FALSE(ash.outcome());
    EXPECT_GT(ash.forced_count, before);
    EXPECT_LT(ash.forced_count, before + 300) << "in 10 s";
    EXPECT_EQ(std::ranges::count(ash.said, "db can't be killed"), 1);
    ash.can_be_killed = true;
    cluster.pass(seconds(1));
    EXPECT_TRUE(ash.outcome());
}

TEST(Supervisor, StartsNothingAgainAfterASignalFromItsTerminal) {
    for (const int number : {SIGINT, SIGQUIT, SIGHUP}) {
        FailoverCluster cluster;
        FakeMachine& ash = cluster.add("ash");
        cluster.pass(seconds(1));
        ash.receives({number, true});
        ash.command_ends(number);  // The terminal has sent the signal to the command too.
        cluster.pass(seconds(10));
        EXPECT_FALSE(ash.serves()) << number;
        ASSERT_TRUE(ash.outcome()) << number;
        EXPECT_EQ(ash.outcome()->status, number);
    }
}

TEST(Supervisor, StartsNothingAgainThatAPassedSignalHasEnded) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    ASSERT_TRUE(ash.serves());
    ash.receives({SIGHUP, false});
    cluster.pass(seconds(10));
    EXPECT_TRUE(ash.outcome());
}

// ash stands still between two steps while elm takes over, and then sees all of elm's renewals at
// once.
TEST(Supervisor, TakesNoLeaseThatWasRenewedWhileItStoodStill) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash");
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm");
    cluster.pass(seconds(1));
    ASSERT_TRUE(ash.serves());
    ash.saying_takes = seconds(9);
    ash.command_ends(SIGKILL);
    cluster.pass(milliseconds(100));

    ASSERT_TRUE(elm.serves());
    elm.is_frozen = true;
    cluster.pass(seconds(1));
    EXPECT_TRUE(elm.serves());
    EXPECT_FALSE(ash.serves());
    cluster.pass(seconds(6));
    EXPECT_TRUE(ash.serves());
}

TEST(Supervisor, LeavesNoSlowPromotionBehindWhenItCantReachTheStore) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", hot_standby());
    ash.promotion_takes = seconds(7);
    cluster.pass(seconds(1));
    FakeMachine& elm = cluster.add("elm", hot_standby());

    ash.is_cut_off = true;
    cluster.pass(seconds(20));
    EXPECT_FALSE(ash.serves());
    EXPECT_TRUE(elm.serves());
}

// Supervisors that freeze, lose the store or stand still when they speak, and commands that crash
// or don't stop. FailoverCluster::pass() checks that never two serve.
int count_takeovers(std::uint64_t seed, bool is_hot) {
    Random random(seed);
    FailoverCluster cluster;
    SupervisorOptions options;
    options.is_hot = is_hot;
    std::vector<FakeMachine*> machines(3);
    int runs = 0;
    std::string holder;
    int takeovers = 0;
    for (int second = 0; second < 300 && !testing::Test::HasFailure(); ++second) {
        for (FakeMachine*& machine : machines) {
            if (machine == nullptr || machine->outcome()) {
                machine = &cluster.add("m" + std::to_string(++runs), options);
            }
            machine->is_frozen = random.chance(machine->is_frozen ? 0.8 : 0.05);
            machine->is_cut_off = random.chance(machine->is_cut_off ? 0.9 : 0.05);
            machine->stops_when_asked = random.chance(0.5);
            machine->promotion_takes = milliseconds(random.below(20'000));
            machine->saying_takes = milliseconds(random.chance(0.3) ? random.below(12'000) : 0);
            if (random.chance(0.05)) {
                machine->command_ends(SIGSEGV);
            }
        }
        cluster.pass(seconds(1));
        const std::string now = parse_record(cluster.store.entries.at("slot/000").value).member;
        takeovers += now == holder ? 0 : 1;
        holder = now;
    }
    return takeovers;
}

TEST(Supervisor, NeverLetsTwoServeWhateverFails) {
    const std::uint64_t clusters = tests::number_from("MEMBERD_TURMOILS", tests::rounds(8));
    int takeovers = 0;
    for (std::uint64_t seed = 1; seed <= clusters; ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        takeovers += count_takeovers(seed, seed % 2 == 0);
    }
    EXPECT_GT(takeovers, 6 * clusters + 2) << "hardly anything happened";
}

}  // namespace
}  // namespace memberd::failover
