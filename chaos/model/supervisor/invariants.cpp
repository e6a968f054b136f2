// What is true of the data, and the invariants of membership/addons/failover/README.md.
#include <algorithm>

#include "chaos/model/supervisor/world.hpp"

namespace memberd::failover::model {
namespace {

using std::chrono::seconds;

constexpr Duration kDemotedWithin = seconds(5);
constexpr int kDemotionsMax = 4;
constexpr Duration kSettlesWithin = seconds(90);

struct Bounds {
    Duration stale_after;     // of a holder's healthy service that a machine has missed
    Duration entitled_after;  // of such service that it has followed
    Duration serves_within;   // after the last fault
};

Bounds bounds_of(const Scenario& scenario) {
    return scenario.store.allows_frequent_writes() ? Bounds{seconds(12), seconds(3), seconds(15)}
                                                   : Bounds{seconds(25), seconds(10), seconds(25)};
}

}  // namespace

const Machine* World::primary() const {
    const auto* const found = std::ranges::find_if(machines, [this](const auto& one) {
        return one.run && one.run->is_promoted && has_address(one) && !has(one, Trouble::Hangs);
    });
    return found == machines.end() ? nullptr : found;
}

bool World::replicates(const Machine& machine) const {
    return primary() != nullptr && machine.run && machine.run->is_demoted &&
           !machine.run->is_astray && !has(machine, Trouble::Lags) && !has(machine, Trouble::Hangs);
}

Instant World::untroubled_at(const Machine& machine) const {
    return *std::ranges::max_element(machine.troubled_until);
}

bool World::is_untroubled_replica(const Machine& machine) const {
    return machine.run && machine.run->is_demoted && machine.run->restarts_at == kNever &&
           !machine.run->is_astray && now >= untroubled_at(machine);
}

bool World::may_take(const Machine& machine) const {
    return Standbys({StandbyRules::Takeover::InSync}, machine.name, "", scenario->store)
        .may_take(store.entries, lease_key(0));
}

// A replica is always a moment behind, unless it has confirmed the writes of a paused primary.
void World::replicate(Duration time) {
    const Machine* const source = primary();
    const bool is_recorded = source != nullptr && source->supervisor->is_active() &&
                             source->seen_sick_since == kNever && !has(*source, Trouble::NoStore) &&
                             !has(*source, Trouble::NoWitnesses) && !has(*source, Trouble::Frozen);
    const Bounds bounds = bounds_of(*scenario);
    for (Machine& machine : machines) {
        Data& data = machine.data;
        const bool follows = replicates(machine);
        if (source != nullptr && !source->run->is_paused) {
            data.has_last_write = &machine == source;
        }
        data.has_original = follows ? source->data.has_original : data.has_original;
        data.missed =
            is_recorded && !follows && &machine != source ? data.missed + time : Duration();
        data.is_stale = !follows && (data.is_stale || data.missed > bounds.stale_after);
        const bool is_in_touch = is_untroubled_replica(machine) &&
                                 (source == nullptr || !has(*source, Trouble::NoWitnesses));
        data.followed = is_recorded && follows && is_in_touch ? data.followed + time : Duration();
        data.is_entitled =
            ((data.is_entitled && !is_recorded) || data.followed >= bounds.entitled_after) &&
            is_in_touch && !was_drained_ && !(source && source->run->is_paused);
    }
}

void World::expect(bool is_true, const char* invariant, const Machine* machine) {
    if (!is_true && violation.empty()) {
        violation = invariant + (machine == nullptr ? "" : " (" + machine->name + ")");
    }
}

void World::check_promotion(const Machine& machine) {
    expect(machine.run && (machine.run->answers || !scenario->is_unit),
           "2: a program is promoted before it has started", &machine);
    expect(!machine.run || machine.run->is_demoted || machine.failed_demotions >= kDemotionsMax,
           "2: a run is promoted that was never demoted", &machine);
    expect(!machine.run || machine.run->is_demoted || !scenario->has_driver,
           "2: a run is promoted that its driver has not demoted", &machine);
    expect(machine.data.has_original, "3: an empty machine is promoted", &machine);
    expect(!machine.data.is_stale, "3: a stale machine is promoted", &machine);
    expect(!was_drained_ || machine.data.has_last_write, "5: planned work loses a write", &machine);
}

// The last two checks ask the product's rule, so that they need no further fault to show. With a
// driver, a fit standby may rightly be left out after a drain.
void World::check_machine(const Machine& machine) {
    expect(now < machine.yields_by, "4: a failing holder stays after a planned move", &machine);
    if (machine.run && !has(machine, Trouble::Frozen)) {
        const Run& run = *machine.run;
        expect(!has_address(machine) || machine.address_run == run.number ||
                   (scenario->has_driver && !run.answers),
               "2: the address outlives the run that was promoted", &machine);
        const bool is_excused = machine.failed_demotions >= kDemotionsMax && !scenario->has_driver;
        expect(run.is_demoted || run.is_promoted || is_excused ||
                   now < std::max(run.answers_at, untroubled_at(machine)) + kDemotedWithin,
               "2: a new run is not demoted", &machine);
    }
    if (machine.data.is_stale && !replicates(machine)) {
        // With a bucket, a second write lies between a forced acquisition and its promotion.
        const bool holds_by_force =
            machine.is_forced &&
            parse_record(value_in(store.entries, lease_key(0))).member == machine.name;
        expect(holds_by_force || !may_take(machine), "3: a stale machine may take over", &machine);
    } else if (machine.data.is_entitled && is_untroubled_replica(machine) &&
               !scenario->has_driver && !scenario->lacks_check) {
        expect(may_take(machine), "4: a fit standby may not take over", &machine);
    }
}

// Called when all supervisors that can have handled their events.
void World::check() {
    int roles = 0;
    for (const Machine& machine : machines) {
        // With a driver, a former primary is fenced by its address alone.
        const bool has_role = machine.run && machine.run->is_promoted && !scenario->has_driver;
        roles += has_address(machine) || has_role ? 1 : 0;
        check_machine(machine);
    }
    expect(roles <= 1, "1: two machines have the role or the address");
    expect(std::ranges::count(machines, true, &Machine::has_disk) <= 1,
           scenario->shares_disk ? "7: two machines have the disk mounted"
                                 : "8: a successor starts before an ExecStop= has ended");
    if (primary() != nullptr) {
        expect(now < calm_at + kSettlesWithin, "4: a standby doesn't return to the in-sync set");
    } else if (now >= calm_at + bounds_of(*scenario).serves_within) {
        for (const Machine& machine : machines) {
            const RecordState state = parse_record(value_in(store.entries, lease_key(0))).state;
            const bool is_held = state == RecordState::Held || state == RecordState::Stuck;
            const bool lacks_fence = is_held && scenario->shares_disk && !scenario->has_fence;
            const bool could_serve =
                (machine.data.is_entitled && !scenario->lacks_check && !lacks_fence) ||
                (!is_held && may_take(machine));
            expect(!machine.supervisor || !could_serve, "4: a fit machine doesn't serve", &machine);
            expect(!machine.supervisor || !machine.supervisor->waits_for().empty(),
                   "4: no machine serves, and the status doesn't say why", &machine);
        }
    }
}

bool World::is_settled() const {
    const Machine* const holder = primary();
    return holder != nullptr && now >= calm_at && holder->supervisor->is_active() &&
           std::ranges::all_of(machines, [&](const Machine& machine) {
               // Only a failing standby check makes the supervisor try more demotions.
               const bool has_given_up =
                   scenario->lacks_check && machine.failed_demotions >= kDemotionsMax;
               return machine.hooks.empty() && (&machine == holder || machine.data.is_entitled ||
                                                has_given_up || machine.starts_at == kNever);
           });
}

bool World::is_at_rest() const {
    return (is_settled() && age() > 0) ||
           (primary() == nullptr &&
            now > calm_at + bounds_of(*scenario).serves_within + seconds(1));
}

}  // namespace memberd::failover::model
