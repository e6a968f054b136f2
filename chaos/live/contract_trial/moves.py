"""Rule 7: an announced restart changes no owner.

Other faults overlap with a restart, and do move keys. So each change of a weight that a steady member's subscriber sees
needs a cause among those faults. A change without one breaks rule 7 near a restart, and the check `moves` elsewhere.
"""

from __future__ import annotations

import math

from .findings import Findings
from .history import HELD_SERVICE, HOLD_S, MemberUpdate, Share, Shown, member_of, service_of
from .truth import RESTART_GRACE_S, SETTLED_S, Truth

ABSENT = Share("absent", 0, 0)
SLACK_S = 5
EVENING_S = 100  # Members even out their shares for this long after a join (RING.md).


class Moves:
    def __init__(self, truth: Truth, findings: Findings) -> None:
        self.truth, self.findings = truth, findings
        # When each machine last saw each ring grow, and when it first saw the ring shrink after that.
        self.grown_at: dict[tuple[str, str], float] = {}
        self.shrunk_at: dict[tuple[str, str], float] = {}

    def on_member_update(self, update: MemberUpdate, before: Shown) -> None:
        observer = update.machine
        is_judged = update.at > 0 and self.truth.age("steady", observer) >= SETTLED_S
        if is_judged and before.run != update.shown.run and self.truth.age("entitled", update.member, "") >= SETTLED_S:
            self.findings.applied["rule 7"] += 1
        for name in sorted(before.shares.keys() | update.shown.shares.keys()):
            old, new = before.shares.get(name, ABSENT), update.shown.shares.get(name, ABSENT)
            self.follow_ring((observer, service_of(name)), old, new)
            if is_judged and old.weight != new.weight and not self.has_cause(update, name, old, new):
                is_late = old.weight and new.weight and self.truth.time_since("announce_restart", observer) < math.inf
                is_near = self.truth.time_since("announce_restart") < RESTART_GRACE_S + SLACK_S
                text = f"{observer} sees the weight of {name} change from {old.weight:g} to {new.weight:g}"
                self.findings.report("rule 7" if is_near or is_late else "moves", (observer,), name, text)

    def follow_ring(self, ring: tuple[str, str], old: Share, new: Share) -> None:
        had, has = (share.set_weight if share.weight else 0 for share in (old, new))
        if has > had:
            self.grown_at[ring], self.shrunk_at[ring] = self.truth.now, math.inf
        elif has < had and self.truth.now > self.grown_at[ring] + SLACK_S:
            self.shrunk_at[ring] = min(self.shrunk_at[ring], self.truth.now)

    def has_cause(self, update: MemberUpdate, name: str, old: Share, new: Share) -> bool:
        member, service = member_of(name), service_of(name)
        if not old.weight:
            return self.may_gain(member, service)
        if not new.weight:
            # Flap damping and crash loops withhold the keys of a member that has failed before.
            # A damped member announces these weights before it refutes its death. A peer that accepts the death only
            # in between holds the instances with the weight 0, and its holds win because their list is the later one.
            is_back = update.shown.is_live or self.truth.age("steady", member) >= 0
            is_withheld = is_back and new != ABSENT and ("steady", member) in self.truth.ended
            return is_withheld or self.may_lose(member, service) or self.is_excluded(update, service)
        # A member sets its own weights, and rule 6 compares the other views with its own.
        return member != update.machine or self.may_reweigh(member, service)

    def is_excluded(self, update: MemberUpdate, service: str) -> bool:
        """Whether rule 7 excludes this death during a restart (GUARANTEES.md, "Exceptions for restarts")."""
        # If an agent suspects a member and declares it dead at once, the first event already lacks the instances.
        states = ("suspect", "dead") if service else ("dead",)
        if update.shown.state not in states or service == HELD_SERVICE or update.member == update.machine:
            return False
        # The news of the death may still be spreading when the member starts.
        is_exposed = self.truth.time_without("exposed", update.member) < SLACK_S
        return is_exposed or self.truth.may_consider_itself_alone(update.machine)

    def may_gain(self, member: str, service: str) -> bool:
        truth = self.truth
        over_for = max(truth.age("stopped", member), truth.time_without("offers", member, service) if service else 0)
        return truth.may_hear_old_claims() or over_for < SLACK_S + (
            HOLD_S + SETTLED_S if service == HELD_SERVICE else SLACK_S
        )

    def may_lose(self, member: str, service: str) -> bool:
        truth = self.truth
        if truth.age("entitled", member, service) >= SETTLED_S:
            return False
        begun, ended = truth.ended.get(("entitled", member, service), (0, 0))
        is_held = service == HELD_SERVICE and ended - begun >= SETTLED_S and truth.now < ended + HOLD_S - SLACK_S
        endings = [truth.time_since("forget", member), truth.age("uncordoned", member)]
        # The other side of a partition may have declared the member dead earlier, and that time counts (RING.md).
        endings.append(truth.time_since("reconnecting") - SLACK_S)
        return not is_held or min(endings) <= truth.now - ended

    def may_reweigh(self, member: str, service: str) -> bool:
        truth, ring = self.truth, (member, service)
        if min(truth.age("entitled", member, service), truth.time_since("set_weight", member)) < SETTLED_S:
            return True
        if truth.time_since("start", member) < SLACK_S:
            return False  # A member keeps its corrected weight when it restarts.
        has_rejoined = ("steady", member) in truth.ended and truth.age("steady", member) < EVENING_S + SETTLED_S
        return has_rejoined or truth.now < min(self.grown_at[ring] + EVENING_S, self.shrunk_at[ring]) + SLACK_S
