"""When the owner looks at the alarms of its keys. alarm_runner.py states the invariants.

The schedule has only hints: a key, and a time at which its alarm may be due. The row decides. So a hint may be too
early or needless, and a cancelled alarm needn't leave the schedule. Times are microseconds since 1970, as in the table.
"""

from __future__ import annotations

import heapq
import math
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from ..base.error import Error

SECOND = 1_000_000
HORIZON = 10 * SECOND  # A later alarm is only in the table.
HINTS_MAX = 10_000  # A scan pauses at so many.
# The default of `max_handlers`. If each handler has a connection, four instances fit into PostgreSQL's default of 100.
MAX_HANDLERS = 16
RETRY_SHARE = 0.25  # of the handlers, so that retries that hang can't delay other keys
BACKOFF_MIN_S, BACKOFF_MAX_S = 0.25, 60
# A failure outside the handler, as of the database, is retried sooner. The first few are usual in a handoff.
REFUSED_BACKOFF_MAX_S, REFUSALS_TOLERATED = 4, 2
OVERDUE, STUCK_S = SECOND, 60
EPOCH, MICROSECOND = datetime(1970, 1, 1, tzinfo=UTC), timedelta(microseconds=1)


def now() -> int:
    return time.time_ns() // 1000


def is_due(alarm: int | None) -> bool:
    return alarm is not None and alarm <= now()


def as_datetime(alarm: int | None) -> datetime | None:
    return None if alarm is None else EPOCH + alarm * MICROSECOND


def as_microseconds(alarm: Any) -> int | None:
    if alarm is None:
        return None
    if not isinstance(alarm, datetime) or alarm.utcoffset() is None:
        raise Error(
            "alarm must be None or a datetime with a time zone, such as "
            f"datetime.now(timezone.utc) + timedelta(seconds=30), not {alarm!r}"
        )
    return (alarm.astimezone(UTC) - EPOCH) // MICROSECOND  # This raises if as_datetime() would.


class Attempt(NamedTuple):
    """A worker's look at one key. A key has one at a time."""

    key: str
    alarm: int
    queue: Queue
    began_at: float


class Failure(NamedTuple):
    alarm: int
    attempt_count: int
    problem: str  # "" while it is tolerated


class Queue:
    """Keys in the order of their times. Of two times for one key, the earlier counts."""

    def __init__(self, clock: Callable[[], int], running_max: int) -> None:
        self.clock, self.free_count = clock, running_max
        self.times: dict[str, int] = {}
        self._heap: list[tuple[int, str]] = []  # also has pairs that `times` no longer has

    def add(self, key: str, at: int) -> None:
        if at < self.times.get(key, math.inf):
            self.times[key] = at
            heapq.heappush(self._heap, (at, key))

    def first(self) -> tuple[float, str]:
        while self._heap and self.times.get(self._heap[0][1]) != self._heap[0][0]:
            heapq.heappop(self._heap)
        return self._heap[0] if self._heap else (math.inf, "")

    def seconds_to_first(self) -> float:
        return (self.first()[0] - self.clock()) / SECOND if self.free_count else math.inf


class Schedule:
    """Any thread may call this."""

    def __init__(self, service: str, max_handlers: int) -> None:
        self._service, self.max_handlers, self._changed = service, max_handlers, threading.Condition()
        self._hints = Queue(now, max_handlers)
        self._retries = Queue(lambda: time.monotonic_ns() // 1000, math.ceil(max_handlers * RETRY_SHARE))
        self._failures: dict[str, Failure] = {}
        self._running: dict[str, Attempt] = {}
        self._deferred: dict[str, int | None] = {}  # notes for running keys: a busy key must not take all workers

    def note(self, key: str, alarm: int | None, is_scanned: bool = False) -> None:
        """The key has this alarm, or is about to. An alarm that keeps failing stays with its backoff.

        A key that a hold gives a time in the past queues behind the keys that are due already, and no scan moves it
        forward. Otherwise a few keys that do so again and again would take all workers.
        """
        with self._changed:
            if key in self._running:
                if not is_scanned:  # The worker's hold knows better than a scan.
                    self._deferred[key] = alarm
                return
            if key in self._failures and self._failures[key].alarm == alarm:
                return
            self._forget_failure(key)
            if alarm is not None and alarm <= now() + HORIZON and self._hints.times.get(key, math.inf) > now():
                at = alarm if is_scanned else max(alarm, now())
                if at < self._hints.first()[0]:
                    self._changed.notify()
                self._hints.add(key, at)

    def is_full_before(self, alarm: int) -> bool:
        with self._changed:
            return len(self._hints.times) >= HINTS_MAX and self._hints.first()[0] <= alarm

    def take(self, wait: float = 0) -> Attempt | None:
        """The key that has been due longest, if a worker may begin. Call finish() or fail() for it."""
        with self._changed:
            queue = min(self._hints, self._retries, key=Queue.seconds_to_first)
            left = queue.seconds_to_first() if len(self._running) < self.max_handlers else math.inf
            if left > 0:
                if wait:
                    self._changed.wait(min(wait, left))
                return None
            key = queue.first()[1]
            at, queue.free_count = queue.times.pop(key), queue.free_count - 1
            alarm = self._failures[key].alarm if key in self._failures else at
            self._running[key] = Attempt(key, alarm, queue, time.monotonic())
            return self._running[key]

    def finish(self, attempt: Attempt, next_alarm: int | None) -> None:
        with self._changed:
            self._forget_failure(attempt.key)
            self._end(attempt)
            self.note(attempt.key, next_alarm)

    def fail(self, attempt: Attempt, error: BaseException, is_refused: bool) -> bool:
        """Returns True if the failure is a problem."""
        with self._changed:
            count = 1 + (self._failures[attempt.key].attempt_count if attempt.key in self._failures else 0)
            is_problem = not is_refused or count > REFUSALS_TOLERATED
            self._failures[attempt.key] = Failure(attempt.alarm, count, repr(error) if is_problem else "")
            backoff = min(
                BACKOFF_MIN_S * 2 ** min(count - 1, 16), REFUSED_BACKOFF_MAX_S if is_refused else BACKOFF_MAX_S
            )
            # A refusal must not wait behind handlers that time out.
            queue = self._hints if is_refused else self._retries
            queue.add(attempt.key, queue.clock() + int(backoff * SECOND))
            self._end(attempt)
            return is_problem

    def forget(self, has_left: Callable[[str], bool]) -> None:
        with self._changed:
            for key in list(filter(has_left, self._failures)):
                self._forget_failure(key)

    def problem(self) -> str:
        """Takes no lock, as Entries.problem()."""
        if failing := [(key, one.problem) for key, one in self._failures.copy().items() if one.problem]:
            return (
                f"{self._service} has failing alarms for {len(failing)} of its keys, "
                f"such as {failing[0][0]!r}: {failing[0][1]}"
            )
        stuck = [key for key, one in self._running.copy().items() if time.monotonic() > one.began_at + STUCK_S]
        return f"{self._service} has run on_alarm for {stuck[0]!r} for more than {STUCK_S} s" if stuck else ""

    def count_overdue(self) -> int:
        attempted, limit = self._failures.copy() | self._running.copy(), now() - OVERDUE
        return sum(one.alarm < limit for one in attempted.values()) + sum(
            at < limit for at in self._hints.times.copy().values()
        )

    def _end(self, attempt: Attempt) -> None:
        del self._running[attempt.key]
        attempt.queue.free_count += 1
        if attempt.key in self._deferred:
            self.note(attempt.key, self._deferred.pop(attempt.key))
        self._changed.notify()

    def _forget_failure(self, key: str) -> None:
        if self._failures.pop(key, None):
            self._retries.times.pop(key, None)
