"""The instances that pick() chooses from. The same rules as membership/client/balancer/choice.cpp.

Nothing here changes once it is made, so threads and a forked child need no lock. A change makes a new value, with work
in Python only for the instances that it affects.
"""

from __future__ import annotations

import collections
import copy
import itertools
import operator
from collections.abc import Mapping

from ..base.frozen_map import FrozenMap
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
    """Some instances of a service. Their list and their ring are made when a pick() first needs them."""

    def __init__(self, instances: FrozenMap[Instance], whole: Ring) -> None:
        self.instances, self._whole = instances, whole
        self._ring: Ring | None = None  # unless it is the whole one
        self._ready: list[Instance] = []
        self._weight_sums: list[int] = []

    @property
    def ring(self) -> Ring:
        if self.instances is not self._whole.instances and not self._ring:
            self._ring = self._whole.changed(self.instances.changes_since(self._whole.instances))
        return self._ring or self._whole

    @property
    def ready(self) -> list[Instance]:
        """Sorted by name."""
        self._ready = self._ready or list(self.instances.values())
        return self._ready

    @property
    def weight_sums(self) -> list[int]:
        """In thousandths, up to and including each instance."""
        if not self._weight_sums:
            weights = map(milli, map(operator.attrgetter("request_weight"), self.ready))
            self._weight_sums = list(itertools.accumulate(weights))
        return self._weight_sums

    def changed(self, changes: Mapping[str, Instance | None], whole: Ring) -> Choice:
        """`changes` has None for an instance that is not chosen. `whole` is the ring of all instances."""
        after = Choice(self.instances.changed(changes), whole)
        if len(after.instances) == len(whole.instances):
            after.instances = whole.instances
        elif self._ring:  # The program picks by key, so build the ring now instead of in its next pick().
            after._ring = self._ring.changed(changes)
        return after


class Choices:
    """The instances of a service at one moment, and those of them that pick() chooses from."""

    def __init__(self) -> None:
        self.ring = Ring([])  # of all instances, which are sorted by name
        self.zone = ""  # of this machine
        self.everywhere = self.near = Choice(self.ring.instances, self.ring)  # without and with pick(near=True)
        self.outliers: frozenset[str] = frozenset()  # The agent has ejected them.
        self.ejected: set[str] = set()  # eligible, but not chosen
        self._ranks: collections.Counter[int] = collections.Counter()
        self._rank = 0  # of the eligible instances
        self._in_zone = self.everywhere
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

    def _choose(self, affected: set[str]) -> None:
        chosen: dict[str, Instance | None] = {}
        self._zone_weights = weights = self._zone_weights.copy()
        for name in affected:
            before, instance = self.everywhere.instances.get(name), self.ring.instances.get(name)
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
