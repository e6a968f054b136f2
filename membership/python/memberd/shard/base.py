"""The steps of a request to a Cluster.shard(): it holds the key, loads the value, and saves the result.

A shard is built on Cluster.keep(), and entries.py states the invariant. threaded.py and aio.py run these steps.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Awaitable, Callable, Coroutine
from datetime import datetime
from typing import Any, Generic, TypeVar

from ..base.arguments import as_float
from ..base.callbacks import check_callback, check_function
from ..base.error import Error
from ..base.problem import Problem
from ..handoff.ranges import Keys
from ..keep.gate import KeyGate
from ..keep.held import SLEEP_MAX_S, Elsewhere, Held
from ..keep.keeping import Keeping
from ..keep.key_locks import Request
from ..ring import Instance, key_hash
from ..view.service import Service
from .alarm_schedule import Schedule, as_datetime, as_microseconds, is_due
from .entries import ABSENT, Cached, Entries, NotSaved, Stale, UnknownOutcome
from .groups import Dependency, Group, Stage
from .queries import Query
from .rows import Deleted, Row, Store, alarm_in, value_in
from .use import Use

V = TypeVar("V")
ARRIVAL_TICK_S = 0.02
SAVE_TICK_S, EVICT_TICK_S = 0.1, 1


class Entry(Generic[V]):
    """What hold() gives. `value` is a copy of the key's value: change it in place, or assign a new one.

    `alarm` is when the shard's `on_alarm` runs for this key: a datetime with a time zone, or None. It is saved with the
    value.
    """

    __slots__ = "key", "value", "alarm", "_is_firing", "_deleted_as"

    def __init__(self, key: str, value: V, alarm: datetime | None = None) -> None:
        self.key, self.value, self.alarm = key, value, alarm
        self._is_firing = False
        self._deleted_as: str | None = None  # the value's repr() at delete()

    def delete(self) -> None:
        """Deletes the key's row and its alarm when the hold ends normally. Needs `database`.

        `value` stays readable. If the block changes it afterwards, or sets an alarm, the hold raises Error.
        """
        self.alarm, self._deleted_as = None, repr(self.value)


class ShardBase(Generic[V]):
    """A shard, for threads and for asyncio.

    It also has the attributes of its Keeping, such as `name`, stop() and is_settled().

    Both share the steps that wait, which are coroutines. With threads, each wait blocks instead of suspending, so
    threaded.complete() can run them.
    """

    _keeping: Any = None
    _core: Keeping  # `_keeping` without the wrapper for asyncio
    _gate: KeyGate  # that of `_core`
    _alarms: Schedule | None = None  # With it, each cached value is a Row.
    _store: Store | None = None
    _copy_change: Callable[[V, V], V] | None = None  # copies a block's result, given the value that it began with
    _track: Callable[[V, V], Any] | None = None  # takes that value and the block's copy, and wraps it for _copy_change

    def __init__(
        self,
        service: Service,
        load: Callable[..., Any],
        save: Callable[..., Any],
        copy: Callable[[V], V],
        entries: Entries,
        check_storable: Callable[[str], None] | None = None,
    ) -> None:
        for name, function, arguments in (
            ("load", load, ["key"]),
            ("save", save, ["key", "value", "old", "new"]),
            ("copy", copy, ["value"]),
        ):
            check_function(name, function, arguments)
        self._service, self._load, self._save, self._copy, self._entries = service, load, save, copy, entries
        self._check_storable = check_storable
        self._tick = SAVE_TICK_S if entries.save_after else EVICT_TICK_S
        self._holders: dict[str, Use] = {}
        self._queries: dict[str, Query] = {}  # in flight

    def __getattr__(self, name: str) -> Any:
        return getattr(self._keeping, name)

    def __eq__(self, other: object) -> bool:
        return getattr(other, "name", None) == self.name

    __hash__ = object.__hash__

    def owner(self, key: str) -> Instance | Any:
        """The owner of a key, as Service.owner() gives it."""
        return self._service.owner(key)

    @property
    def problem(self) -> Problem:
        """Why saves keep failing, or else the problem of the instance. "" if all is well."""
        return Problem("", self._entries.problem() or str(self._keeping.problem), lambda: self.problem)

    def stats(self) -> dict[str, float]:
        """The number of entries, and counters of holds, waits, saves, failures and forwards.

        memberd.prometheus exports them.
        """
        return self._entries.stats()

    def on_leave(self, key: str, callback: Callable[[str], Any]) -> Callable[[], None]:
        """Calls callback(key) once, when this process no longer has the key, or another one may have had it.

        At once if it isn't here now.

        Any thread may run the callback, and a handoff waits for it, so it must not block. Returns a function that
        cancels the call.
        """
        self._check_key(key)
        check_function("callback", callback, ["key"])
        check_callback("callback", callback)
        if self._gate.is_inherited():
            callback(key)
            return lambda: None
        cancel = self._entries.leave_callbacks.add(key, callback)
        if self._has_lost_all_keys() or not self._core.has(key):
            self._entries.leave_callbacks.call_for(key)
        return cancel

    async def _await_key(self, key: str, wait: float | Callable[[], float] = 5.0) -> Instance | None:
        """For Forward, in any event loop: returns the key's other owner, or None once the key can be reserved here.

        Raises Elsewhere after `wait` seconds of neither, or when wait() says that none are left. Holds nothing.
        """
        began_at = 0.0
        try:
            while not ((owner := self._other_owner(key)) or self._gate.accepts(key_hash(key))):
                import asyncio  # A program with threads needn't pay for the import.

                now = time.monotonic()
                left = wait() if callable(wait) else (began_at or now) + wait - now
                if self._core.has_ended or self._gate.is_inherited() or not left > 0:
                    raise Elsewhere(f"try {key!r} again: it is moving, or has no owner")
                began_at = began_at or now
                await asyncio.sleep(ARRIVAL_TICK_S)
            return owner
        finally:
            if began_at:
                self._count_wait(began_at)

    def _count(self, name: str, amount: float = 1) -> None:
        if not self._gate.is_inherited():  # A thread of the parent may have had the mutex at the fork.
            self._entries.count(name, amount)

    def _count_wait(self, began_at: float) -> None:
        self._count("waits")
        self._count("wait_seconds", time.monotonic() - began_at)

    def _has_lost_all_keys(self) -> bool:
        """No `forget` tells of that: not at the end, and while the agent is silent, only after its return."""
        core = self._core
        return core.has_ended or core._has_port_closed or core._follower.staleness.may_others_have_keys()

    def _report_lost_keys(self) -> None:
        if self._has_lost_all_keys():
            self._entries.leave_callbacks.call(lambda key: True)

    def _check_key(self, key: str, holder: object = ABSENT) -> None:
        if not isinstance(key, str):
            raise Error(f"a key must be a str, not {key!r}")
        if not key.isascii() and any("\ud800" <= character <= "\udfff" for character in key):
            raise Error(f"a key must be valid Unicode, not {key!r}")
        if self._check_storable:
            self._check_storable(key)
        if (use := self._holders.get(key)) and use.caller is holder:
            raise Error(
                f"this request holds {key!r} already, and would wait for itself: use the value of the outer hold()"
            )

    def _new_use(self, key: str, caller: object, wait: float) -> Use:
        self._check_key(key, caller)
        return Use(key, Held(self._gate, key, None, wait), caller)

    def _try_to_check_out(self, use: Use) -> Any:
        """Takes the key's lock and its entry, or returns what to sleep on before the next try."""
        try:
            alarm = use.held._try(use.caller, self._new_alarm)
        except Elsewhere as error:
            raise self._elsewhere(use.key, error) from None
        if alarm:
            use.slept_at = use.slept_at or time.monotonic()
            return alarm
        self._end_wait(use)
        use.cached = self._entries.check_out(use.key, self._service.ring().points())
        self._holders[use.key] = use
        return None

    def _end_wait(self, use: Use) -> None:
        if use.slept_at:
            self._count_wait(use.slept_at)
            use.slept_at = 0.0

    def _release(self, use: Use) -> None:
        """May be called again, also after an exception from a signal handler has interrupted it."""
        if use.is_released:
            return
        if use.dependency:
            use.dependency.is_open = False
        cached, use.cached = use.cached, None
        try:
            if cached:
                self._holders.pop(use.key, None)
                self._entries.check_in(cached)
        finally:
            use.held.__exit__()
        self._end_wait(use)
        use.is_released = True

    def _peek(self, key: str, since: float = -math.inf) -> Any:
        """The last acknowledged value if it has been confirmed since that time, or ABSENT.

        It was this process's latest at some moment of this call, so the key needs no lock.
        """
        if not self._gate.serves(key_hash(key)):
            return ABSENT
        return self._entries.peek(key, self._service.ring().points(), since)

    def _begin_read(self, key: str, caller: object, wait: float, max_age: float | None) -> tuple[Any, float]:
        """The value if memory suffices, or ABSENT; and the time since which the database must have had it."""
        self._check_key(key, caller)
        as_float("wait", wait)
        max_age = self._entries.max_age_of(max_age)
        since = time.monotonic() - max_age
        return self._peek(key, since) if max_age else ABSENT, since

    def _end_read(self, key: str, value: Any) -> V:
        self._entries.count("reads")
        return self._copy_of(key, value_in(value))

    def _entry_of(self, key: str, value: Any) -> Entry[V]:
        return Entry(key, self._copy_of(key, value_in(value)), as_datetime(alarm_in(value)))

    async def _value_of(self, use: Use, entry: Entry[V]) -> Any:
        """What a block leaves for the cache."""
        key = use.key
        if entry._deleted_as is not None:
            return await self._deletion_of(key, entry)
        value = self._copy_of(key, entry.value, use.began_with)
        if self._alarms:
            alarm = as_microseconds(entry.alarm)
            if not entry._is_firing:  # A handler's new alarm must not end the backoff before it is saved.
                self._alarms.note(key, alarm)
            return Row(value, alarm)
        if entry.alarm is not None:
            raise Error(f"the alarm of {key!r} would never fire: give shard() database and on_alarm")
        return value

    async def _deletion_of(self, key: str, entry: Entry[V]) -> Deleted:
        if not self._store:
            raise Error(
                f"delete() of {key!r} needs database: with your own save, assign a value that it takes for none"
            )
        if entry.alarm is not None or repr(entry.value) != entry._deleted_as:
            raise Error(f"the hold has changed {key!r} after delete(), and that change would be lost")
        if not self._store.may_delete:
            await self._call("delete", self._store.require_right_to_delete, key)
        deletion = Deleted(self._store.first_value(), None)
        if self._alarms and not entry._is_firing:
            self._alarms.note(key, None)
        return deletion

    def _use_alarms(self, schedule: Schedule, handler: Callable[..., Any]) -> None:
        self._alarms = schedule

    def _newest(self, use: Use) -> tuple[V, Group | None]:
        newest = self._entries.newest(use.cached)
        self._check_still_cached(use.cached)
        return newest

    def _join_group(self, use: Use, own: Group, value: V) -> Group:
        """Releases the key's lock. If the result is `own`, the caller must lead it."""
        group = self._entries.join_group(own, value)
        if group is None:
            raise self._elsewhere(use.key, "the value that this hold began with isn't saved, or is out of date")
        if group is own:
            own.pin = Request(use.held._request.key_hash, is_exclusive=False)
            own.pin.caller = use.caller
            self._gate.pin(own.pin)
        self._release(use)
        return group

    def _send(self, group: Group) -> V:
        if not self._entries.try_to_send(group):
            raise self._elsewhere(group.entry.key, "the value that this hold began with isn't saved, or is out of date")
        return group.value

    def _end_group(self, group: Group, error: BaseException | None) -> None:
        """May be called again."""
        is_refused = group.stage == Stage.OPEN or isinstance(error, Elsewhere)
        self._entries.end_group(
            group, Stage.SAVED if error is None else Stage.REFUSED if is_refused else Stage.UNKNOWN, error
        )
        if group.pin:
            self._gate.unpin(group.pin)
        group.wake_all()

    def _check_saved(self, group: Group) -> None:
        """For a hold whose change is in the group.

        Each hold gets an exception of its own, because a raise changes the traceback.
        """
        key = group.entry.key
        if group.stage == Stage.REFUSED:
            cause = group.error and group.error.__cause__
            raise self._elsewhere(
                key, cause if isinstance(cause, NotSaved) else "its row has changed, or a save has failed"
            ) from group.error
        if group.stage != Stage.SAVED:
            raise unknown_outcome(key, group.error) from group.error

    def _check_seen(self, key: str, group: Group) -> None:
        """For a request that has changed nothing, but depends on the value of the group."""
        if group.stage != Stage.SAVED:
            raise self._elsewhere(
                key, f"the request depends on a value of {group.entry.key!r} that isn't saved"
            ) from group.error

    def _other_owner(self, key: str) -> Instance | None:
        owner = self._service.owner(key)
        return owner if owner and owner.name != self._core.name and owner.state != "ended" else None

    def _elsewhere(self, key: str, reason: object) -> Elsewhere:
        owner = self._other_owner(key)
        error = Elsewhere(f"{owner.name} owns {key!r}" if owner else f"try {key!r} again: {reason}")
        error.owner, error._key = owner, key
        return error

    def _check_still_cached(self, entry: Cached) -> None:
        if not self._entries.has(entry):
            raise self._elsewhere(entry.key, "another process may have changed it")

    def _copy_of(self, key: str, value: V, began_with: Any = ABSENT) -> V:
        try:
            if self._copy_change and began_with is not ABSENT:
                return self._copy_change(value, began_with)
            return self._copy(value)
        except Exception as error:
            if self._check_storable:
                raise Error(f"the value of {key!r} can't be stored: {error}") from error
            raise Error(
                f"the value of {key!r} can't be copied ({error}): "
                "keep only data in it, or give shard() a function `copy`"
            ) from error

    def _try_to_defer(self, entry: Cached, value: Any) -> bool:
        """A key that is leaving is written through: `give` may come too late for a hold that ends only now.

        So is an alarm, for the scans.
        """
        self._check_still_cached(entry)
        # A handler may set the same time again.
        if self._alarms and (value.alarm != entry.value.alarm or is_due(value.alarm)):
            return False
        return (
            bool(self._entries.save_after)
            and self.owner(entry.key) == self
            and self._entries.try_to_defer(entry, value)
        )

    def _on_save_failed(self, entry: Cached, error: BaseException) -> None:
        """Returns only if the caller must save again."""
        if not self._entries.on_save_failed(entry, error):
            if isinstance(error, Stale):
                raise self._elsewhere(entry.key, "another process has written its row") from error
            if isinstance(error, NotSaved):
                raise self._elsewhere(entry.key, error) from error
            if isinstance(error, Elsewhere):  # of another key, which `save` may have used after its write
                raise unknown_outcome(entry.key, error) from error
            raise error

    def _new_alarm(self, timeout: float | None) -> Any:
        raise NotImplementedError

    def _sleep(self, alarm: Any) -> Awaitable[None]:
        raise NotImplementedError

    async def _call(self, name: str, function: Callable[..., Any], *arguments: Any) -> Any:
        """Runs a function that may block, such as `load` or `save`."""
        raise NotImplementedError

    async def _call_handler(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Runs `on_alarm`, or the function that it has returned."""
        raise NotImplementedError

    def _start_worker(self, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Any thread may call this."""
        raise NotImplementedError

    async def _run_held(self, key: str, block: Callable[[Entry[V]], Awaitable[None]]) -> None:
        raise NotImplementedError

    async def _commit(self, use: Use, value: V) -> Group:
        """Joins a group, and sees to it that the group has a leader, whatever happens to this request."""
        raise NotImplementedError

    async def _write_held(self, use: Use, value: Any) -> None:
        """Saves under the key's lock."""
        await self._write(use.cached, value)

    async def _wait_for(self, group: Group | Query, deadline: float | None = None) -> None:
        while (left := time_until(deadline)) != 0 and (alarm := group.alarm_at_end(self._new_alarm, left)):
            await self._sleep(alarm)

    async def _begin_block(self, use: Use) -> Entry[V]:
        for outer in Dependency.of_outer_blocks():
            await self._wait_for(outer, use.held._deadline)
            self._check_seen(use.key, outer)
        await self._check_out(use)
        if not use.cached.is_loaded:
            await self._load_entry(use)
        value, unsaved = self._newest(use)
        entry = self._entry_of(use.key, value)
        use.began_with = self._track(value_in(value), entry.value) if self._track else value_in(value)
        use.dependency = Dependency(unsaved) if unsaved else None
        self._entries.count("holds")
        return entry

    async def _commit_what_block_sees(self, key: str) -> None:
        """For a block that holds the key: returns once the database has the value and alarm that the block began with.

        The block keeps the key's lock meanwhile, which the leader of a group doesn't need.
        """
        use = self._holders[key]
        if use.dependency:
            await self._wait_for(use.dependency.group)
            self._check_seen(key, use.dependency.group)
        elif self._entries.is_dirty(use.cached):
            await self._write_held(use, use.cached.value)
        self._check_still_cached(use.cached)

    async def _end_block(self, use: Use, value: V) -> None:
        if self._entries.group_commit:
            group = await self._commit(use, value)
            await self._wait_for(group)
            self._check_saved(group)
        elif isinstance(value, Deleted):
            # A dirty entry outlives a failed save, and couldn't tell its own deletion from that of another owner.
            await self._commit_what_block_sees(use.key)
            await self._write_held(use, value)
        elif not self._try_to_defer(use.cached, value):
            await self._write_held(use, value)

    async def _end_failed_block(self, use: Use) -> None:
        self._release(use)
        if use.dependency:
            await self._wait_for(use.dependency.group)
            self._check_seen(use.key, use.dependency.group)

    async def _read(self, key: str, caller: object, wait: float, since: float) -> V:
        """queries.py has the rule."""
        deadline, is_own_load = time.monotonic() + float(wait), False
        if (value := self._peek(key)) is ABSENT:
            value, is_own_load = await self._read_uncached(key, caller, wait)
        if is_own_load or since == -math.inf:
            return value
        while (value := self._entries.peek(key, self._service.ring().points(), since)) is ABSENT:
            own = Query()
            try:
                query = self._queries.setdefault(key, own) if float(wait) > 0 else own
                if query is own:
                    own.value = await self._confirm(key, own.began_at)
                    return own.value
            finally:
                if self._queries.get(key) is own:
                    del self._queries[key]
                own.end()
            await self._wait_for(query, deadline)
            if query.value is not ABSENT and query.began_at > since:
                return query.value
            if time.monotonic() >= deadline:
                raise self._elsewhere(key, "the database hasn't answered an earlier read in time")
        return value

    async def _confirm(self, key: str, began_at: float) -> V:
        """The value that the database has. That of `database=` sends it only if its row version is another."""
        self._entries.count("confirmations")
        cached, known = self._entries.acknowledged(key)
        try:
            loaded = await self._call("load", self._load, *((key, known) if self._store else (key,)))
            self._entries.on_confirmed(key, known, loaded, began_at)
        except Exception as error:
            self._entries.on_load_failed(error)
            raise
        return cached if loaded[0] is ABSENT else loaded[0]

    async def _read_uncached(self, key: str, caller: object, wait: float) -> tuple[V, bool]:
        """The last acknowledged value, and whether this call has loaded it."""
        use = self._new_use(key, caller, wait)
        use.held._request.is_reader = True
        try:
            while alarm := self._try_to_check_out(use):
                if (value := self._peek(key)) is not ABSENT:
                    return value, False
                await self._sleep(alarm)
            if must_load := not use.cached.is_loaded:
                await self._load_entry(use)
            newest, unsaved = self._newest(use)
        finally:
            self._release(use)
        if not unsaved:
            return newest, must_load
        if (value := self._peek(key)) is not ABSENT:
            return value, False
        # The entry may be out of date, and can't be loaded now. The save checks its version.
        await self._wait_for(unsaved, use.held._deadline)
        self._check_seen(key, unsaved)
        return unsaved.value, False

    async def _check_out(self, use: Use) -> None:
        """Each hold saves an entry that is due, because the background thread may never find a busy key free."""
        while alarm := self._try_to_check_out(use):
            await self._sleep(alarm)
        if self._entries.is_due(use.cached):
            with contextlib.suppress(Exception):  # Entries has logged it.
                await self._write_held(use, use.cached.value)

    async def _load_entry(self, use: Use) -> None:
        self._entries.count("loads")
        began_at = time.monotonic()
        try:
            self._entries.on_loaded(use.cached, await self._call("load", self._load, use.key), began_at)
        except Exception as error:
            self._entries.on_load_failed(error)
            raise
        self._gate.wake_readers(use.held._request.key_hash)

    async def _lead(self, group: Group) -> None:
        if group.previous:
            await self._wait_for(group.previous)
        try:
            await self._write(group.entry, self._send(group))
        except BaseException as error:
            self._end_group(group, error)
            if not isinstance(error, Exception):
                raise
        else:
            self._end_group(group, None)

    async def _write(self, cached: Cached, value: V) -> None:
        while True:
            try:
                await self._save_once(cached, value)
            except BaseException as error:
                self._on_save_failed(cached, error)
            else:
                return self._entries.on_saved(cached, value)

    async def _save_once(self, cached: Cached, value: V) -> None:
        try:
            await self._call("save", self._save, cached.key, value, *self._entries.begin_save(cached))
        except Stale:
            with contextlib.suppress(Elsewhere):  # from `load`, which doesn't put the Stale in doubt
                if not cached.is_in_doubt and cached.has_written(await self._call("load", self._load, cached.key)):
                    return
            raise

    def _check_given(self, keys: Keys) -> None:
        if self._entries.dirty_among(keys):
            raise Error(self._entries.problem())


def unknown_outcome(key: str, cause: BaseException | None) -> UnknownOutcome:
    return UnknownOutcome(
        str(cause)
        if isinstance(cause, UnknownOutcome)
        else f"the database may have this change of {key!r} or not: {cause!r}"
    )


def time_until(deadline: float | None) -> float | None:
    return None if deadline is None else min(max(deadline - time.monotonic(), 0), SLEEP_MAX_S)
