"""shard.py for asyncio: memberd.aio.Cluster.shard()."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any

from .entries import Cached, Entries, Stale
from .keeping import Elsewhere, Keys
from .service import Service
from .shard import Entry, ShardBase, V


class Shard(ShardBase[V]):
    """A memberd.Shard."""

    def __init__(self, service: Service, load: Callable[..., Any], save: Callable[..., Any], copy: Callable[[V], V], entries: Entries) -> None:
        super().__init__(service, load, save, copy, entries)
        self._tasks: set[asyncio.Task[Any]] = set()  # The event loop has only weak references.
        self._saves: dict[Cached, asyncio.Task[Any]] = {}  # the latest of each entry that is in use

    @contextlib.asynccontextmanager
    async def hold(self, key: str, wait: float = 5.0) -> AsyncIterator[Entry[V]]:
        """For `async with`: see memberd.Shard.hold().

        If the task is cancelled inside the block, nothing has changed. If it is cancelled during `save`, the save goes on, and the key stays
        held until it has ended.
        """
        async with self._use(key, wait) as cached:
            entry = Entry(key, await self._read(cached))
            yield entry
            value = self._copy_of(key, entry.value)
            if not self._try_to_defer(cached, value):
                await self._write_shielded(cached, value)

    async def read(self, key: str, wait: float = 5.0) -> V:
        """Returns a copy of the key's value: see memberd.Shard.read()."""
        async with self._use(key, wait) as cached:
            return await self._read(cached)

    @contextlib.asynccontextmanager
    async def _use(self, key: str, wait: float) -> AsyncIterator[Cached]:
        self._check_key(key, asyncio.current_task())
        async with contextlib.AsyncExitStack() as stack:
            try:
                await stack.enter_async_context(self._keeping.hold(key, wait=wait))
            except Elsewhere as error:
                raise self._elsewhere(key, error) from None
            cached = self._check_out(key, asyncio.current_task())
            stack.callback(self._entries.check_in, cached)
            try:
                if self._entries.is_due(cached):
                    with contextlib.suppress(Exception):  # Entries has logged it.
                        await self._write_shielded(cached, cached.value)
                yield cached
            finally:
                self._holders.pop(key, None)
                if (saving := self._saves.pop(cached, None)) and not saving.done():
                    release = stack.pop_all()
                    saving.add_done_callback(lambda _: self._spawn(release.aclose()))

    async def _read(self, cached: Cached) -> V:
        if not cached.is_loaded:
            self._entries.on_loaded(cached, await call(self._load, cached.key))
        self._check_still_cached(cached)
        return self._copy_of(cached.key, cached.value)

    async def _write_shielded(self, cached: Cached, value: V) -> None:
        """A cancellation can't take back a write that is on its way, and the key's next save must not overtake it."""
        self._saves[cached] = self._spawn(self._write(cached, value))
        await asyncio.shield(self._saves[cached])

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
            await call(self._save, cached.key, value, *self._entries.begin_save(cached))
        except Stale:
            if cached.is_in_doubt or not cached.has_written(await call(self._load, cached.key)):
                raise

    async def _give(self, keys: Keys) -> None:
        for cached in self._entries.to_give(keys):
            await ignore_failure(self._write(cached, cached.value))
            self._entries.check_in(cached)
        self._check_given(keys)

    def _start(self, keeping: Any) -> None:
        self._keeping = keeping
        self._spawn(self._run())

    async def _run(self) -> None:
        while not self._keeping.has_ended:
            await asyncio.sleep(self._tick)
            for key in self._entries.due_keys():
                await ignore_failure(self._save_if_due(key))

    async def _save_if_due(self, key: str) -> None:
        async with self._use(key, wait=0):
            pass

    def _spawn(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task


async def ignore_failure(work: Coroutine[Any, Any, None]) -> None:
    """Also ignores a CancelledError that a database driver raises, but not the cancellation of the calling task."""
    await asyncio.gather(work, return_exceptions=True)


async def call(function: Callable[..., Any], *arguments: Any) -> Any:
    """A plain function may block, so the loop's default executor runs it."""

    def run() -> Any:
        try:
            return function(*arguments)
        except StopIteration as error:  # as from next() without a row. A future can't hold it, and would never end.
            raise RuntimeError(f"{function!r} has raised StopIteration") from error

    result = run() if inspect.iscoroutinefunction(function) else await asyncio.to_thread(run)
    while inspect.isawaitable(result) or isinstance(result, concurrent.futures.Future):
        result = await (asyncio.wrap_future(result) if isinstance(result, concurrent.futures.Future) else result)
    return result
