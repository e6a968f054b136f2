"""Whether the view may be stale, and whether other members may have taken over this machine's keys."""

from __future__ import annotations

import logging
import time

from ..base.problem import Problem
from .restarts import Absences

SILENCE_MAX_S = 5  # After this time without a heartbeat, the view is out of date.
# The agent sends a heartbeat each second. After a longer gap, this process may have lost its keys unnoticed.
SILENCE_TRUSTED_S = 2
CATCH_UP_S = 0.5  # After a freeze, an agent needs this long to learn that its peers have declared it dead.

log = logging.getLogger("memberd.view")


class Staleness:
    """Judges the view by the agent's silence and by the problem that the agent reports, and logs each change.

    Only the follower's thread changes it. Any thread may ask without the lock, because each request of keep() does.
    """

    def __init__(self, runtime_dir: str) -> None:
        self.problem = Problem()  # as the agent says
        self.absences = Absences()
        self._runtime_dir = runtime_dir
        self.heard_at = 0.0  # when the agent last confirmed the view
        self._trusted_from = 0.0
        self._lost_agent_at = 0.0  # when the registrar's connection last closed
        self._is_silent = False  # from 5 s without a message until the next snapshot
        self._unlogged: list[Problem] = []
        self._logged_kind = ""  # of the latest problem in the log

    def has_heard_lately(self) -> bool:
        return time.monotonic() - self.heard_at < SILENCE_MAX_S

    def has_agent_died(self) -> bool:
        """True if the agent has ended without announcing a restart, and no new agent has sent a message since."""
        return self._lost_agent_at > self.heard_at and self.absences.restarting_since is None

    def may_others_have_keys(self) -> bool:
        """True if other members may have taken over the keys of this machine.

        They do so about a second after its agent has died. If it has announced a restart, they wait for it.
        """
        is_trusted = self._trusted_from <= time.monotonic() < self.heard_at + SILENCE_TRUSTED_S
        return self.has_agent_died() or self.problem.kind == "removed" or not is_trusted

    def note_heard(self) -> None:
        now = time.monotonic()
        if self.heard_at and now > self.heard_at + SILENCE_TRUSTED_S:
            self._trusted_from = now + CATCH_UP_S
        self.heard_at = now

    def note_snapshot(self) -> None:
        """Only a snapshot ends a silence, because the view needs one after it: LOCAL_API.md section 4, step 6."""
        self._is_silent = False
        self.note_heard()

    def note_problem(self, problem: Problem) -> None:
        self.problem = problem
        if not self._is_silent:
            self._unlogged.append(problem)

    def note_agent_lost(self) -> None:
        self._lost_agent_at = time.monotonic()

    def detect_silence(self, now: float) -> bool:
        """Returns True if the agent hasn't confirmed the view for SILENCE_MAX_S. The log then reports the silence."""
        is_overdue = now - self.heard_at > SILENCE_MAX_S
        self._is_silent |= is_overdue
        return is_overdue

    def log_problems(self) -> None:
        """Call it without the lock, because a handler of the log may be slow."""
        problems, self._unlogged = self._unlogged, []
        if self._is_silent:
            problems.append(Problem("silent", f"The agent at {self._runtime_dir} doesn't answer."))
        for problem in problems:
            if problem.kind == self._logged_kind:
                continue
            self._logged_kind = problem.kind
            if problem.kind:
                log.warning("the view of the cluster may be stale (%s): %s", problem.kind, problem)
            else:
                log.warning("the view of the cluster is current again")
