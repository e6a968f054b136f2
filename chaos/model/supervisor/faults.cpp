#include "chaos/model/supervisor/faults.hpp"

#include <algorithm>
#include <csignal>
#include <initializer_list>

namespace memberd::failover::model {
namespace {

using std::chrono::seconds;

bool has_supervisor(const World& world, const Machine& machine) {
    return machine.supervisor && !world.has(machine, Trouble::Frozen);
}

bool has_run(const World& /*world*/, const Machine& machine) {
    return machine.run.has_value();
}

bool is_replica(const World& /*world*/, const Machine& machine) {
    return machine.run && machine.run->is_demoted;
}

bool is_primary(const World& /*world*/, const Machine& machine) {
    return machine.run && machine.run->is_promoted;
}

bool is_running_unit(const World& world, const Machine& machine) {
    return world.scenario->is_unit && machine.run && machine.run->answers &&
           machine.run->restarts_at == kNever;
}

bool may_be_lost(const World& world, const Machine& machine) {
    return machine.supervisor && std::ranges::none_of(world.machines, [](const auto& one) {
               return one.starts_at == kNever;
           });
}

bool is_beside_holder(const World& world, const Machine& machine) {
    const LeaseRecord record = parse_record(value_in(world.store.entries, lease_key(0)));
    return record.state == RecordState::Held && record.member != machine.name && machine.supervisor;
}

bool is_starting(const World& world, const Machine& machine) {
    return machine.run && machine.run->answers_at == world.now + kStartTakes;
}

bool runs_hook(const World& /*world*/, const Machine& machine) {
    return !machine.hooks.empty() && !machine.hooks.back().is_faulty;
}

// Longer than a machine needs to become stale.
Duration trouble_time(const World& world) {
    return seconds(world.scenario->store.allows_frequent_writes() ? 14 : 27);
}

void suffer(World& world, Machine& machine, std::initializer_list<Trouble> troubles) {
    for (const Trouble trouble : troubles) {
        const Duration lasts = trouble_time(world);
        world.trouble(machine, trouble, trouble == Trouble::LateChecks ? kCheckDelay : lasts);
    }
}

void terminate(World& world, Machine& machine) {
    machine.is_ending = true;
    machine.supervisor->on_signal(world.now, {SIGTERM});
    machine.wake_at = world.now;
}

void ask_for_move(World& world, const Machine& machine) {
    const MoveRequest request{MoveState::Asked, machine.name, lease_key(0), machine.is_forced};
    world.operate({{}, {{keys::kMove, to_text(request)}}, {}, ""});
}

void delay_start(World& world, Machine& machine, Duration takes, bool fails) {
    machine.run->answers_at = world.now + takes;
    machine.run->fails_to_start = fails;
    world.trouble(machine, Trouble::Slow, takes);
}

// A hook that hangs is killed after kHookTimeout.
void delay_hook(World& world, Machine& machine, Duration takes, bool fails) {
    Hook& hook = machine.hooks.back();
    hook = {hook.program, world.now + takes, hook.variable, hook.run, fails, true};
    world.trouble(machine, Trouble::Slow, std::min(takes, kHookTimeout));
}

constexpr std::array kGeneral{
    Fault{"'s program crashes", has_run,
          [](World& world, Machine& machine) { world.end_run(machine); }},
    Fault{"'s unit is restarted", is_running_unit,
          [](World& world, Machine& machine) {
              machine.run->restarts_at = world.now + kStartTakes;
              machine.reports.push_back({WatchdogReport::Kind::Stopping});
          }},
    Fault{"'s supervisor is killed", has_supervisor,
          [](World& world, Machine& machine) { world.end_supervisor(machine, seconds(2)); }},
    Fault{"'s supervisor is restarted", has_supervisor, terminate},
    Fault{"'s supervisor is restarted, just as all replicas begin to lag",
          [](const World& world, const Machine& machine) {
              return has_supervisor(world, machine) && is_primary(world, machine);
          },
          [](World& world, Machine& machine) {
              for (Machine& other : world.machines) {
                  world.trouble(other, Trouble::Lags, seconds(&other == &machine ? 0 : 2));
              }
              terminate(world, machine);
          }},
    Fault{"'s supervisor freezes", has_supervisor,
          [](World& world, Machine& machine) {
              world.trouble(machine, Trouble::Frozen, seconds(8));
          }},
    Fault{" reboots after a power cut", has_supervisor,
          [](World& world, Machine& machine) { world.cut_power(machine, seconds(8)); }},
    Fault{" is lost for good", may_be_lost,
          [](World& world, Machine& machine) {
              world.cut_power(machine, seconds(8));
              machine.starts_at = kNever;
          }},
    Fault{" lags, and its check is late", is_replica,
          [](World& world, Machine& machine) {
              suffer(world, machine, {Trouble::Lags, Trouble::LateChecks});
          }},
    Fault{" lags, and can't write its report", is_replica,
          [](World& world, Machine& machine) {
              suffer(world, machine, {Trouble::Lags, Trouble::NoReports});
          }},
    Fault{"'s program hangs, and its check is late", is_primary,
          [](World& world, Machine& machine) {
              suffer(world, machine, {Trouble::Hangs, Trouble::LateChecks});
          }},
    Fault{" is cut off from the store", has_supervisor,
          [](World& world, Machine& machine) { suffer(world, machine, {Trouble::NoStore}); }},
    Fault{" is cut off from the other agents", has_supervisor,
          [](World& world, Machine& machine) { suffer(world, machine, {Trouble::NoWitnesses}); }},
    Fault{" is cut off from everything", has_supervisor,
          [](World& world, Machine& machine) {
              suffer(world, machine, {Trouble::NoStore, Trouble::NoWitnesses, Trouble::Lags});
          }},
    Fault{" is the target of `memberctl move`", is_beside_holder,
          [](World& world, Machine& machine) { ask_for_move(world, machine); }},
    Fault{" is the target of a move, and its program hangs after it has served",
          [](const World& world, const Machine& machine) {
              return world.is_settled() && is_beside_holder(world, machine);
          },
          [](World& world, Machine& machine) {
              machine.will_hang_for = trouble_time(world);
              ask_for_move(world, machine);
          }},
    Fault{" is the target of a move, and begins to lag", is_beside_holder,
          [](World& world, Machine& machine) {
              suffer(world, machine, {Trouble::Lags, Trouble::LateChecks});
              ask_for_move(world, machine);
          }},
    Fault{" lags, and is the target of `memberctl move --force`", is_beside_holder,
          [](World& world, Machine& machine) {
              suffer(world, machine, {Trouble::Lags});
              machine.is_forced = true;
              ask_for_move(world, machine);
          }},
    Fault{"'s watchdog is killed", has_supervisor,
          [](World& world, Machine& machine) {
              machine.reports.push_back({WatchdogReport::Kind::Dead});
              world.trouble(machine, Trouble::Slow, seconds(1));
          }},
    Fault{"'s program crashes while the watchdog stalls",
          [](const World& world, const Machine& machine) {
              return world.scenario->has_driver && is_running_unit(world, machine);
          },
          [](World& world, Machine& machine) {
              world.trouble(machine, Trouble::LateShell, seconds(8));
              world.end_run(machine);
          }},
    Fault{"'s watchdog stalls",
          [](const World& world, const Machine& machine) {
              return world.scenario->has_driver && has_supervisor(world, machine);
          },
          [](World& world, Machine& machine) {
              world.trouble(machine, Trouble::LateShell, seconds(8));
          }},
    Fault{"'s replica loses its link for good",
          [](const World& world, const Machine& machine) {
              return world.scenario->has_driver && is_replica(world, machine);
          },
          [](World& /*world*/, Machine& machine) { machine.run->is_astray = true; }},
    Fault{"'s service is switched off for 3 s", is_primary, [](World& world, Machine& /*machine*/) {
              world.operate({{}, {{keys::kOff, "by root"}}, {}, ""});
              world.switch_on_at = world.now + seconds(3);
              world.calm_at = std::max(world.calm_at, world.switch_on_at);
          }}};

constexpr std::array kStartAndHook{
    Fault{"'s start is slow", is_starting,
          [](World& world, Machine& machine) { delay_start(world, machine, seconds(12), false); }},
    Fault{
        "'s start fails", is_starting,
        [](World& world, Machine& machine) { delay_start(world, machine, kStartTakes / 2, true); }},
    Fault{"'s start hangs", is_starting,
          [](World& world, Machine& machine) { delay_start(world, machine, seconds(35), true); }},
    Fault{"'s hook is slow", runs_hook,
          [](World& world, Machine& machine) { delay_hook(world, machine, seconds(7), false); }},
    Fault{"'s hook fails", runs_hook,
          [](World& world, Machine& machine) { delay_hook(world, machine, kStartTakes, true); }},
    Fault{"'s hook hangs", runs_hook,
          [](World& world, Machine& machine) {
              delay_hook(world, machine, std::chrono::hours(1), true);
          }},
    Fault{"'s program crashes during the hook",
          [](const World& world, const Machine& machine) {
              return machine.run && runs_hook(world, machine);
          },
          [](World& world, Machine& machine) {
              delay_hook(world, machine, seconds(1), false);
              world.end_run(machine);
          }}};

}  // namespace

std::span<const Fault> general_faults() {
    return kGeneral;
}

std::span<const Fault> start_and_hook_faults() {
    return kStartAndHook;
}

}  // namespace memberd::failover::model
