"""Decides whether a guarded instance may go on with a round although peers are missing.

As membership/client/handoff/quorum.hpp, which explains each rule. The invariant: an acknowledged write is lost only if
every process that stored it ends.
"""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Sequence
from typing import NamedTuple

from .ranges import RingEpoch
from .session import VERSIONS_REMEMBERED, Session
from .state import Step
from .types import ServiceView, Wait, WaitKind


@dataclasses.dataclass
class Round:
    version: int
    ring: RingEpoch
    are_all_guarded: bool = True
    is_confirmed: bool = False
    has_pins: bool = False


class Attendance(NamedTuple):
    """The owners of a ring, sorted by name."""

    present: tuple[str, ...]
    silent: tuple[str, ...]  # A late peer counts as silent: it may have the data, but answers no fetch.
    ended: tuple[str, ...]

    def has_quorum(self) -> bool:
        """More than half of the owners that haven't ended, or half with the lowest name."""
        is_tie = len(self.present) == len(self.silent)
        return not self.silent or (self.present[0] < self.silent[0] if is_tie else len(self.present) > len(self.silent))


def member_of(instance: str) -> str:
    return instance.rsplit("/", 2)[0]


def attendance_of(ring: RingEpoch, session: Session, view: ServiceView) -> Attendance:
    present: list[str] = []
    silent: list[str] = []
    ended: list[str] = []
    for name in ring.owners:
        session_id, peer = ring.sessions.get(name, 0), session.peers.get(name)
        if name == view.name and session_id == session.published_id:
            present.append(name)
        elif peer and peer.state.session == session_id:
            (silent if peer.is_late else present).append(name)
        elif session_id and name not in view.states and member_of(name) in view.silent_members:
            silent.append(name)
        else:
            ended.append(name)
    return Attendance(tuple(present), tuple(silent), tuple(ended))


@functools.lru_cache(maxsize=16)  # A round asks twenty times a second.
def find_sole_replica(ring: RingEpoch, present: tuple[str, ...], wanted: tuple[str, ...]) -> str:
    """Finds a key without a present replica, and returns one of its replicas that is in `wanted`."""
    missing = [name for name in ring.owners if name not in present] if wanted else []
    for value in (value for name in missing for value in ring.ring.points().of(name)):
        replicas = ring.names(value)
        if not any(name in present for name in replicas) and (found := [one for one in replicas if one in wanted]):
            return found[0]
    return ""


def wait_for_late(late: Sequence[str], view: ServiceView) -> Wait:
    """A peer that only waits for a third instance reports that, so a peer without a problem comes first."""
    name = next((name for name in late if name not in view.problems), late[0])
    return Wait(WaitKind.LATE_PEER, (name,), view.problems.get(name, ""))


def wait_for_silent(silent: Sequence[str], session: Session, view: ServiceView) -> Wait:
    members = sorted({member_of(name) for name in silent if name not in session.peers})
    return Wait(WaitKind.SILENT_MEMBER, tuple(members)) if members else wait_for_late(silent, view)


def find_wait_to_found(session: Session, view: ServiceView) -> Wait:
    """A session that doesn't know the latest ring relies on a peer that does, or on its agent."""
    elders = {name: peer for name, peer in session.peers.items() if peer.state.agreed}
    if any(not one.is_late and (one.state.knows_ring or not one.state.is_guarded) for one in elders.values()):
        return Wait()
    if late := [name for name, peer in elders.items() if peer.is_late]:
        return wait_for_late(late, view)
    if view.silent_hosts:
        return Wait(WaitKind.SILENT_MEMBER, tuple(sorted(view.silent_hosts)))
    if view.silent_seeds:
        return Wait(WaitKind.SILENT_SEED, view.silent_seeds)
    return Wait(WaitKind.SEEKS_CLUSTER) if view.seeks_cluster else Wait()


class Quorum:
    def __init__(self) -> None:
        self._agreed: dict[str, RingEpoch] = {}  # by text: the latest, and earlier ones that still have pinned keys
        self._later: list[Round] = []  # the rounds that it has flushed since
        self.was_out_of_contact = False  # since the latest agreement: absent, or without a quorum
        # False until this session has taken part in an agreement without pins, and while owners that have ended since
        # may have agreed on a later ring without it.
        self.knows_ring = False

    def on_absence(self) -> None:
        self.was_out_of_contact = True

    def review(self, session: Session, view: ServiceView) -> None:
        """Updates knows_ring. Call this before the instance publishes a step."""
        has_present_owner, has_quorum_of_all = False, True
        for text, ring in self._rings().items():
            owners = attendance_of(ring, session, view)
            has_present_owner |= bool(owners.present) and text in self._agreed
            self.was_out_of_contact |= not owners.has_quorum() and not session.peers.keys() >= set(owners.silent)
            has_quorum_of_all &= owners._replace(silent=tuple(sorted(owners.silent + owners.ended))).has_quorum()
        self.knows_ring = has_present_owner and (has_quorum_of_all or not self.was_out_of_contact)

    def on_flushed(self, session: Session) -> None:
        later = self._later
        if not later or later[-1].version != session.version:
            later.append(Round(session.version, session.ring))
        later[-1].are_all_guarded &= session.are_peers_guarded()
        if len(later) > VERSIONS_REMEMBERED and (unconfirmed := [one for one in later[:-1] if not one.is_confirmed]):
            later.remove(unconfirmed[0])

    def on_confirmed(self, session: Session) -> None:
        self._later[-1].is_confirmed, self._later[-1].has_pins = bool(session.ring.owners), bool(session.round_pins)

    def on_agreed(self, now: float, version: int, session: Session, own_name: str) -> None:
        """The instance has recorded or adopted this agreement. Drops the keys that it took away."""
        found = next((one for one in self._later if one.version == version), None)
        if not (found and found.ring.owners):
            return
        if self._agreed or not found.has_pins:
            self._agreed = {**(self._rings() if found.has_pins else {}), found.ring.text: found.ring}
        del self._later[: self._later.index(found) + 1]
        self.was_out_of_contact, self.knows_ring = False, bool(self._agreed)
        must_fetch = False
        for one in session.moving.ranges:
            if found.are_all_guarded and not one.is_pinned and own_name not in found.ring.names(one.last):
                must_fetch |= one.has and not one.is_outgoing
                one.has = False
        if must_fetch:
            session.begin_extra_round(now)

    def find_wait(self, session: Session, view: ServiceView, next_step: Step) -> Wait:
        """What keeps the instance from `next_step`, which is FETCHED or CONFIRMED."""
        if not session.ring.owners:
            return Wait()
        for ring in self._rings().values():
            owners = attendance_of(ring, session, view)
            if not owners.has_quorum():
                return wait_for_silent(owners.silent, session, view)
            lasting = tuple(name for name in owners.silent if member_of(name) not in view.expired_members)
            if find_sole_replica(ring, owners.present, lasting):
                return wait_for_silent(lasting, session, view)
            if owners.silent and session.round_pins:
                return Wait(WaitKind.HELD_KEY, owners.silent[:1])
        late = [name for name, peer in session.peers.items() if peer.is_late and name in session.ring.owners]
        if late and next_step == Step.CONFIRMED:
            return wait_for_late(late, view)
        return Wait() if self.knows_ring else find_wait_to_found(session, view)

    def has_lost_keys(self, session: Session, view: ServiceView) -> bool:
        """True if all copies of some keys have ended or expired."""
        earlier = {ring: attendance_of(ring, session, view) for ring in self._rings().values()}
        losses = [
            find_sole_replica(ring, owners.present, owners.ended + owners.silent)
            for ring, owners in earlier.items()
            if ring.text != session.ring.text
        ]
        return bool(self._agreed and losses) and all(losses)

    def _rings(self) -> dict[str, RingEpoch]:
        return {**self._agreed, **{one.ring.text: one.ring for one in self._later if one.is_confirmed}}
