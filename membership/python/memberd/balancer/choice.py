"""The instances that pick() chooses from. The same rules as membership/client/balancer/choice.cpp.

Nothing here changes once it is made, so threads and a forked child need no lock. A change makes a new value, with work
in Python only for the instances that it affects.
"""

from __future__ import annotations

import bisect
import collections
import copy
import itertools
from collections.abc import Mapping

from ..ring import Instance, Ring, milli
from .picking import Requests

NOT_ELIGIBLE = 6


def rank_of(instance: Instance | None) -> int:
    """pick() chooses among the instances of the lowest rank that has any.

    Ready instances come first, then those on suspected members, then those that don't listen yet. Within each of these,
    the instances behind a broken link come last.
    """
    if instance is None or not milli(instance.request_weight):
        return NOT_ELIGIBLE
    if instance.state == "ready":
        return (0 if instance.is_reachable else 2) + instance.has_broken_link
    return 4 + instance.has_broken_link if instance.is_starting else NOT_ELIGIBLE


class Choice:
    """Some instances of a service, sorted by name, and their ring."""

    def __init__(self, ring: Ring | None = None) -> None:
        self.ring = ring or Ring([])
        self.ready: list[Instance] = []
        self._names: list[str] = []
        self._weights: list[int] = []  # thousandths
        self._weight_sums: list[int] = []

    @property
    def weight_sums(self) -> list[int]:
        """Up to and including each instance."""
        self._weight_sums = self._weight_sums or list(itertools.accumulate(self._weights))
        return self._weight_sums

    def changed(self, changes: Mapping[str, Instance | None], whole: Ring) -> Choice:
        """`changes` has None for an instance that is not chosen. `whole` is the ring of all instances."""
        after = Choice(whole)
        after.ready, after._names, after._weights = self.ready.copy(), self._names.copy(), self._weights.copy()
        for name, instance in sorted(changes.items()):
            at = bisect.bisect_left(after._names, name)
            place = slice(at, at + (name in self.ring.instances))
            after._names[place] = [name] if instance else []
            after.ready[place] = [instance] if instance else []
            after._weights[place] = [milli(instance.request_weight)] if instance else []
        if len(after.ready) < len(whole.instances):
            after.ring = self.ring.changed(changes)
        return after


class Choices:
    """The instances of a service at one moment, and those of them that pick() chooses from."""

    def __init__(self) -> None:
        self.ring = Ring([])  # of all instances, which are sorted by name
        self.zone = ""  # of this machine
        self.everywhere = self.near = Choice()  # without and with pick(near=True)
        self.outliers: frozenset[str] = frozenset()  # The agent has ejected them.
        self.ejected: set[str] = set()  # eligible, but not chosen
        self._ranks: collections.Counter[int] = collections.Counter()
        self._rank = 0  # of the eligible instances
        self._in_zone = Choice()
        self._zone_weights: collections.Counter[str] = collections.Counter()  # of the chosen instances

    def find_ejected(self, requests: Requests) -> set[str]:
        """The eligible instances that must be ejected now."""
        instances = self.ring.instances
        return requests.ejected_among(
            lambda name: rank_of(instances.get(name)) == self._rank, self._ranks[self._rank], self.outliers
        )

    def changed(self, changes: Mapping[str, Instance | None], zone: str, requests: Requests) -> Choices:
        """`changes` has the instances that have started or changed, and None for those that are gone."""
        after = copy.copy(self)
        after.zone = zone
        after._put(changes)
        after.ejected = after.find_ejected(requests)
        affected = changes.keys() | (after.ejected ^ self.ejected)
        if (after._rank, after.zone) != (self._rank, self.zone):
            affected |= after.ring.instances.keys()
        after._choose(affected)
        return after

    def _put(self, changes: Mapping[str, Instance | None]) -> None:
        known = self.ring.instances
        self._ranks = self._ranks.copy()
        self._ranks.subtract(rank_of(known[name]) for name in changes if name in known)
        self._ranks.update(rank_of(instance) for instance in changes.values() if instance)
        self._rank = next((rank for rank in range(NOT_ELIGIBLE) if self._ranks[rank]), 0)
        self.outliers = self.outliers.difference(changes) | {name for name, one in changes.items() if one and one.rests}
        if changes:
            self.ring = self.ring.changed(changes)
        if not all(name in known for name in changes):
            names = sorted(self.ring.instances)
            self.ring.instances = dict(zip(names, map(self.ring.instances.__getitem__, names)))

    def _choose(self, affected: set[str]) -> None:
        chosen: dict[str, Instance | None] = {}
        self._zone_weights = weights = self._zone_weights.copy()
        for name in affected:
            before, instance = self.everywhere.ring.instances.get(name), self.ring.instances.get(name)
            chosen[name] = after = instance if rank_of(instance) == self._rank and name not in self.ejected else None
            if before:
                weights[before.zone] -= milli(before.request_weight)
            if after:
                weights[after.zone] += milli(after.request_weight)
        self._zone_weights = weights = +weights  # without the zones that have no weight
        self.everywhere = self.everywhere.changed(chosen, self.ring)
        if weights.keys() == {self.zone}:
            self._in_zone = self.everywhere
        else:
            here = {name: one if one and self.zone and one.zone == self.zone else None for name, one in chosen.items()}
            self._in_zone = self._in_zone.changed(here, self.ring)
        # A zone with less than half of its fair share of the instances would overload them.
        is_enough = self.zone and weights[self.zone] and 2 * weights[self.zone] * len(weights) >= sum(weights.values())
        self.near = self._in_zone if is_enough else self.everywhere
