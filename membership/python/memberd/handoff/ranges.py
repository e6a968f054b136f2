"""Which processes keep which key, and which hash ranges are moving.

As ring_epoch.cpp and moving_keys.cpp in membership/client/handoff.
"""

from __future__ import annotations

import bisect
import dataclasses
import functools
from collections.abc import Iterable

import xxhash

from ..ring import Instance, Ring, key_hash

HASH_MAX = 2**64 - 1

# The name and the session id of each instance that keeps a key, the owner first.
ReplicaSet = tuple[tuple[str, int], ...]


class RingEpoch:
    """A ring of a service together with the session of each instance: which processes keep which key."""

    def __init__(self, ring: Ring, sessions: dict[str, int], copies: int) -> None:
        self.ring, self.sessions, self.copies = ring, sessions, copies
        self.owners = sorted(one.name for one in ring.instances.values() if one.weight > 0)
        owners = [ring.instances[name] for name in self.owners]
        self.text = "".join(
            f"{one.name} {round(1000 * one.weight)} {one.zone} {sessions.get(one.name, 0)}\n" for one in owners
        )

    def version(self, number: int) -> int:
        return short_hash(f"{self.text}{number}")

    def names(self, value: int) -> list[str]:
        return replica_names(self.ring, value, self.copies)

    def replicas(self, value: int) -> ReplicaSet:
        return tuple((name, self.sessions.get(name, 0)) for name in self.names(value))

    def points_between(self, start: int, end: int) -> Iterable[int]:
        """The hashes after `start` and before `end` where other instances begin."""
        return self.ring.points().between(max(start, 0), end)

    def bounds(self, name: str, other: RingEpoch) -> set[int]:
        """Where the replica set changes in what the instance keeps, by one of the two rings.

        That is next to its own points: from each of these backwards, until enough other instances come first.
        """
        points = self.ring.points()
        seen: set[int] = set()
        bounds: set[int] = set()
        for end in points.of(name):
            while end not in seen and name in self.names(end):
                seen.add(end)
                start = points.previous(end)
                bounds.update((start, end))
                for first, last in [(start, end)] if start < end else [(start, HASH_MAX), (-1, end)]:
                    bounds.update(other.points_between(first, last))
                end = start
        return bounds


def replica_names(ring: Ring, value: int, copies: int) -> list[str]:
    if copies > 1:
        return [one.name for one in ring.owners(value, copies)]
    owner = ring.owner(value)
    return [owner] if owner else []


def short_hash(text: str) -> int:
    """Never 0."""
    return int(xxhash.xxh3_64_intdigest(text.encode()) & 0xFFFFFFFF) or 1


@functools.lru_cache(maxsize=1024)
def fingerprint_of(replicas: ReplicaSet) -> int:
    return short_hash("".join(f"{name} {session}\n" for name, session in replicas))


@dataclasses.dataclass
class MovingRange:
    """The hashes from `first` to `last`. Their replica set has changed, so no request may use their keys."""

    first: int
    last: int
    is_outgoing: bool = False  # This process is no longer in the replica set.
    has: bool = False  # It has the latest values.
    is_flushed: bool = False  # give() has returned, and take() hasn't been called since.
    is_fetched: bool = False  # The values come from a take() of this handoff.
    must_refetch: bool = False  # That take() may have missed keys.
    source: int = 0  # the session id of its only source; 0 if it asked all peers
    is_pinned: bool = False  # It stays out of this round.


class Keys:
    """All keys that come or leave at a time."""

    def __init__(self, ranges: Iterable[MovingRange], sources: Iterable[tuple[Instance, Keys]] = ()) -> None:
        bounds = [(one.first, one.last) for one in ranges]
        self._firsts, self._lasts = [first for first, _ in bounds], [last for _, last in bounds]
        self._sources = list(sources)

    def contains(self, key: str | bytes) -> bool:
        """Whether this key is one of them."""
        value = key_hash(key)
        at = bisect.bisect_left(self._lasts, value)
        return at < len(self._lasts) and self._firsts[at] <= value

    def sources(self) -> list[tuple[Instance, Keys]]:
        """For take(): who may have these keys, each instance with those to fetch from it.

        A key that no instance has is new.
        """
        return list(self._sources)


class MovingKeys:
    def __init__(self, ranges: Iterable[MovingRange] = ()) -> None:
        """The ranges are sorted, and disjoint."""
        self.ranges = list(ranges)
        self._lasts = [one.last for one in self.ranges]

    def find(self, value: int) -> MovingRange | None:
        at = bisect.bisect_left(self._lasts, value)
        return self.ranges[at] if at < len(self.ranges) and self.ranges[at].first <= value else None

    def after_ring_change(self, before: RingEpoch, after: RingEpoch, name: str, session: int) -> MovingKeys:
        """With the ranges that the change moves for this instance, and without those that no longer concern it."""
        bounds = {HASH_MAX, *before.bounds(name, after), *after.bounds(name, before)}
        bounds.update(end for one in self.ranges for end in (one.first - 1, one.last))
        ranges, first = [], 0
        for last in sorted(bounds - {-1}):
            known, old_set, new_set = self.find(last), before.replicas(last), after.replicas(last)
            one = (
                dataclasses.replace(known, first=first, last=last)
                if known
                else MovingRange(first, last, has=(name, session) in old_set)
            )
            # Evict outgoing keys even if their fetch never succeeded: a failed take() may have stored some of them.
            must_evict, one.is_outgoing = known is not None or one.has, (name, session) not in new_set
            if must_evict if one.is_outgoing else known or new_set != old_set:
                ranges.append(one)
            first = last + 1
        return MovingKeys(ranges)

    def split_at(self, first: int, last: int) -> None:
        """Afterwards, each range lies wholly inside these bounds or wholly outside."""
        for value in first, last + 1:
            if (found := self.find(value)) and found.first != value:
                at = bisect.bisect_left(self._lasts, value)
                self.ranges.insert(at, dataclasses.replace(found, last=value - 1))
                self._lasts.insert(at, value - 1)
                found.first = value
