"""The members of the cluster, their ring, and the changes of both."""

from __future__ import annotations

import collections
import dataclasses
import itertools
from collections.abc import Mapping
from typing import Any, NamedTuple

from ..base.frozen_map import FrozenMap
from ..ring import HashRing, in_range, key_hash, moved

BACKLOG_MAX = 16_384  # A loop that is more changes behind gets only the difference to the present state.


@dataclasses.dataclass(frozen=True, eq=False)
class Member:
    """A member of the cluster. It stays as it was when you got it. Members of the same name are equal.

    state is "alive", "suspect", "dead" or "left", and cause says what is wrong, such as "process ended". health is
    "ready", "draining" or "unhealthy". id is new with each start of its agent. str() gives its name.
    """

    name: str
    id: str
    address: str  # of its agent: "10.0.0.1:7747"
    host: str
    zone: str
    weight: float
    tags: dict[str, str]
    state: str
    cause: str
    health: str

    @property
    def is_on_ring(self) -> bool:
        """It is alive or suspect, so it owns keys unless its weight is 0."""
        return self.state in ("alive", "suspect")

    def __str__(self) -> str:
        return self.name

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Member) and other.name == self.name

    def __hash__(self) -> int:
        return hash(self.name)


@dataclasses.dataclass(frozen=True)
class MemberMove:
    """A range of keys with a new owner on the members' ring: the hashes after `start`, up to and including `end`."""

    start: int
    end: int
    from_: Member | None  # None: the keys had no owner, as in a loop's first changes
    to: Member | None  # None: no member is left

    def contains(self, key: str | bytes) -> bool:
        """True if the key is one of them."""
        return in_range(key_hash(key), self.start, self.end)


class MemberRing:
    """The members' ring at one moment. It never changes, so all its answers fit together. Cluster.ring() gives it."""

    def __init__(self, members: FrozenMap[Member], builder: RingBuilder) -> None:
        self._members, self._builder = members, builder
        self._built: HashRing[Placed] | None = None

    @property
    def _ring(self) -> HashRing[Placed]:
        self._built = self._built or self._builder.build(self._members)
        return self._built

    def members(self) -> list[Member]:
        """Those that are alive or suspect, sorted by name."""
        return [member for member in self._members.values() if member.is_on_ring]

    def owner(self, key: str | bytes) -> Member | Any:
        """The member that owns a key, or None if no member has a weight."""
        return self._members.get((self._built or self._ring).owner(key_hash(key)))  # A property is slower.

    def owners(self, key: str | bytes, count: int) -> list[Member]:
        """The members that should keep copies of the key, the owner first, in as many zones as possible."""
        return [self._members[placed.name] for placed in self._ring.owners(key_hash(key), count)]


@dataclasses.dataclass(frozen=True)
class MemberChange:
    """A member that has joined, changed, died or left, and the keys that have moved because of that.

    kind is the state that the member has entered: "alive" (it has joined, restarted or recovered), "suspect", "dead" or
    "left". Or it is "updated" (such as its tags or its weight), or "forgotten" (the agent no longer lists it).
    """

    name: str  # of the member
    kind: str
    before: Member | None  # None: the loop didn't know it
    after: Member | None  # None: it is forgotten
    _step: Any = dataclasses.field(repr=False, compare=False)  # a RingStep, or None if no key moves

    @property
    def moves(self) -> list[MemberMove]:
        """The ranges of keys that this member has gained or lost by this change."""
        return list(self._step.moves.get(self.name, ())) if self._step else []

    def move_of(self, key: str | bytes) -> MemberMove | None:
        """The one of `moves` that contains the key. None if this change hasn't moved it."""
        return self._step.move_of(key, self.name) if self._step else None


class Placed(NamedTuple):
    """A member, as the ring needs it."""

    name: str
    member: str
    zone: str
    weight: float


class RingBuilder:
    """Builds each ring from the previous one, so that a change costs only the points that differ."""

    def __init__(self) -> None:
        self._latest: tuple[FrozenMap[Member], HashRing[Placed]] = FrozenMap(), HashRing(())

    def build(self, members: FrozenMap[Member]) -> HashRing[Placed]:
        known, ring = self._latest
        ring = ring.changed(
            {
                name: Placed(name, name, one.zone, one.weight) if one and one.is_on_ring else None
                for name, one in members.changes_since(known).items()
            }
        )
        self._latest = members, ring
        return ring


class RingStep:
    """The rings before and after some changes, which reweight each member once. Compares them on demand."""

    def __init__(self, before: MemberRing, after: MemberRing) -> None:
        self._before, self._after = before, after
        self._moves: dict[str, list[MemberMove]] | None = None

    @property
    def moves(self) -> dict[str, list[MemberMove]]:
        """By the name of the member whose change has caused them."""
        if self._moves is None:
            self._moves = self._find_moves()
        return self._moves

    def _find_moves(self) -> dict[str, list[MemberMove]]:
        before, after = self._before, self._after
        before._ring.points()  # so that the other ring can begin with them
        moves = collections.defaultdict(list)
        for start, end, old, new in moved(before._ring, after._ring):
            source = after._members.get(old) or before._members.get(old)
            moves[self._cause(old, new)].append(MemberMove(start, end, source, after._members.get(new)))
        return moves

    def move_of(self, key: str | bytes, cause: str) -> MemberMove | None:
        if cause not in self.moves:
            return None
        value = key_hash(key)
        old, new = self._before._ring.owner(value), self._after._ring.owner(value)
        if old == new or self._cause(old, new) != cause:
            return None
        return next(move for move in self.moves[cause] if in_range(value, move.start, move.end))

    def _cause(self, old: str, new: str) -> str:
        """A key moves because its old owner has lost points, or else because its new owner has gained some."""
        had, has = (ring._ring.points().weights.get(old, 0) for ring in (self._before, self._after))
        return old if has < had else new


def member_of(document: dict[str, Any]) -> Member:
    return Member(
        host=document["address"].rpartition(":")[0].strip("[]"),
        cause=document.get("cause", ""),
        tags=dict(document["tags"]),
        **{key: document[key] for key in ("name", "id", "address", "zone", "weight", "state", "health")},
    )


def is_same(one: Member | None, other: Member | None) -> bool:
    return (one and vars(one)) == (other and vars(other))


def weight_on_ring(member: Member | None) -> float:
    return member.weight if member and member.is_on_ring else 0


def kind_of(before: Member | None, after: Member | None) -> str:
    if after is None:
        return "forgotten"
    return "updated" if before and (before.state, before.id) == (after.state, after.id) else after.state


class MemberTable:
    """The members that this process knows, and their latest changes. The follower's lock protects it."""

    def __init__(self, view: Mapping[str, dict[str, Any]]) -> None:
        self.members = FrozenMap({name: member_of(document) for name, document in view.items()})
        self.changes = 0
        self.backlog: collections.deque[tuple[str, Member | None]] = collections.deque(maxlen=BACKLOG_MAX)
        self.builder = RingBuilder()
        self.present_ring: MemberRing | None = None  # Any thread may read it without the lock: a ring never changes.

    def put(self, name: str, document: dict[str, Any] | None) -> None:
        """Takes the present state of a member. None: it is forgotten."""
        member = member_of(document) if document else None
        if is_same(member, self.members.get(name)):
            return
        self.members = self.members.changed({name: member})
        self.backlog.append((name, member))
        self.changes += 1
        self.present_ring = None

    def ring(self) -> MemberRing:
        self.present_ring = self.present_ring or MemberRing(self.members, self.builder)
        return self.present_ring


class MemberReader:
    """What one loop of Cluster.changes() has seen. Call it with the follower's lock."""

    def __init__(self) -> None:
        self._table: MemberTable | None = None  # A child has another one after os.fork().
        self._read = 0  # so many of the table's changes
        self._ring = MemberRing(FrozenMap(), RingBuilder())

    def progress(self, table: MemberTable) -> int:
        """Grows with each change, and with each read() that has found some, because that may have left others."""
        return table.changes + self._read

    def read(self, table: MemberTable) -> list[MemberChange]:
        """The next changes, up to the second change of one member's weight on the ring.

        They share a step of the ring. So a mass failure costs one ring, and its keys move once, to a survivor.
        """
        known, reweighted = self._ring._members, set()
        seen: dict[str, Member | None] = {}
        ring = MemberRing(known, table.builder)  # No program sees it before it has the changes.
        step, changes = RingStep(self._ring, ring), []
        if table is not self._table or table.changes - self._read > len(table.backlog):
            news = [(name, table.members.get(name)) for name in sorted(known.keys() | table.members.keys())]
            self._table, self._read = table, table.changes - len(news)
        else:
            news = list(itertools.islice(reversed(table.backlog), table.changes - self._read))[::-1]
        for name, after in news:
            before = seen.get(name, known.get(name))
            moves_keys = weight_on_ring(before) != weight_on_ring(after)
            if moves_keys and name in reweighted:
                break
            self._read += 1
            if is_same(before, after):
                continue
            if moves_keys:
                reweighted.add(name)
            seen[name] = after
            changes.append(MemberChange(name, kind_of(before, after), before, after, step if moves_keys else None))
        ring._members, self._ring = known.changed(seen), ring
        return changes
