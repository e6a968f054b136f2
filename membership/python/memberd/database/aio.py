"""threaded.py for asyncio.

The event loop itself waits for PostgreSQL, because a thread would compete with a busy loop for the GIL.
"""

from __future__ import annotations

import asyncio
import collections
import contextvars
import math
import time
from collections.abc import Callable
from typing import Any

from ..base.threads import start_own_thread, submit
from .table import Operation, Socket, Write
from .threaded import LANES, Call, Database, failure_of, finish, take_batch
from .value_types import JSON, JsonCodec

WORTH_A_STATEMENT = 10  # calls. A statement costs more CPU time than so many of its rows.
# Turns of the event loop: the server reads a request, its handler runs, and the group's leader calls `save`.
TURNS_TO_QUEUE = 3


class AsyncDatabase(Database):
    """Only the shard's event loop may call load() and save()."""

    def __init__(
        self, url: Any, service: str, default: Callable[[], Any] | None, limit: float, codec: JsonCodec = JSON
    ) -> None:
        super().__init__(url, service, default, limit, codec)
        self._loading, self._saving = Lanes(self._run, self._timeout), Lanes(self._run, self._timeout)

    def start(self, has_ended: Callable[[], bool]) -> None:
        start_own_thread(self._close_when, has_ended)

    async def load(self, key: str, known: int | None = None) -> Any:
        return self._decode(key, await self._loading.enqueue(key, None, known), known)

    async def save(self, key: str, value: Any, old: int, new: int) -> Any:
        await self._saving.enqueue(key, self._write_of(key, value, old, new))


class Lanes:
    """A queue of loads or of saves, and up to LANES tasks that each run one statement."""

    def __init__(self, run: Callable[[list[Call], float], Operation[None]], timeout: float) -> None:
        self._run, self._timeout = run, timeout
        self._queue, self._tasks, self._in_flight_count = collections.deque[Call](), set[Any](), 0

    def enqueue(self, key: str, write: Write | None, known: int | None = None) -> Any:
        future = asyncio.get_running_loop().create_future()
        self._queue.append(Call(key, write, time.monotonic() + self._timeout, future, known))
        self._start_batch()
        return future

    def _start_batch(self) -> None:
        """The task begins in the loop's next turn, so all calls of this turn can share its statement.

        A short queue waits for the one in flight.
        """
        if len(self._tasks) < LANES and len(self._queue) > len(self._tasks) * WORTH_A_STATEMENT:
            # A statement belongs to no request, and must not keep the context of one alive.
            context = contextvars.Context()
            task = context.run(asyncio.Task, self._run_batch())
            self._tasks.add(task)
            task.add_done_callback(self._on_done, context=context)

    def _on_done(self, task: Any) -> None:
        self._tasks.remove(task)
        self._start_batch()

    async def _let_queue_grow(self) -> None:
        """Requests that the loop has already received can join a short batch.

        A lone call doesn't wait, and an idle loop takes no time.
        """
        length = 1
        while length < len(self._queue) < WORTH_A_STATEMENT:
            length = len(self._queue)
            for _ in range(TURNS_TO_QUEUE):
                await asyncio.sleep(0)

    async def _run_batch(self) -> None:
        """The lanes share many calls evenly.

        With all calls in one statement, the event loop and the database would wait for each other in turn.
        """
        await self._let_queue_grow()
        share = (len(self._queue) + self._in_flight_count) / LANES
        if not (batch := take_batch(self._queue, share if share > WORTH_A_STATEMENT else math.inf)):
            return
        self._in_flight_count += len(batch)
        operation = self._run(batch, batch[-1].deadline)
        resume: Callable[[Any], Any] = operation.send
        result = None
        try:
            while True:
                step = resume(result)
                try:  # The loop's default executor may be full of the application's work.
                    result = await (wait_for(step) if isinstance(step, Socket) else asyncio.wrap_future(submit(step)))
                    resume = operation.send
                except Exception as error:
                    resume, result = operation.throw, error
        except StopIteration:
            pass
        except BaseException as error:  # asyncio.run() cancels all tasks at its end.
            operation.close()
            for call in batch:
                finish(call, failure_of(call, error))
            raise
        finally:
            self._in_flight_count -= len(batch)


async def wait_for(socket: Socket) -> None:
    loop, is_ready = asyncio.get_running_loop(), asyncio.Event()
    timer = loop.call_later(socket.deadline - time.monotonic(), is_ready.set)
    loop.add_reader(socket.descriptor, is_ready.set)
    if socket.has_output:
        loop.add_writer(socket.descriptor, is_ready.set)
    try:
        await is_ready.wait()
    finally:
        timer.cancel()
        loop.remove_reader(socket.descriptor)
        if socket.has_output:
            loop.remove_writer(socket.descriptor)
