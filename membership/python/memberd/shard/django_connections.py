"""Django opens a database connection for each thread, and closes it only at the start or the end of a request.

So an alarm's handler counts as a request. The library never imports Django.
"""

from __future__ import annotations

import collections
import contextlib
import sys
import weakref
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from .django_pools import must_share_connection

closing_tasks: set[Any] = set()  # An event loop refers to its tasks only weakly.
# How many async handlers of all shards use each thread. Its context stands for it, or else their event loop.
handler_counts: collections.Counter[object] = collections.Counter()
# Where Django has a small pool: for each event loop, the context of the one thread that all its handlers use.
pool_threads: weakref.WeakKeyDictionary[Any, Any] = weakref.WeakKeyDictionary()


def django_db() -> Any:
    """The module django.db if the process may have connections, or None."""
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    return sys.modules.get("django.db") if settings is not None and settings.configured else None


def close_old_connections() -> None:
    """Closes those of this thread that are broken, or older than CONN_MAX_AGE.

    An open transaction is that of a caller of async_to_sync(), such as django.test.TestCase, and must stay.
    """
    if db := django_db():
        with contextlib.suppress(Exception):  # The handler's own result counts.
            for connection in db.connections.all():
                if not connection.in_atomic_block:
                    connection.close_if_unusable_or_obsolete()


def close_broken_connections() -> None:
    """For a thread that other handlers are using. Their cursors need each connection that still works."""
    if db := django_db():
        with contextlib.suppress(Exception):
            for connection in db.connections.all():
                if connection.connection is not None and connection.errors_occurred and not connection.in_atomic_block:
                    if connection.is_usable():
                        connection.errors_occurred = False
                    else:
                        connection.close()


def close_connections() -> None:
    """For a thread that ends. Its persistent connections would stay open until a garbage collection."""
    if db := django_db():
        with contextlib.suppress(Exception):
            db.connections.close_all()


def like_a_request(function: Callable[..., Any], *arguments: Any) -> Any:
    close_old_connections()
    try:
        return function(*arguments)
    finally:
        close_old_connections()


def queue_on_django_thread(asgiref: Any, function: Callable[[], None]) -> None:
    """Doesn't wait. The thread works in order, so it runs the function before any later query."""
    import asyncio  # A program with threads needn't pay for the import.

    closing_tasks.add(task := asyncio.Task(asgiref.sync_to_async(function, thread_sensitive=True)()))
    task.add_done_callback(closing_tasks.discard)


@contextlib.contextmanager
def using_thread(asgiref: Any, context: Any) -> Iterator[None]:
    """Like `async with context`, whose end would also end the thread. This way it lives as long as the context."""
    variable = asgiref.SyncToAsync.thread_sensitive_context
    token = variable.set(context)
    try:
        yield
    finally:
        variable.reset(token)


@contextlib.contextmanager
def closing_old_connections(asgiref: Any, thread: object) -> Iterator[None]:
    """Before and after a handler, unless another handler is using the connections of that thread.

    Handlers may overlap for ever, so a broken connection can't wait for the last one.
    """
    if not handler_counts[thread]:
        queue_on_django_thread(asgiref, close_old_connections)
    handler_counts[thread] += 1
    try:
        yield
    finally:
        handler_counts[thread] -= 1
        if handler_counts[thread]:
            queue_on_django_thread(asgiref, close_broken_connections)
        else:
            del handler_counts[thread]
            queue_on_django_thread(asgiref, close_old_connections)


class QueryThreads:
    """The threads on which sync_to_async() runs the queries of a shard's coroutines, and which have their connections.

    As under Django's ASGI handler, each running handler has its own, so that it neither delays another handler nor
    closes its connection. Later handlers reuse the threads, so that connections last for CONN_MAX_AGE.

    Where a pool of Django is too small for that, the handlers of all shards share one thread, and thus one connection.

    Inside async_to_sync(), as in a TestCase, queries belong on the caller's thread, which may have a transaction.
    """

    def __init__(self) -> None:
        self._idle: list[Any] = []  # a ThreadSensitiveContext for each thread
        self._is_closed = False

    async def like_a_request(self, call: Callable[[], Awaitable[Any]]) -> Any:
        if not (django_db() and (asgiref := sys.modules.get("asgiref.sync"))):
            return await call()
        import asyncio

        loop = asyncio.get_running_loop()
        has_caller = loop in getattr(asgiref.AsyncToSync, "loop_thread_executors", ())
        if has_caller or not hasattr(asgiref, "ThreadSensitiveContext"):  # asgiref before 3.3.2
            thread = closing_old_connections(asgiref, loop)
        else:
            thread = self._pool_thread(asgiref, loop) if must_share_connection() else self._own_thread(asgiref)
        with thread:
            await asyncio.sleep(0)  # The task that closes old connections reaches the thread's queue.
            return await call()

    def close(self) -> None:
        """Closes the persistent connections. The threads then end."""
        self._is_closed, asgiref = True, sys.modules.get("asgiref.sync")
        while self._idle:
            with using_thread(asgiref, self._idle.pop()):
                queue_on_django_thread(asgiref, close_connections)

    @contextlib.contextmanager
    def _pool_thread(self, asgiref: Any, loop: Any) -> Iterator[None]:
        """Not asgiref's default thread: other code, such as Channels, closes connections there at any time."""
        context = pool_threads.setdefault(loop, asgiref.ThreadSensitiveContext())
        with using_thread(asgiref, context), closing_old_connections(asgiref, context):
            yield

    @contextlib.contextmanager
    def _own_thread(self, asgiref: Any) -> Iterator[None]:
        context = self._idle.pop() if self._idle else asgiref.ThreadSensitiveContext()
        try:
            with using_thread(asgiref, context), closing_old_connections(asgiref, context):
                yield
        finally:
            self._idle.append(context)
            if self._is_closed:
                self.close()
