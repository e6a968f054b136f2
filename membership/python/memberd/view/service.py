"""A service of the cluster: its instances, the owner of each key, and the instance for the next request."""

from __future__ import annotations

import bisect
import copy
import dataclasses
import functools
import itertools
import math
import random
import weakref
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from ..balancer.choice import Choices
from ..balancer.machine import MachineRequests
from ..balancer.picking import Picked, Requests
from ..base.arguments import as_copies
from ..base.error import Error
from ..base.frozen_map import FrozenMap
from ..ring import Instance, Move, MoveTracker, Ring, instance_of, key_hash, milli
from .assignment import Item, assign
from .follower import Follower
from .news import News
from .ring_backlog import Ownership, RingBacklog
from .sequence import View

LOAD_BOUND = 1.25  # pick(key=...) gives no instance more than this times its fair share.


@dataclasses.dataclass(frozen=True)
class InstanceChange:
    """An instance that has started, changed or ended."""

    before: Instance | None  # None: it has started
    after: Instance | None  # None: it has ended


def is_same(one: Instance | None, other: Instance | None) -> bool:
    return (one and vars(one)) == (other and vars(other))


def place_of(instance: Instance | None) -> tuple[str, str, float] | None:
    """What a ring's digest covers of an instance, beside its name."""
    return (instance.address, instance.zone, instance.weight) if instance else None


def wake(follower: Callable[[], Follower] | None) -> None:
    if follower:
        follower().wake()


class Service:
    """A service of the cluster. Cluster.service() gives it."""

    def __init__(
        self, follower: Callable[[], Follower] | None, name: str, machine: MachineRequests | None = None
    ) -> None:
        self.name = name
        self._follower = follower  # of the process that asks
        self._turns = itertools.count(random.randrange(2**32))
        self._wake = functools.partial(wake, follower)  # A method would make a cycle, and keep this service alive.
        self._requests = Requests(self._wake, machine)
        self._backlogs: weakref.WeakSet[RingBacklog] = weakref.WeakSet()
        self._ring_version = 0
        self._report_use_at = 0.0
        # The instances by member, and what lookups read. One assignment replaces both, so that a forked child never
        # inherits half of an update.
        self._table = FrozenMap[list[Instance]](), Choices()

    @staticmethod
    def fixed(name: str, view: View) -> Service:
        """A service that never changes and needs no agent, for tests of your application.

        `view` is as Cluster.members() gives it. Of a member, you need only {"services": [{"port": 7000}]}.
        """
        members: View = {}
        for member_name, known in view.items():
            member: dict[str, Any] = {
                "name": member_name,
                "address": "127.0.0.1:7747",
                "zone": "",
                "state": "alive",
                **known,
            }
            members[member_name] = {**member, "services": []}
            for number, given in enumerate(known.get("services", ()), start=1):
                entry = {
                    "service": name,
                    "number": number,
                    "port": 0,
                    "weight": 1.0,
                    "tags": {},
                    "state": "ready",
                    "reason": "",
                    **given,
                }
                host = entry.get("host") or member["address"].rpartition(":")[0]
                entry.setdefault("name", f"{member_name}/{entry['service']}/{entry['number']}")
                entry.setdefault("address", f"{host}:{entry['port']}" if entry["port"] else "")
                members[member_name]["services"].append(entry)
        service = Service(None, name)
        service.update(members)
        return service

    def _present(self) -> Choices:
        if self._follower:
            self._follower()  # After os.fork(), this brings the child up to date.
        return self._table[1]

    def instances(self) -> list[Instance]:
        """Those that run, sorted by name, whatever their state."""
        return [instance for instance in self._present().ring.instances.values() if instance.state != "ended"]

    def owner(self, key: str | bytes) -> Instance | Any:
        """The owner of a key, or None if the service has no instances. One that is draining still has its keys."""
        ring = self._present().ring
        return ring.instances.get(ring.owner(key_hash(key)))

    def owners(self, key: str | bytes, count: int) -> list[Instance]:
        """The instances that should keep copies of the key, the owner first. No two are on one member."""
        return self._present().ring.owners(key_hash(key), count)

    def assign(self, items: Iterable[Item]) -> dict[Item, Instance]:
        """Shares a known list, such as the partitions of a queue: each item's instance.

        Empty if no instance has a weight.

        Each instance gets its share by weight, rounded up or down. The same items, in any order, give the same answer
        on every machine that sees the same instances. It is no lock: while a change spreads, and in a network
        partition, two instances can have the same item.
        """
        return assign(self._present().ring, items)

    def ring(self) -> Ring:
        """The ring of this moment.

        It never changes, so all its answers fit together: ring().owners(key, count).
        """
        return self._present().ring

    def moves(self, copies: int = 1) -> News[Move]:
        """Gives a Move for each range of keys that comes to this process or leaves it. Waits for the next.

        For a handoff of state that you keep by key, use Cluster.keep(): these moves come when others may serve the keys
        already.

        The first ones are all keys that this process has now. Fetch all keys that come: what this process still has of
        them may be old.

        A busy loop gets the moves of each ring. If it falls more than 64 rings behind, or this process has lost events,
        it gets the keys that have left, and then all its keys as incoming.

        If each key is kept by several instances, give their number:
        the moves are then those of the copies.

        An instance that stops, also because the Cluster is closed, waits until its last moves are handled, 5 s at most.
        """
        tracker, backlog, gaps = MoveTracker(as_copies(copies)), RingBacklog(), 0

        def find() -> Iterator[Move]:
            nonlocal gaps
            for step in self._take_rings(backlog):
                afresh = copy.copy(tracker)
                moves = tracker.update(step.ring, step.mine, step.returns)
                if step.gaps != gaps:
                    gaps, afresh.mine = step.gaps, set()
                    moves = [move for move in moves if not move.is_mine] + afresh.update(step.ring, step.mine)
                yield from moves

        return News(self._follower, find, takes_keys=True)

    def ring_changes(self) -> News[tuple[Ring, Ring]]:
        """Gives the ring before and after each of its changes, also when a hold ends. Waits for the next.

            for before, after in caches.ring_changes():
                is_mine = after.owner(key) == me

        `before` is empty at first, and whenever moves() would give all keys as incoming. So a cached value may be stale
        unless this process owns its key in both rings.
        """
        backlog = RingBacklog()
        known: Ownership | None = None

        def find() -> Iterator[tuple[Ring, Ring]]:
            nonlocal known
            for step in self._take_rings(backlog):
                before, known = known, step
                if before is None or (before.returns, before.gaps) != (step.returns, step.gaps):
                    yield Ring(()), step.ring
                elif before.version != step.version:
                    yield before.ring, step.ring

        return News(self._follower, find)

    def changes(self) -> News[InstanceChange]:
        """Gives an InstanceChange for each instance that starts, changes or ends. Waits for the next.

        The first ones are all instances that run now. A busy loop gets only the net changes.
        """
        known = FrozenMap[Instance]()

        def running(instance: Instance | None) -> Instance | None:
            return instance if instance and instance.state != "ended" else None

        def find() -> list[InstanceChange]:
            nonlocal known
            before, known = known, self.ring().instances
            changes = [
                InstanceChange(running(before.get(name)), running(after))
                for name, after in sorted(known.changes_since(before).items())
            ]
            return [one for one in changes if not is_same(one.before, one.after)]

        return News(self._follower, find)

    def pick(self, by: str = "requests", key: str | bytes | None = None, near: bool = False) -> Picked:
        """Chooses an instance that is ready: a Picked, for `with`. Raises Error if there is none.

        by="requests": two at random, and then the one with fewer requests in flight from this machine.
        by="round_robin": each in turn. by="weight": at random; twice the weight gets twice the requests.
        key=...: the same instance for the same key, as long as it isn't busier than the others.
        near=True: only instances in the zone of this machine, as long as it has at least half of its fair share of the
        ready ones.

        An instance whose last three requests have failed is ejected for a while: see Picked.
        """
        choices = self._present()
        choice = choices.near if near else choices.everywhere
        if not choice.instances:
            raise Error(f"no instance of {self.name} is ready")
        value = None if key is None else key_hash(key)
        if by == "requests" or key is not None:
            self._requests.look(choices.ring.instances)
        if value is not None and (ring := choice.ring).weight_milli:
            return Picked(self._by_key(ring, value), self._requests, value)
        ready = choice.ready
        if value is not None:
            chosen = ready[value % len(ready)]
        elif by == "requests":
            chosen = self._less_busy(ready, random.getrandbits(64))
        elif by == "round_robin":
            chosen = ready[next(self._turns) % len(ready)]
        elif by == "weight":
            sums = choice.weight_sums
            chosen = ready[bisect.bisect_right(sums, random.getrandbits(64) * sums[-1] >> 64)]
        else:
            raise ValueError(f"by={by!r} is not 'requests', 'round_robin' or 'weight'")
        return Picked(chosen, self._requests, value)

    def _take_rings(self, backlog: RingBacklog) -> list[Ownership]:
        """The backlog begins with the first call, and ends with its loop."""
        follower = self._follower()
        with follower.changed:
            self._backlogs.add(backlog)
            backlog.offer(self._ownership(follower))
            return backlog.take()

    def _ownership(self, follower: Follower) -> Ownership:
        mine = follower.registrar.names_of(self.name)
        returns, gaps = follower.staleness.absences.returns, follower.sequence.gaps
        return Ownership(self._table[1].ring, self._ring_version, mine, returns, gaps)

    def _less_busy(self, ready: list[Instance], draw: int) -> Instance:
        """Each half of the random number chooses one. The second choice skips the first."""
        first, second = (draw & 0xFFFFFFFF) * len(ready) >> 32, (draw >> 32) * (len(ready) - 1) >> 32
        return min(ready[first], ready[(second + (second >= first)) % len(ready)], key=self._load)

    def _load(self, instance: Instance) -> float:
        return (self._requests.count(instance.name) + 1) / milli(instance.request_weight)

    def _by_key(self, ring: Ring, value: int) -> Instance:
        share = LOAD_BOUND * (self._requests.total() + 1) / ring.weight_milli
        for name in itertools.chain([ring.owner(value)], ring.walk(value)):  # The owner alone is quicker to find.
            instance = ring.instances[name]
            if self._requests.count(name) < math.ceil(share * milli(instance.weight)):
                return instance
        return ring.instances[ring.owner(value)]

    # The rest is for the thread that follows the agent.

    def update(self, view: View, zone: str = "", members: Iterable[str] | None = None) -> bool:
        """Takes the present members, and the zone of this machine. Returns True if something has changed.

        `members` are those that have changed, come or gone since the last call. Without them, it compares all.
        """
        by_member, choices = self._table
        known = choices.ring.instances
        changes: dict[str, Instance | None] = {}
        offered: dict[str, list[Instance] | None] = {}
        for name in view.keys() | by_member.keys() if members is None else members:
            entries = view[name].get("services", ()) if name in view else ()
            instances = [instance_of(view[name], entry) for entry in entries if entry["service"] == self.name]
            if not instances and name not in by_member:
                continue
            gone = set(by_member.get(name, ())).difference(instances)
            different = {one.name: one for one in instances if not is_same(one, known.get(one.name))}
            if gone or different:
                changes.update((one.name, None) for one in gone)
                changes.update(different)
                offered[name] = instances or None
        if not changes and zone == choices.zone:
            return False
        self._ring_version += any(place_of(one) != place_of(known.get(name)) for name, one in changes.items())
        choices = choices.changed(changes, zone, self._requests)
        self._table = by_member.changed(offered), choices
        self._requests.keep_only(choices.ring.instances)
        return True

    def _is_empty(self) -> bool:
        return not self._table[0]

    def _needs_each_ring(self) -> bool:
        return any(not backlog.is_behind for backlog in self._backlogs)

    def _offer_ring(self, follower: Follower) -> bool:
        """Returns True if a loop has news."""
        return any([backlog.offer(self._ownership(follower)) for backlog in self._backlogs])

    def rest(self) -> None:
        """Ejects instances that have failed, and readmits those whose ejection has ended."""
        by_member, choices = self._table
        if (choices.ejected or self._requests.ejected) and choices.find_ejected(self._requests) != choices.ejected:
            self._table = by_member, choices.changed({}, choices.zone, self._requests)

    def take_answers(self) -> list[list[Any]]:
        """How the latest requests went, for the agent: [name, good, bad]. Empty if it needn't know."""
        if self._table[1].outliers:
            # The agent needs outcomes to judge the readmission of an ejected instance.
            self._requests.answers.keep_reporting()
        return self._requests.answers.take(self._requests.of)

    def forget_requests(self, machine: MachineRequests) -> None:
        """For a forked child: the requests in flight are its parent's."""
        self._requests = Requests(self._wake, machine)

    def share(self, machine: MachineRequests) -> None:
        """From now on, other programs see this service's requests in flight through `machine`."""
        self._requests.machine = machine
