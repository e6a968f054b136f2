"""Runs one plan on real agents, and returns its history. The caller provides the namespaces."""

from __future__ import annotations

import itertools
import pathlib
import select
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor

from cluster import Failed, run

from .history import Note, Record, Step
from .lab import KEYS, Machine, Refused, Switch
from .plan import SETTLE_S, Plan
from .probes import Probes
from .stalls import TURN_S, StallWatch
from .subscriber import Subscriber

BOOT_S = 90
# A fault counts from before its action, and these from after it. So a member counts as well only while it is.
RECORDED_WHEN_DONE = ("heal", "link_up", "thaw", "set_tag", "resume_instance")


class Trial:
    def __init__(
        self, plan: Plan, programs: list[pathlib.Path], logs: pathlib.Path, probes: dict[str, list[str]]
    ) -> None:
        """The machines take the `programs` in turn. `probes` has the command of each library, or is empty."""
        self.plan = plan
        self.records: list[Record] = []
        self.switch = Switch(len(plan.names))
        self.switch.fix_neighbours()
        run(f"{programs[0]}/memberd", "--generate-key", KEYS)
        self.machines = {
            name: Machine(name, self.switch, folder, logs, self.records, plan.values[name])
            for name, folder in zip(plan.names, itertools.cycle(programs))
        }
        for machine in self.machines.values() if plan.phi_threshold > 8 else ():
            machine.set_phi_threshold(plan.phi_threshold)
        for name, library in plan.libraries.items() if probes else ():
            self.machines[name].probes = Probes(name, library, probes[library], logs)
        self.subscribers = [Subscriber(name, one.runtime_dir, self.records) for name, one in self.machines.items()]
        # Each machine takes its steps in order, and delays no other machine.
        self.lanes = {name: ThreadPoolExecutor(1) for name in ["", *plan.names]}
        self.actions: list[Future[None]] = []
        self.watch = StallWatch(time.monotonic())

    def run(self) -> list[Record]:
        self.boot([step for step in self.plan.steps if step.at == 0])
        zero = time.monotonic()
        self.watch = StallWatch(zero)
        self.records.append(Note(zero, "", "begin", time.strftime("%T UTC", time.gmtime())))
        if not self.has_malformed():
            self.play([step for step in self.plan.steps if step.at > 0])
        if self.watch.stall:
            self.records.append(self.watch.stall)
        for name, machine in self.machines.items():
            self.records += [Note(time.monotonic(), name, "alarm", line) for line in machine.false_alarms()]
        self.records.append(Note(time.monotonic(), "", "end"))
        self.records += [line for one in self.machines.values() if one.probes for line in one.probes.lines()]
        for name, lane in self.lanes.items():
            if name:
                lane.submit(self.machines[name].power_off)  # notices the processes that have ended by themselves
        for lane in self.lanes.values():
            lane.shutdown()
        return sorted((one._replace(at=one.at - zero) for one in self.records), key=lambda one: one.at)

    def has_malformed(self) -> bool:
        """A cluster whose agents discard messages may never be complete. That is a failure, not an error of the run."""
        return any(subscriber.malformed for subscriber in self.subscribers)

    def boot(self, steps: list[Step]) -> None:
        def is_complete(subscriber: Subscriber) -> bool:
            owners = sum(share.weight > 0 for shown in subscriber.view.values() for share in shown.shares.values())
            return owners == len(steps) and not subscriber.problem

        for step in steps:
            self.begin(step)
        if not self.follow(
            time.monotonic() + BOOT_S, lambda: self.has_malformed() or all(map(is_complete, self.subscribers))
        ):
            raise Failed(f"the agents have formed no cluster within {BOOT_S} s")

    def play(self, steps: list[Step]) -> None:
        """Returns as soon as this machine has stalled."""

        def has_stalled() -> bool:
            return self.watch.stall is not None

        zero, previous = time.monotonic(), 0.0
        for step in steps:
            if step.at - previous >= SETTLE_S:  # Slow repairs must not shorten the time in which the rules apply.
                self.follow(zero + step.at, lambda: not self.actions or has_stalled())
                zero = time.monotonic() - previous
            if self.follow(zero + step.at, has_stalled):
                return
            self.begin(step)
            previous = step.at
        self.follow(zero + self.plan.end, has_stalled)

    def begin(self, step: Step) -> None:
        self.actions.append(self.lanes[step.machine].submit(self.act, step))

    def act(self, step: Step) -> None:
        action = getattr(self.machines.get(step.machine, self.switch), step.action)
        begun = time.monotonic()
        if step.action in ("heal", "link_up"):  # Messages may pass before the action has returned.
            self.records.append(Step(begun, step.machine, "reconnecting"))
        try:
            action(*([] if step.value is None else [step.value]))
        except Refused as refusal:
            self.records.append(Note(time.monotonic(), step.machine, "refusal", str(refusal)))
            if step.action != "cordon":  # The later of two cordons is in force until the agent refuses it.
                return
        self.records.append(step._replace(at=time.monotonic() if step.action in RECORDED_WHEN_DONE else begun))

    def follow(self, deadline: float, condition: Callable[[], bool]) -> bool:
        """Records what arrives until the condition holds (True) or the time is over (False)."""
        while not condition():
            if time.monotonic() >= deadline:
                return False
            time.sleep(TURN_S)
            sockets = {subscriber: subscriber.sockets() for subscriber in self.subscribers}
            readable = set(select.select([one for pair in sockets.values() for one in pair], [], [], 0)[0])
            for subscriber, pair in sockets.items():
                if len(pair) < 2 or readable.intersection(pair):
                    subscriber.turn()
            for action in [action for action in self.actions if action.done()]:
                self.actions.remove(action)
                action.result()
            self.watch.on_turn(time.monotonic())
        return True
