"""Chooses the keys and the sources of the next callback, and records what that callback has done.

As membership/client/handoff/work_planner.hpp.
"""

from __future__ import annotations

from ..ring import Instance
from .ranges import Keys, MovingKeys, MovingRange
from .session import Session
from .types import Config, Kind, Work, is_due


class WorkPlanner:
    def __init__(self, config: Config) -> None:
        self._config = config
        self._kind = Kind.GIVE  # of the latest work
        self._ranges: list[MovingRange] = []

    def begin_work(self, session: Session, kind: Kind, held: list[int]) -> Work | None:
        """Leaves out the `held` keys."""
        if not session.is_any_due(kind):
            return None
        excluded = set(held)
        for value in excluded:
            session.moving.split_at(value, value)
        self._kind = kind
        self._ranges = [one for one in session.moving.ranges if is_due(kind, one) and one.first not in excluded]
        for one in self._ranges:
            one.has &= kind != Kind.FORGET
        sources = self._choose_sources(session) if kind in (Kind.TAKE, Kind.RETAKE) else []
        return Work(kind, Keys(self._ranges, sources)) if self._ranges else None

    def on_work_done(self, session: Session) -> None:
        for one in self._ranges:
            if self._kind == Kind.GIVE:
                # New owners fetch in take(). A program without one reloads a key that comes back.
                one.is_flushed, one.has = True, one.has and self._config.has_take
            elif self._kind != Kind.FORGET:
                one.is_fetched = one.is_fetched or not one.has
                one.has, one.is_flushed, one.must_refetch = True, False, False
                session.has_had_keys = True
        if self._kind == Kind.FORGET:
            evicted = {one.last for one in self._ranges}
            session.moving = MovingKeys(one for one in session.moving.ranges if one.last not in evicted)
        self._ranges = []

    def abandon(self) -> None:
        for one in self._ranges:
            one.must_refetch = True

    def clear(self) -> None:
        self._ranges = []

    def _choose_sources(self, session: Session) -> list[tuple[Instance, Keys]]:
        """After a settled ring, one source is enough: the old owner, or a replica that stays in the set.

        Otherwise any peer may have a key.
        """
        instances, has_replicas = session.ring.ring.instances, self._config.copies > 1
        present = [instances[name] for name, peer in session.peers.items() if name in instances and not peer.is_late]
        # One that stops may not answer.
        present.sort(key=lambda one: (not one.is_reachable or one.has_broken_link or one.rests, one.weight == 0))
        asked: dict[str, list[MovingRange]] = {one.name: [] for one in present}
        for one in self._ranges:
            if one.has and not one.must_refetch:
                continue
            settled = None if one.must_refetch else session.settled_ring
            old_set = settled.replicas(one.last) if settled else ()
            holders = dict(each for each in old_set if not has_replicas or each in session.ring.replicas(one.last))
            sole = [name for name in asked if holders.get(name) == session.peers[name].state.session][:1]
            one.source = holders[sole[0]] if sole and has_replicas else 0
            for name in sole or (list(asked) if not settled or has_replicas else []):
                asked[name].append(one)
        return [(one, Keys(asked[one.name])) for one in present if asked[one.name]]
