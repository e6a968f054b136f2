// `memberctl lock --once` in the crontab of five machines: each time, exactly one finishes the job,
// also if machines die or
// are cut off meanwhile.
//
// MEMBERD_DUE_TIMES=10000 tries more than a few.
#include <algorithm>
#include <iostream>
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

constexpr Duration kOnceStep = milliseconds(100);

struct Night {
    int begun = 0;
    int finished = 0;
    int died = 0;         // machines that were doing the job
    int interrupted = 0;  // and those that were cut off
    bool has_ended = false;
};

struct JobWorker {
    FakeMachine* machine = nullptr;
    Instant since;          // It does the job.
    Instant cut_off_until;  // alone, from the store and from all others
    bool is_dead = false;
};

// The job is due again soon after Once::period, counted from the beginning of this night.
Night run_night(Random& random, Instant& now, MemoryStore& store) {
    const Instant begin = now;
    FailoverCluster cluster;
    cluster.now = now;
    cluster.store = store;
    SupervisorOptions job;
    job.runs_once = true;
    job.lease.once = Once{minutes(20), Duration::zero()};
    std::vector<JobWorker> workers;
    const Duration takes = milliseconds(random.below(8000));
    const bool is_deadly = random.chance(0.3);
    const bool has_cuts = !is_deadly && random.chance(0.5);
    // The store is away for a while.
    const Instant away_from = now + milliseconds(random.below(10'000));
    const Instant away_until =
        away_from + milliseconds(!is_deadly && random.chance(0.3) ? random.below(20'000) : 0);
    Night night;
    for (const Instant end = now + minutes(4); cluster.now < end && !night.has_ended;) {
        if (workers.size() < 5 && random.chance(0.3)) {  // Clocks differ.
            const std::string name = "m" + std::to_string(workers.size());
            workers.emplace_back().machine = &cluster.add(name, job);
        }
        cluster.pass(kOnceStep);
        night.has_ended = workers.size() == 5;
        for (JobWorker& worker : workers) {
            FakeMachine& machine = *worker.machine;
            if (worker.is_dead) {
                continue;
            }
            machine.is_alone = cluster.now < worker.cut_off_until;
            machine.is_cut_off =
                machine.is_alone || (cluster.now >= away_from && cluster.now < away_until);
            if (!machine.serves()) {
                worker.since = Instant();
            } else if (worker.since == Instant()) {
                worker.since = cluster.now;
                ++night.begun;
            }
            if (machine.serves() && is_deadly && night.died < 2 && random.chance(0.03)) {
                worker.is_dead = machine.is_frozen = machine.is_alone = true;
                ++night.died;
            } else if (machine.serves() && has_cuts && worker.cut_off_until == Instant() &&
                       random.chance(0.1)) {
                worker.cut_off_until = cluster.now + seconds(12);
                ++night.interrupted;
            } else if (machine.serves() && !machine.is_alone &&
                       cluster.now >= worker.since + takes) {
                machine.command_ends(0);
                ++night.finished;
            }
            night.has_ended = night.has_ended && (machine.outcome() || worker.is_dead);
        }
    }
    now = begin + minutes(20) + (is_deadly ? seconds(6) : minutes(2));
    store = cluster.store;
    return night;
}

// Takes 1 s.
TEST(Once, ExactlyOneMachineFinishesEachJob) {
    const auto nights =
        static_cast<int>(tests::number_from("MEMBERD_DUE_TIMES", tests::rounds(80)));
    Random random(7);
    Instant now{seconds(100'000)};
    MemoryStore store;
    store.write("count", "1");
    store.write("slot/000", "free x");
    int died = 0;
    int interrupted = 0;
    int begun = 0;
    for (int index = 0; index < nights && !HasFailure(); ++index) {
        const Night night = run_night(random, now, store);
        EXPECT_TRUE(night.has_ended) << "time " << index;
        EXPECT_EQ(night.finished, 1) << "time " << index;
        begun += night.begun;
        died += night.died;
        interrupted += night.interrupted;
    }
    EXPECT_GT(died, nights / 20);
    EXPECT_GT(interrupted, nights / 10);
    std::cout << nights << " due times, " << died << " machines died, " << interrupted
              << " were cut off, " << begun << " times begun\n";
}

// Minutes are seconds here. The import is due every five, and takes seven this time.
TEST(Once, WhoeverWaitedForAJobIsDoneWithItHoweverLongItTook) {
    FailoverCluster cluster;
    cluster.store.write("count", "1");
    cluster.store.write("slot/000", "free x");
    SupervisorOptions job;
    job.runs_once = true;
    job.lease.once = Once{seconds(4), Duration::zero()};
    std::vector<FakeMachine*> machines;
    for (const char* name : {"ash", "elm", "oak"}) {
        machines.push_back(&cluster.add(name, job));
    }
    cluster.pass(seconds(1));
    const auto first =
        std::ranges::find_if(machines, [](FakeMachine* machine) { return machine->serves(); });
    ASSERT_NE(first, machines.end());
    cluster.pass(seconds(4));
    machines.push_back(&cluster.add("due-again", job));
    cluster.pass(seconds(2));
    (*first)->command_ends(0);
    cluster.pass(seconds(2));
    for (FakeMachine* machine : machines) {
        EXPECT_TRUE(machine->outcome());
        EXPECT_FALSE(machine->serves());
    }

    FakeMachine& next = cluster.add("next", job);
    cluster.pass(seconds(1));
    EXPECT_TRUE(next.serves()) << "the period counts from the beginning";
}

}  // namespace
}  // namespace memberd::failover
