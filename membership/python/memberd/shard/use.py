"""The state of one request to a shard."""

from __future__ import annotations

from typing import Any

from ..keep.held import Held
from .entries import Cached
from .groups import Dependency


class Use:
    """One request for a key, from its wait for the key's lock to the release."""

    __slots__ = "key", "held", "caller", "cached", "began_with", "dependency", "slept_at", "is_released"

    def __init__(self, key: str, held: Held, caller: object) -> None:
        self.key, self.held, self.caller, self.is_released = key, held, caller, False
        self.cached: Cached | None = None
        self.began_with: Any = None  # the value of which the block has got a copy
        self.dependency: Dependency | None = None
        self.slept_at = 0.0  # when it began to wait
