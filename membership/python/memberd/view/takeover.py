"""Notices that the peers have taken over this machine's keys while its agent is silent.

membership/client/subscription/takeover.hpp explains the rule, which all libraries have.
"""

from __future__ import annotations

import contextlib
import errno
import select
import socket
import struct
from collections.abc import Iterable, Mapping
from typing import Any

from ..base.threads import close_inherited
from .restarts import PAUSE_MIN_S, is_live

# The agent states its own in the snapshot. These are those of the profile `lan`.
TAKEOVER_TIMES = {"ended_s": 6.0, "hung_s": 8.0, "hung_in_pair_s": 15.0}
PROBE_INTERVAL_S = PROBE_TIMEOUT_S = 1
PROBED_OWNERS_MAX = 4  # of a ring in one round, however large the cluster is
MEMBERS = ""  # stands for the members' ring among the names of services

Record = dict[str, Any]


class AgentProbe:
    """Finds out which agents accept TCP connections. It never waits."""

    def __init__(self, now: float, addresses: Iterable[str]) -> None:
        self.accepting: set[str] = set()
        self.attempts: dict[str, socket.socket] = {}
        self._ends = now + PROBE_TIMEOUT_S
        for address in addresses:
            with contextlib.suppress(OSError, ValueError):
                self._connect(address)

    def _connect(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        family, host = socket.AF_INET6 if ":" in host else socket.AF_INET, host.strip("[]")
        socket.inet_pton(family, host)  # A name would need a lookup, which can block.
        with contextlib.ExitStack() as on_failure:
            attempt = on_failure.enter_context(socket.socket(family))
            attempt.setblocking(False)
            # With a delayed ack and a reset, the other agent usually never sees the connection.
            attempt.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
            attempt.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            if attempt.connect_ex((host, int(port))) in (0, errno.EINPROGRESS):
                self.attempts[address] = attempt
                on_failure.pop_all()

    def advance(self, now: float) -> bool:
        """Returns True once each attempt has its result."""
        for address, attempt in list(self.attempts.items()):
            poller = select.poll()
            poller.register(attempt, select.POLLOUT)
            results = [events for _, events in poller.poll(0)]
            if results == [select.POLLOUT]:
                self.accepting.add(address)
            if results or now >= self._ends:
                self.attempts.pop(address).close()
        return not self.attempts

    def close(self) -> None:
        while self.attempts:
            self.attempts.popitem()[1].close()


def other_owners(view: Mapping[str, Record], own: Record) -> dict[str, list[str]]:
    """The addresses of the other owners' agents on each ring of this machine."""
    rings: dict[str, list[str]] = {MEMBERS: [], **{entry["service"]: [] for entry in own.get("services", ())}}
    for member in view.values():
        if member["name"] != own["name"] and is_live(member):
            owned = {entry["service"] for entry in member.get("services", ()) if entry["weight"]}
            for ring in rings.keys() & (owned | {MEMBERS} if member["weight"] else owned):
                rings[ring].append(member["address"])
    return rings


def without_keys(own: Record, lost: set[tuple[str, int]]) -> Record:
    """Leaves a service of keep() or shard() as it is.

    Its handoff already serves nothing without the agent, and would take the weight 0 for an order to discard keys, of
    which this process may have the last copy.
    """
    entries = own.get("services", ())
    kept = {entry["service"] for entry in entries if entry.get("keys", {}).get("run")}
    services = [
        {**entry, "weight": 0.0}
        if (entry["service"], entry["number"]) in lost and entry["service"] not in kept
        else entry
        for entry in entries
    ]
    return {**own, "services": services, "weight": 0.0 if (MEMBERS, 0) in lost else own["weight"]}


class Takeover:
    """Decides which record of its own member a program sees while the agent is silent."""

    def __init__(self) -> None:
        self.times = TAKEOVER_TIMES
        self._lost: set[tuple[str, int]] = set()  # each a service and the number of an instance
        self._real: Record = {}  # as the agent has last sent it
        self._shown: Record | None = None
        self._probe: AgentProbe | None = None
        self._accepting: set[str] = set()
        self._round = 0
        self._probe_at = self._turned_at = 0.0

    def end(self, now: float) -> None:
        """Call it in each turn with a current view. The agent's snapshot has replaced the member's record."""
        self.close()
        self._lost, self._accepting, self._shown, self._turned_at = set(), set(), None, now

    def turn(
        self, now: float, view: Mapping[str, Record], agent: str, heard_at: float, grace_s: float
    ) -> Record | None:
        """Call it in each turn without a current view. Returns the member's record if the view must get a new one."""
        if now > self._turned_at + PAUSE_MIN_S and not self._lost:
            self._probe_at = now + PAUSE_MIN_S  # This process was paused, and may only have missed its agent.
        self._turned_at = now
        if agent not in view:
            return None
        is_replaced = view[agent] is not self._shown
        self._real = own = view[agent] if is_replaced else self._real
        # The peers ignore the silence of an agent that has announced a restart, for its grace.
        silence = now - heard_at - (grace_s if own.get("cause") == "restarting" else 0)
        if not self._probe and now >= self._probe_at and silence >= self.times["ended_s"]:
            self._probe, self._probe_at = AgentProbe(now, self._choose_addresses(view)), now + PROBE_INTERVAL_S
        before = self._lost
        if self._probe and self._probe.advance(now):
            self._accepting, self._probe = self._probe.accepting, None
            self._lost = self._find_lost(view, silence)
        if self._lost == before and not (is_replaced and before):
            return None
        self._shown = without_keys(own, self._lost)
        return self._shown

    def close(self) -> None:
        if self._probe:
            self._probe.close()
        self._probe = None

    def leave_parent(self) -> None:
        """For a child after os.fork()."""
        for attempt in list(self._probe.attempts.values()) if self._probe else ():
            close_inherited(attempt)

    def _choose_addresses(self, view: Mapping[str, Record]) -> set[str]:
        """Those that accepted last time come first. The others take turns."""
        chosen = self._accepting | {self._real["address"]}
        for owners in other_owners(view, self._real).values():
            first = self._round * PROBED_OWNERS_MAX % max(1, len(owners))
            others = [address for address in owners[first:] + owners[:first] if address not in chosen]
            chosen.update(others[: max(0, PROBED_OWNERS_MAX - len(owners) + len(others))])
        self._round += 1
        return chosen

    def _find_lost(self, view: Mapping[str, Record], silence: float) -> set[tuple[str, int]]:
        own, rings = self._real, other_owners(view, self._real)
        hung = "hung_in_pair_s" if sum(map(is_live, view.values())) == 2 else "hung_s"
        dead_for = silence - self.times[hung if own["address"] in self._accepting else "ended_s"]
        holds = {(entry["service"], entry["number"]): entry["hold_s"] for entry in own.get("services", ())}
        # What is lost stays lost if a new agent opens the port, but doesn't answer yet.
        return {
            owner
            for owner, hold_s in {(MEMBERS, 0): 0, **holds}.items()
            if (dead_for >= hold_s or owner in self._lost) and self._accepting.intersection(rings[owner[0]])
        }
