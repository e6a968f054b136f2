// Which standby takes over, and the end of the active role:
// membership/addons/leases/rules/standbys.hpp, and the supervisor's part in it.
#include "membership/addons/leases/rules/standbys.hpp"

#include <algorithm>
#include <csignal>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/rounds.hpp"
#include "tests/support/unit/failover_cluster.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

SupervisorOptions replica_options(
    StandbyRules::Takeover takeover = StandbyRules::Takeover::InSync) {
    SupervisorOptions result;
    result.is_hot = takeover != StandbyRules::Takeover::Fit;
    result.lease.standbys.takeover = takeover;
    return result;
}

// ash serves, and elm is its standby.
struct ReplicaPair {
    explicit ReplicaPair(const SupervisorOptions& options = replica_options(),
                         const StoreProperties& store = kEtcdProperties)
        : cluster(store),
          ash(cluster.add("ash", options)),
          elm((cluster.pass(seconds(3)), cluster.add("elm", options))) {
        cluster.pass(seconds(12));
        EXPECT_TRUE(ash.serves());
        ash.demotion_count = elm.demotion_count = 0;
    }

    FailoverCluster cluster;
    FakeMachine& ash;
    FakeMachine& elm;
};

TEST(Standbys, AnUnfitOneTakesOverOnlyByForce) {
    ReplicaPair pair;
    pair.elm.unfit = "its link is down";
    pair.cluster.pass(milliseconds(200));
    pair.cluster.store.write("move", "asked elm slot/000");
    pair.cluster.pass(seconds(10));
    ASSERT_TRUE(pair.ash.serves());

    pair.ash.power_off();
    pair.cluster.pass(seconds(30));
    EXPECT_FALSE(pair.elm.serves());

    pair.cluster.store.write("move", "asked elm slot/000 force");
    pair.cluster.pass(seconds(2));
    EXPECT_TRUE(pair.elm.serves());
}

// The records go on naming both as having the data.
void power_off_both(ReplicaPair& pair) {
    pair.elm.power_off();
    pair.ash.power_off();
    pair.cluster.pass(seconds(30));
}

TEST(Standbys, AReinstalledMachineTakesOverOnlyByForce) {
    for (const bool is_holder : {true, false}) {
        for (const char* const data_id : {"new", ""}) {
            ReplicaPair pair;
            FakeMachine& machine = is_holder ? pair.ash : pair.elm;
            FakeMachine& witness = is_holder ? pair.elm : pair.ash;
            power_off_both(pair);
            witness.agent.emplace(witness.name, witness.now());
            machine.next_data_id = data_id;
            for (int boot = 0; boot < 2; ++boot) {
                machine.boot_again();
                pair.cluster.pass(seconds(30));
                ASSERT_FALSE(machine.serves()) << machine.name;
            }
            EXPECT_TRUE(machine.said.back().contains("has lost its data directory"));

            pair.cluster.store.write("move", "asked " + machine.name + " slot/000 force");
            pair.cluster.pass(seconds(2));
            EXPECT_TRUE(machine.serves());
            machine.boot_again();
            pair.cluster.pass(seconds(30));
            EXPECT_TRUE(machine.serves());
        }
    }
}

TEST(Standbys, AReinstalledHolderBecomesAFitStandbyOfItsSuccessor) {
    for (const StoreProperties& store : {kEtcdProperties, kS3Properties}) {
        ReplicaPair pair(replica_options(), store);
        power_off_both(pair);
        pair.ash.next_data_id = "new";
        pair.ash.boot_again();
        pair.elm.boot_again();
        pair.cluster.pass(minutes(2));
        ASSERT_TRUE(pair.elm.serves()) << store.name;

        pair.elm.power_off();
        pair.cluster.pass(seconds(30));
        EXPECT_TRUE(pair.ash.serves()) << store.name;
    }
}

TEST(Standbys, TheLastHolderCountsByNameIfItsReportHasNoId) {
    ReplicaPair pair;
    power_off_both(pair);
    pair.elm.agent.emplace("elm", pair.elm.now());
    pair.cluster.store.write("standby/ash", "active");  // as 0.14.0 writes it
    pair.ash.next_data_id = "new";

    pair.ash.boot_again();
    pair.cluster.pass(seconds(30));

    EXPECT_TRUE(pair.ash.serves());
}

SupervisorOptions unchecked_options() {
    SupervisorOptions result = replica_options();
    result.lease.standbys.lacks_check = true;
    return result;
}

bool asks_for_a_standby_check(const FakeMachine& machine) {
    return std::ranges::any_of(machine.said, [](const std::string& sentence) {
        return sentence.contains("Add standby_check = ");
    });
}

TEST(Standbys, OneWithoutAStandbyCheckSaysSoAndTakesOverOnlyByForce) {
    ReplicaPair pair(unchecked_options());
    EXPECT_TRUE(asks_for_a_standby_check(pair.elm));
    pair.cluster.store.write("move", "asked elm slot/000");
    pair.cluster.pass(seconds(10));
    ASSERT_TRUE(pair.ash.serves());

    pair.ash.power_off();
    pair.cluster.pass(seconds(30));
    EXPECT_FALSE(pair.elm.serves());

    pair.cluster.store.write("move", "asked elm slot/000 force");
    pair.cluster.pass(seconds(2));
    EXPECT_TRUE(pair.elm.serves());
}

TEST(Standbys, TheLastHolderResumesWithoutAStandbyCheck) {
    for (const StoreProperties& store : {kEtcdProperties, kS3Properties}) {
        ReplicaPair pair(unchecked_options(), store);
        pair.ash.power_off();
        pair.cluster.pass(seconds(30));
        pair.ash.boot_again();
        pair.cluster.pass(seconds(30));
        EXPECT_TRUE(pair.ash.serves()) << store.name;
        EXPECT_FALSE(asks_for_a_standby_check(pair.ash)) << store.name;
    }
}

TEST(Standbys, AFormerHolderWithoutAStandbyCheckDoesNotReplaceItsSickSuccessor) {
    ReplicaPair pair(unchecked_options());
    pair.elm.is_healthy = false;
    pair.cluster.store.write("move", "asked elm slot/000 force");
    pair.cluster.pass(seconds(5));
    ASSERT_TRUE(pair.elm.serves());

    pair.elm.power_off();
    pair.cluster.pass(seconds(30));
    EXPECT_FALSE(pair.ash.serves());
}

TEST(Standbys, OneThatNeedsForceNeedsNoStandbyCheck) {
    ReplicaPair pair;
    SupervisorOptions options = unchecked_options();
    options.lease.standbys.needs_force = true;
    const FakeMachine& oak = pair.cluster.add("oak", options);
    pair.cluster.pass(seconds(15));
    EXPECT_EQ(fitness_in(pair.cluster.store.entries, "oak"), Fitness::Barred);
    EXPECT_FALSE(asks_for_a_standby_check(oak));
}

TEST(Standbys, FitnessCountsAsOfTheHoldersLastHealthyMoment) {
    for (const StoreProperties& store : {kEtcdProperties, kS3Properties}) {
        ReplicaPair pair(replica_options(), store);
        pair.elm.unfit = "its link is down";
        pair.cluster.pass(seconds(2));  // The holder's own check is slower.
        pair.ash.is_healthy = false;
        pair.cluster.pass(seconds(30));
        pair.ash.power_off();
        pair.cluster.pass(seconds(10));
        EXPECT_TRUE(pair.elm.serves()) << store.name;
    }
}

TEST(Standbys, AFailingCheckMovesTheServiceUnlessItFailsOnTheStandbyToo) {
    ReplicaPair pair;
    pair.ash.is_healthy = false;
    pair.elm.unfit = "the backend is down";
    pair.elm.is_failure_shared = true;
    pair.cluster.pass(seconds(2));
    pair.ash.failure = "its check fails";
    pair.cluster.pass(seconds(30));
    ASSERT_EQ(pair.ash.demotion_count, 0);

    pair.elm.is_failure_shared = false;  // Only the replication link is down.
    pair.cluster.pass(seconds(3));
    EXPECT_TRUE(pair.elm.serves());
}

// Takes 1 s.
TEST(Standbys, AMachineThatMissedATermWaitsForTheLastHolder) {
    for (const StoreProperties& store : {kEtcdProperties, kS3Properties}) {
        ReplicaPair pair(replica_options(), store);
        pair.ash.power_off();
        pair.cluster.pass(seconds(9));
        ASSERT_TRUE(pair.elm.serves()) << store.name;
        pair.elm.power_off();
        pair.ash.boot_again();
        pair.cluster.pass(minutes(5));
        EXPECT_FALSE(pair.ash.serves()) << store.name;

        pair.elm.boot_again();
        pair.cluster.pass(seconds(20));
        EXPECT_TRUE(pair.elm.serves()) << store.name;
    }
}

TEST(Standbys, OneThatWasOffWhileTheHolderServedLeadsOnlyIfItIsStateless) {
    for (const auto rule : {StandbyRules::Takeover::InSync, StandbyRules::Takeover::InSyncOrFit}) {
        ReplicaPair pair(replica_options(rule));
        pair.elm.power_off();
        pair.cluster.pass(seconds(7));
        pair.ash.receives({SIGTERM, false});
        pair.cluster.pass(seconds(1));
        pair.elm.boot_again();
        pair.cluster.pass(seconds(20));
        EXPECT_EQ(pair.elm.serves(), rule == StandbyRules::Takeover::InSyncOrFit);
    }
}

TEST(Standbys, AFitStandbyOfOneHolderTakesTheVacantLeaseOfAnother) {
    SupervisorOptions two = replica_options();
    two.lease.count = 2;
    FailoverCluster cluster;
    cluster.count = 2;
    const FakeMachine& ash = cluster.add("ash", two);
    FakeMachine& elm = cluster.add("elm", two);
    cluster.pass(seconds(12));
    ASSERT_TRUE(ash.serves() && elm.serves());

    elm.power_off();
    FakeMachine& oak = cluster.add("oak", two);
    oak.unfit = "its link is down";
    cluster.pass(seconds(20));
    EXPECT_FALSE(oak.serves());

    oak.unfit = "";
    cluster.pass(seconds(5));
    EXPECT_TRUE(oak.serves());
}

TEST(Standbys, AnOutageOfTheStoreDropsNone) {
    ReplicaPair pair;
    pair.ash.is_cut_off = pair.elm.is_cut_off = true;
    pair.cluster.pass(seconds(30));
    pair.ash.is_cut_off = false;
    pair.cluster.pass(seconds(3));
    pair.ash.power_off();
    pair.elm.is_cut_off = false;
    pair.cluster.pass(seconds(10));
    EXPECT_TRUE(pair.elm.serves());
}

TEST(Standbys, TheFormerHolderTakesOverAgainIfThePromotionFails) {
    ReplicaPair pair;
    pair.elm.promotion_fails = true;
    pair.cluster.store.write("move", "asked elm slot/000");
    pair.cluster.pass(seconds(3));
    EXPECT_EQ(pair.elm.demotion_count, 2) << "after the promotion, and beside the next run";
    EXPECT_TRUE(pair.ash.serves());
}

// The supervisor of a cold service keeps no set, and the records of any service before 0.5 lack
// one.
// Takes 1 s.
TEST(Standbys, ShareAServiceWithASupervisorThatKeepsNoSet) {
    SupervisorOptions without_set;
    without_set.is_hot = true;
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", replica_options());
    cluster.pass(seconds(3));
    ash.receives({SIGTERM, false});
    cluster.pass(seconds(1));
    FakeMachine& plain_ash = cluster.add("ash", without_set);
    cluster.pass(seconds(3));
    FakeMachine& empty = cluster.add("oak", replica_options());
    empty.unfit = "its link is down";
    FakeMachine& elm = cluster.add("elm", replica_options());
    cluster.pass(seconds(15));

    plain_ash.receives({SIGTERM, false});
    cluster.pass(seconds(1));
    ASSERT_TRUE(elm.serves()) << "the set of ash's first term says nothing";

    const FakeMachine& fir = cluster.add("fir", without_set);
    cluster.pass(seconds(3));
    elm.failure = "its check fails";
    elm.is_healthy = false;
    cluster.pass(minutes(11));
    EXPECT_TRUE(fir.serves());
}

TEST(Standbys, AnAddressGoesOnlyWhereItsCheckPasses) {
    SupervisorOptions options = replica_options(StandbyRules::Takeover::Fit);
    options.standbys_run_all_checks = true;
    ReplicaPair pair(options);
    for (const auto& [sick, well] : {std::pair(&pair.ash, &pair.elm), {&pair.elm, &pair.ash}}) {
        sick->failure = sick->unfit = "its check fails";
        pair.cluster.pass(seconds(10));
        ASSERT_TRUE(well->serves()) << "also twice in 10 minutes";
        sick->failure = sick->unfit = "";
    }
    pair.elm.unfit = "its check fails";
    pair.ash.power_off();
    pair.cluster.pass(seconds(20));
    EXPECT_FALSE(pair.elm.serves());
}

TEST(Demotion, FollowsEachEndOfTheActiveRoleBeforeAnotherMachineIsPromoted) {
    for (const bool is_told : {false, true}) {
        ReplicaPair pair;
        pair.ash.demotion_takes = seconds(3);
        is_told ? pair.ash.receives({SIGTERM, false}) : pair.ash.command_ends(SIGKILL);
        pair.cluster.pass(seconds(2));
        EXPECT_EQ(pair.ash.runs_program(), is_told);
        EXPECT_FALSE(pair.elm.is_switched_on);
        pair.cluster.pass(milliseconds(1500));
        EXPECT_FALSE(pair.ash.is_switched_on);
        EXPECT_TRUE(pair.elm.serves());
        EXPECT_FALSE(pair.ash.runs_program()) << "the backoff begins with the release";
        EXPECT_EQ(pair.ash.outcome().has_value(), is_told);
    }
}

TEST(Demotion, RunsAgainIfTheEndOfTheLeaseHasKilledIt) {
    ReplicaPair pair;
    pair.ash.demotion_takes = seconds(3);
    pair.ash.is_cut_off = pair.ash.is_alone = true;
    pair.cluster.pass(seconds(9));
    EXPECT_TRUE(pair.elm.serves());
    EXPECT_FALSE(pair.ash.is_switched_on);
    EXPECT_EQ(pair.ash.demotion_count, 3) << "the third is beside the next run";
}

TEST(Demotion, RunsAfterAPowerCutAndGivesUpAfterFourFailures) {
    for (const bool fails : {false, true}) {
        ReplicaPair pair;
        pair.ash.demotion_fails = fails;
        pair.ash.power_off();
        pair.cluster.pass(seconds(10));
        pair.ash.boot_again();
        pair.cluster.pass(seconds(20));
        EXPECT_EQ(pair.ash.demotion_count, fails ? 4 : 1);
        EXPECT_EQ(pair.elm.demotion_count, 0);
        pair.elm.power_off();
        pair.cluster.pass(seconds(10));
        EXPECT_TRUE(pair.ash.serves());
    }
}

TEST(Demotion, AHookThatRestartsTheUnitRunsFourTimesAndTheMachineStaysAStandby) {
    ReplicaPair pair;
    pair.elm.demotion_restarts_unit = true;
    pair.elm.unit_restarts();
    pair.cluster.pass(seconds(30));
    EXPECT_EQ(pair.elm.demotion_count, 4);
    pair.elm.unfit = "it is a primary";
    pair.cluster.pass(seconds(40));
    EXPECT_EQ(pair.elm.demotion_count, 5) << "the restarts may not have been the hook's";
    pair.elm.unfit = "";
    pair.cluster.pass(seconds(2));

    pair.ash.power_off();
    pair.cluster.pass(seconds(10));
    EXPECT_TRUE(pair.elm.serves());
}

TEST(Standbys, OneWhoseUnitNeverStartsGivesUp) {
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", replica_options());
    ash.start_fails = true;
    cluster.pass(seconds(40));
    EXPECT_TRUE(ash.outcome());
}

TEST(Standbys, AFormerHolderThatIsDownIsDroppedAsSoonAsItsSuccessorServes) {
    ReplicaPair pair;
    pair.ash.is_cut_off = pair.ash.is_alone = true;
    pair.cluster.pass(seconds(1));
    pair.elm.start_again();  // It hasn't watched ash's silence for long.
    pair.cluster.pass(seconds(3));
    pair.cluster.store.write("standby/ash", "active");
    while (!pair.elm.serves()) {
        pair.cluster.pass(milliseconds(100));
    }
    pair.cluster.pass(milliseconds(500));
    EXPECT_TRUE(in_sync_set(pair.cluster.store.entries, lease_key(0))->members.empty());
}

TEST(Standbys, AReportFromBeforeThePromotionAddsNoStandby) {
    FailoverCluster cluster;
    cluster.store.write("standby/elm", "fit");
    const FakeMachine& ash = cluster.add("ash", replica_options());
    cluster.pass(seconds(2));
    ASSERT_TRUE(ash.serves());
    EXPECT_TRUE(in_sync_set(cluster.store.entries, lease_key(0))->members.empty());
}

TEST(Standbys, TheFirstApplicantOfANewServiceIsAwaitedAndNamed) {
    FailoverCluster cluster;
    cluster.store.entries.clear();
    FakeMachine& oak = cluster.add("oak", replica_options());
    oak.has_interface = false;
    cluster.pass(milliseconds(300));
    const FakeMachine& ash = cluster.add("ash", replica_options());
    cluster.pass(seconds(20));
    EXPECT_FALSE(ash.serves());
    EXPECT_TRUE(ash.said.back().starts_with("oak has applied first")) << ash.said.back();
    EXPECT_EQ(std::ranges::count(ash.said, ash.said.back()), 1);

    oak.has_interface = true;
    cluster.pass(seconds(2));
    EXPECT_TRUE(oak.serves());
}

TEST(SwitchedOff, NoProgramRunsEvenAfterABootUntilItIsSwitchedOn) {
    for (const SupervisorOptions& options : {SupervisorOptions(), replica_options()}) {
        ReplicaPair pair(options);
        pair.cluster.store.write("off", "by root");
        pair.cluster.pass(seconds(2));
        EXPECT_FALSE(pair.ash.runs_program() || pair.elm.runs_program());
        EXPECT_FALSE(pair.ash.is_switched_on);
        pair.ash.boot_again();
        pair.cluster.pass(seconds(20));
        EXPECT_FALSE(pair.ash.runs_program() || pair.elm.runs_program() || pair.elm.outcome());

        pair.cluster.store.entries.erase("off");
        pair.cluster.pass(seconds(3));
        EXPECT_TRUE(pair.ash.serves() || pair.elm.serves());
    }
}

std::string first_record(const FailoverCluster& cluster) {
    return value_in(cluster.store.entries, lease_key(0));
}

// Long enough for a candidate to get a takeover grant.
void switch_off_and_wait(FailoverCluster& cluster) {
    cluster.store.write("off", "by root");
    cluster.pass(seconds(15));
}

TEST(SwitchedOff, ACandidateFreesTheLeaseOfACrashedHolder) {
    for (const StoreProperties& store : {kEtcdProperties, kS3Properties}) {
        for (const SupervisorOptions& options : {SupervisorOptions(), replica_options()}) {
            for (const bool returns : {false, true}) {
                ReplicaPair pair(options, store);
                pair.cluster.pass(store.min_write_interval);  // until the record names elm's agent
                returns ? pair.ash.boot_again() : pair.ash.power_off();
                pair.elm.is_cut_off = returns;  // Then the next supervisor on ash must do it.
                switch_off_and_wait(pair.cluster);
                EXPECT_EQ(first_record(pair.cluster), "free ash") << store.name << ' ' << returns;
            }
        }
    }
}

TEST(SwitchedOff, AStaleMachineThatFreesTheLeaseStaysStale) {
    ReplicaPair pair;
    pair.elm.unfit = "its link is down";
    pair.cluster.pass(seconds(10));
    pair.ash.power_off();
    switch_off_and_wait(pair.cluster);
    EXPECT_EQ(first_record(pair.cluster), "free ash");

    pair.cluster.store.entries.erase("off");
    pair.cluster.pass(seconds(10));
    EXPECT_FALSE(pair.elm.serves());
    pair.ash.boot_again();
    pair.cluster.pass(seconds(5));
    EXPECT_TRUE(pair.ash.serves());
}

TEST(SwitchedOff, ALeaseThatWitnessesExtendStaysHeld) {
    ReplicaPair pair;
    pair.ash.is_cut_off = true;
    switch_off_and_wait(pair.cluster);
    EXPECT_TRUE(pair.ash.serves());
    EXPECT_TRUE(first_record(pair.cluster).starts_with("held ash"));
}

TEST(SwitchedOff, ALostHolderIsStillFencedBeforeTheNextOneServes) {
    SupervisorOptions fencing;
    fencing.lease.fences = true;
    ReplicaPair pair(fencing);
    pair.ash.power_off();
    switch_off_and_wait(pair.cluster);
    EXPECT_EQ(pair.elm.fenced_member, "");

    pair.cluster.store.entries.erase("off");
    pair.cluster.pass(seconds(5));
    EXPECT_EQ(pair.elm.fenced_member, "ash");
    EXPECT_TRUE(pair.elm.serves());
}

TEST(Failback, ComesWhenThePreferredMachineHasBeenFitForItsTime) {
    SupervisorOptions options = replica_options();
    options.lease.has_priority = true;
    options.failback = seconds(20);
    FailoverCluster cluster;
    FakeMachine& elm = cluster.add("elm", options);
    elm.lag = 2;
    cluster.pass(seconds(3));
    FakeMachine& ash = cluster.add("ash", options);
    ash.lag = 1;
    cluster.pass(seconds(15));
    ash.unfit = "its link is down";
    cluster.pass(seconds(1));
    ash.unfit = "";
    cluster.pass(seconds(19));
    ASSERT_TRUE(elm.serves());
    cluster.pass(seconds(3));
    ASSERT_TRUE(ash.serves());
    cluster.pass(seconds(30));
    ASSERT_TRUE(ash.serves());

    ash.failure = "its check fails";
    cluster.pass(minutes(5));
    EXPECT_TRUE(elm.serves()) << "no failback for 10 minutes to where it has failed";
    EXPECT_EQ(elm.demotion_count, 2) << "at its start, and at the failback";
}

// Standbys lag, checks fail on either side, and machines return in any order. Each second, a
// healthy holder accepts a write. Returns the number of takeovers.
int count_fresh_takeovers(std::uint64_t seed, const StoreProperties& store) {
    // A standby's silence, or its report and the holder's health_lag, and the holder's write.
    const int bound = store.allows_frequent_writes() ? 8 : 20;
    Random random(seed);
    FailoverCluster cluster(store);
    const std::vector<FakeMachine*> machines{&cluster.add("ash", replica_options()),
                                             &cluster.add("elm", replica_options()),
                                             &cluster.add("oak", replica_options())};
    std::map<const FakeMachine*, int> missed;  // consecutive writes of one term
    std::map<const FakeMachine*, bool> lags;
    std::map<const FakeMachine*, bool> is_stale;
    const FakeMachine* last = nullptr;
    int takeovers = 0;
    for (int second = 0; second < 300 && !testing::Test::HasFailure(); ++second) {
        const auto found =
            std::ranges::find_if(machines, [](const auto* machine) { return machine->serves(); });
        const FakeMachine* const holder = found == machines.end() ? nullptr : *found;
        if (holder != nullptr && std::exchange(last, holder) != holder) {
            EXPECT_FALSE(is_stale[holder]) << holder->name << " leads in second " << second;
            ++takeovers;
            missed.clear();
        }
        const bool is_written = holder != nullptr && holder->is_healthy;
        for (FakeMachine* const machine : machines) {
            const bool replicates =
                machine == holder || (machine->runs_program() && !lags[machine]);
            missed[machine] = is_written && !replicates ? missed[machine] + 1 : 0;
            is_stale[machine] =
                !(is_written && replicates) && (is_stale[machine] || missed[machine] > bound);
            machine->unfit = is_written && replicates ? "" : "its link is down";
            lags[machine] = random.chance(lags[machine] ? 0.95 : 0.03);
            machine->is_healthy = !random.chance(machine->is_healthy ? 0.01 : 0.8);
            if (random.chance(machine->is_powered_off ? 0.06 : machine == holder ? 0.04 : 0.01)) {
                machine->is_powered_off ? machine->boot_again() : machine->power_off();
            }
        }
        cluster.pass(seconds(1));
    }
    return takeovers;
}

// Takes 2 s.
TEST(Standbys, NoStaleMachineLeadsWhateverFails) {
    const std::uint64_t clusters = tests::number_from("MEMBERD_TURMOILS", tests::rounds(8));
    int takeovers = 0;
    for (std::uint64_t seed = 1; seed <= clusters; ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        takeovers += count_fresh_takeovers(seed, seed % 4 == 0 ? kS3Properties : kEtcdProperties);
    }
    EXPECT_GT(takeovers, clusters) << "hardly anything happened";
}

}  // namespace
}  // namespace memberd::failover
