"""The cache behind Cluster.shard(), for threads and for asyncio. It calls neither `load` nor `save`: shard.py and shard_aio.py do.

Invariant: the cached value of a key is what `load` returned, or what the last acknowledged hold left, and it differs from the database's
row at the cached row version only while the entry is dirty. Each step keeps that:

* A cached value is never modified. A hold works on a copy, and a copy of the result replaces the value when the hold is acknowledged.
* One hold or save at a time uses an entry, because each runs inside Keeping.hold(), or in `give`, for which the holds have ended.
* A save that fails may have reached the database. A clean entry is then dropped, so the next hold loads the row. A dirty entry keeps the
  row version that it proposed, by which it recognises its own write: see Entries.on_save_failed().
* A dirty entry leaves only by a save, or with a warning: if the database refuses it, or if another instance may have had the key.

membership/client/shard_entries.hpp has the same rules.
"""

from __future__ import annotations

import collections
import dataclasses
import logging
import math
import random
import threading
import time
from collections.abc import Iterator
from typing import Any

from .registrar import Error, as_float, as_number

VERSION_END = 2**53  # Row versions fit a double, for databases that have only those.
RETRY_S = 1
# A handoff must save all dirty entries within `limit`. So they may take this share of it, at the speed of recent saves.
BACKLOG_SHARE = 0.25
FIRST_BACKLOG = 100  # entries, until saves have been timed

log = logging.getLogger("memberd")


class Stale(Error):
    """`save` raises this if the database has refused the write, because the row no longer has the old row version."""


@dataclasses.dataclass(eq=False)
class Cached:
    """The state of one key."""

    key: str
    ring_number: int  # Entries._ring_number before the load
    is_loaded: bool = False
    value: Any = None
    version: int = 0
    proposed: int = 0  # the new row version of a save that runs, or that has failed
    is_in_doubt: bool = False  # A save with `proposed` has failed, and may have reached the database.
    expires_at: float = 0.0  # if it is clean
    due_at: float = math.inf  # if it is dirty
    retry_at: float = 0.0
    save_began_at: float = 0.0

    def has_written(self, loaded: tuple[Any, int]) -> bool:
        """Takes the row after a Stale. A database driver that repeats a write whose answer was lost is refused by its own first attempt."""
        return loaded[1] == self.proposed


class Entries:
    """Any thread may call this."""

    def __init__(self, service: str, save_after: float | None, idle: float, max_entries: int, limit: float) -> None:
        self.save_after, self._idle = as_number("save_after", save_after or 0), as_number("idle", idle)
        self._service, self._max_entries, self._limit = service, as_float("max_entries", max_entries), max(as_number("limit", limit), 0.001)
        if not self._max_entries >= 1:
            raise Error(f"max_entries must be at least 1, not {max_entries!r}")
        self._lock = threading.Lock()  # protects what follows
        self._all: dict[str, Cached] = {}
        self._evictable: collections.OrderedDict[str, Cached] = collections.OrderedDict()  # clean and not in use; least recently used first
        self._dirty: dict[str, Cached] = {}  # in the order in which they are due
        self._failures: dict[str, str] = {}  # why the last save of a dirty entry failed
        self._ring: object = None
        self._ring_number = 0
        self._save_share = BACKLOG_SHARE / FIRST_BACKLOG  # the moving average of a save's duration, as a share of `limit`

    def check_out(self, key: str, ring: object) -> Cached:
        """Pins the entry until check_in(). `ring` is a new object after each change of the ring.

        After such a change, a clean entry is loaded again: if a partition has healed, the other side may have written the row.
        """
        with self._lock:
            if ring is not self._ring:
                self._ring, self._ring_number = ring, self._ring_number + 1
            entry = self._evictable.pop(key, None)
            if key not in self._all or (entry and (entry.ring_number != self._ring_number or entry.expires_at <= time.monotonic())):
                self._all[key] = Cached(key, self._ring_number)
            return self._all[key]

    def check_in(self, entry: Cached) -> None:
        with self._lock:
            if self.has(entry) and entry.key not in self._dirty:
                self._evictable[entry.key] = entry
                if not entry.is_loaded:
                    self._drop(entry)
            self._evict()

    def has(self, entry: Cached) -> bool:
        """False once the entry has been dropped."""
        return self._all.get(entry.key) is entry

    def on_loaded(self, entry: Cached, loaded: Any) -> None:
        if not (isinstance(loaded, tuple) and len(loaded) == 2 and isinstance(loaded[1], int)):
            raise Error(f"load must return (value, row version), such as ([], 0) for a new key. For {entry.key!r}, it returned {loaded!r:.80}")
        entry.value, entry.version = loaded
        entry.is_loaded, entry.expires_at = True, time.monotonic() + self._idle

    def try_to_defer(self, entry: Cached, value: Any) -> bool:
        """Acknowledges a change without a save, if write-behind allows that now."""
        with self._lock:
            now = time.monotonic()
            is_full = len(self._dirty) >= self._max_entries or len(self._dirty) * self._save_share >= BACKLOG_SHARE
            if not self.save_after or not self.has(entry) or (entry.due_at <= now if entry.key in self._dirty else is_full):
                return False
            self._dirty[entry.key] = entry
            entry.value, entry.due_at = value, min(entry.due_at, now + self.save_after)
            return True

    def begin_save(self, entry: Cached) -> tuple[int, int]:
        """Returns the old and the new row version. The new one is random, so that it identifies the writer."""
        entry.proposed = entry.proposed or random.SystemRandom().randrange(1, VERSION_END)
        entry.save_began_at = time.monotonic()
        return entry.version, entry.proposed

    def on_saved(self, entry: Cached, value: Any) -> None:
        with self._lock:
            now = time.monotonic()
            self._save_share += ((now - entry.save_began_at) / self._limit - self._save_share) / 8
            self._adopt_proposed(entry)
            entry.value, entry.expires_at = value, now + self._idle
            if self.has(entry):
                self._mark_clean(entry)

    def on_save_failed(self, entry: Cached, error: BaseException) -> bool:
        """Returns True if the caller must save again at once.

        That is when the row has changed after a save in doubt. If that save changed it, the row has the proposed version, and the next save
        succeeds. If another owner did, the next save is refused too.
        """
        with self._lock:
            if isinstance(error, Stale) and entry.is_in_doubt:
                self._adopt_proposed(entry)
                return True
            if not self.has(entry):
                return False
            is_dirty, is_first_failure = entry.key in self._dirty, not self._failures
            if isinstance(error, Stale) or not is_dirty:
                self._drop(entry)
            else:
                entry.is_in_doubt, entry.retry_at = True, time.monotonic() + RETRY_S
                self._failures[entry.key] = repr(error)
        if is_dirty and isinstance(error, Stale):
            log.warning("%s has lost the unsaved changes of %r: another process has written its row", self._service, entry.key)
        elif is_dirty and is_first_failure and isinstance(error, Exception):
            log.error("%s can't save %r, and keeps trying", self._service, entry.key, exc_info=error)
        return False

    def is_due(self, entry: Cached) -> bool:
        return max(entry.due_at, entry.retry_at) <= time.monotonic()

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
            return sorted((entry for entry in self._dirty.values() if keys.contains(entry.key)), key=lambda entry: entry.retry_at)

    def to_give(self, keys: Any) -> Iterator[Cached]:
        """The entries that `give` saves in turn. Ends early when failed saves have taken half the limit.

        In an outage of the database, their timeouts would add up to a stuck callback, which also costs the keys that stay.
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
        with self._lock:
            leaving = [entry for entry in self._all.values() if keys.contains(entry.key)]
            lost = [entry.key for entry in leaving if entry.key in self._dirty]
            for entry in leaving:
                self._drop(entry)
        if lost:
            log.warning("%s has lost the unsaved changes of %d keys, such as %r: another instance may have had them",
                        self._service, len(lost), lost[0])

    def problem(self) -> str:
        """Takes no lock, which another thread may have held at a fork. Copying a dict is atomic."""
        failures = self._failures.copy()
        for key, error in failures.items():
            return f"{self._service} can't save {len(failures)} of its keys, such as {key!r}: {error}"
        return ""

    @staticmethod
    def _adopt_proposed(entry: Cached) -> None:
        entry.version, entry.proposed, entry.is_in_doubt = entry.proposed or entry.version, 0, False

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
