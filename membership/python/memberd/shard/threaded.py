"""Cluster.shard() for threads. base.py has the steps of a request, which block here."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import Any, TypeVar

from ..base.callbacks import result_of
from ..base.threads import start_thread
from ..handoff.ranges import Keys
from ..keep.held import Elsewhere
from ..keep.key_locks import ThreadAlarm
from .base import Entry, ShardBase, V
from .django_connections import close_connections, like_a_request
from .entries import ABSENT
from .groups import Group, Stage
from .use import Use

T = TypeVar("T")


class Shard(ShardBase[V]):
    """An instance whose state the library loads, saves and hands off by key. Cluster.shard() gives it."""

    @contextlib.contextmanager
    def hold(self, key: str, wait: float = 5.0) -> Iterator[Entry[V]]:
        """For `with`: gives the key's Entry, which is this request's alone. The end of the block saves its value.

        If the block raises, nothing has changed. If `save` raises, so does the `with` statement, and the database may
        have the change or not; with group commit, that error is UnknownOutcome.

        Raises Elsewhere, at the start or at the end of the block, if this process can't serve the key: nothing has
        changed, so send the request to the error's `owner`, or try again if that is None. Waits at most `wait` seconds
        for a handoff and for earlier requests.
        """
        use = self._new_use(key, threading.current_thread(), wait)
        try:
            entry = complete(self._begin_block(use))
            try:
                yield entry
                value = complete(self._value_of(use, entry))
            except Exception:
                complete(self._end_failed_block(use))
                raise
            complete(self._end_block(use, value))
        except Elsewhere:
            self._count("refusals")
            raise
        finally:
            self._release(use)

    def read(self, key: str, wait: float = 5.0, *, max_age: float | None = None) -> V:
        """Returns a copy of the key's current value, which the database confirms.

        With `max_age`, here or in shard(), a value that was loaded, saved or confirmed within so many seconds comes
        from memory, and may miss what another process has written in a network partition. With `save_after`, memory
        always counts.

        If the key is in the cache, this waits for no hold and no save. Waits for a handoff and raises Elsewhere as
        hold() does.
        """
        value, since = self._begin_read(key, threading.current_thread(), wait, max_age)
        try:
            return self._end_read(
                key, complete(self._read(key, threading.current_thread(), wait, since)) if value is ABSENT else value
            )
        except Elsewhere:
            self._count("refusals")
            raise

    def _new_alarm(self, timeout: float | None) -> ThreadAlarm:
        return ThreadAlarm(timeout)

    async def _sleep(self, alarm: ThreadAlarm) -> None:
        alarm.sleep()

    async def _call(self, name: str, function: Callable[..., Any], *arguments: Any) -> Any:
        return result_of(name, function(*arguments))

    async def _call_handler(self, function: Callable[..., Any], *arguments: Any) -> Any:
        return await self._call("on_alarm", like_a_request, function, *arguments)

    def _start_worker(self, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        def run() -> None:
            try:
                complete(work())
            finally:
                close_connections()

        start_thread(run)

    async def _run_held(self, key: str, block: Callable[[Entry[V]], Awaitable[None]]) -> None:
        with self.hold(key) as entry:
            await block(entry)

    async def _commit(self, use: Use, value: V) -> Group:
        """The leader saves on its own thread, so a lone request costs no switch of threads."""
        own = Group(use.cached)
        try:
            group = self._join_group(use, own, value)
            if group is own:
                await self._lead(own)
        except BaseException as error:
            # It may come from a signal handler, or be gevent.Timeout. Other holds may be waiting for the group.
            if own.stage != Stage.UNUSED and not (own.stage == Stage.OPEN and self._try_to_lead_in_background(own)):
                self._end_group(own, error)
            raise
        return group

    def _try_to_lead_in_background(self, group: Group) -> bool:
        def lead() -> None:
            with contextlib.suppress(BaseException):  # The holds get it.
                complete(self._lead(group))

        if not group.pin:
            return False
        group.pin.caller = None
        try:
            start_thread(lead)
        except RuntimeError:  # No thread starts while the interpreter exits.
            return False
        return True

    def _give(self, keys: Keys) -> None:
        for cached in self._entries.to_give(keys):
            with contextlib.suppress(BaseException):  # as in _run()
                complete(self._write(cached, cached.value))
            self._entries.check_in(cached)
        self._check_given(keys)

    def _start(self, keeping: Any) -> None:
        self._keeping = self._core = keeping
        self._gate = keeping._gate
        start_thread(self._run)

    def _run(self) -> None:
        while not self._keeping.has_ended:
            time.sleep(self._tick)
            self._report_lost_keys()
            for key in self._entries.due_keys():
                use = self._new_use(key, threading.current_thread(), wait=0)
                with contextlib.suppress(BaseException):  # `save` may raise gevent.Timeout or SystemExit.
                    complete(self._check_out(use))
                self._release(use)
        self._report_lost_keys()


def complete(step: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that never suspends."""
    try:
        step.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError(f"{step!r} has suspended")
