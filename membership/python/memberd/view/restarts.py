"""What a restart of the agent means for a program. docs/LIBRARIES.md has the rules of all libraries."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

RESTART_GRACE_S = 30.0  # the agent's default, until a snapshot gives its setting
PAUSE_MIN_S = 3  # The library's thread runs twice a second. After this gap, the process was paused.
MISSING_ALONE_S, MISSING_S = 10, 2  # while the agent has no peer; after it has found one
CAUSE_MISSING = "not found after the agent's restart"


def is_live(member: Mapping[str, Any]) -> bool:
    return member["state"] in ("alive", "suspect")


class Absences:
    """Notices when other members may have owned this machine's keys, although no ring here has shown that."""

    def __init__(self) -> None:
        self.returns = 0  # how often they may have declared this member dead
        self.restarting_since: float | None = None  # when the agent announced a restart
        self._epoch: int | None = None
        self._restarts = 0
        self._awake_at = self._resumed_at = 0.0

    def note_awake(self, now: float) -> None:
        if self._awake_at and now > self._awake_at + PAUSE_MIN_S:
            self._resumed_at = now
        self._awake_at = now

    def has_slept_through_restart(self) -> bool:
        """A process that was paused can't tell how long the restart took, or what the new agent has published."""
        return self.restarting_since is not None and self._resumed_at > self.restarting_since - 1

    def note_own(self, now: float, epoch: int | None, own: Mapping[str, Any], grace_s: float) -> None:
        """A running agent counts in "restarts" how often it was declared dead.

        A new agent can't know, so its start counts too, unless the restart was announced and in time. The margin is for
        the news of its return to reach the peers. It may also have counted a return before this process reconnected.
        """
        since, restarts = self.restarting_since, own.get("restarts", 0)
        if epoch == self._epoch:
            self.returns += restarts > self._restarts
        elif self._epoch is not None:
            self.returns += restarts > 0 or since is None or now > since + grace_s - min(5, grace_s / 6)
        self._epoch, self._restarts = epoch, restarts
        self.restarting_since = (since or now) if own.get("cause") == "restarting" else None


class MissingMembers:
    """Those that the view has and a restarted agent doesn't list yet.

    After a crash, an agent lists only itself until a peer has told it of the others. If the view took that literally,
    all keys would move to this machine and back. So these members stay as they were for a while.
    """

    def __init__(self, now: float = 0.0, names: Iterable[str] = ()) -> None:
        self.names, self._since = set(names), now
        self._has_peer_since: float | None = None

    def note_listed(self, now: float, member: Mapping[str, Any], agent: str) -> None:
        self.names.discard(member["name"])
        if self.names and self._has_peer_since is None and member["name"] != agent and is_live(member):
            self._has_peer_since = now

    def verdict(self, now: float) -> tuple[str, str] | None:
        """Their state and its cause, once the wait is over.

        Peers tell a new agent of dead members, but not of those that have left. To an agent without peers, all other
        members are dead.
        """
        if self._has_peer_since is None:
            return ("dead", CAUSE_MISSING) if now >= self._since + MISSING_ALONE_S else None
        return ("left", "") if now >= self._has_peer_since + MISSING_S else None
