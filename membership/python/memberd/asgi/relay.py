"""Carries one request or WebSocket to the owner of its key, with aiohttp: the sending half of memberd.asgi.Forward."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import os
import time
import urllib.parse
from collections.abc import AsyncIterator, Callable
from typing import Any

from ..base.extras import install_advice
from .envelope import REFUSED, REUSABLE, Scope, as_from_handler, peers, seal
from .exchange import KEPT_BYTES_MAX, SERVICE_RESTART, Exchange, Interruptible, Message, cancel, first_of, has_body
from .failures import speaks_tls

try:
    import aiohttp
    import yarl
except ImportError as error:
    raise ImportError(f"memberd.asgi needs aiohttp: {install_advice('asgi', 'python3-aiohttp')}") from error

CONNECT_S = 2
# A request can't be repeated if the server closes its connection just then. gunicorn does so after 2 s, the others
# after 5 s.
IDLE_S = 1
GATHER_S = 0.05  # A body that isn't complete by then is streamed.
WATCH_S = 0.2
# For the headers of a response. Older versions of aiohttp lack these options.
HEADER_LIMITS = {"max_field_size": 65_536, "max_headers": 1024}
URL_CHARACTERS = "!$%&'()*+,/:;=?@[]"
NORMAL_CLOSURE, INTERNAL_ERROR = 1000, 1011
DISCONNECT_S = 2  # from a failed send to the server's report that the client has left


class NotRun(Exception):
    """No handler has got the request, and none will."""


class NoAnswer(Exception):
    """A handler may have got the request."""

    def __init__(self, status: int, reason: str) -> None:
        super().__init__(reason)
        self.status = status


class Denied(Exception):
    """The owner has answered a WebSocket's handshake with an HTTP response."""


class Response(aiohttp.ClientResponse):
    """Keeps aiohttp from sending a request twice, and from reusing a connection that the owner's server may close.

    It would repeat a GET, PUT or DELETE whose connection fails, and follow a redirect in a WebSocket's handshake. It
    has no option against either, but passes on exceptions that it doesn't know.
    """

    async def start(self, connection: Any) -> Any:
        relay, protocol = current_relay.get(), connection.protocol
        try:
            await super().start(connection)
        except (aiohttp.ClientError, OSError) as error:
            raise NoAnswer(502, repr(error)) from error
        if not relay.exchange.is_websocket and REUSABLE.decode() not in self.headers:
            protocol.force_close()
            if self.connection is None:  # The response is complete, so the connection is back in the pool already.
                protocol.close()
        relay.check_head(self)
        if relay.exchange.is_websocket and self.status != 101:
            raise Denied(self.status, await self.read())
        return self


class Connector(aiohttp.TCPConnector):
    """Checks the owner at the last moment.

    One that has handed off its keys may close the connection with the request unread.
    """

    async def connect(self, *arguments: Any, **options: Any) -> Any:
        connection = await super().connect(*arguments, **options)
        if not current_relay.get().is_still_owner():
            connection.close()
            raise NotRun("the key has just moved")
        return connection


class Connections:
    """The connections of one event loop to the other instances.

    They close when the loop's tasks are cancelled: Django has no lifespan.
    """

    def __init__(self) -> None:
        self.reused = self._session(keepalive_timeout=IDLE_S)
        # If an owner answers before it has read the whole body, aiohttp 3.8 reuses the connection in mid-body.
        self.single_use = self._session(force_close=True)
        self.relays: set[Relay] = set()  # One task watches them all, so that a request costs no task and no timer.
        self.uses_tls: dict[str, bool] = {}  # by address, as far as an answer has shown it
        self._task = asyncio.Task(self._run())

    @staticmethod
    def _session(**options: Any) -> aiohttp.ClientSession:
        known = inspect.signature(aiohttp.ClientSession.__init__).parameters
        limits: dict[str, Any] = {name: value for name, value in HEADER_LIMITS.items() if name in known}
        return aiohttp.ClientSession(
            connector=Connector(limit=0, **options),
            timeout=aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_S),
            response_class=Response,
            cookie_jar=aiohttp.DummyCookieJar(),
            auto_decompress=False,
            skip_auto_headers=["Accept", "Accept-Encoding", "Content-Type", "User-Agent"],
            **limits,
        )

    async def _run(self) -> None:
        async with self.reused, self.single_use:
            while True:
                peers.refresh()
                await asyncio.sleep(WATCH_S)
                for relay in self.relays:
                    relay.watch()


def url_of(scope: Scope, address: str) -> yarl.URL:
    """The path lacks the --root-path, which the owner's server puts in front again."""
    raw_path = scope.get("raw_path") or urllib.parse.quote(scope["path"])
    path = urllib.parse.quote(raw_path, URL_CHARACTERS).partition("?")[0]  # Some servers leave the query in raw_path.
    if root := scope.get("app_root_path", scope.get("root_path")):
        root = urllib.parse.quote(root)
        path = path.removeprefix(root) if path.startswith(f"{root}/") else path
    query = urllib.parse.quote(scope["query_string"], URL_CHARACTERS) if scope.get("query_string") else ""
    return yarl.URL.build(
        scheme="http", authority=address, path="/" * (not path.startswith("/")) + path, query_string=query, encoded=True
    )


class Relay:
    """One attempt to have an owner answer. has_moved() says whether a stream from this owner must end."""

    def __init__(
        self,
        connections: Connections,
        exchange: Exchange,
        address: str,
        timeout: float,
        has_moved: Callable[[], bool],
        is_still_owner: Callable[[], bool],
    ) -> None:
        self.is_still_owner = is_still_owner
        self._connections, self.exchange, self._timeout, self._has_moved = connections, exchange, timeout, has_moved
        self._address, self._url = address, url_of(exchange.scope, address)
        self.stream_fault = ""  # why a stream has ended, if neither side has asked for that
        self._nonce = os.urandom(8).hex().encode()
        self._headers: Any = seal(exchange.scope, self._nonce, self._url.raw_path, self._url.raw_query_string)
        self._response_headers: list[tuple[bytes, bytes]] = []
        self._began_at = self._progress_at = time.monotonic()
        self._is_uploaded, self._work = False, Interruptible()
        self._listener: asyncio.Task[None] | None = None

    async def run(self) -> None:
        """Returns when the response has ended or the client has left. Raises NotRun or NoAnswer."""
        exchange, last = self.exchange, None
        start = bytearray() if exchange.is_websocket else await self._gather()
        reset = current_relay.set(self)
        self._connections.relays.add(self)
        try:
            with self._work:
                last = await (self._relay_websocket() if exchange.is_websocket else self._relay_request(start))
        except (aiohttp.ClientError, OSError) as error:
            # The only timeout is that of connecting.
            if isinstance(error, (aiohttp.ClientConnectorError, aiohttp.ServerTimeoutError)):
                raise NotRun(repr(error)) from error
            if not (exchange.is_stream or exchange.has_client_left):
                raise NoAnswer(502, repr(error)) from error
            self.stream_fault = "" if exchange.has_client_left else f"the connection has failed: {error!r}"
        finally:
            self._connections.relays.remove(self)
            current_relay.reset(reset)
            if self._listener:
                await cancel([self._listener])
        if exchange.has_client_left or exchange.has_ended:
            return
        # A server reports a disconnect once it has the last message, so _await_disconnect() would cancel this send().
        if last:
            await exchange.send_last(last)
        elif exchange.is_stream:
            await exchange.end_stream()
        else:
            raise NoAnswer(504, f"nothing has arrived for {self._timeout:g} s")

    async def detect_tls(self) -> bool:
        """After NoAnswer.

        A TLS server closes the connection without a word, so this asks each address that has never answered, once.
        """
        uses_tls = self._connections.uses_tls
        if self._address not in uses_tls:
            uses_tls[self._address] = await speaks_tls(self._url.host, self._url.port)
        return uses_tls[self._address]

    def check_head(self, response: aiohttp.ClientResponse) -> None:
        self._connections.uses_tls[self._address] = False
        self._progress_at, self._response_headers = time.monotonic(), as_from_handler(response.raw_headers)
        if (REFUSED, self._nonce) in self._response_headers:
            raise NotRun("it doesn't have the key, or doesn't know this instance")

    def watch(self) -> None:
        """Most requests end within WATCH_S, and so need no task that listens for their client's disconnect."""
        exchange = self.exchange
        is_overdue = self._has_moved() if exchange.is_stream else time.monotonic() > self._progress_at + self._timeout
        if is_overdue:
            self._work.interrupt()
        elif self._is_uploaded and not self._listener and time.monotonic() > self._began_at + WATCH_S:
            self._listener = asyncio.Task(self._await_disconnect())

    async def _relay_request(self, start: bytearray) -> Message:
        """Returns the last message of the response, unsent."""
        if self.exchange.has_client_left:
            return None
        body: Any
        if self._is_uploaded:
            session, body, headers = self._connections.reused, bytes(start) or None, self._headers
        else:  # With "Connection: close", a server's early answer could be lost in a reset.
            session, body = self._connections.single_use, self._stream(start)
            headers = [*self._headers, ("connection", "keep-alive")]
        response = await session.request(
            self.exchange.scope["method"], self._url, headers=headers, data=body, allow_redirects=False
        )
        try:
            await self._send(
                {"type": "http.response.start", "status": response.status, "headers": self._response_headers}
            )
            while True:
                chunk = await response.content.readany()
                if response.content.at_eof():
                    return {"type": "http.response.body", "body": chunk}
                await self._send({"type": "http.response.body", "body": chunk, "more_body": True})
        finally:
            response.close()  # After a complete response, the connection is back in the pool already.

    async def _send(self, message: Message) -> None:
        try:
            await self.exchange.send(message)
        except OSError:
            self.exchange.has_client_left = True
            raise
        self._progress_at = time.monotonic()

    async def _next_chunk(self, may_be_cancelled: bool = True) -> bytes:
        message = await self.exchange.receive(may_be_cancelled)
        self._progress_at = time.monotonic()
        self._is_uploaded = not message.get("more_body")
        return message.get("body", b"")

    async def _gather(self) -> bytearray:
        start, gathering = bytearray(), Interruptible()
        if not has_body(self.exchange.scope):  # Its one empty message comes at once.
            start += await self._next_chunk(may_be_cancelled=False)
        if self._is_uploaded:
            return start
        timer = asyncio.get_running_loop().call_later(GATHER_S, gathering.interrupt)
        with gathering:
            while not self._is_uploaded and len(start) < KEPT_BYTES_MAX:
                start += await self._next_chunk()
        timer.cancel()
        return start

    async def _stream(self, start: bytearray) -> AsyncIterator[bytes]:
        chunk = bytes(start)
        while not self.exchange.has_client_left:
            if chunk:
                yield chunk
            if self._is_uploaded:
                return
            chunk = await self._next_chunk()
        await asyncio.Future()  # until run() closes the connection. A return would make half a body look complete.

    async def _await_disconnect(self) -> None:
        while not self.exchange.has_client_left:
            await self.exchange.receive(may_be_cancelled=True)
        self._work.interrupt()

    async def _relay_websocket(self) -> Message:
        """Returns the message that closes the client's side, unsent."""
        exchange = self.exchange
        await exchange.receive()  # websocket.connect
        try:  # The servers on both sides limit the size of a message.
            owner = await self._connections.single_use.ws_connect(
                self._url, headers=self._headers, protocols=exchange.scope.get("subprotocols") or (), max_msg_size=0
            )
        except Denied as denied:
            if not exchange.can_deny():
                return {"type": "websocket.close"}
            return await exchange.respond(denied.args[0], self._response_headers, denied.args[1])
        try:
            await self._send(
                {"type": "websocket.accept", "subprotocol": owner.protocol, "headers": self._response_headers}
            )
            last = await first_of(self._pass_to_client(owner), self._pass_to_owner(owner))
        except BaseException:
            close_in_background(owner, SERVICE_RESTART, "")
            raise
        close_in_background(owner, last["code"], last["reason"])
        return last

    async def _pass_to_client(self, owner: aiohttp.ClientWebSocketResponse) -> Message:
        while True:
            message = await owner.receive()
            if message.type == aiohttp.WSMsgType.CLOSE:
                return closing(message.data, message.extra)
            if message.type not in (aiohttp.WSMsgType.TEXT, aiohttp.WSMsgType.BINARY):
                self.stream_fault = f"the connection has failed: {message.data or message.type!r}"
                return closing(SERVICE_RESTART, "the connection to the key's owner has failed")
            try:
                await self._send(
                    {
                        "type": "websocket.send",
                        "text" if message.type == aiohttp.WSMsgType.TEXT else "bytes": message.data,
                    }
                )
            except Exception as error:
                # Each server has an error of its own for a client that has left. receive() then gives the code.
                await asyncio.sleep(DISCONNECT_S)
                self.stream_fault = f"this server has refused a message: {error!r}"
                return closing(INTERNAL_ERROR, "a message couldn't be sent")

    async def _pass_to_owner(self, owner: aiohttp.ClientWebSocketResponse) -> Message:
        while (message := await self.exchange.receive())["type"] == "websocket.receive":
            with contextlib.suppress(OSError):  # _pass_to_client() ends the relay, after the owner's last messages.
                await (
                    owner.send_bytes(message["bytes"])
                    if message.get("text") is None
                    else owner.send_str(message["text"])
                )
        return closing(message.get("code"), message.get("reason"))


def closing(code: int | None, reason: str | None) -> Message:
    """No frame may carry the codes for "no code" and "connection lost" (RFC 6455 §7.4.1).

    They become "normal" and "going away".
    """
    return {
        "type": "websocket.close",
        "code": {1005: NORMAL_CLOSURE, 1006: 1001}.get(code, code) or NORMAL_CLOSURE,
        "reason": reason or "",
    }


def close_in_background(owner: aiohttp.ClientWebSocketResponse, code: int, reason: str) -> None:
    """A frozen owner never answers the close frame, and the client must not wait for that."""
    task = asyncio.Task(first_of(owner.close(code=code, message=reason.encode()), asyncio.sleep(CONNECT_S)))
    closing_tasks.add(task)
    task.add_done_callback(closing_tasks.discard)


current_relay: contextvars.ContextVar[Relay] = contextvars.ContextVar("current_relay")
closing_tasks: set[asyncio.Task[Any]] = set()  # An event loop has only weak references.
