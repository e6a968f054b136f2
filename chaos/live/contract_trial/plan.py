"""Turns a seed into a cluster and a schedule of overlapping faults."""

from __future__ import annotations

import heapq
import itertools
import random
from collections.abc import Iterator, Sequence
from typing import Any

from .history import HELD_SERVICE, LIBRARIES, PROBED_SERVICE, SERVICES, Step
from .values import Values

SIZES = (2, 2, 3, 3, 4), (5, 5, 6, 7, 9, 12, 17, 20)  # for even and for odd seeds
FAULTS = tuple(
    "kill restart restarts leave reboot power rack freeze flap partition loss link switch remove tag weight instance "
    "cordon".split()
)
IN_EVERY_PLAN = ("partition", "restart", "restarts", "instance")
# After the last repair, all members are well for longer than the rules' 30 s. Then all agents restart at once.
SETTLE_S, LAST_RESTART_S = 40, 15
# The first death outlasts rule 3's time. A pair's survivor isn't well, so rule 5 applies to it instead.
DEATH_S, DEATH_IN_PAIR_S = 35, 45
RETURN_IN_PAIR_S = 25  # without a further fault, which would hit the same member and hide how its return went

Fault = Iterator[float]  # adds steps to the plan, and yields the seconds until its next ones


class Plan:
    """`steps` begins with the boot, at the time 0. Each name in FAULTS is a method, which gets an idle machine."""

    def __init__(self, seed: int, seconds: float, faults: Sequence[str] = ()) -> None:
        self.dice = random.Random(seed)
        self.pause_dice = random.Random(f"pauses {seed}")
        phi_dice = random.Random(f"recurring {seed}")
        self.phi_threshold = phi_dice.choice([8, 8, 8, 8, 16, 32])
        self.backup_pause_s = 0 if faults else phi_dice.choice([0, 0, 0, 0, 4, 5])  # 0: no backup
        self.names = [f"a{number + 1:02d}" for number in range(self.dice.choice(SIZES[seed % 2]))]
        self.libraries = dict(zip(self.names, random.Random(seed).sample(LIBRARIES, len(LIBRARIES))))
        self.values = {name: Values(seed, name) for name in self.names}
        self.steps: list[Step] = []
        self.now = 0.0
        self.busy: set[str] = set()  # the machines and the parts of the network that a fault is using
        self.services: dict[str, set[str]] = {}  # of each machine that has power
        self.death_s = DEATH_IN_PAIR_S if len(self.names) == 2 else DEATH_S
        repaired_at = self.death_s + seconds
        self.end = repaired_at + SETTLE_S + LAST_RESTART_S

        self.add(self.names, "start")
        for service, count in zip(SERVICES, (len(self.names), len(self.names) // 2 + 1, 1)):
            self.serve(self.dice.sample(self.names, count), service)
        self.serve(list(self.libraries), PROBED_SERVICE)
        self.overlap(faults or [*self.dice.sample(FAULTS, self.dice.randint(4, 9)), *IN_EVERY_PLAN], repaired_at)
        self.now = repaired_at + SETTLE_S
        self.add(self.idle(), "announce_restart")
        self.add(self.idle(), "start")

    def overlap(self, kinds: Sequence[str], until: float) -> None:
        order, gap = itertools.count(), self.dice.choice([3, 6, 9])
        agenda: list[tuple[float, int, Fault]] = [(1, next(order), self.lasting_death())]
        begin = min(until, self.death_s + 1 + (RETURN_IN_PAIR_S if len(self.names) == 2 else 0))
        at = begin + 1.0
        while at < until:
            agenda.append((at, next(order), self.any_of(kinds)))
            at += self.dice.expovariate(1 / gap)
        if "partition" in kinds and self.dice.random() < 0.25:
            heapq.heappush(agenda, (begin, next(order), self.island()))
        if "instance" in kinds:
            heapq.heappush(agenda, (begin, next(order), self.pauses(until)))
        if self.backup_pause_s:
            heapq.heappush(agenda, (begin, next(order), self.backup()))
        while agenda:
            self.now, _, fault = heapq.heappop(agenda)
            pause = next(fault, None)
            if pause is not None:
                heapq.heappush(agenda, (min(self.now + pause, until), next(order), fault))

    def any_of(self, kinds: Sequence[str]) -> Fault:
        if self.idle():
            yield from getattr(self, self.dice.choice(kinds))(self.dice.choice(self.idle())) or ()

    def add(self, machines: Sequence[str], action: str, value: Any = None) -> None:
        self.steps += [Step(round(self.now, 2), machine, action, value) for machine in machines]

    def idle(self) -> list[str]:
        return [name for name in self.names if name not in self.busy]

    def some(self, most: int) -> list[str]:
        return self.dice.sample(self.idle(), self.dice.randint(1, min(most, len(self.idle()))))

    def occupy(self, things: Sequence[str], *durations: float) -> Fault:
        self.busy.update(things)
        yield self.dice.choice(durations)
        self.busy.difference_update(things)

    def serve(self, machines: Sequence[str], service: str) -> None:
        self.add(machines, "serve", service)
        for machine in machines:
            self.services.setdefault(machine, set()).add(service)

    def start(self, machines: Sequence[str], wiped_share: float = 0.25) -> Fault:
        self.add([machine for machine in machines if self.dice.random() < wiped_share], "wipe")
        self.add(machines, "start")
        yield from self.occupy(machines, 3)

    def lasting_death(self) -> Fault:
        """Comes before all other faults, which seldom leave an observer well for long enough."""
        fault = getattr(self, self.dice.choice(["kill", "power", "freeze"]))
        yield from fault(self.dice.choice(self.names), durations=[self.death_s])

    def kill(self, machine: str, durations: Sequence[float] = (0, 0, 1, 3, 10, 45)) -> Fault:
        self.add([machine], "kill")
        yield from self.occupy([machine], *durations)
        yield from self.start([machine])

    def restart(self, machine: str) -> Fault:
        self.add([machine], "announce_restart")
        yield from self.occupy([machine], 0, 0, 2, 10, 20, 70)  # The last one exceeds restart_grace.
        yield from self.start([machine], wiped_share=0)

    def restarts(self, _: str) -> Fault:
        machines = self.dice.choice([self.idle(), self.some(len(self.names))])
        self.add(machines, "announce_restart")
        # The first agent may find no peer for a while.
        yield from self.occupy(machines, 0, 0, 2, 10)
        self.add(machines[-1:], "start")
        yield from self.occupy(machines, 0, 0, 5)
        yield from self.start(machines[:-1], wiped_share=0)

    def leave(self, machine: str) -> Fault:
        self.add([machine], "leave")
        yield from self.occupy([machine], 0, 3, 15, 45)
        yield from self.start([machine])

    def reboot(self, machine: str) -> Fault:
        for service in sorted(self.services[machine]):
            self.add([machine], "stop_instance", service)
        self.add([machine], "leave")
        yield from self.power(machine)

    def power(self, *machines: str, durations: Sequence[float] = (2, 10, 40, 90)) -> Fault:
        self.add(machines, "power_off")
        holders = [machine for machine in machines if HELD_SERVICE in self.services.pop(machine)]
        yield from self.occupy(machines, *durations)
        self.add(machines, "power_on")
        self.serve(machines, SERVICES[0])
        self.serve([machine for machine in machines if machine in self.libraries], PROBED_SERVICE)
        self.serve([machine for machine in holders if self.dice.random() < 0.5], HELD_SERVICE)
        yield from self.start(machines)

    def rack(self, _: str) -> Fault:
        if len(self.names) - len(self.idle()) < 3 and len(self.idle()) > 1:
            yield from self.power(*self.some(len(self.idle()) - 1))

    def freeze(self, machine: str, durations: Sequence[float] = (1, 3, 5, 15, 45)) -> Fault:
        self.add([machine], "freeze")
        yield from self.occupy([machine], *durations)
        self.add([machine], "thaw")

    def flap(self, _: str) -> Fault:
        """A backup pauses some machines in turn, twice, so that flap damping asks each to give up its keys."""
        machines = self.some(4)
        for machine in 2 * machines:
            self.add([machine], "freeze")
            yield from self.occupy(machines, 7)
            self.add([machine], "thaw")
            yield from self.occupy(machines, 3)

    def backup(self) -> Fault:
        """Stalls one agent again and again, beyond the base silence, so that its observers give it more time."""
        for machine in self.idle()[-1:] * 4:
            yield from self.freeze(machine, [self.backup_pause_s])
            yield from self.occupy([machine], 8)

    def partition(self, _: str) -> Fault:
        if "partition" not in self.busy:
            sizes = self.dice.choices([1, 2, 2, 3, len(self.names) // 2], k=self.dice.choice([1, 1, 1, 2]))
            sizes = [min(size, len(self.names) - 1) for size in sizes]
            sides = {name: side for side, size in enumerate(sizes, 1) for name in self.dice.sample(self.names, size)}
            self.add([""], "partition", {"sides": sides, "by": self.dice.choice(["drop", "drop", "reject", "reset"])})
            yield from self.occupy(["partition"], 2, 4, 8, 20, 45, 90, 90)
            self.add([""], "heal")
            yield from self.occupy(["partition"], 2, 35, 35)

    def island(self) -> Fault:
        """A small side whose agents no other fault hits. Few random partitions last until rule 5's time is over."""
        machines = self.some(max(1, (len(self.names) - 1) // 2))
        self.add([""], "partition", {"sides": dict.fromkeys(machines, 1), "by": "drop"})
        yield from self.occupy(["partition", *machines], 90)
        self.add([""], "heal")

    def loss(self, _: str) -> Fault:
        if "loss" not in self.busy:
            for percent in (self.dice.choice([2, 5, 10]), 0):
                self.add([""], "set_loss", percent)
                yield from self.occupy(["loss"], 20, 40)

    def link(self, *machines: str) -> Fault:
        links = [f"link of {machine}" for machine in machines]
        if self.busy.isdisjoint(links):
            self.add(machines, "link_down", self.dice.choice(["keeps address", "loses address", "loses address"]))
            yield from self.occupy(links, 2, 10, 20, 45, 75)
            self.add(machines, "link_up")
            yield from self.occupy(links, 2, 35)

    def switch(self, _: str) -> Fault:
        yield from self.link(*self.names)

    def remove(self, machine: str) -> Fault:
        if machine in self.names[len(self.names) - len(self.names) // 3 :]:
            self.add([machine], self.dice.choice(["leave", "kill"]))
            self.busy.add(machine)
            yield 12
            if self.idle():
                self.add(self.some(1), "forget", machine)

    def tag(self, machine: str) -> None:
        self.add([machine], "set_tag", str(self.dice.randrange(1000)))

    def weight(self, machine: str) -> None:
        self.add([machine], "set_weight", self.dice.choice([0.5, 1, 2, 3]))

    def instance(self, _: str) -> None:
        machine, service = self.dice.choice(sorted(self.services)), self.dice.choice(SERVICES)  # also without an agent
        if service in self.services[machine]:
            self.services[machine].remove(service)
            self.add([machine], self.dice.choice(["stop_instance", "kill_instance"]), service)
        else:
            self.serve([machine], service)

    def pauses(self, until: float) -> Fault:
        """Stops one program after the other with SIGSTOP, whatever else happens to its machine."""
        while self.now < until:
            machine, service = self.pause_dice.choice(self.names), self.pause_dice.choice([SERVICES[0], PROBED_SERVICE])
            if service in self.services.get(machine, ()):
                self.add([machine], "pause_instance", service)
                yield self.pause_dice.choice([2, 10, 25, 25])
                self.add([machine], "resume_instance", service)
            yield 10

    def cordon(self, machine: str) -> Fault:
        member = self.dice.choice(self.names)
        self.add([machine], "cordon", {"member": member, "seconds": self.dice.choice([10, 45, 60])})
        yield self.dice.choice([5, 40])
        if self.idle():
            self.add(self.some(1), "uncordon", member)
