"""Builds the view from the agent's snapshots and events, by the steps of LOCAL_API.md section 4."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from ..base.problem import Problem
from .connection import INFO_ID, AgentConnection
from .members import MemberRing, MemberTable
from .restarts import RESTART_GRACE_S, MissingMembers, is_live
from .staleness import Staleness
from .takeover import TAKEOVER_TIMES, Takeover

EVENTS_KEPT_MAX = 65_536

View = dict[str, dict[str, Any]]  # members by name, each as the map of LOCAL_API.md section 3


class Silence(NamedTuple):
    """The seeds and members that may be running beyond a network partition: LOCAL_API.md section 9."""

    seeds: list[str]
    seeks_cluster: bool
    members: dict[str, list[str]]  # the services of which each had a guarded instance
    expired: list[str]  # those of the members that are ephemeral, and whose time is up


class EventSequence:
    """Applies each event once and in order, and requires a snapshot after a gap, a new epoch or a silence.

    Invariant: `view` is the agent's after event `seq` of its run `epoch`, plus the members in MissingMembers, and
    without the keys that `takeover` has found lost.
    The follower's lock protects it. on_member() gets the name and the services of each member that an event changes.
    """

    def __init__(
        self,
        view: View,
        connection: AgentConnection,
        staleness: Staleness,
        on_member: Callable[[str, set[str]], None],
        on_problem: Callable[[Problem], None],
    ) -> None:
        self._connection, self._staleness = connection, staleness
        self._on_member, self._on_problem = on_member, on_problem
        self.view, self.seq = view, 0
        self.epoch: int | None = None  # None until the first snapshot
        self.agent = ""  # the name of the agent's member
        self.restart_grace_s = RESTART_GRACE_S
        self.takeover = Takeover()
        self.silence = Silence([], False, {}, [])
        self.gaps = 0  # how often this process has lost events
        self.changed_members: set[str] | None = None  # since clear_changed_members(); None: any
        self._has_new_reports = False
        self._kept: dict[int, tuple[int, Any]] = {}  # events that arrived early, with their epoch, by number
        self._missing = MissingMembers()
        self._member_table: MemberTable | None = None

    def member_table(self) -> MemberTable:
        """Needs the lock. The table begins with the first call, so only programs that follow members pay for it."""
        self._member_table = self._member_table or MemberTable(self.view)
        return self._member_table

    def present_ring(self) -> MemberRing | None:
        """Needs no lock. None from a change of the members until the next member_table().ring().

        The first change of a turn withdraws the ring, and a new one needs the lock. So no thread sees half of a turn.
        """
        return self._member_table.present_ring if self._member_table else None

    def clear_changed_members(self) -> None:
        self.changed_members = set()

    def pop_has_new_reports(self) -> bool:
        """True if an instance has published a handoff report since the last call."""
        has_new_reports, self._has_new_reports = self._has_new_reports, False
        return has_new_reports

    def advance(self) -> bool:
        """Applies the messages that have arrived, and sends the requests that are due. True if members have changed."""
        is_new = any([self.apply_publication(message) for message in self._connection.publications()])
        is_new = any([self.apply_reply(message) for message in self._connection.replies()]) or is_new
        now = time.monotonic()
        if self.epoch is not None and self._staleness.detect_silence(now):
            self._connection.require_snapshot()
        self._connection.request_snapshot_if_due(now)
        if self.epoch is None:
            self._connection.ask_whether_starting()
        return is_new

    def apply_publication(self, message: list[Any]) -> bool:
        if message[1] not in ("event", "heartbeat"):
            return False
        _, kind, epoch, seq, *event = message
        if epoch == self.epoch:
            self._staleness.note_heard()
        else:  # The agent has restarted, so its heartbeat doesn't confirm the view from the earlier epoch.
            if self._kept and next(iter(self._kept.values()))[0] != epoch:
                self._kept = {}
            self._connection.require_snapshot()
        if kind == "event" and (epoch != self.epoch or seq > self.seq) and len(self._kept) < EVENTS_KEPT_MAX:
            self._kept[seq] = epoch, event[0]
        is_new = self._apply_kept()
        if epoch == self.epoch and seq > self.seq:
            self._connection.require_snapshot()
        return is_new

    def apply_reply(self, message: list[Any]) -> bool:
        _, request_id, status, payload = message[:4]
        if request_id == INFO_ID and self.epoch is None:
            self._connection.on_info(payload)
        members = self._connection.collect_page(request_id, status, payload)
        if members is None:
            return False
        self.agent = payload.get("agent", "")
        self._replace_view(payload["epoch"], payload["seq"], {member["name"]: member for member in members})
        self.restart_grace_s = payload.get("restart_grace_s", RESTART_GRACE_S)
        self.takeover.times = {**TAKEOVER_TIMES, **payload.get("takeover", {})}
        self._apply_silence(payload.get("silence", {}), {})
        self.epoch, self.seq = payload["epoch"], payload["seq"]
        self._connection.on_snapshot_applied()
        self._staleness.note_snapshot()
        self._apply_problem(payload.get("problem", {"kind": "", "text": ""}))
        self._kept = {seq: kept for seq, kept in self._kept.items() if seq > self.seq and kept[0] == self.epoch}
        self._apply_kept()
        if self._kept:
            self._connection.require_snapshot()
        return True

    def expire_missing(self) -> bool:
        """Removes the members that a restarted agent hasn't listed in time. Call it only with a current view."""
        verdict = self._missing.verdict(time.monotonic()) if self._missing.names else None
        if verdict:
            self._remove(self._missing.names, *verdict)
            self._missing = MissingMembers()
        return bool(verdict)

    def follow_takeover(self, is_current: bool) -> bool:
        """Returns True if this machine has left a ring, or is back on one, while its agent is silent."""
        now = time.monotonic()
        if is_current:
            self.takeover.end(now)
        elif own := self.takeover.turn(now, self.view, self.agent, self._staleness.heard_at, self.restart_grace_s):
            self._put(self.agent, own)
            return True
        return False

    def _apply_kept(self) -> bool:
        """Applies the kept events that directly follow the view."""
        is_new = False
        while self._kept.get(self.seq + 1, (None,))[0] == self.epoch is not None:
            self.seq += 1
            event = self._kept.pop(self.seq)[1]
            if event["type"] == "problem":
                self._apply_problem(event)
            if event["type"] == "keys":
                self._apply_report(event["name"], event["keys"])
            if event["type"] == "silence":
                self._apply_silence(event["silence"], self.silence.members)
            if "member" in event:
                is_new = True
                self._apply_member(event["member"], event["type"] == "forgotten")
        return is_new

    def _apply_problem(self, document: dict[str, str]) -> None:
        self._on_problem(Problem(document["kind"], document["text"]))

    def _apply_silence(self, change: dict[str, Any], earlier: dict[str, list[str]]) -> None:
        members = {name: services for name, services in {**earlier, **change.get("members", {})}.items() if services}
        self.silence = Silence(
            change.get("seeds", []), change.get("seeks_cluster", False), members, change.get("expired", [])
        )
        self._has_new_reports = True

    def _apply_report(self, name: str, report: dict[str, int]) -> None:
        for entry in self.view.get(name.rsplit("/", 2)[0], {}).get("services", ()):
            if entry["name"] == name:
                entry["keys"] = report
                self._has_new_reports = True

    def _apply_member(self, member: dict[str, Any], is_forgotten: bool) -> None:
        name = member["name"]
        entries = *self.view.get(name, {}).get("services", ()), *member.get("services", ())
        self._missing.note_listed(time.monotonic(), member, self.agent)
        self._put(name, None if is_forgotten else member)
        self._on_member(name, {entry["service"] for entry in entries})

    def _replace_view(self, epoch: int, seq: int, listed: View) -> None:
        now = time.monotonic()
        if epoch == self.epoch:
            self.gaps += seq > self.seq
        elif self.epoch is not None:
            self.gaps += self._staleness.absences.has_slept_through_restart()
            self._missing = MissingMembers(now, self.view)
        self.changed_members = None
        for name in sorted(listed):
            self._missing.note_listed(now, listed[name], self.agent)
            self._put(name, listed[name])
        self._remove(self.view.keys() - listed.keys() - self._missing.names, "left", "")

    def _put(self, name: str, member: dict[str, Any] | None) -> None:
        if self.changed_members is not None:
            self.changed_members.add(name)
        if member:
            self.view[name] = member
        else:
            self.view.pop(name, None)
        if self._member_table:
            self._member_table.put(name, member)

    def _remove(self, members: Iterable[str], state: str, cause: str) -> None:
        """For members that the agent no longer lists. A loop gets the end of each before it is forgotten."""
        names = sorted(members)
        for name in names:
            if is_live(self.view[name]):
                self._put(name, {**self.view[name], "state": state, "cause": cause})
        for name in names:
            self._put(name, None)
