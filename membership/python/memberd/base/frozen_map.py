"""A map by name that never changes, and whose next version costs little at any size."""

from __future__ import annotations

import itertools
import math
import operator
from collections.abc import ItemsView, Iterator, KeysView, Mapping, ValuesView
from typing import Any, TypeVar

V = TypeVar("V")


class FrozenMap(Mapping[str, V]):
    """It iterates in the order of the names. No value may be None. Threads and a forked child need no lock.

    Versions share a dict, and each has the changes since that dict was made. Once these outnumber the square root of
    its size, the next version gets a new dict. So a change copies about that many entries on average, not all.
    """

    __slots__ = "_shared", "_changes", "_count", "_whole"

    def __init__(self, entries: Mapping[str, V] | None = None) -> None:
        self._shared: dict[str, V] = sorted_by_name(entries or {})
        self._changes: dict[str, V | None] = {}  # None: the name is removed
        self._count = len(self._shared)
        self._whole: dict[str, V] | None = self._shared  # from the first iteration on

    def changed(self, changes: Mapping[str, V | None]) -> FrozenMap[V]:
        """The version with these entries. None removes one."""
        after = object.__new__(FrozenMap)
        after._shared, after._changes, after._whole = self._shared, {**self._changes, **changes}, None
        after._count = self._count + sum((value is not None) - (name in self) for name, value in changes.items())
        if len(after._changes) > math.isqrt(len(after._shared)):
            after._shared, after._changes = after._as_dict(), {}
        return after

    def changes_since(self, before: FrozenMap[V]) -> dict[str, V | None]:
        """The entries that are other objects in `before`, and None for the names that only `before` has."""
        if self._shared is before._shared:
            names = {**before._changes, **self._changes}
        else:  # This passes over all entries, but not in Python code.
            had, has = before._shared, self._shared
            replaced = itertools.compress(has, map(operator.is_not, has.values(), map(had.get, has)))
            removed = itertools.filterfalse(has.__contains__, had)
            names = dict.fromkeys(itertools.chain(replaced, removed, before._changes, self._changes))
        return {name: value for name in names if (value := self.get(name)) is not before.get(name)}

    def get(self, name: str, default: Any = None) -> Any:
        if name not in self._changes:
            return self._shared.get(name, default)
        value = self._changes[name]
        return default if value is None else value

    def __getitem__(self, name: str) -> V:
        value = self._changes[name] if name in self._changes else self._shared[name]
        if value is None:
            raise KeyError(name)
        return value

    def __contains__(self, name: Any) -> bool:
        return self.get(name) is not None

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[str]:
        return iter(self._as_dict())

    def __repr__(self) -> str:
        return repr(self._as_dict())

    def keys(self) -> KeysView[str]:
        return self._as_dict().keys()

    def values(self) -> ValuesView[V]:
        return self._as_dict().values()

    def items(self) -> ItemsView[str, V]:
        return self._as_dict().items()

    def _as_dict(self) -> dict[str, V]:
        if self._whole is None:
            whole = self._shared.copy()
            for name, value in self._changes.items():
                if value is None:
                    whole.pop(name, None)
                else:
                    whole[name] = value
            has_new_names = any(name in whole and name not in self._shared for name in self._changes)
            self._whole = sorted_by_name(whole) if has_new_names else whole
        return self._whole


def sorted_by_name(entries: Mapping[str, V]) -> dict[str, V]:
    names = sorted(entries)
    return dict(zip(names, map(entries.__getitem__, names)))
