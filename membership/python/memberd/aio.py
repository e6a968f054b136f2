"""memberd for asyncio: the same names, but what waits is awaited.

    import memberd.aio

    async with memberd.aio.connect() as cluster:                # or join(), which starts an agent
        me = await cluster.serve("cache", 7000)
        caches = cluster.service("cache")                       # answers from memory, as without asyncio
        async with cluster.lease("nightly-report") as lease:    # waits for the lease
            ...
        async for move in caches.moves():                       # or caches.changes()
            ...
        async for change in cluster.changes():                  # members, and the keys of their ring
            ...
        rooms = await cluster.shard("chat", 7000, database="postgresql://app@db/chat", default=list)
        async with rooms.hold("lobby") as room:                 # raises memberd.Elsewhere, which names the owner
            room.value.append(text)
        me = await cluster.keep("game", 7000, take=take, forget=forget, copies=2)  # the event loop runs them
        async with me.hold(player):                             # raises memberd.Elsewhere if another process has it
            ...

It never keeps the process from ending.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
import logging
import os
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator, Iterable, Mapping
from typing import Any, Generic, TypeVar

import memberd

from .base.callbacks import check_callback
from .base.module_names import name_as_public
from .base.threads import start_own_thread, submit
from .database.aio import AsyncDatabase
from .database.storage import choose_storage
from .handoff.state import DEFAULT_LIMIT_S
from .keep.keeping import LoopState, refuse_shared_port
from .keep.task_alarm import TaskAlarm
from .local_api.jobs import STILL_DUE
from .process.hosts import is_end_of_loop_orderly
from .process.pool_imports import is_imported_by_multiprocessing
from .shard.aio import Shard
from .shard.alarm_schedule import MAX_HANDLERS
from .shard.base import V
from .shard.entries import Entries

T = TypeVar("T")
LOOP_CHECK_S = 0.1

log = logging.getLogger("memberd")


async def in_thread(
    function: Callable[..., T], *arguments: Any, undo: Callable[[T], Any] = lambda _: None, **options: Any
) -> T:
    """As asyncio.to_thread(), which would keep the process from ending.

    If no task awaits the result any more, undoes it.
    """
    return await asyncio.wrap_future(submit(lambda: function(*arguments, **options), undo))


class Opening(Generic[T]):
    """`await` gives what it opens, and `async with` closes it at its end."""

    def __init__(self, opening: Coroutine[Any, Any, T], close: Callable[[T], Awaitable[None]]) -> None:
        self._opening, self._close = opening, close

    def __await__(self) -> Generator[Any, None, T]:
        return self._opening.__await__()

    async def __aenter__(self) -> T:
        self._opened = await self._opening
        opened: object = self._opened
        if isinstance(opened, Lease):
            opened._lease._refuse_ended_job()
        return self._opened

    async def __aexit__(self, _kind: Any = None, error: BaseException | None = None, _traceback: Any = None) -> None:
        opened: object = self._opened
        if isinstance(opened, Cluster):
            opened._latest.registrar.note_exception(error)
        await (opened._release(error) if isinstance(opened, Lease) else self._close(self._opened))


class Registration:
    """A memberd.Registration."""

    name: str
    member: str
    service: str
    number: int
    port: int
    problem: memberd.Problem

    def __init__(self, registration: memberd.Registration) -> None:
        self._registration = registration

    def __getattr__(self, name: str) -> Any:
        return getattr(self._registration, name)

    def __eq__(self, other: object) -> bool:
        return self._registration == other

    __hash__ = object.__hash__

    async def drain(self, reason: str = "", limit: float | None = None) -> None:
        """It wants no new requests, but keeps its keys. Becomes ready again after `limit` seconds, if given."""
        await in_thread(self._registration.drain, reason, limit)

    async def ready(self) -> None:
        """Ends drain() and unhealthy(), but not `memberctl drain`."""
        await in_thread(self._registration.ready)

    async def unhealthy(self, reason: str) -> None:
        """It can't serve at present. It keeps its keys, and gets no requests."""
        await in_thread(self._registration.unhealthy, reason)

    async def set_weight(self, weight: float) -> None:
        """Its share of keys and requests, relative to other instances."""
        await in_thread(self._registration.set_weight, weight)

    async def set_tags(self, tags: Mapping[str, str]) -> None:
        """Replaces the tags, such as a version or a load: see memberd.Registration.set_tags()."""
        await in_thread(self._registration.set_tags, tags)

    async def stop(self, hold: float | None = None) -> None:
        """Ends the instance. Waits until the readers of moves() have handled the keys that leave, 5 s at most.

        Its keys stay for `hold` seconds; if not given, as serve() said. With 0, others get them at once.
        """
        await in_thread(self._registration._stop, asyncio.current_task(), hold)


class Held:
    """A memberd.Held, for `async with`."""

    copies: list[memberd.Instance]

    def __init__(self, held: memberd.Held) -> None:
        self._held = held

    @property
    def token(self) -> int:
        return self._held.token

    async def __aenter__(self) -> Held:
        try:
            while alarm := self._held._try(asyncio.current_task(), TaskAlarm):
                await alarm.sleep()
        except BaseException:
            self._held.__exit__()
            raise
        self.copies = self._held.copies
        return self

    async def __aexit__(self, *_: Any) -> None:
        self._held.__exit__()


class Keeping(Registration):
    """A memberd.Keeping."""

    _registration: memberd.Keeping

    def hold(self, key: str | bytes, token: int | None = None, wait: float = 5.0) -> Held:
        """For `async with`: the key stays here until the end of the block. See memberd.Keeping.hold()."""
        return Held(self._registration.hold(key, token, wait))


class ExecutorAtExit(concurrent.futures.ThreadPoolExecutor):
    """Python shuts its thread pools down before atexit. With this one, a callback can still use asyncio.to_thread()."""

    def submit(self, function: Callable[..., T], /, *arguments: Any, **options: Any) -> concurrent.futures.Future[T]:
        return submit(lambda: function(*arguments, **options))


class CallbackLoop(LoopState):
    """The event loop that runs the callbacks of a Keeping."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.is_abandoned = False  # If so, a loop that has stopped will never run again.

    def stop_at_exit(self, stop: Callable[[], None]) -> None:
        """Runs a stopped loop again, because the callbacks may use connections that belong to it.

        A new loop replaces a closed one.
        """
        if not self.loop.is_running():
            if self.loop.is_closed():
                self.loop = asyncio.new_event_loop()
            self.loop.set_default_executor(ExecutorAtExit())
            # A task has stopped the loop again, or Python starts no more threads.
            with contextlib.suppress(RuntimeError):
                return self.loop.run_until_complete(in_thread(stop))
        self.is_abandoned = True
        return stop()


async def stop_with_loop(keeping: memberd.Keeping) -> AsyncIterator[None]:
    """asyncio.run() closes generators before it closes its loop: the last chance to run the program's callbacks."""
    with contextlib.suppress(GeneratorExit):  # While it is handled, it hides the exception that ends the loop.
        yield
    if not keeping.has_ended:
        keeping._note_unasked_end(is_end_of_loop_orderly())
        await in_thread(keeping.stop)


async def finish(result: Any) -> None:
    """Awaits what a callback has returned, as long as that is unfinished work: a coroutine, a task or any future."""
    while inspect.isawaitable(result) or isinstance(result, concurrent.futures.Future):
        result = await (asyncio.wrap_future(result) if isinstance(result, concurrent.futures.Future) else result)


def finished_by_loop(on_end: Callable[[str], Any] | None) -> Callable[[str], Any] | None:
    """A lease calls on_end on a thread.

    The thread doesn't wait for the awaitable, which may await release(), which waits for the thread.
    """
    loop = asyncio.get_running_loop()
    if not inspect.iscoroutinefunction(on_end):
        check_callback("on_end", on_end)

    async def finish_or_log(result: Any) -> None:
        try:
            await finish(result)
        except Exception:
            log.exception("on_end has failed")

    def call_from_thread(reason: str) -> None:
        if on_end and inspect.isawaitable(result := on_end(reason)):
            asyncio.run_coroutine_threadsafe(finish_or_log(result), loop)

    return on_end and call_from_thread


def called_by_loop(
    name: str, function: Callable[[memberd.Keys], Any] | None, state: CallbackLoop
) -> Callable[[memberd.Keys], Any] | None:
    """So the functions of the program don't need locks."""
    if not inspect.iscoroutinefunction(function):
        check_callback(name, function)

    async def call(keys: memberd.Keys) -> None:
        state.task = asyncio.current_task()
        try:
            await finish(function(keys) if function else None)
        finally:
            state.task = None

    def can_run(loop: asyncio.AbstractEventLoop) -> bool:
        """Until it exits, a program may start a stopped loop again: run_forever() after run_until_complete()."""
        return loop.is_running() or not (loop.is_closed() or state.is_abandoned)

    def call_from_thread(keys: memberd.Keys) -> None:
        loop = state.loop
        called = asyncio.run_coroutine_threadsafe(call(keys), loop) if can_run(loop) else None
        while called and not called.done() and can_run(loop):
            if name == "forget" and state.try_to_evict and state.try_to_evict(keys):
                return
            concurrent.futures.wait([called], LOOP_CHECK_S)
        if called and called.done():
            called.result()
        else:
            log.warning(
                "keys move, but the event loop is %s: what wasn't written is lost. Call stop() while it runs",
                "closed" if loop.is_closed() else "stopped",
            )

    return function and call_from_thread


class Lease:
    """A memberd.Lease."""

    name: str
    token: int
    problem: str
    job_failure: str

    def __init__(self, lease: memberd.Lease) -> None:
        self._lease = lease

    def __getattr__(self, name: str) -> Any:
        return getattr(self._lease, name)

    def is_held(self) -> bool:
        """If False, another candidate may soon hold the lease. Then it never becomes True again. Never waits."""
        return self._lease.is_held()

    async def release(self) -> None:
        """Returns when the next candidate can acquire the lease. See memberd.Lease.release() for a job."""
        await self._release(sys.exc_info()[1])

    async def _release(self, error: BaseException | None) -> None:
        await in_thread(self._lease._release, self._lease._result_line(error))


class Cluster:
    """A memberd.Cluster."""

    def __init__(self, cluster: memberd.Cluster) -> None:
        self._cluster = cluster

    def __getattr__(self, name: str) -> Any:
        return getattr(self._cluster, name)

    async def serve(
        self,
        service: str,
        port: int,
        weight: float = 1.0,
        tags: dict[str, str] | None = None,
        hold: float = 0.0,
        check: str = "",
        listens: str | Iterable[str] = (),
    ) -> Registration:
        """Registers this process as an instance of a service: see memberd.Cluster.serve()."""
        memberd.precede_server()
        serve = self._cluster.serve
        return Registration(
            await in_thread(serve, service, port, weight, tags, hold, check, listens, undo=memberd.Registration.stop)
        )

    async def shard(
        self,
        service: str,
        port: int,
        load: Callable[[str], tuple[V, int] | Awaitable[tuple[V, int]]] | None = None,
        save: Callable[[str, V, int, int], Any] | None = None,
        *,
        database: str | None = None,
        type: type[V] | None = None,
        default: Callable[[], V] | None = None,
        drop_fields: Iterable[str] = (),
        allow_other_database: bool = False,
        on_alarm: Callable[[str, memberd.Entry[V]], Any] | None = None,
        max_handlers: int = MAX_HANDLERS,
        save_after: float | None = None,
        group_commit: bool | None = None,
        max_age: float | None = None,
        idle: float = 60.0,
        max_entries: int = 10_000,
        copy: Callable[[V], V] | None = None,
        limit: float = DEFAULT_LIMIT_S,
        weight: float = 1.0,
        tags: dict[str, str] | None = None,
        check: str = "",
        listens: str | Iterable[str] = (),
    ) -> Shard[V]:
        """For a program that keeps state by key in a database: see memberd.Cluster.shard().

        The event loop runs `load`, `save` and `on_alarm` if they are `async def`, and otherwise a thread pool of the
        shard does.
        """
        if is_imported_by_multiprocessing():
            port, weight, check, listens = memberd.NOT_SERVING
        storage = choose_storage(
            AsyncDatabase,
            self.service(service),
            limit,
            load=load,
            save=save,
            copy=copy,
            url=database,
            default=default,
            value_type=type,
            on_alarm=on_alarm,
            max_handlers=max_handlers,
            drop_fields=drop_fields,
            allow_other_database=allow_other_database,
        )
        entries = Entries(
            service, save_after, idle, max_entries, limit, storage.has_group_commit(group_commit, save_after), max_age
        )
        shard = Shard(self.service(service), storage.load, storage.save, storage.copy, entries, storage.check_key)
        with storage.closed_on_error():
            await in_thread(storage.open)
            keeping = await self.keep(
                service,
                port,
                give=shard._give if entries.save_after else None,
                may_lose_writes=bool(entries.save_after),
                forget=entries.forget,
                limit=limit,
                weight=storage.first_weight(weight),
                tags=storage.with_tag(tags),
                check=check,
                listens=listens,
            )
            await in_thread(refuse_shared_port, keeping._registration, undo=lambda _: keeping._registration.stop())
            await in_thread(
                storage.refuse_other_database, keeping._registration, undo=lambda _: keeping._registration.stop()
            )
        shard._start(keeping)
        storage.start(shard)
        return shard

    async def keep(
        self,
        service: str,
        port: int,
        give: Callable[[memberd.Keys], Any] | None = None,
        take: Callable[[memberd.Keys], Any] | None = None,
        forget: Callable[[memberd.Keys], Any] | None = None,
        **options: Any,
    ) -> Keeping:
        """As serve(), for a program that keeps state by key: see memberd.Cluster.keep().

        The event loop calls the functions.
        """
        state = CallbackLoop()
        functions = (
            called_by_loop("give", give, state),
            called_by_loop("take", take, state),
            called_by_loop("forget", forget, state),
        )
        memberd.hand_over_at_sigterm()
        keep, undo = self._cluster.keep, memberd.Keeping.stop
        keeping: memberd.Keeping = await in_thread(keep, service, port, *functions, undo=undo, **options)
        keeping._loop_state = state
        keeping._stops_with_loop = stop_with_loop(keeping)
        await keeping._stops_with_loop.__anext__()
        return Keeping(keeping)

    def service(self, name: str) -> memberd.Service:
        """The service of this name, even if no member offers it yet. It answers from memory."""
        return self._cluster.service(name)

    def lease(
        self,
        name: str,
        wait: float | None = None,
        on_end: Callable[[str], Any] | None = None,
        once: float | None = None,
        freeze_timeout: float | None = None,
    ) -> Opening[Lease]:
        """Waits for the lease, then holds it: see memberd.Cluster.lease().

        If on_end is `async def`, the event loop runs it.
        """

        async def take() -> Lease:
            self._cluster._require_leases()
            lease = memberd.Lease.ask(
                name, self._cluster.runtime_dir, wait, finished_by_loop(on_end), once, freeze_timeout
            )
            try:
                await in_thread(lease.wait_for_turn)
            except asyncio.CancelledError:
                start_own_thread(lambda: lease._release(STILL_DUE))
                raise
            return Lease(lease)

        return Opening(take(), Lease.release)

    def members(self) -> memberd.View:
        """All members by name, each as the map of LOCAL_API.md section 3."""
        return self._cluster.members()

    async def forget(self, name: str) -> None:
        """Declares that a silent member or seed is lost for good: see memberd.Cluster.forget()."""
        await in_thread(self._cluster.forget, name)

    def local_member(self) -> memberd.Member | Any:
        """The member of this machine's agent. None until the agent has answered."""
        return self._cluster.local_member()

    def ring(self) -> memberd.MemberRing:
        """The members' ring of this moment. Each service has a ring of its own: see service()."""
        return self._cluster.ring()

    def owner(self, key: str | bytes) -> memberd.Member | Any:
        """The member that owns a key on the members' ring, or None if no member has a weight."""
        return self._cluster.owner(key)

    def owners(self, key: str | bytes, count: int) -> list[memberd.Member]:
        """The members that should keep copies of the key, the owner first, in as many zones as possible."""
        return self._cluster.owners(key, count)

    def changes(self) -> memberd.News[memberd.MemberChange]:
        """For `async for`: each member that joins, changes, dies or leaves. See memberd.Cluster.changes()."""
        return self._cluster.changes()

    def is_current(self) -> bool:
        """False if the agent has been silent for 5 s. The answers are then as old as that."""
        return self._cluster.is_current()

    @property
    def problem(self) -> memberd.Problem:
        """Why the answers may not be what the cluster holds. False if there is no reason to doubt them."""
        return self._cluster.problem

    async def close(self) -> None:
        """The instances of this process end, and the answers no longer change: see memberd.Cluster.close()."""
        await in_thread(self._cluster._close, asyncio.current_task())


def connect(runtime_dir: str | os.PathLike[str] | None = None, patience: float = 10.0) -> Opening[Cluster]:
    """Connects to the agent: see memberd.connect(). For `async with`, or `await`."""

    async def open_cluster() -> Cluster:
        return Cluster(await in_thread(memberd.connect, runtime_dir, patience, undo=memberd.Cluster.close))

    return Opening(open_cluster(), Cluster.close)


def join(
    cluster: str,
    seeds: str | Iterable[str] = (),
    *,
    keys: str | os.PathLike[str] | None = None,
    insecure: bool = False,
    name: str | None = None,
    listen: str | None = None,
    advertise: str | None = None,
    zone: str = "",
    http: str | None = None,
    profile: str | None = None,
    phi_threshold: float | None = None,
    tags: dict[str, str] | None = None,
) -> Opening[Cluster]:
    """Joins a cluster without an installed agent: see memberd.join(). For `async with`, or `await`."""

    async def open_cluster() -> Cluster:
        memberd.release_agents_at_sigterm()
        return Cluster(
            await in_thread(
                memberd.join,
                cluster,
                seeds,
                keys=keys,
                insecure=insecure,
                name=name,
                listen=listen,
                advertise=advertise,
                zone=zone,
                http=http,
                profile=profile,
                phi_threshold=phi_threshold,
                tags=tags,
                undo=memberd.Cluster.close,
            )
        )

    return Opening(open_cluster(), Cluster.close)


name_as_public(__name__, [Shard])
