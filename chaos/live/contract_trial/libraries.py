"""Judges what the probes have received: by the faults, and by what their agent has shown to the plain subscriber."""

from __future__ import annotations

import dataclasses
import functools
import math
from collections.abc import Iterator

from memberd.ring import HashRing, key_hash
from memberd.view.members import Placed

from .findings import Findings
from .history import NO_AGENT, PROBED_SERVICE, UNLISTED, Line, MemberUpdate, Shown, member_of, service_of
from .truth import RESTART_GRACE_S, SETTLED_S, Truth

KEYS = [f"k{number}" for number in range(200)]
CATCH_UP_S = 15  # A library keeps its view for a while if a restarted agent lacks members.
AHEAD_S = 4  # A probe may receive a change before the subscriber does.
OUT_OF_TOUCH_S = 15  # A member that loses its majority for a shorter time need not notice that.


@functools.cache
def owners_of(weights: frozenset[tuple[str, float]]) -> list[str]:
    ring = HashRing(Placed(name, member_of(name), "", weight) for name, weight in weights)
    return [ring.owner(key_hash(key)) or "-" for key in KEYS]


def weights_of(shown: Shown, service: str) -> set[tuple[str, float]]:
    return {(name, one.weight) for name, one in shown.shares.items() if service_of(name) == service and one.weight}


def held_services(shown: Shown) -> set[str]:
    return {service_of(name) for name, one in shown.shares.items() if one.state == "ended"}


@dataclasses.dataclass
class Program:
    """What one probe knows from its loops."""

    begin: Line
    members: dict[str, float] = dataclasses.field(default_factory=dict)  # the weights on their ring
    owners: dict[str, str] = dataclasses.field(default_factory=dict)  # on that ring, by key: the sum of the moves
    instances: set[str] = dataclasses.field(default_factory=set)
    loads: dict[str, str] = dataclasses.field(default_factory=dict)  # the tag `load` of these instances
    ring: list[str] = dataclasses.field(default_factory=lambda: owners_of(frozenset()))
    is_warned: bool = False
    instance: str = ""
    load: str = ""  # the tag that it has last given its instance
    came_at: dict[str, float] = dataclasses.field(default_factory=dict)  # of each key that its instance has
    began_at: float = -math.inf  # when its loops last began again
    replaced_at: float = -math.inf  # the begin of the latest fault in which other instances had its keys

    def take(self, line: Line) -> bool:
        """Returns True if the line moves keys."""
        words, before = line.words, (dict(self.members), self.ring)
        if line.kind == "member":
            self.members[words[0]] = float(words[2]) if words[1] in ("alive", "suspect") else 0
            self.members = {name: weight for name, weight in self.members.items() if weight}
        elif line.kind == "moved":
            for key, former, owner in (move.split(":") for move in words[1:]):
                self.owners[key] = owner if self.owners.get(key, "-") == former else "a move is missing"
        elif line.kind == "instance":
            (self.instances.discard if words[1] == "ended" else self.instances.add)(words[0])
            self.loads.pop(words[0], None)
        elif line.kind == "load":
            self.loads[words[0]] = words[1]
        elif line.kind == "done" and words[0].startswith("load="):
            self.load = words[0].removeprefix("load=")
        elif line.kind == "ring":
            self.ring = words[1:]
            self.began_at = line.at if words[0] == "new" else self.began_at
        elif line.kind == "came":
            self.came_at.update(dict.fromkeys(words, line.at))
        elif line.kind == "left":
            self.came_at = {key: at for key, at in self.came_at.items() if key not in words}
        elif line.kind == "problem":
            self.is_warned = words != ["none"]
        elif line.kind == "served":
            self.instance = words[0]
        return line.kind in ("came", "left") or before != (self.members, self.ring)


class Libraries:
    def __init__(
        self, truth: Truth, findings: Findings, views: dict[str, dict[str, Shown]], problems: dict[str, str]
    ) -> None:
        self.truth, self.findings, self.views, self.problems = truth, findings, views, problems
        self.programs: dict[tuple[str, str], Program] = {}  # by machine and service
        self.changed_at: dict[tuple[str, str], float] = {}  # when each machine's subscriber saw each ring change
        self.shown_dead: set[str] = set()  # by any subscriber so far
        self.moves: list[Line] = []  # that probes on steady machines have received, and that aren't judged yet

    def on_member_update(self, update: MemberUpdate, before: Shown) -> None:
        if update.shown.state == "dead":
            self.shown_dead.add(update.member)
            if before.is_live:
                self.note_death(update.member)
        machines = [update.machine]
        if self.truth.age("well", update.machine) >= 0:
            # After a start, a probe may connect before the subscriber does, and see a change that is undone by then.
            machines += [name for name in self.truth.members("well") if self.problems.get(name) == NO_AGENT]
        # For the same reason, only the probe may see a hold run out just before its instance returns.
        unheld = held_services(before) - held_services(update.shown) if update.source == "snapshot" else set()
        at = max(update.at, 0)  # While the cluster forms, nothing watches for stalls, so a probe may be late.
        for service in set(map(service_of, before.shares.keys() | update.shown.shares.keys())):
            if service in unheld or weights_of(before, service) != weights_of(update.shown, service):
                self.changed_at.update({(machine, service): at for machine in machines})

    def on_line(self, line: Line) -> None:
        offered_for = self.truth.age("offers", line.machine, PROBED_SERVICE)
        if offered_for < 0:
            return  # The probe is being stopped.
        program = self.programs.setdefault((line.machine, line.service), Program(line))
        if line.kind in ("failed", "refused"):
            self.findings.report(line.library, (line.machine,), "", str(line).strip())
        is_settled = self.truth.age("steady", line.machine) >= SETTLED_S and line.at > program.begin.at + AHEAD_S
        is_late = self.truth.time_without("hangs", line.machine, PROBED_SERVICE) < CATCH_UP_S
        # A process that is paused while its agent restarts begins again (LIBRARIES.md).
        has_missed_restart = self.truth.time_without("misses a restart", line.machine, PROBED_SERVICE) < CATCH_UP_S
        is_late = is_late or (line.kind == "came" and has_missed_restart)
        if program.take(line) and is_settled and not is_late:
            self.moves.append(line)

    def on_step(self) -> None:
        for machine, service in list(self.programs):
            if self.truth.age("offers", machine, PROBED_SERVICE) < 0:
                del self.programs[machine, service]

    def look(self) -> None:
        while self.moves and self.moves[0].at < self.truth.now - AHEAD_S:
            line = self.moves.pop(0)
            ring = line.machine, "" if line.kind == "member" else line.service
            if line.kind == "came" and line.machine in self.shown_dead and self.truth.may_hear_old_claims():
                continue  # The other side of a partition may have owned these keys, so the loop begins again.
            if line.kind == "came" and self.may_seem_partitioned(line):
                continue
            if self.changed_at[ring] < line.at - CATCH_UP_S:
                text = f"{str(line).strip()}, though its agent shows no change of owners"
                self.findings.report(line.library, (line.machine,), "", text)
        for (machine, service), program in self.programs.items():
            self.findings.applied[program.begin.library] += 1
            self.note_replacement(machine, program)
            for fault in () if self.is_paused(machine) else self.faults_of(machine, service, program):
                text = f"the probe of {service} on {machine} {fault}"
                self.findings.tolerate(CATCH_UP_S, program.begin.library, (machine,), "", text)

    def is_paused(self, machine: str) -> bool:
        return PROBED_SERVICE in self.truth.machines[machine].paused_at

    def may_seem_partitioned(self, line: Line) -> bool:
        """True if the probe's member has just lacked half of the cluster, or all peers for a whole grace."""
        begun, ended = self.truth.ended.get(("gone", line.machine), (0, 0))
        overdue_at = ended if ended - begun > RESTART_GRACE_S - AHEAD_S else -math.inf
        return max(self.truth.half_lost_at, overdue_at) > line.at - SETTLED_S

    def note_replacement(self, machine: str, program: Program) -> None:
        own = self.views[machine].get(machine, UNLISTED).shares.get(program.instance)
        if own and not own.weight and self.is_paused(machine):
            program.replaced_at = max(program.replaced_at, self.truth.machines[machine].paused_at[PROBED_SERVICE])
        views = [self.views[name] for name in self.truth.members("well", SETTLED_S)]
        if views and all(view.get(machine, UNLISTED).state in ("dead", "left") for view in views):
            if any(weights_of(shown, PROBED_SERVICE) for shown in views[0].values()):
                program.replaced_at = self.truth.ended.get(("well", machine), (0, -math.inf))[1]

    def note_death(self, member: str) -> None:
        """Any peer's word counts against a member that is in no majority, as in a pair or without the switch."""
        program, away_s = self.programs.get((member, PROBED_SERVICE)), self.truth.time_without("steady", member)
        is_away = away_s > (0 if len(self.truth.machines) == 2 else OUT_OF_TOUCH_S)
        if program and is_away and not self.awaits_majority(member):
            program.replaced_at = max(program.replaced_at, self.truth.now - away_s)

    def awaits_majority(self, member: str) -> bool:
        """True if a peer confirms the member, and the rest of a majority may still be restarting for all it knows."""
        side = self.truth.side_of(member)
        listed = [name for name in self.truth.machines if name in side or self.truth.is_awaited(name, member)]
        return len(side) > 1 and 2 * len(listed) > len(self.truth.machines)

    def faults_of(self, machine: str, service: str, program: Program) -> Iterator[str]:
        condition, view = self.truth.machines[machine], self.views[machine].values()
        if problem := self.problems.get(machine) or "frozen" * condition.is_frozen:
            if not program.is_warned and self.truth.age("steady", machine) < 0:
                yield f"isn't told of the problem '{problem}'"
            return
        if program.is_warned:
            yield "isn't told that its view is current again"
        if differing := set(program.members.items()) ^ {one for shown in view for one in weights_of(shown, "")}:
            yield f"differs from its agent on the members {sorted(differing)}"
        if [program.owners.get(key, "-") for key in KEYS] != owners_of(frozenset(program.members.items())):
            yield "has received moves that don't add up to the members' ring"
        running = {name for shown in view for name, share in shown.shares.items() if share.state != "ended"}
        if names := program.instances ^ {name for name in running if service_of(name) == service}:
            yield f"differs from its agent on the instances {sorted(names)}"
        settled = self.truth.members("well", SETTLED_S)
        for (other_machine, other_service), other in self.programs.items():
            is_due = other_service == service and machine in settled and other_machine in settled
            if is_due and not self.is_paused(other_machine) and program.loads.get(other.instance, "") != other.load:
                yield f"lacks the latest tags of {other.instance}"
        owners = owners_of(frozenset(one for shown in view for one in weights_of(shown, service)))
        if program.ring != owners:
            yield "names other owners than its agent"
        owned = {key for key, owner in zip(KEYS, owners) if owner == program.instance}
        # A loop that begins again gets the keys that it has, but need not get those that have left.
        recent = {key for key, at in program.came_at.items() if at > program.began_at + 1}
        if not recent <= owned <= program.came_at.keys():
            yield "has received moves that don't add up to its keys"
        elif self.truth.age("well", machine) >= 0 and any(program.came_at[key] < program.replaced_at for key in owned):
            yield "hasn't heard that its keys were away"
