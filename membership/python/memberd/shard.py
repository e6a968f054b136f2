"""Sharded state whose entries the library owns: Cluster.shard(). It is built on Cluster.keep(); entries.py states the invariant."""

from __future__ import annotations

import concurrent.futures
import contextlib
import inspect
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, Generic, TypeVar

from .entries import Cached, Entries, Stale
from .keeping import Elsewhere, Keeping, Keys
from .ports import port_rivals
from .problem import Problem
from .registrar import Error
from .ring import Instance
from .service import Service
from .threads import start_thread

V = TypeVar("V")
SAVE_TICK_S, EVICT_TICK_S = 0.1, 1
PORT_OVERLAP_S = 5  # A server may start its new worker before it stops the old one.


class Entry(Generic[V]):
    """What hold() gives. `value` is a copy of the key's value: change it in place, or assign a new one."""

    __slots__ = "key", "value"

    def __init__(self, key: str, value: V) -> None:
        self.key, self.value = key, value


class ShardBase(Generic[V]):
    """What a shard does without waiting. It also has the attributes of its Keeping, such as `name`, stop() and is_settled()."""

    _keeping: Any = None

    def __init__(self, service: Service, load: Callable[..., Any], save: Callable[..., Any], copy: Callable[[V], V], entries: Entries) -> None:
        for name, function, arguments in ("load", load, ["key"]), ("save", save, ["key", "value", "old", "new"]), ("copy", copy, ["value"]):
            check_function(name, function, arguments)
        self._service, self._load, self._save, self._copy, self._entries = service, load, save, copy, entries
        self._tick = SAVE_TICK_S if entries.save_after else EVICT_TICK_S
        self._holders: dict[str, object] = {}  # the thread or task that holds each key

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
        """Why write-behind can't save, or else the problem of the instance. "" if all is well."""
        return Problem("", self._entries.problem() or str(self._keeping.problem), lambda: self.problem)

    def _check_key(self, key: str, holder: object) -> None:
        if not isinstance(key, str):
            raise Error(f"a key must be a str, not {key!r}")
        if self._holders.get(key) is holder:
            raise Error(f"this request holds {key!r} already, and would wait for itself: use the value of the outer hold()")

    def _check_out(self, key: str, holder: object) -> Cached:
        entry = self._entries.check_out(key, self._service.ring().points())
        self._holders[key] = holder
        return entry

    def _elsewhere(self, key: str, reason: object) -> Elsewhere:
        owner = self.owner(key)
        is_other = owner is not None and owner.name != self.name and owner.state != "ended"
        error = Elsewhere(f"{owner.name} owns {key!r}" if is_other else f"try {key!r} again: {reason}")
        error.owner = owner if is_other else None
        return error

    def _check_still_cached(self, entry: Cached) -> None:
        if not self._entries.has(entry):
            raise self._elsewhere(entry.key, "another process may have changed it")

    def _copy_of(self, key: str, value: V) -> V:
        try:
            return self._copy(value)
        except Exception as error:
            raise Error(f"the value of {key!r} can't be copied ({error}): keep only data in it, or give shard() a function `copy`") from error

    def _try_to_defer(self, entry: Cached, value: V) -> bool:
        """A key that is leaving is written through: `give` may come too late for a hold that ends only now."""
        self._check_still_cached(entry)
        return self.owner(entry.key) == self and self._entries.try_to_defer(entry, value)

    def _on_save_failed(self, entry: Cached, error: BaseException) -> None:
        """Returns only if the caller must save again."""
        if not self._entries.on_save_failed(entry, error):
            if isinstance(error, Stale):
                raise self._elsewhere(entry.key, "another process has written its row") from error
            raise error

    def _check_given(self, keys: Keys) -> None:
        if self._entries.dirty_among(keys):
            raise Error(self._entries.problem())


class Shard(ShardBase[V]):
    """An instance whose state the library loads, saves and hands off by key. Cluster.shard() gives it."""

    @contextlib.contextmanager
    def hold(self, key: str, wait: float = 5.0) -> Iterator[Entry[V]]:
        """For `with`: gives the key's Entry, which is this request's alone. The end of the block saves its value.

        If the block raises, nothing has changed. If `save` raises, so does the `with` statement, and the database may have the change or not.

        Raises Elsewhere, at the start or at the end of the block, if this process can't serve the key: nothing has changed, so send the request
        to the error's `owner`, or try again if that is None. Waits at most `wait` seconds for a handoff and for earlier requests.
        """
        with self._use(key, wait) as cached:
            entry = Entry(key, self._read(cached))
            yield entry
            value = self._copy_of(key, entry.value)
            if not self._try_to_defer(cached, value):
                self._write(cached, value)

    def read(self, key: str, wait: float = 5.0) -> V:
        """Returns a copy of the key's value, from the cache if it is there. Waits and raises Elsewhere as hold() does.

        In a network partition, the value can be up to `idle` seconds out of date.
        """
        with self._use(key, wait) as cached:
            return self._read(cached)

    @contextlib.contextmanager
    def _use(self, key: str, wait: float) -> Iterator[Cached]:
        """Each use saves an entry that is due, because the background thread may never find a busy key free."""
        self._check_key(key, threading.current_thread())
        with contextlib.ExitStack() as stack:
            try:
                stack.enter_context(self._keeping.hold(key, wait=wait))
            except Elsewhere as error:
                raise self._elsewhere(key, error) from None
            cached = self._check_out(key, threading.current_thread())
            stack.callback(self._entries.check_in, cached)
            stack.callback(lambda: self._holders.pop(key, None))
            if self._entries.is_due(cached):
                with contextlib.suppress(Exception):  # Entries has logged it.
                    self._write(cached, cached.value)
            yield cached

    def _read(self, cached: Cached) -> V:
        if not cached.is_loaded:
            self._entries.on_loaded(cached, result_of("load", self._load(cached.key)))
        self._check_still_cached(cached)
        return self._copy_of(cached.key, cached.value)

    def _write(self, cached: Cached, value: V) -> None:
        while True:
            try:
                self._save_once(cached, value)
            except BaseException as error:
                self._on_save_failed(cached, error)
            else:
                return self._entries.on_saved(cached, value)

    def _save_once(self, cached: Cached, value: V) -> None:
        try:
            result_of("save", self._save(cached.key, value, *self._entries.begin_save(cached)))
        except Stale:
            if cached.is_in_doubt or not cached.has_written(result_of("load", self._load(cached.key))):
                raise

    def _give(self, keys: Keys) -> None:
        for cached in self._entries.to_give(keys):
            with contextlib.suppress(BaseException):  # as in _run()
                self._write(cached, cached.value)
            self._entries.check_in(cached)
        self._check_given(keys)

    def _start(self, keeping: Any) -> None:
        self._keeping = keeping
        start_thread(self._run)

    def _run(self) -> None:
        while not self._keeping.has_ended:
            time.sleep(self._tick)
            for key in self._entries.due_keys():
                # `save` may raise gevent.Timeout or SystemExit.
                with contextlib.suppress(BaseException), self._use(key, wait=0):
                    pass


def refuse_shared_port(keeping: Keeping) -> None:
    """In a graceful reload, the old worker has the port until its handoff has ended. Meanwhile its weight is 0."""
    deadline = time.monotonic() + PORT_OVERLAP_S
    while conflict := keeping._port_conflict():
        is_rival_leaving = not any(one.weight for one in port_rivals(keeping._service.ring().instances, keeping.name))
        if time.monotonic() > deadline + (keeping._limit if is_rival_leaving else 0):
            keeping.stop()
            raise Error(conflict)
        time.sleep(SAVE_TICK_S)


def check_function(name: str, function: Any, arguments: list[str]) -> None:
    """With write-behind, a `save` that can't be called would fail only after changes have been acknowledged."""
    try:
        inspect.signature(function).bind(*arguments)
    except TypeError:
        raise Error(f"{name} must be a function {name}({', '.join(arguments)}), not {function!r}") from None
    except ValueError:  # Some built-in functions have no signature.
        pass
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise Error(f"{name} would never run: it must not contain `yield`")


def result_of(name: str, returned: Any) -> Any:
    """A change must not be acknowledged while its save hasn't finished."""
    while isinstance(returned, concurrent.futures.Future):
        returned = returned.result()
    if inspect.isawaitable(returned):
        raise Error(f"{name} has returned {returned!r}, which would never be awaited: use memberd.aio")
    return returned
