"""The iterator behind each loop over changes, for threads and for asyncio."""

from __future__ import annotations

import collections
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Generic, TypeVar

from .follower import Follower

T = TypeVar("T")


class News(Generic[T]):
    """Iterates over events, and waits for the next: `for ... in`, or `async for ... in` with asyncio.

    Ends when the cluster is closed.
    """

    def __init__(
        self,
        follower: Callable[[], Follower] | None,
        find: Callable[[], Iterable[T]],
        takes_keys: bool = False,
        progress: Callable[[Follower], int] = lambda follower: follower.changes,
    ) -> None:
        self._progress = progress  # find() is called whenever this number has changed.
        self._follower, self._find = follower, find
        self._takes_keys = takes_keys  # An instance that ends waits for its reader.
        self._found: collections.deque[T] = collections.deque()
        self._seen: tuple[Any, int] = None, 0  # the follower, and its changes
        self._handled = 0  # the changes that the reader is done with
        self._readers: tuple[Any, ...] = ()  # the thread, and with asyncio the task
        self._is_closed = follower is None

    def __iter__(self) -> Iterator[T]:
        return self

    def __next__(self) -> T:
        while not self._found:
            if self._is_closed or not self._follower:
                raise StopIteration
            follower = self._follower()
            with follower.changed:
                self._wants_more(follower, threading.current_thread())
                while not (self._is_closed or self._detect_change(follower)):
                    follower.changed.wait()
            if self._is_closed or follower.is_closing:
                raise StopIteration
            self._found.extend(self._find())
        return self._found.popleft()

    def __aiter__(self) -> News[T]:
        return self

    async def __anext__(self) -> T:
        import asyncio  # Takes 50 ms, and most applications don't need it.

        while not self._found:
            if self._is_closed or not self._follower:
                raise StopAsyncIteration
            follower, loop, is_changed = self._follower(), asyncio.get_running_loop(), asyncio.Event()
            with follower.changed:
                self._wants_more(follower, threading.current_thread(), asyncio.current_task())
            with follower.calling(lambda: loop.call_soon_threadsafe(is_changed.set)):
                while not (self._is_closed or self._detect_change(follower)):
                    await is_changed.wait()
                    is_changed.clear()
            if self._is_closed or follower.is_closing:
                raise StopAsyncIteration
            self._found.extend(self._find())
        return self._found.popleft()

    def _wants_more(self, follower: Follower, *readers: Any) -> None:
        self._readers = readers
        self._handled = self._seen[1] if self._seen[0] is follower else 0
        if self._takes_keys:
            follower.move_readers.add(self)

    def _detect_change(self, follower: Follower) -> bool:
        """True if something has changed since the last look."""
        with follower.changed:
            seen, self._seen = self._seen, (follower, self._progress(follower))
        return seen != self._seen or follower.is_closing

    def must_be_awaited(self, changes: float, by: Any) -> bool:
        """True if its reader, which isn't `by`, still has to handle some of these changes."""
        thread, *tasks = self._readers
        return (
            self._handled < changes
            and by not in self._readers
            and thread.is_alive()
            and not any(task.done() for task in tasks)
        )

    def close(self) -> None:
        """Ends the loop, also while it waits in another thread or task."""
        self._is_closed = True
        follower = self._seen[0]
        if follower and follower.is_here[0]:
            with follower.changed:
                follower.notify()
