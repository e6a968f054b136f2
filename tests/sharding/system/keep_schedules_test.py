"""keep() with two copies loses no acknowledged write in seeded random schedules of real processes. Needs root and nft.

    keep_schedules_test.py PROGRAMS [--seeds 200] [--first 1] [--jobs 12] [--stretch 1] [--logs FOLDER]
    keep_schedules_test.py PROGRAMS --released   0.13.0 must lose a write, which shows that the test can fail
    keep_schedules_test.py PROGRAMS --rolling    a rolling update from the last release, and back, loses nothing

A schedule has 2 to 5 machines, with programs in C++ and Python. Each of its rounds is a series of faults, a heal, and a
check: all keys must be served again, and a write may be missing only if every process that had stored it has ended.
A round ends at most one program, or several at once at its start. Otherwise a handoff could have moved a write to
exactly the processes that end later, which no client can see. A seed fixes the faults, but not their timing.
"""

import argparse
import collections
import pathlib
import random
import shutil
import signal
import tempfile
import threading
import time
import traceback

from tests.compat.system.release_build import RELEASE, build_release
from tests.sharding.system.list_cluster import Cluster, Loss, Network, Outage, Version
from tests.support import LIBRARY
from tests.support.commands import expect
from tests.support.machines import enter_own_world
from tests.support.safety import expect_safe

ROUNDS = 2
LOSING_RELEASE = "0.13.0"
VERDICTS = {"partitions that drop": "drop", "partitions that reject": "reject with tcp reset"}
# A long run without one of these has shown too little.
EXPECTED = (*VERDICTS, "starts apart", "joins", "kills", "stops", "agent kills", "freezes", "writes in a partition")


class Schedule:
    def __init__(self, cluster, chance, stretch):
        self.cluster, self.chance, self.stretch, self.may_end = cluster, chance, stretch, True

    def run(self):
        cluster, machines = self.cluster, self.cluster.machines
        first = self.chance.sample(machines, self.chance.choice([len(machines), self.chance.randint(1, len(machines))]))
        late = [one for one in machines if one not in first]
        # The first machines know that the others are down, because their addresses refuse connections.
        self.start(first)
        cluster.settle()
        if late and self.chance.random() < 0.6:
            self.partition(late)
            self.note("starts apart", late)
            self.start(late)
            self.pause(3, 7)
        for _ in range(ROUNDS):
            self.run_round()

    def run_round(self):
        cluster = self.cluster
        self.may_end = True
        if not cluster.is_partitioned and len(cluster.running()) > 2 and self.chance.random() < 0.1:
            self.kill_two()
        if not cluster.is_partitioned and self.chance.random() < 0.8:
            self.partition()
            self.pause(0.2, 7)
        faults = [self.kill, self.stop, self.crash, self.kill_agent, self.stop_agent, self.freeze, self.join, self.join]
        for _ in range(self.chance.randint(1, 3)):
            self.chance.choice([*faults, self.partition, self.heal])()
            self.pause(0.1, 3)
        self.heal()
        self.start([one for one in cluster.machines if not one.program and self.chance.random() < 0.7])
        self.start([] if cluster.running() else cluster.machines[:1])
        for machine in cluster.machines:
            if machine.id and not machine.agent:
                cluster.start_agent(machine)
        cluster.settle()

    def note(self, event, *details):
        self.cluster.note(event, *details)
        self.cluster.counts["faults in a partition"] += self.cluster.is_partitioned and event not in VERDICTS

    def pause(self, shortest, longest):
        time.sleep(self.chance.uniform(shortest, longest) * self.stretch)

    def start(self, machines):
        for machine in machines:
            if not machine.agent:
                self.cluster.start_agent(machine)
        for machine in machines:
            self.cluster.start_program(machine, in_cpp=self.chance.random() < 0.5)

    def partition(self, side=None):
        machines, kind = self.cluster.machines, self.chance.choice(list(VERDICTS))
        side = side or self.chance.sample(machines, self.chance.randint(1, len(machines) // 2))
        self.note(kind, side)
        self.cluster.partition(side, VERDICTS[kind])

    def heal(self):
        if self.cluster.is_partitioned:
            self.cluster.partition([], "")
            self.note("heals")

    def join(self):
        if idle := [one for one in self.cluster.machines if not one.program]:
            self.note("joins", machine := self.chance.choice(idle))
            self.start([machine])

    def victim(self, event):
        """The one machine whose instance may end in this round, or None."""
        if not (self.may_end and (machines := [one for one in self.cluster.running() if one.agent])):
            return None
        self.may_end = False
        self.note(event, machine := self.chance.choice(machines))
        return machine

    def perhaps_restart(self, machine):
        if self.chance.random() < 0.6:
            self.pause(0, 2)
            self.note("restarts", machine)
            self.start([machine])

    def kill(self):
        if machine := self.victim("kills"):
            self.cluster.end_program(machine, signal.SIGKILL)
            self.perhaps_restart(machine)

    def kill_two(self):
        self.may_end = False
        self.note("kills of two at once", machines := self.chance.sample(self.cluster.running(), 2))
        for machine in machines:
            self.cluster.end_program(machine, signal.SIGKILL)

    def stop(self):
        if machine := self.victim("stops"):
            self.cluster.end_program(machine, signal.SIGTERM)
            self.perhaps_restart(machine)

    def crash(self):
        if machine := self.victim("machine crashes"):
            self.cluster.end_agent(machine, signal.SIGKILL)
            self.cluster.end_program(machine, signal.SIGKILL)
            machine.boot()
            self.perhaps_restart(machine)

    def stop_agent(self):
        """The peers take the instance of a member that has left for ended, although its program runs on."""
        if machine := self.victim("agent stops"):
            self.restart_agent(machine, signal.SIGTERM)

    def kill_agent(self):
        if machines := [one for one in self.cluster.machines if one.agent]:
            self.note("agent kills", machine := self.chance.choice(machines))
            self.restart_agent(machine, signal.SIGKILL)

    def freeze(self):
        """A program, an agent, or both, often for longer than their peers wait."""
        if machines := [one for one in self.cluster.running() if one.agent]:
            machine = self.chance.choice(machines)
            parts = self.chance.choice([["program"], ["agent"], ["program", "agent"]])
            self.note("freezes", machine, *parts)
            for part in parts:
                getattr(machine, part).send_signal(signal.SIGSTOP)
            self.pause(1, 10)
            for part in parts:
                getattr(machine, part).send_signal(signal.SIGCONT)

    def restart_agent(self, machine, how):
        self.cluster.end_agent(machine, how)
        self.pause(0, 3)
        self.cluster.start_agent(machine)


def roll(cluster, chance, versions):
    """As UPGRADING.md has it: first all agents, and then the programs, one at a time.

    A package restarts an agent by SIGUSR1. By SIGTERM, the member leaves, so its keys move too.
    """
    Schedule(cluster, chance, 1).start(cluster.machines)
    cluster.settle()
    for version in versions:
        for machine in chance.sample(cluster.machines, len(cluster.machines)):
            machine.version = version
            how = chance.choice([signal.SIGUSR1, signal.SIGTERM])
            cluster.note("agent updates", machine, how.name)
            cluster.end_agent(machine, how)
            cluster.start_agent(machine)
            cluster.settle()
        for machine in chance.sample(cluster.machines, len(cluster.machines)):
            cluster.note("program updates", machine)
            cluster.end_program(machine, signal.SIGTERM)
            cluster.start_program(machine, in_cpp=chance.random() < 0.5)
            cluster.settle()
    if count := cluster.counts["writes lost with all their holders"]:
        raise Loss(f"{count} writes are lost in an orderly stop")


def run_seeds(options, folder, today, released):
    """Returns the sum of all counts, and the failures by seed."""
    seeds, counts, failures = iter(range(options.first, options.first + options.seeds)), collections.Counter(), {}

    def run_seed(network, seed):
        chance, size, began_at = random.Random(seed), 2 + seed % 4, time.monotonic()
        with Cluster(network, size, folder / str(seed), released or today) as cluster:
            try:
                if options.rolling:
                    roll(cluster, chance, [today, released])
                else:
                    Schedule(cluster, chance, options.stretch).run()
            except (Loss, Outage) as error:
                failures[seed] = error
        counts.update(cluster.counts + collections.Counter([f"schedules on {size} machines"]))
        report = f"seed {seed}, {size} machines, {time.monotonic() - began_at:.0f} s: {failures.get(seed, 'ok')}\n"
        if seed in failures:
            report += (cluster.folder / "schedule.log").read_text()
            if options.logs:
                ignored = shutil.ignore_patterns("run")
                shutil.copytree(cluster.folder, options.logs / str(seed), ignore=ignored, dirs_exist_ok=True)
        print(report, end="", flush=True)

    def work(number):
        time.sleep(number / 2)  # Programs that all start at once would starve the first agents.
        network = Network(number)
        for seed in seeds:
            try:
                run_seed(network, seed)
            except Exception as error:
                traceback.print_exc()
                failures[seed] = error

    workers = [threading.Thread(target=work, args=[number]) for number in range(min(options.jobs, options.seeds))]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    return counts, failures


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--seeds", type=int, default=200)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=12, help="schedules side by side")
    parser.add_argument("--stretch", type=float, default=1, help="multiplies each pause between faults")
    parser.add_argument("--logs", type=pathlib.Path, help="gets the logs of each failed schedule")
    modes = parser.add_mutually_exclusive_group()
    modes.add_argument("--released", action="store_true")
    modes.add_argument("--rolling", action="store_true")
    options = parser.parse_args()
    released = None
    if options.released or options.rolling:
        root = build_release(LOSING_RELEASE if options.released else RELEASE).parents[1]
        released = Version(
            root / "build/release/bin", root / "membership/python", has_cpp_store=False, misses_signals=options.released
        )
    enter_own_world()
    with tempfile.TemporaryDirectory(prefix="memberd-lists-", dir="/dev/shm") as name:
        folder = pathlib.Path(name)
        today = Version(options.programs, LIBRARY).compiled_in(folder / "today")
        counts, failures = run_seeds(options, folder, today, released and released.compiled_in(folder / "released"))
    for event, count in sorted(counts.items()):
        print(f"{count:8} {event}")
    losses = sorted(seed for seed, error in failures.items() if isinstance(error, Loss))
    if options.released:
        return expect(losses, f"{LOSING_RELEASE} loses a write in one of these schedules")
    expect_safe(not losses, f"no acknowledged write is lost, unlike with the seeds {losses}")
    expect(not failures, f"all keys are served again, unlike with the seeds {sorted(failures)}")
    ran = sum(count for event, count in counts.items() if event.startswith("schedules on"))
    expect(ran == options.seeds and counts["writes"], "each schedule has run, and clients have written")
    if options.seeds >= 20 and not options.rolling:
        expect(all(counts[event] for event in EXPECTED), f"the schedules have each of {EXPECTED}")


if __name__ == "__main__":
    main()
