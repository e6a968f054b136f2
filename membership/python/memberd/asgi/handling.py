"""Runs the application for one request, on the instance that serves it: the receiving half of memberd.asgi.Forward."""

from __future__ import annotations

import asyncio
import logging
import sys
from collections.abc import Awaitable, Callable
from typing import Any

from ..keep.held import Elsewhere
from ..keep.key_locks import sleep_observer
from ..keep.reservations import Reservation
from ..shard.base import ShardBase
from .envelope import Scope
from .exchange import Exchange, Interruptible, Message, Receive, Send, first_of
from .failures import FailureLog
from .lanes import Lane

App = Callable[[Scope, Receive, Send], Awaitable[None]]

CLEAN_UP_S = 1  # for a handler whose stream has been closed, before it is cancelled
RAISED = "memberd.raised"  # in the scope: a list of the exceptions that Django has caught
UNAVAILABLE = "A key that the request needs is unavailable."  # What the handler has done before stays done.
OTHER_KEY = "The handler uses another key than Forward has found in the request. The server's log has both."

log = logging.getLogger("memberd")


class Handling:
    """Turns the application's Elsewhere into 503, and closes its stream when the key leaves.

    The request has its reservation of the key, and its place in the lane, until the response begins.
    """

    def __init__(
        self,
        app: App,
        exchange: Exchange,
        shard: ShardBase[Any],
        failures: FailureLog,
        key: str | None = None,
        reservation: Reservation | None = None,
        lane: Lane | None = None,
    ) -> None:
        self._app, self._exchange, self._shard, self._failures, self._key = app, exchange, shard, failures, key
        self._reservation, self._lane = reservation, lane
        self._raised: list[BaseException | None] = exchange.scope.setdefault(RAISED, [])
        self._handler = Interruptible()
        self._stop_watching: Callable[[], Any] | None = None  # while the handler of a stream runs
        self._closing: asyncio.Task[None] | None = None
        self._is_muted = False  # The client gets its answer from Forward, so the application's messages are dropped.

    async def run(self) -> None:
        exchange, observing = self._exchange, self._lane and sleep_observer.set(self._lane)
        try:
            with self._handler:
                await self._app(exchange.scope, exchange.receive, self._send)
        except Exception as error:
            if self._closing:  # Frameworks raise when a stream is closed under their handler.
                return log.info("the handler of a stream has raised after its key had left", exc_info=True)
            elsewhere = elsewhere_in(error)
            if not elsewhere or (exchange.has_begun and not exchange.is_stream and not self._is_muted):
                raise
            if exchange.is_stream:
                if not (elsewhere.owner and elsewhere._key == self._key):  # That would be the usual end of a stream.
                    self._failures.add(self._shard.name, "ends a stream", self._cause_of(elsewhere))
                await exchange.end_stream()
            elif not exchange.has_begun:
                await self._fail(elsewhere)
        finally:
            self._release()
            if observing:
                sleep_observer.reset(observing)
            if self._stop_watching:
                self._stop_watching()
                self._stop_watching = None
            if self._closing:
                await self._closing

    def _release(self) -> None:
        if self._reservation:
            self._shard._gate.release(self._reservation)
        if self._lane:
            self._lane.leave()
        self._reservation = self._lane = None

    async def _fail(self, elsewhere: Elsewhere) -> None:
        self._release()
        self._failures.add(self._shard.name, "answers a request with 503", self._cause_of(elsewhere))
        await self._exchange.fail(503, OTHER_KEY if self._is_of_other_key(elsewhere) else UNAVAILABLE)

    def _is_of_other_key(self, elsewhere: Elsewhere) -> bool:
        """A mistake in the application, which no later attempt at this instance mends."""
        return bool(elsewhere.owner) and elsewhere._key not in (None, self._key)

    def _cause_of(self, elsewhere: Elsewhere) -> str:
        if not self._is_of_other_key(elsewhere):
            return f"the handler has raised Elsewhere: {elsewhere}"
        found = "no key" if self._key is None else f"the key {self._key!r}"
        return (
            f"Forward has found {found} in the request for {self._exchange.scope['path'][:200]!r}, "
            f"but the handler uses {elsewhere._key!r}, which {elsewhere.owner.name} owns. "
            "Make Forward's `path` or `key` find that same string"
        )

    def _on_key_left(self) -> None:
        if self._stop_watching and not self._exchange.has_ended:
            self._is_muted, self._closing = True, asyncio.Task(self._close_stream())

    async def _close_stream(self) -> None:
        try:
            await first_of(self._exchange.end_stream(), asyncio.sleep(CLEAN_UP_S))
        finally:
            asyncio.get_running_loop().call_later(CLEAN_UP_S, self._handler.interrupt)

    async def _send(self, message: Message) -> None:
        exchange = self._exchange
        if self._is_muted:
            return await asyncio.sleep(0)  # A loop that only sends must stay cancellable.
        if exchange.has_begun:
            return await exchange.send(message)
        # Starlette sends its 500 while it handles the exception, and Django sends it in place of the exception.
        if message.get("status") == 500 and (
            found := next(filter(None, map(elsewhere_in, [sys.exc_info()[1], *self._raised[-1:]])), None)
        ):
            self._is_muted = True
            return await self._fail(found)
        self._release()
        await exchange.send(message)
        if exchange.is_stream and self._key is not None:
            loop = asyncio.get_running_loop()
            self._stop_watching = self._shard.on_leave(
                self._key, lambda _: loop.call_soon_threadsafe(self._on_key_left)
            )


def elsewhere_in(error: BaseException | None) -> Elsewhere | None:
    """A task group wraps the exceptions of its tasks. It counts if it has no others."""
    inner = getattr(error, "exceptions", None)
    if isinstance(inner, tuple) and inner:
        found = list(map(elsewhere_in, inner))
        return found[0] if all(found) else None
    return error if isinstance(error, Elsewhere) else None


def note_django_exception(request: Any = None, **_: Any) -> None:
    getattr(request, "scope", {}).get(RAISED, []).append(sys.exc_info()[1])
