"""How reads share the queries that confirm a cached value.

Invariant: a read returns what the key's row had at some moment after the read began, less its `max_age`. Owning the key
doesn't show that, because in a partition another process may own it too. So a read takes the result of a load, a save
or a query only if that began after this moment. A read that finds an older query in flight waits for its end, and then
shares the next one with the reads that have waited too.

A query needs no lock of the key. It leaves the cached value alone, and only renews or expires it.
membership/client/sharding/shard_entries.hpp has the same rules.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from ..keep.key_locks import Alarm
from .entries import ABSENT
from .groups import A


class Query:
    __slots__ = "began_at", "value", "has_ended", "_alarms"

    def __init__(self) -> None:
        self.began_at, self.has_ended = time.monotonic(), False
        self.value: Any = ABSENT  # It stays so if the query fails.
        self._alarms: list[Alarm] = []

    def alarm_at_end(self, new_alarm: Callable[[float | None], A], timeout: float | None = None) -> A | None:
        """As Group.alarm_at_end()."""
        if self.has_ended:
            return None
        self._alarms.append(alarm := new_alarm(timeout))
        return None if self.has_ended else alarm

    def end(self) -> None:
        self.has_ended = True
        while self._alarms:
            self._alarms.pop().ring()
