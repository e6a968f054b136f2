"""Group commit: while a key's save is in flight, the next holds run on the new value, and one save covers them all.

The changes of a key form a chain of groups. The hold that opens a group leads it: the leader waits for the end of the
previous group, and then saves. Other holds join the group until it is sent, or ends with a deletion: see rows.py.
The invariants, and what keeps each:

G1  A hold ends normally only after a save that includes its change has committed. A block starts from the value of the
    newest group, and its result becomes that of a group that hasn't been sent, both under the key's lock. So a group's
    value includes all earlier changes.
G2  The change of a hold that gets Elsewhere is never stored. Its group was never sent, or the database has refused it.
    A group that fails drops the entry in the same step, and no group of a dropped entry is joined or sent. So no later
    value is built on a failed one.
G3  A key has one save in flight, because a leader waits for the previous group.
G4  No result depends on an unsaved value. A block that raises waits for the group that it has seen, a nested hold waits
    for the groups that the outer blocks have seen, and read() returns only saved values. If such a group fails, they
    get Elsewhere.
G5  A handoff waits for every group, up to its limit: a group pins its key before the leader releases the key's lock.
G6  Every group ends, also if its leader is cancelled. No request waits for a timer.

tests/sharding/unit/group_commit_test.py checks them in all orders of events.
membership/client/sharding/shard_entries.hpp has the same rules.
"""

from __future__ import annotations

import contextvars
from collections.abc import Callable
from typing import Any, TypeVar

from ..keep.key_locks import Alarm

A = TypeVar("A", bound=Alarm)


class Stage:
    """Plain numbers, because a hold reads a dozen of them, and Python 3.11 is slow to look up a member of an enum."""

    UNUSED = 0
    OPEN = 1
    SENT = 2
    SAVED = 3
    REFUSED = 4  # It certainly isn't stored.
    UNKNOWN = 5


class Group:
    """The changes of one key that one save covers. Entries changes it, under its mutex."""

    __slots__ = "entry", "pin", "stage", "value", "previous", "error", "_alarms"

    def __init__(self, entry: Any) -> None:
        self.entry, self.stage = entry, Stage.UNUSED
        self.pin: Any = None  # the Request that a handoff waits for
        self.value: Any = None
        self.previous: Group | None = None  # until it is sent
        self.error: BaseException | None = None
        self._alarms: list[Alarm] = []

    def alarm_at_end(self, new_alarm: Callable[[float | None], A], timeout: float | None = None) -> A | None:
        """What to sleep on, or None if the group has ended. The second look at the stage replaces a lock."""
        if self.stage >= Stage.SAVED:
            return None
        self._alarms.append(alarm := new_alarm(timeout))
        return None if self.stage >= Stage.SAVED else alarm

    def wake_all(self) -> None:
        alarms, self._alarms = self._alarms, []
        for alarm in alarms:
            alarm.ring()


class Dependency:
    """An open block has seen the value of a group.

    A context variable carries this to nested holds, also of other shards and in child tasks.

    It is closed instead of reset, because a framework may end a `with` statement in another context than the one in
    which it began.
    """

    __slots__ = "group", "is_open"
    _of_context: contextvars.ContextVar[tuple[Dependency, ...]] = contextvars.ContextVar(
        "memberd_dependencies", default=()
    )

    def __init__(self, group: Group) -> None:
        self.group, self.is_open = group, True
        self._of_context.set((*[one for one in self._of_context.get() if one.is_open], self))

    @classmethod
    def of_outer_blocks(cls) -> list[Group]:
        return [one.group for one in cls._of_context.get() if one.is_open]
