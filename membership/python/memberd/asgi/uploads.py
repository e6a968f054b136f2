"""Ends a handler's wait for a body that no longer arrives, for memberd.asgi.Forward.

Hypercorn 0.19 tells an application nothing if a client closes its connection in mid-body. A handler that reads the body
during a hold would block its key for ever. Only the silence shows the abort, so the handler gets a disconnect after
Forward's `timeout`. A sender gives up a forwarded request after the same silence.
"""

from __future__ import annotations

import asyncio

from .envelope import Scope
from .exchange import Exchange, Interruptible, Message, Receive, Send
from .handling import App

# After the timeout. A loop that was blocked first reads the bytes that have arrived, and a sender answers 504 first.
GRACE_S = 1


def with_upload_timeout(app: App, exchange: Exchange, timeout: float) -> App:
    """The timeout lasts until the body has ended, or the response has begun: a stream may be silent for any time."""
    is_uploading, is_aborted = True, False

    def give_up(waiting: Interruptible) -> None:
        if not exchange.has_begun:
            waiting.interrupt()

    async def run(scope: Scope, receive: Receive, send: Send) -> None:
        async def receive_in_time() -> Message:
            nonlocal is_uploading, is_aborted
            if is_uploading and not is_aborted:
                loop, waiting = asyncio.get_running_loop(), Interruptible()
                timer = loop.call_later(timeout, loop.call_later, GRACE_S, give_up, waiting)
                try:
                    with waiting:
                        message = await receive()
                        is_uploading = bool(message.get("more_body"))
                        return message
                finally:
                    timer.cancel()
                is_aborted = True
            return {"type": "http.disconnect"} if is_aborted else await receive()

        await app(scope, receive_in_time, send)

    return run
