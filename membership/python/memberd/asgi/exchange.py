"""The client's side of one request or WebSocket, for memberd.asgi.Forward."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from typing import Any

from .envelope import Headers, Scope

Message = Any
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

KEPT_BYTES_MAX = 256 * 1024  # of a request's body, to offer it to another owner
POLICY_VIOLATION, SERVICE_RESTART, TRY_AGAIN_LATER = 1008, 1012, 1013  # close codes of a WebSocket
PRIVATE_CODE_OFFSET = 3000  # Daphne sends only 1000, and codes from 3000. So 1012 becomes 4012.
RETRY_AFTER = b"retry-after", b"1"

log = logging.getLogger("memberd")


async def cancel(tasks: Iterable[asyncio.Future[Any]]) -> None:
    """Returns when the tasks have ended, and discards their results."""
    tasks = list(tasks)
    if running := [task for task in tasks if task.cancel()]:
        await asyncio.wait(running)
    for task in tasks:
        if not task.cancelled():
            task.exception()


async def first_of(*works: Coroutine[Any, Any, Any]) -> Any:
    """The result of the work that ends first; in a tie, of the first argument. The others are cancelled."""
    tasks = [asyncio.Task(work) for work in works]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(task for task in tasks if task.done()).result()
    finally:
        await cancel(tasks)


class Interruptible:
    """For one `with`: interrupt() cancels the block, and its task goes on after it.

    first_of() would cost each request several tasks.
    """

    _task: Any = None  # while the block runs
    _is_interrupted = False

    def __enter__(self) -> None:
        self._task = asyncio.current_task()
        self._cancellations = self._task.cancelling()

    def interrupt(self) -> None:
        """For a callback or another task. Outside the block, it does nothing."""
        if self._task and not self._is_interrupted:
            self._is_interrupted = True
            self._task.cancel()

    def __exit__(self, kind: Any, *_: Any) -> bool:
        task, self._task = self._task, None
        if not self._is_interrupted:
            return False
        is_also_cancelled = task.uncancel() > self._cancellations
        return kind is asyncio.CancelledError and not is_also_cancelled


def has_body(scope: Scope) -> bool:
    """In HTTP/2, no header needs to announce it."""
    for name, value in scope["headers"]:
        if name in (b"content-length", b"transfer-encoding"):
            return value != b"0"
    return not scope.get("http_version", "1.1").startswith("1")


def is_event_stream(headers: Iterable[tuple[bytes, bytes]]) -> bool:
    found = {name.lower(): value for name, value in headers}
    return found.get(b"content-type", b"").lower().startswith(b"text/event-stream") and b"content-length" not in found


class Exchange:
    """Stands between the server and a handler or a relay.

    It knows how far the response is, and can give the request's start again.
    """

    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.scope, self._receive, self._send = scope, receive, send
        self.is_websocket = scope["type"] == "websocket"
        self.has_begun = False  # the response
        self.is_stream = False  # The response is an accepted WebSocket, or server-sent events.
        self.has_ended = False
        self.has_client_left = False
        self._kept: list[Message] | None = []
        self._kept_bytes = self._position = 0
        self._pending: asyncio.Future[Message] | None = None  # a call of the server's receive()

    async def receive(self, may_be_cancelled: bool = False) -> Message:
        """If their receive() is cancelled, granian loses a message, and gunicorn reports a disconnect.

        So then a task calls it.
        """
        if self._kept is not None and self._position < len(self._kept):
            self._position += 1
            return self._kept[self._position - 1]
        if may_be_cancelled or self._pending:
            self._pending = self._pending or asyncio.Task(self._receive_from_server())
            message, self._pending = await asyncio.shield(self._pending), None
        else:
            message = await self._receive()
        self.has_client_left |= message["type"].endswith(".disconnect")
        # A relay has read this much before it connects.
        if self.has_begun or (self._kept_bytes > KEPT_BYTES_MAX and message.get("body")):
            self._kept = None
        elif self._kept is not None:
            self._kept.append(message)
            self._kept_bytes += len(message.get("body", b""))
            self._position += 1
        return message

    async def _receive_from_server(self) -> Message:
        """A task needs a coroutine, and a server's receive() may return any awaitable."""
        return await self._receive()

    def close(self) -> None:
        if self._pending:
            self._pending.cancel()

    def try_rewind(self) -> bool:
        """Makes receive() begin again. False if too much of the body has passed."""
        self._position = 0
        return self._kept is not None

    async def send(self, message: Message) -> None:
        kind = message["type"]
        if not self.has_begun:
            self.has_begun = True
            # ASGI allows an iterator, which can be read only once.
            if not isinstance(message.get("headers") or [], list):
                message = {**message, "headers": list(message["headers"])}
            self.is_stream = kind == "websocket.accept" or (
                kind == "http.response.start" and is_event_stream(message.get("headers", ()))
            )
        self.has_ended |= kind == "websocket.close" or (
            kind.endswith(".response.body") and not message.get("more_body")
        )
        await self._send(message)

    async def send_last(self, message: Message) -> None:
        """Each server has its own error for a client that has left.

        It can't be told from the refusal of a close code.
        """
        if self.has_ended or self.has_client_left:
            return
        attempts = [message]
        if 1000 < message.get("code", 0) < 2000:
            attempts.append({**message, "code": message["code"] + PRIVATE_CODE_OFFSET})
        for attempt in attempts:
            try:
                return await self.send(attempt)
            except Exception as error:
                if not (self.is_websocket or isinstance(error, OSError)):
                    raise
                log.debug("the server has refused %s with the code %s: %r", attempt["type"], attempt.get("code"), error)

    async def end_stream(self, code: int = SERVICE_RESTART, reason: str = "the key has moved") -> None:
        """Ends a stream in good order, so that its client reconnects."""
        await self.send_last(
            {"type": "websocket.close", "code": code, "reason": reason}
            if self.is_websocket
            else {"type": "http.response.body"}
        )

    def can_deny(self) -> bool:
        """Whether the server can answer a WebSocket's handshake with an HTTP response."""
        return "websocket.http.response" in (self.scope.get("extensions") or {})

    async def respond(self, status: int, headers: Headers, body: bytes) -> None:
        prefix = "websocket.http" if self.is_websocket else "http"
        await self.send({"type": f"{prefix}.response.start", "status": status, "headers": headers})
        await self.send({"type": f"{prefix}.response.body", "body": body})

    async def fail(self, status: int, text: str, headers: Iterable[tuple[bytes, bytes]] = ()) -> None:
        """Answers in place of a handler. The text names no key and no address, because any client reads it."""
        headers = [*headers, RETRY_AFTER] if status == 503 else headers
        # A plain refusal would be 403, which tells a client not to try again.
        if self.is_websocket and not self.can_deny():
            await self.send({"type": "websocket.accept", "headers": list(headers)})
            return await self.end_stream(POLICY_VIOLATION if status == 400 else TRY_AGAIN_LATER, text)
        body = f"{text}\n".encode()
        own = [(b"content-type", b"text/plain; charset=utf-8"), (b"content-length", b"%d" % len(body))]
        await self.respond(status, [*own, *headers], body)
