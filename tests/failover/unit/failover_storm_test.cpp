// Whole supervisors in a cluster where everything goes wrong at random: never do too many serve,
// and when all is well again, as many as may. lease_turmoil_test.cpp does the same for the leases
// alone.
//
// MEMBERD_TURMOILS=1000 runs so many clusters instead of a few.
#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <iostream>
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
using std::chrono::seconds;

constexpr Duration kStormStep = milliseconds(20);
constexpr Duration kStormLasts = seconds(300);

// What can be wrong with a machine for a while.
struct Trouble {
    bool FakeMachine::* flag;
    double chance;  // in each step
    std::uint64_t limit_s;
};

constexpr std::array kTroubles{
    Trouble{&FakeMachine::is_frozen, 0.0004, 9},
    Trouble{&FakeMachine::is_alone, 0.0003, 20},
    Trouble{&FakeMachine::is_cut_off, 0.0004, 40},
    Trouble{&FakeMachine::is_deaf, 0.0008, 8},
    Trouble{&FakeMachine::has_bad_connection, 0.001, 8},
    Trouble{&FakeMachine::is_paused, 0.0002, 20},
};

class Storm {
  public:
    Storm(std::uint64_t seed, const StoreProperties& properties)
        : random_(seed),
          cluster_(properties) {
        cluster_.random = Random(seed + 1'000'000);
        SupervisorOptions options;
        options.is_hot = random_.chance(0.4);
        options.lease.is_fast = properties.allows_frequent_writes() && seed % 3 != 0;
        options.lease.fences = has_fence_ = random_.chance(0.2);
        options.lease.has_priority = random_.chance(0.2);
        options.lease.count =
            !properties.allows_frequent_writes() ? 1 : 1 + static_cast<std::uint32_t>(seed % 2);
        cluster_.count = static_cast<int>(options.lease.count);
        cluster_.store.write("count", std::to_string(cluster_.count));
        cluster_.store.write("slot/001", "free x");
        if (cluster_.count == 1) {
            cluster_.store.entries.erase("slot/001");
        }
        const std::uint64_t size =
            !properties.allows_frequent_writes() ? 2 : options.lease.count + 1 + random_.below(3);
        for (std::uint64_t i = 0; i < size; ++i) {
            FakeMachine& machine = cluster_.add("m" + std::to_string(i), options);
            machine.clock_percent = 95 + static_cast<int>(random_.below(10));
            machine.promotion_takes = milliseconds(random_.below(3000));
            machine.lag = static_cast<std::int64_t>(random_.below(3));
            machines_.push_back(&machine);
        }
    }

    void run() {
        for (const Instant end = cluster_.now + kStormLasts; cluster_.now < end && !has_failed();) {
            for (FakeMachine* const machine : machines_) {
                disturb(*machine);
            }
            pass();
        }
        calm();
        const Duration timeout =
            cluster_.properties.allows_frequent_writes() ? seconds(90) : seconds(420);
        for (const Instant end = cluster_.now + timeout; cluster_.now < end && !has_failed();) {
            pass();
        }
        EXPECT_EQ(serving(), cluster_.count)
            << "though all is well; the store says " << cluster_.store.entries["slot/000"].value;
    }

    int starts = 0;
    Duration served = Duration::zero();

  private:
    static bool has_failed() { return testing::Test::HasFailure(); }

    [[nodiscard]] int serving() const {
        return static_cast<int>(std::ranges::count_if(
            machines_, [](const FakeMachine* machine) { return machine->serves(); }));
    }

    void pass() {
        const int before = serving();
        cluster_.pass(kStormStep);
        starts += serving() > before ? 1 : 0;
        served += serving() > 0 ? kStormStep : Duration::zero();
        for (FakeMachine* const machine : machines_) {
            EXPECT_NE(machine->fenced_member, machine->name);
            if (machine->outcome() && cluster_.now >= stopped_until_[machine]) {
                machine->start_again();  // as systemd does
            }
        }
    }

    void disturb(FakeMachine& machine) {
        const auto for_up_to = [this](std::uint64_t limit_s) {
            return cluster_.now + milliseconds(random_.below(1000 * limit_s));
        };
        std::map<bool FakeMachine::* const*, Instant>& ends = ends_[&machine];
        for (const Trouble& trouble : kTroubles) {
            Instant& end = ends[&trouble.flag];
            end = random_.chance(trouble.chance) ? for_up_to(trouble.limit_s) : end;
            machine.*trouble.flag = cluster_.now < end;
        }
        Instant& agent_thaws = ends[nullptr];
        agent_thaws = random_.chance(0.0004) ? for_up_to(9) : agent_thaws;
        machine.agent->is_frozen = cluster_.now < agent_thaws;
        if (random_.chance(0.0004)) {
            machine.agent->restart(machine.now());
        }
        if (random_.chance(machine.has_bad_connection ? 0.005 : 0.0005)) {
            machine.command_ends(1 << 8);
        }
        if (random_.chance(0.0003)) {
            machine.receives({SIGTERM, false});
            stopped_until_[&machine] = random_.chance(0.5) ? for_up_to(90) : cluster_.now;
        }
        if (random_.chance(0.0003) && machine.can_be_killed) {
            machine.start_again();
        }
        disturb_disk(machine);
        if (random_.chance(0.0003)) {
            machine.stops_when_asked = !machine.stops_when_asked;
        }
        if (random_.chance(0.0002)) {
            machine.saying_takes = milliseconds(random_.below(6000));
        }
        if (random_.chance(0.0002)) {
            cluster_.store.write("move", "asked " + machine.name + " slot/000");
        }
    }

    // Only --fence makes sure that a process isn't left beside another one. While its disk is dead,
    // the supervisor works: it must say so.
    void disturb_disk(FakeMachine& machine) {
        Instant& answers_at = disks_[&machine];
        if (has_fence_ && random_.chance(0.0005)) {
            answers_at = cluster_.now + milliseconds(random_.below(60'000));
        }
        machine.can_be_killed = cluster_.now >= answers_at;
        if (!machine.can_be_killed) {
            machine.is_frozen = machine.is_paused = machine.agent->is_frozen = false;
            machine.saying_takes = Duration::zero();
        }
    }

    void calm() {
        for (FakeMachine* const machine : machines_) {
            for (const Trouble& trouble : kTroubles) {
                machine->*trouble.flag = false;
            }
            machine->agent->is_frozen = false;
            machine->stops_when_asked = machine->can_be_killed = true;
            machine->saying_takes = Duration::zero();
        }
        stopped_until_.clear();
    }

    Random random_;
    FailoverCluster cluster_;
    std::vector<FakeMachine*> machines_;
    std::map<FakeMachine*, std::map<bool FakeMachine::* const*, Instant>> ends_;
    std::map<FakeMachine*, Instant> disks_;
    std::map<FakeMachine*, Instant>
        stopped_until_;  // Nobody starts the service; its agent goes on.
    bool has_fence_ = false;
};

void expect_neither_too_many_nor_too_few(const StoreProperties& properties, std::uint64_t few) {
    const std::uint64_t clusters = tests::number_from("MEMBERD_TURMOILS", tests::rounds(few));
    int starts = 0;
    Duration served = Duration::zero();
    for (std::uint64_t seed = 1; seed <= clusters && !testing::Test::HasFailure(); ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        Storm storm(seed, properties);
        storm.run();
        starts += storm.starts;
        served += storm.served;
    }
    EXPECT_GT(starts, 3 * clusters) << "hardly anything happened";
    std::cout << clusters << " clusters, " << starts << " starts, "
              << memberd::seconds(served) / static_cast<double>(clusters) << " s served in each\n";
}

// Takes 4 s.
TEST(FailoverStorm, EndsWithAsManyAsMayServe) {
    expect_neither_too_many_nor_too_few(kEtcdProperties, 8);
}

// Takes 1 s.
TEST(FailoverStorm, EndsWithOneThatServesWithABucket) {
    expect_neither_too_many_nor_too_few(kS3Properties, 4);
}

}  // namespace
}  // namespace memberd::failover
