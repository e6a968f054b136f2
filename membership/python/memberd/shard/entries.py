"""The cache behind Cluster.shard(), for threads and for asyncio.

It calls neither `load` nor `save`: base.py does.

Invariant: the cached value of a key is what `load` returned, or what the last acknowledged hold left, and it differs
from the database's row at the cached row version only while the entry is dirty. Each step keeps that:

* A cached value is never modified. A hold works on a copy, and a copy of the result replaces the value when the hold is
  acknowledged.
* One block at a time uses an entry, because each runs inside Keeping.hold(). So does each save, unless it runs in
  `give`, for which the holds have ended, or belongs to a group: see groups.py. read() never changes the cached value:
  see queries.py.
* A save that fails may have reached the database. A clean entry is then dropped, so the next hold loads the row. A
  dirty entry keeps the row version that it proposed, by which it recognises its own write: see
  Entries.on_save_failed().
* A signal handler may raise at any point of a save. So `proposed` is set before it and cleared last, and a save that
  has left it set has failed.
* A dirty entry leaves only by a save, or with a warning: if the database refuses it, or if another instance may have
  had the key.

membership/client/sharding/shard_entries.hpp has the same rules.
"""

from __future__ import annotations

import collections
import dataclasses
import logging
import math
import os
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ..base.arguments import as_float, as_number
from ..base.error import Error
from .groups import Group, Stage
from .leaving import LeaveCallbacks
from .rows import Deleted

VERSION_END = 2**53  # Row versions fit a double, for databases that have only those.
RETRY_S = 1
# A handoff must save all dirty entries within `limit` seconds. So the cache allows only as many as it can save in this
# share of that time, at the speed of recent saves.
BACKLOG_SHARE = 0.25
FIRST_BACKLOG = 100  # entries, until saves have been timed
# So many failures in a row are a problem, until a save succeeds or for so long.
FAILURES_FOR_PROBLEM, PROBLEM_S = 3, 60
ABSENT: Any = object()  # None is a value.

GAUGES = {
    "entries": "Keys in the cache.",
    "unsaved_entries": "Keys with changes that aren't saved yet.",
    "overdue_alarms": "Alarms of this instance's keys that are more than a second late.",
}
COUNTERS = {
    "holds": "Calls of hold() whose block has begun.",
    "reads": "Calls of read() that have returned a value.",
    "waits": "Requests that have waited for a handoff or for an earlier hold.",
    "wait_seconds": "The time of these waits.",
    "refusals": "Calls of hold() and read() that have raised Elsewhere.",
    "loads": "Loads of an entry.",
    "confirmations": "Queries by which read() has compared a cached value with the database.",
    "load_failures": "Loads and confirmations that have raised.",
    "saves": "Calls of save.",
    "save_seconds": "The time of these calls.",
    "save_failures": "Saves that have raised anything but Stale.",
    "stale_saves": "Saves that the database has refused because of the row version.",
    "forwards": "Requests that the middleware has forwarded to their owner.",
    "forward_failures": "Forwarded requests that have got no answer.",
    "fired_alarms": "Alarms whose handler has run, and whose hold is saved.",
    "failed_alarms": "Attempts to fire an alarm that have failed.",
}

log = logging.getLogger("memberd")


class Stale(Error):
    """`save` raises this if the database has refused the write, because the row no longer has the old row version.

    The holds get Elsewhere, so no attempt of this call may have committed.
    """


class NotSaved(Error):
    """`save` raises this if the write has failed and can never commit, as when it got no connection.

    The holds get Elsewhere.
    """


class UnknownOutcome(Error):
    """The database may have the change of this hold or not. To repeat the request may apply it twice."""


class NotLoaded(Error):
    """The cause of an error of `load`, if the database of `database=` has failed."""


class Streak(NamedTuple):
    """The failures of the database since the last save that it has answered."""

    length: int = 0
    failed_at: float = -math.inf
    latest: str = ""
    has_save: bool = False  # Otherwise a successful load ends it too.

    def is_current(self) -> bool:
        return time.monotonic() < self.failed_at + PROBLEM_S


@dataclasses.dataclass(eq=False)
class Cached:
    """The state of one key."""

    key: str
    ring_number: int  # Entries._ring_number before the load, or before the latest save
    is_loaded: bool = False
    value: Any = None
    version: int = 0
    proposed: int = 0  # the new row version of a save that runs, or that has failed
    # Before the save that runs, one with `proposed` has failed, and may have reached the database.
    is_in_doubt: bool = False
    is_held: bool = False
    newest: Group | None = None  # until it has ended
    expires_at: float = 0.0  # if it is clean
    confirmed_at: float = -math.inf  # The row had this version at that time, or later.
    due_at: float = math.inf  # if it is dirty
    retry_at: float = 0.0
    save_began_at: float = 0.0
    save_ring_number: int = 0

    def has_written(self, loaded: tuple[Any, int]) -> bool:
        """Takes the row after a Stale.

        A database driver that repeats a write whose answer was lost is refused by its own first attempt.
        """
        return loaded[1] == self.proposed


NO_FAILURES = Streak()


class Entries:
    """Any thread may call this."""

    def __init__(
        self,
        service: str,
        save_after: float | None,
        idle: float,
        max_entries: int,
        limit: float,
        group_commit: bool = False,
        max_age: float | None = None,
    ) -> None:
        self.save_after, self._idle = as_number("save_after", save_after or 0), as_number("idle", idle)
        self._service, self._max_entries = service, as_float("max_entries", max_entries)
        self._limit = max(as_number("limit", limit), 0.001)
        if not self._max_entries >= 1:
            raise Error(f"max_entries must be at least 1, not {max_entries!r}")
        if not isinstance(group_commit, bool):
            raise Error(f"group_commit must be True or False, not {group_commit!r}")
        if group_commit and self.save_after:
            raise Error("choose group_commit or save_after: with save_after, a hold waits for no save")
        self._max_age = math.inf if self.save_after else 0.0
        self._max_age = self.max_age_of(max_age)
        self.group_commit, self.leave_callbacks = group_commit, LeaveCallbacks()
        self.other_problems: list[Callable[[], str]] = []
        self.count_overdue: Callable[[], int] = lambda: 0
        self.on_keys_moved: Callable[[Any], None] = lambda keys: None
        self._lock = threading.Lock()  # protects what follows
        self._all: dict[str, Cached] = {}
        # clean and not in use; least recently used first
        self._evictable: collections.OrderedDict[str, Cached] = collections.OrderedDict()
        self._dirty: dict[str, Cached] = {}  # in the order in which they are due
        self._failures: dict[str, str] = {}  # why the last save of a dirty entry failed
        self._grouped: set[Cached] = set()  # those with a group that hasn't ended
        self._streak = NO_FAILURES
        self._counts: dict[str, float] = dict.fromkeys(COUNTERS, 0)
        self._ring: object = None
        self._ring_number = 0
        # the moving average of a save's duration, as a share of `limit`
        self._save_share = BACKLOG_SHARE / FIRST_BACKLOG

    def max_age_of(self, wish: float | None) -> float:
        if wish is not None and self.save_after:
            raise Error("choose max_age or save_after: with save_after, memory has the latest value")
        return self._max_age if wish is None else as_number("max_age", wish)

    def check_out(self, key: str, ring: object) -> Cached:
        """Pins the entry until check_in(). `ring` is a new object after each change of the ring.

        After such a change, a clean entry is loaded again: if a partition has healed, the other side may have written
        the row.
        """
        with self._lock:
            self._note_ring(ring)
            entry = self._all.get(key)
            is_unused = self._evictable.pop(key, None) is not None
            if entry is None or (is_unused and not self._is_fresh(entry)) or self._is_unreliable(entry):
                entry = self._all[key] = Cached(key, self._ring_number)
            entry.is_held = True
            return entry

    def check_in(self, entry: Cached) -> None:
        with self._lock:
            entry.is_held = False
            self._unpin(entry)

    def peek(self, key: str, ring: object, since: float = -math.inf) -> Any:
        """The last acknowledged value, also while a hold or a save uses the entry.

        ABSENT if it must be loaded, or hasn't been confirmed since that time.
        """
        with self._lock:
            self._note_ring(ring)
            entry = self._all.get(key)
            if entry is None or not (key in self._dirty or (self._is_fresh(entry) and entry.confirmed_at > since)):
                return ABSENT
            if key in self._evictable:
                self._evictable.move_to_end(key)
            return entry.value

    def acknowledged(self, key: str) -> tuple[Any, int | None]:
        """The cached value and its row version, however old. The version is None if there is no value."""
        with self._lock:
            entry = self._all.get(key)
            return (entry.value, entry.version) if entry and entry.is_loaded else (ABSENT, None)

    def on_confirmed(self, key: str, known: int | None, loaded: Any, began_at: float) -> None:
        """Takes the result of a query that began while the cache had the row version `known`."""
        self._on_load_succeeded(key, loaded)
        with self._lock:
            if (entry := self._all.get(key)) and entry.is_loaded and entry.version == known:
                if loaded[1] == known:
                    entry.confirmed_at = max(entry.confirmed_at, began_at)
                # The query may have overtaken the answer to this entry's save, or to its deletion, which leaves 0.
                elif not entry.proposed or loaded[1] not in (entry.proposed, 0):
                    entry.expires_at = 0.0

    def expire_unless_at(self, key: str, version: int) -> None:
        """The row was seen with this version.

        If the cache doesn't know it, another process has written the row, or a save has arrived late.
        """
        with self._lock:
            if (entry := self._all.get(key)) and version not in (entry.version, entry.proposed):
                entry.expires_at = 0.0

    def newest(self, entry: Cached) -> tuple[Any, Group | None]:
        """The value that the next block starts from, and its group if it isn't saved yet."""
        with self._lock:
            group = entry.newest
            return (group.value if group else entry.value), group

    def join_group(self, own: Group, value: Any) -> Group | None:
        """Returns the group that will save the value: `own` if the caller must lead it.

        None if the entry has been dropped.
        """
        entry = own.entry
        with self._lock:
            if not self.has(entry):
                return None
            if entry.newest and entry.newest.stage == Stage.OPEN and not isinstance(entry.newest.value, Deleted):
                entry.newest.value = value
            else:
                own.value, own.previous, own.stage, entry.newest = value, entry.newest, Stage.OPEN, own
                self._grouped.add(entry)
            return entry.newest

    def try_to_send(self, group: Group) -> bool:
        """Call this after the previous group has ended. From now on, the value of the group is fixed."""
        with self._lock:
            if self.has(group.entry):
                group.stage, group.previous = Stage.SENT, None
            return group.stage == Stage.SENT

    def end_group(self, group: Group, stage: int, error: BaseException | None) -> None:
        """The first outcome counts."""
        entry = group.entry
        with self._lock:
            if group.stage < Stage.SAVED:
                group.error, group.previous, group.stage = error, None, stage
            if group.stage != Stage.SAVED and self.has(entry):
                self._drop(entry)
            if entry.newest is group:
                entry.newest = None
                self._grouped.discard(entry)
                self._unpin(entry)

    def has(self, entry: Cached) -> bool:
        """False once the entry has been dropped."""
        return self._all.get(entry.key) is entry

    def on_loaded(self, entry: Cached, loaded: Any, began_at: float) -> None:
        self._on_load_succeeded(entry.key, loaded)
        entry.value, entry.version = loaded
        entry.is_loaded, entry.confirmed_at, entry.expires_at = True, began_at, time.monotonic() + self._idle

    def _on_load_succeeded(self, key: str, loaded: Any) -> None:
        if not (isinstance(loaded, tuple) and len(loaded) == 2 and isinstance(loaded[1], int)):
            raise Error(
                "load must return (value, row version), such as ([], 0) for a new key. "
                f"For {key!r}, it returned {loaded!r:.80}"
            )
        if self._streak.length:
            with self._lock:
                self._streak = self._streak if self._streak.has_save else NO_FAILURES

    def on_load_failed(self, error: Exception) -> None:
        """In an outage of the database, a failed save drops its entry, and the key's next requests fail at the load.

        Otherwise the application's own `load` that raises is no problem of the instance: the application may refuse
        keys in this way.
        """
        self.count("load_failures")
        if isinstance(error.__cause__, NotLoaded) or self._streak.is_current():
            self._extend_streak(error, is_save=False)

    def try_to_defer(self, entry: Cached, value: Any) -> bool:
        """Acknowledges a change without a save, if write-behind allows that now."""
        with self._lock:
            now = time.monotonic()
            is_full = len(self._dirty) >= self._max_entries or len(self._dirty) * self._save_share >= BACKLOG_SHARE
            if (
                not self.save_after
                or not self.has(entry)
                or (entry.due_at <= now if entry.key in self._dirty else is_full)
            ):
                return False
            self._dirty[entry.key] = entry
            entry.value, entry.due_at = value, min(entry.due_at, now + self.save_after)
            return True

    def begin_save(self, entry: Cached) -> tuple[int, int]:
        """Returns the old and the new row version. The new one is random, so that it identifies the writer."""
        entry.is_in_doubt, entry.proposed = (
            entry.proposed != 0,
            entry.proposed or int.from_bytes(os.urandom(8), "big") % VERSION_END or 1,
        )
        entry.save_began_at, entry.save_ring_number = time.monotonic(), self._ring_number
        return entry.version, entry.proposed

    def on_saved(self, entry: Cached, value: Any) -> None:
        with self._lock:
            now = self._count_save(entry)
            self._save_share += ((now - entry.save_began_at) / self._limit - self._save_share) / 8
            self._streak = NO_FAILURES
            entry.value, entry.expires_at, entry.ring_number = value, now + self._idle, entry.save_ring_number
            entry.confirmed_at = entry.save_began_at
            if isinstance(value, Deleted):
                entry.version = entry.proposed = 0
            self._adopt_proposed(entry)
            if self.has(entry):
                self._mark_clean(entry)

    def on_save_failed(self, entry: Cached, error: BaseException) -> bool:
        """Returns True if the caller must save again at once.

        That is when the row has changed after a save in doubt. If that save changed it, the row has the proposed
        version, and the next save succeeds. If another owner did, the next save is refused too.
        """
        if not isinstance(error, Stale):
            self._extend_streak(error, is_save=True)
        with self._lock:
            self._count_save(entry)
            self._counts["stale_saves" if isinstance(error, Stale) else "save_failures"] += 1
            if isinstance(error, Stale) and entry.is_in_doubt:
                self._adopt_proposed(entry)
                return True
            if not self.has(entry):
                return False
            is_dirty, is_first_failure = entry.key in self._dirty, not self._failures
            if isinstance(error, Stale) or not is_dirty:
                self._drop(entry)
            else:
                entry.retry_at = time.monotonic() + RETRY_S
                self._failures[entry.key] = repr(error)
        if is_dirty and isinstance(error, Stale):
            log.warning(
                "%s has lost the unsaved changes of %r: another process has written its row", self._service, entry.key
            )
        elif is_dirty and is_first_failure and isinstance(error, Exception):
            log.error("%s can't save %r, and keeps trying", self._service, entry.key, exc_info=error)
        return False

    def is_dirty(self, entry: Cached) -> bool:
        return self._dirty.get(entry.key) is entry

    def is_due(self, entry: Cached) -> bool:
        return entry.due_at != math.inf and max(entry.due_at, entry.retry_at) <= time.monotonic()

    def due_keys(self) -> list[str]:
        """Also evicts idle entries."""
        with self._lock:
            self._evict()
            due, now = [], time.monotonic()
            for entry in self._dirty.values():
                if entry.due_at > now:
                    break
                if entry.retry_at <= now:
                    due.append(entry.key)
            return due

    def dirty_among(self, keys: Any) -> list[Cached]:
        """Those whose last save has failed come last, so that their timeouts don't use up a handoff's limit first."""
        with self._lock:
            return sorted(
                (entry for entry in self._dirty.values() if keys.contains(entry.key)), key=lambda entry: entry.retry_at
            )

    def to_give(self, keys: Any) -> Iterator[Cached]:
        """The entries that `give` saves in turn. Ends early when failed saves have taken half the limit.

        In an outage of the database, their timeouts would add up to a stuck callback, which also costs the keys that
        stay.
        """
        failed_for = 0.0
        for entry in self.dirty_among(keys):
            began_at = time.monotonic()
            yield entry
            if entry.key in self._dirty:
                failed_for += time.monotonic() - began_at
            if failed_for > self._limit / 2:
                return

    def forget(self, keys: Any) -> None:
        self.drop_among(keys)
        self.leave_callbacks.call(keys.contains)
        self.on_keys_moved(keys)

    def drop_among(self, keys: Any) -> None:
        with self._lock:
            leaving = [entry for entry in self._all.values() if keys.contains(entry.key)]
            lost = [entry.key for entry in leaving if entry.key in self._dirty]
            for entry in leaving:
                self._drop(entry)
        if lost:
            log.warning(
                "%s has lost the unsaved changes of %d keys, such as %r: another instance may have had them",
                self._service,
                len(lost),
                lost[0],
            )

    def problem(self) -> str:
        """Takes no lock, which another thread may have held at a fork. Copying a dict is atomic."""
        failures = self._failures.copy()
        for key, error in failures.items():
            return f"{self._service} can't save {len(failures)} of its keys, such as {key!r}: {error}"
        streak = self._streak
        if streak.length >= FAILURES_FOR_PROBLEM and streak.is_current():
            verb = "save" if streak.has_save else "load"
            return (
                f"{self._service} can't {verb}: {streak.length} calls of the database have failed "
                f"since the last {verb}, the latest with {streak.latest}"
            )
        return next(filter(None, (problem() for problem in self.other_problems)), "")

    def count(self, name: str, amount: float = 1) -> None:
        with self._lock:
            self._counts[name] += amount

    def stats(self) -> dict[str, float]:
        """Takes no lock, as problem()."""
        return {
            "entries": len(self._all),
            "unsaved_entries": len(self._dirty) + len(self._grouped),
            "overdue_alarms": self.count_overdue(),
            **self._counts.copy(),
        }

    def _count_save(self, entry: Cached) -> float:
        now = time.monotonic()
        self._counts["saves"] += 1
        self._counts["save_seconds"] += now - entry.save_began_at
        return now

    def _extend_streak(self, error: BaseException, is_save: bool) -> None:
        text, now = repr(error), time.monotonic()
        with self._lock:
            before = self._streak if self._streak.is_current() else NO_FAILURES
            self._streak = Streak(before.length + 1, now, text, before.has_save or is_save)
        # The first failure of a dirty entry is logged already.
        if before.length + 1 == FAILURES_FOR_PROBLEM and not self._failures:
            log.error("%s", self.problem())

    def _note_ring(self, ring: object) -> None:
        if ring is not self._ring:
            self._ring, self._ring_number = ring, self._ring_number + 1

    def _is_fresh(self, entry: Cached) -> bool:
        return entry.ring_number == self._ring_number and entry.expires_at > time.monotonic()

    def _is_unreliable(self, entry: Cached) -> bool:
        """For an entry that no block uses: True if it is clean, and a save of it has ended without a report."""
        return entry.proposed != 0 and entry.newest is None and entry.key not in self._dirty

    def _unpin(self, entry: Cached) -> None:
        if not (entry.is_held or entry.newest or entry.key in self._dirty) and self.has(entry):
            self._evictable[entry.key] = entry
            if not entry.is_loaded or self._is_unreliable(entry):
                self._drop(entry)
        self._evict()

    @staticmethod
    def _adopt_proposed(entry: Cached) -> None:
        entry.version, entry.proposed = entry.proposed or entry.version, 0

    def _mark_clean(self, entry: Cached) -> None:
        self._dirty.pop(entry.key, None)
        self._failures.pop(entry.key, None)
        entry.due_at, entry.retry_at = math.inf, 0.0

    def _drop(self, entry: Cached) -> None:
        self._mark_clean(entry)
        self._evictable.pop(entry.key, None)
        del self._all[entry.key]

    def _evict(self) -> None:
        now = time.monotonic()
        while self._evictable:
            oldest = next(iter(self._evictable.values()))
            if len(self._all) <= self._max_entries and oldest.expires_at > now:
                return
            self._drop(oldest)
