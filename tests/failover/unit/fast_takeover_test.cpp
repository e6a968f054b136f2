// With `--takeover 2s`: how soon another machine takes over, and what doesn't stop a healthy one.
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"
#include "tests/support/rounds.hpp"
#include "tests/support/unit/failover_cluster.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Three machines with `--takeover 2s`.
class FastTakeover : public testing::Test {
  protected:
    FastTakeover() {
        SupervisorOptions options;
        options.lease.is_fast = true;
        for (const char* const name : {"ash", "elm", "oak"}) {
            machines.push_back(&cluster.add(name, options));
        }
        cluster.pass(seconds(20));
    }

    [[nodiscard]] FakeMachine* active() const {
        const auto found = std::ranges::find_if(
            machines, [](auto* machine) { return machine->serves() && !machine->is_paused; });
        return found == machines.end() ? nullptr : *found;
    }

    // How long nobody serves, from now on.
    Duration gap(const FakeMachine& lost) {
        const Instant begin = cluster.now;
        while (cluster.now < begin + seconds(20)) {
            cluster.pass(milliseconds(10));
            if (const FakeMachine* const next = active(); next != nullptr && next != &lost) {
                break;
            }
        }
        return cluster.now - begin;
    }

    FailoverCluster cluster{kEtcdProperties};
    std::vector<FakeMachine*> machines;
};

TEST_F(FastTakeover, AnotherMachineServesAfterTwoSeconds) {
    FakeMachine* const lost = active();
    ASSERT_NE(lost, nullptr);
    lost->is_paused = true;
    const Duration first = gap(*lost);
    EXPECT_LT(first, milliseconds(2200));
    EXPECT_GT(first, kFastKillAfter);

    // With two machines, the usual rules count.
    FakeMachine* const next = active();
    ASSERT_NE(next, nullptr);
    cluster.pass(seconds(10));
    next->is_paused = true;
    EXPECT_GT(gap(*next), seconds(5));
}

TEST_F(FastTakeover, GoesOnWhileTheStoreIsAway) {
    const FakeMachine* const first = active();
    ASSERT_NE(first, nullptr);
    for (FakeMachine* const machine : machines) {
        machine->choose_fate = [](const Transaction&) -> FakeMachine::Fate {
            return {std::nullopt, false, milliseconds(700)};
        };
    }
    for (int i = 0; i < 6000; ++i) {
        cluster.pass(milliseconds(10));
        ASSERT_TRUE(first->serves()) << i;
    }
}

// It has forgotten its extension, and candidates ask for a grant all the time.
TEST_F(FastTakeover, AWitnessThatStartsAgainLetsNobodyTakeTheLease) {
    FakeMachine* const first = active();
    ASSERT_NE(first, nullptr);
    std::vector<FakeMachine*> others = machines;
    std::erase(others, first);
    first->is_cut_off = true;
    cluster.pass(seconds(2));
    others[0]->agent->restart(others[0]->now());
    cluster.pass(seconds(10));
    others[1]->agent->is_frozen = true;
    cluster.pass(seconds(3));
    others[1]->agent->is_frozen = false;
    cluster.pass(seconds(3));
    EXPECT_TRUE(first->serves());
}

// Otherwise the command would run for too long if memberctl froze.
TEST_F(FastTakeover, TheGuardKnowsOfItBeforeTheOthers) {
    int fast_steps = 0;
    for (int i = 0; i < 6; ++i) {
        FakeMachine* const lost = active();
        ASSERT_NE(lost, nullptr);
        lost->is_paused = true;
        cluster.pass(seconds(4));
        lost->boot_again();
        for (int step = 0; step < 500; ++step) {
            cluster.pass(milliseconds(10));
            const LeaseRecord value = parse_record(cluster.store.entries["slot/000"].value);
            if (value.is_fast) {
                ++fast_steps;
                ASSERT_LE(cluster.find(value.member)->deadline(), cluster.now + kFastKillAfter)
                    << step;
            }
        }
    }
    EXPECT_GT(fast_steps, 1000);
}

TEST_F(FastTakeover, NeedsTheClocksOfAllThreeAgents) {
    machines[2]->agent->omits_clock = true;
    active()->is_paused = true;  // The next one asks anew.
    cluster.pass(seconds(10));
    machines[0]->is_paused = machines[1]->is_paused = false;
    cluster.pass(seconds(10));
    EXPECT_FALSE(parse_record(cluster.store.entries["slot/000"].value).is_fast);
}

TEST_F(FastTakeover, WhoHadToStopWithoutTheStoreGivesWay) {
    FakeMachine* const first = active();
    ASSERT_NE(first, nullptr);
    first->is_cut_off = first->is_alone = true;
    cluster.pass(milliseconds(1800));
    first->is_alone = false;
    EXPECT_FALSE(first->serves());
    EXPECT_LT(gap(*first), seconds(4));
}

// Agents of all machines start again, one after the other, as in an upgrade.
TEST_F(FastTakeover, IsSoonPossibleAgainWhenAgentsHaveStarted) {
    for (int i = 0; i < 3; ++i) {
        for (FakeMachine* const machine : machines) {
            machine->agent->restart(machine->now());
            cluster.pass(seconds(1));
        }
        FakeMachine* const lost = active();
        ASSERT_NE(lost, nullptr);
        cluster.pass(seconds(2));
        lost->is_paused = true;
        EXPECT_LT(gap(*lost), milliseconds(2500));
        lost->boot_again();
        cluster.pass(seconds(5));
    }
}

// Each machine is paused for 1 s in each minute, agents are busy for up to 0.3 s, and some writes
// take up to 0.5 s. The store is away for up to 2 s each 5 min, and now and then because a standby
// was switched off with its leader.
class Everyday {
  public:
    Everyday(FailoverCluster& cluster, const std::vector<FakeMachine*>& machines)
        : cluster_(cluster),
          machines_(machines) {
        for (FakeMachine* const machine : machines_) {
            machine->choose_fate = [this](const Transaction& transaction) {
                return fate_of(transaction);
            };
        }
    }

    void pass(const FakeMachine* active) {
        if (chance_each(minutes(5))) {
            store_away_until_ = for_up_to(2000);
        }
        for (FakeMachine* const machine : machines_) {
            Trouble& trouble = troubles_[machine];
            if (chance_each(seconds(60)) && cluster_.now >= trouble.paused + seconds(2)) {
                trouble.paused = cluster_.now + seconds(1);
            }
            if (chance_each(seconds(10))) {
                trouble.busy = std::max(trouble.busy, for_up_to(300));
            }
            if (machine != active && chance_each(minutes(30)) && off_ == nullptr) {
                off_ = machine;
                off_until_ = cluster_.now + seconds(30);
                store_away_until_ = for_up_to(2000);
            }
            machine->is_paused = cluster_.now < trouble.paused || machine == off_;
            machine->agent->is_frozen = cluster_.now < trouble.busy;
        }
        if (off_ != nullptr && cluster_.now >= off_until_) {
            std::exchange(off_, nullptr)->boot_again();
        }
        cluster_.pass(kStep);
    }

  private:
    using minutes = std::chrono::minutes;

    static constexpr Duration kStep = milliseconds(10);

    struct Trouble {
        Instant paused;  // until then
        Instant busy;    // its agent
    };

    bool chance_each(Duration time) {
        return random_.chance(memberd::seconds(kStep) / memberd::seconds(time));
    }

    Instant for_up_to(std::uint64_t limit_ms) {
        return cluster_.now + milliseconds(random_.below(limit_ms));
    }

    FakeMachine::Fate fate_of(const Transaction& transaction) {
        if (cluster_.now < store_away_until_) {
            return {std::nullopt, false, milliseconds(700)};
        }
        const bool is_slow = !transaction.writes.empty() && random_.chance(0.05);
        const Duration takes =
            milliseconds(is_slow ? 50 + random_.below(451) : 2 + random_.below(10));
        return {takes / 2, true, takes};
    }

    FailoverCluster& cluster_;
    std::vector<FakeMachine*> machines_;
    Random random_{7};
    std::map<FakeMachine*, Trouble> troubles_;
    Instant store_away_until_;
    FakeMachine* off_ = nullptr;
    Instant off_until_;
};

// MEMBERD_HOURS=4 takes longer. Then one false stop is allowed.
TEST_F(FastTakeover, ShortPausesAndBusyAgentsStopNothing) {
    const std::chrono::hours hours(static_cast<int>(tests::number_from("MEMBERD_HOURS", 0)));
    Everyday everyday(cluster, machines);
    const FakeMachine* first = active();
    int stops = 0;
    const Instant begin = cluster.now;
    while (cluster.now < begin + std::max<Duration>(std::chrono::minutes(5), hours)) {
        everyday.pass(first);
        if (first != nullptr && !first->serves()) {
            std::cout << "it stopped after " << memberd::seconds(cluster.now - begin) << " s\n";
            ++stops;
            first = nullptr;
        }
        first = first == nullptr ? active() : first;
    }
    EXPECT_LE(stops, hours / std::chrono::hours(4));
}

}  // namespace
}  // namespace memberd::failover
