"""What a shard with `database=` stores beside a value: the key's alarm, or its deletion.

The invariants of deletion, and what keeps each:

D1  An owner that has seen a row never overwrites its deletion or its successor. A deletion is a save: it succeeds only
    at the row version that the owner knows. A save inserts only at the version 0, which stands for no row, and each
    new row draws a random version.
D2  An acknowledged deletion has removed the row, and so its alarm. Write-behind never defers it, and no later change
    joins its group: the save would then update the old row, and an instance without `on_alarm` would keep the alarm.
D3  After its own deletion, an owner knows the version 0, and its next block starts from default().
D4  A missing right to delete fails only the deleting hold, which asks for that right before it joins a group.

No tombstone stays. So an owner that last saw no row can insert one, even if another has come and gone since.
"""

from __future__ import annotations

from typing import Any, NamedTuple, Protocol


class Row(NamedTuple):
    """With `on_alarm`, this is what the cache, `load` and `save` take for a key's value."""

    value: Any
    alarm: int | None


class Deleted(Row):
    """What a hold leaves if it has deleted its key, also without `on_alarm`. `value` is for the key's next request."""


class Store(Protocol):
    """What a shard needs of `database=`, beside `load` and `save`."""

    @property
    def may_delete(self) -> bool:
        """True if the database user had the right to delete when the database was last asked."""

    def require_right_to_delete(self, key: str) -> None:
        """Blocks, and asks the database again. Raises Error, or Elsewhere if the database has failed."""

    def first_value(self) -> Any:
        """The value of a key without a row."""


def value_in(cached: Any) -> Any:
    return cached.value if isinstance(cached, Row) else cached


def alarm_in(cached: Any) -> int | None:
    return cached.alarm if isinstance(cached, Row) else None
