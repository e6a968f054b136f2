"""threaded.py for asyncio: memberd.aio.Cluster.shard()."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from typing import Any

from ..handoff.ranges import Keys
from ..keep.held import Elsewhere
from ..keep.task_alarm import TaskAlarm
from ..view.service import Service
from .alarm_schedule import Schedule
from .base import Entry, ShardBase, V
from .django_connections import QueryThreads, like_a_request
from .entries import ABSENT, Entries
from .groups import Group
from .use import Use

THREADS_MAX = 32  # for plain functions. The loop's default executor has as few as 5, which slow loads would use up.


class Shard(ShardBase[V]):
    """A memberd.Shard."""

    def __init__(
        self,
        service: Service,
        load: Callable[..., Any],
        save: Callable[..., Any],
        copy: Callable[[V], V],
        entries: Entries,
        check_storable: Callable[[str], None] | None = None,
    ) -> None:
        super().__init__(service, load, save, copy, entries, check_storable)
        self._tasks: set[asyncio.Task[Any]] = set()  # The event loop has only weak references.
        self._saves: dict[Use, asyncio.Task[Any]] = {}  # the latest of each request that saves under the key's lock
        self._is_async = {"load": inspect.iscoroutinefunction(load), "save": inspect.iscoroutinefunction(save)}
        self._threads = concurrent.futures.ThreadPoolExecutor(THREADS_MAX, "memberd")
        self._query_threads = QueryThreads()

    @contextlib.asynccontextmanager
    async def hold(self, key: str, wait: float = 5.0) -> AsyncIterator[Entry[V]]:
        """For `async with`: see memberd.Shard.hold().

        If the task is cancelled inside the block, nothing has changed. If it is cancelled after the block, the save
        goes on, and a handoff waits for it.
        """
        use = self._new_use(key, asyncio.current_task(), wait)
        try:
            entry = await self._begin_block(use)
            try:
                yield entry
                value = await self._value_of(use, entry)
            except Exception:
                await self._end_failed_block(use)
                raise
            await self._end_block(use, value)
        except Elsewhere:
            self._count("refusals")
            raise
        finally:
            self._release_after_save(use)

    async def read(self, key: str, wait: float = 5.0, *, max_age: float | None = None) -> V:
        """Returns a copy of the key's current value: see memberd.Shard.read()."""
        value, since = self._begin_read(key, asyncio.current_task(), wait, max_age)
        try:
            return self._end_read(
                key, await self._read(key, asyncio.current_task(), wait, since) if value is ABSENT else value
            )
        except Elsewhere:
            self._count("refusals")
            raise

    def _new_alarm(self, timeout: float | None) -> TaskAlarm:
        return TaskAlarm(timeout)

    def _sleep(self, alarm: TaskAlarm) -> Awaitable[None]:
        return alarm.sleep()

    def _use_alarms(self, schedule: Schedule, handler: Callable[..., Any]) -> None:
        self._alarms, self._is_async["on_alarm"] = schedule, inspect.iscoroutinefunction(handler)
        # With `database`, loads and saves need no thread, so the pool has none yet. One is for requests that delete.
        self._threads = concurrent.futures.ThreadPoolExecutor(schedule.max_handlers + 1, "memberd")

    async def _call_handler(self, function: Callable[..., Any], *arguments: Any) -> Any:
        if not self._is_async["on_alarm"]:
            return await self._call("on_alarm", like_a_request, function, *arguments)
        return await self._query_threads.like_a_request(lambda: self._call("on_alarm", function, *arguments))

    def _start_worker(self, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """asyncio.run() cancels all tasks only once.

        A worker that began later would be left inside its hold, and prevent the handoff.
        """

        async def work_unless_cancelled() -> None:
            if not self._ticker.done():
                await work()

        self._ticker.get_loop().call_soon_threadsafe(
            lambda: self._ticker.done() or self._spawn(work_unless_cancelled())
        )

    async def _run_held(self, key: str, block: Callable[[Entry[V]], Awaitable[None]]) -> None:
        await asyncio.sleep(0)  # Holds of cached keys that aren't due would otherwise never let a request run.
        async with self.hold(key) as entry:
            await block(entry)

    def _release_after_save(self, use: Use) -> None:
        if (saving := self._saves.pop(use, None)) and not saving.done():
            self._holders.pop(use.key, None)
            saving.add_done_callback(lambda _: self._release(use))
        else:
            self._release(use)

    async def _commit(self, use: Use, value: V) -> Group:
        """A task of its own leads the group, so that no cancellation of a request stops the save."""
        own = Group(use.cached)
        group = self._join_group(use, own, value)
        if group is own:
            own.pin.caller = leader = asyncio.Task(self._lead(own))
            self._tasks.add(leader)
            leader.add_done_callback(functools.partial(self._on_leader_done, own))
        return group

    def _on_leader_done(self, group: Group, leader: asyncio.Task[None]) -> None:
        self._tasks.discard(leader)
        if leader.cancelled():  # At the end of its loop, that can happen before it has begun.
            self._end_group(group, asyncio.CancelledError())

    async def _write_held(self, use: Use, value: V) -> None:
        """A cancellation can't take back a write that is on its way, and the key's next save must not overtake it."""
        self._saves[use] = self._spawn(self._write(use.cached, value))
        await asyncio.shield(self._saves[use])

    async def _give(self, keys: Keys) -> None:
        for cached in self._entries.to_give(keys):
            await ignore_failure(self._write(cached, cached.value))
            self._entries.check_in(cached)
        self._check_given(keys)

    def _start(self, keeping: Any) -> None:
        self._keeping, self._core = keeping, keeping._registration
        self._gate = self._core._gate
        self._ticker = self._spawn(self._run())
        self._core._loop_state.try_to_evict = self._try_to_evict

    def _try_to_evict(self, keys: Keys) -> bool:
        """For the thread of the handoff, which would otherwise wait for a hung loop, and then give up the held keys.

        The loop evicts the keys again when it turns. That loses nothing: a recoverable shard defers no save.
        """
        if not (self._core._loop_watch.hung_loop and self._core.options.get("recoverable")):
            return False
        self._entries.drop_among(keys)
        return True

    async def _run(self) -> None:
        while not self._keeping.has_ended:
            await asyncio.sleep(self._tick)
            self._report_lost_keys()
            for key in self._entries.due_keys():
                await ignore_failure(self._save_if_due(key))
        self._report_lost_keys()
        self._threads.shutdown(wait=False)
        self._query_threads.close()

    async def _save_if_due(self, key: str) -> None:
        use = self._new_use(key, asyncio.current_task(), wait=0)
        try:
            await self._check_out(use)
        finally:
            self._release_after_save(use)

    async def _call(self, name: str, function: Callable[..., Any], *arguments: Any) -> Any:
        """A plain function may block, so a thread runs it."""
        result = function(*arguments) if self._is_async.get(name) else self._submit(function, arguments)
        while result is not None and (inspect.isawaitable(result) or isinstance(result, concurrent.futures.Future)):
            result = await (asyncio.wrap_future(result) if isinstance(result, concurrent.futures.Future) else result)
        return result

    def _submit(self, function: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
        def run() -> Any:
            try:
                return function(*arguments)
            except StopIteration as error:  # as from next() without a row. A future can't hold it, and would never end.
                raise RuntimeError(f"{function!r} has raised StopIteration") from error

        context = contextvars.copy_context()
        try:
            return self._threads.submit(lambda: context.run(run))
        except RuntimeError as error:
            # The pool couldn't start a thread, but has queued the call, which must not run twice.
            if "cannot schedule" not in str(error):
                raise
            return asyncio.to_thread(run)  # The program exits: see aio.ExecutorAtExit.

    def _spawn(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        task = asyncio.Task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task


async def ignore_failure(work: Coroutine[Any, Any, None]) -> None:
    """Also ignores a CancelledError that a database driver raises, but not the cancellation of the calling task."""
    await asyncio.gather(work, return_exceptions=True)
