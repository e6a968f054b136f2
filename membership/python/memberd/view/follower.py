"""The thread that follows the agent, and passes each change of the view on to the program."""

from __future__ import annotations

import contextlib
import logging
import mmap
import os
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from ..balancer.machine import MachineRequests
from ..base.error import Error
from ..base.problem import Problem
from ..base.threads import park_inherited_thread, start_own_thread
from ..handoff.state import HISTORY_TAG, PINS_TAG, Report, WireState
from ..local_api.registrar import Registrar, Registration
from ..process.joining import SharedAgent
from .connection import AgentConnection
from .followed import FollowedServices
from .sequence import EventSequence, View
from .staleness import Staleness

NEWS_PATIENCE_S = 1
ERROR_PAUSE_S = 1
JOIN_TURN_S = 0.02
REPORT_INTERVAL_S = 1
# The agent probes its links to the services that programs use. After a restart, it must be told again.
USE_REPORT_INTERVAL_S = 30
MOVE_READERS_TIMEOUT_S = 5
READER_TURN_S = 0.05  # The end of a thread that reads moves() notifies no condition, so it is polled.
MADV_WIPEONFORK = 18

log = logging.getLogger("memberd")


def mark_of_process() -> mmap.mmap:
    """Its first byte is 1 in this process, and 0 in each child.

    os.getpid() would cost a system call for each answer.
    """
    mark = mmap.mmap(-1, mmap.PAGESIZE, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    with contextlib.suppress(OSError):  # Before Linux 4.14, only os.fork() is noticed: see leave_parent().
        mark.madvise(MADV_WIPEONFORK)
    mark[0] = 1
    return mark


class Follower:
    """Belongs to one process. Its only thread follows the agent for ever, also when the agent restarts.

    The follower owns the thread and the lock. `connection` talks to the agent, `sequence` builds the view from the
    agent's messages, and `staleness` judges whether the program may rely on that view.
    """

    def __init__(
        self, runtime_dir: str, view: View, services: FollowedServices[Any], shared_agent: SharedAgent | None = None
    ) -> None:
        self.is_here = mark_of_process()
        self.changed = threading.Condition()  # Protects what follows. Notified after each change.
        self.changes = 0  # of any service, or of this process's own instances
        self.news = 0  # of any kind
        self._callbacks: set[Callable[[], Any]] = set()  # called after each change
        self.is_closing = False
        self.move_readers: weakref.WeakSet[Any] = weakref.WeakSet()  # the News of each moves()
        self.keepings: weakref.WeakSet[Registration] = weakref.WeakSet()
        self._services = services
        self.shared_agent = shared_agent  # after join()
        self.registrar = Registrar(runtime_dir, self.wake, self.await_move_readers, self.wait_until_shown)
        self.connection = AgentConnection(runtime_dir, self.registrar, shared_agent)
        self.staleness = Staleness(os.path.dirname(self.connection.control.path))
        self.sequence = EventSequence(view, self.connection, self.staleness, self._on_member, self._on_problem)
        self._report_at = 0.0
        self.machine = MachineRequests(runtime_dir)
        self._thread: threading.Thread | None = None
        # completes a close() that was called inside a hold or a callback
        self._deferred_close: threading.Thread | None = None

    @property
    def view(self) -> View:
        return self.sequence.view

    @property
    def agent(self) -> str:
        return self.sequence.agent

    @property
    def problem(self) -> Problem:
        return self.staleness.problem

    def start(self) -> None:
        self._thread = start_own_thread(self._run)

    def wait(self, patience: float) -> bool:
        """Waits until the agent has sent a snapshot. Returns False if it hasn't, or if this user may not ask."""
        control = self.connection.control
        with self.changed:
            self.changed.wait_for(lambda: self.sequence.epoch is not None or control.is_refused(), patience)
        return self.sequence.epoch is not None

    def wait_for_start(self, patience: float) -> bool:
        """As wait(), but the time in which the agent says that it is starting doesn't count."""
        left = patience
        while left > 0 and not self.wait(left) and not self.refusal():
            left = self.connection.starting_until + patience - time.monotonic()
        return self.sequence.epoch is not None

    def wait_for_seed(self, agent: SharedAgent, start_s: float, seed_s: float) -> None:
        """Waits `start_s` for the agent of join(), or raises Error. Waits `seed_s` for a seed to let it in."""
        began = time.monotonic()
        while True:
            if failure := agent.failure():
                raise Error(failure)
            is_member = self.is_current() and self.view.get(self.agent, {}).get("state") != "left"
            # The agent holds back its first snapshot while it waits for a seed, so that time counts too.
            due = began + seed_s if is_member else max(began, self.connection.starting_until) + start_s
            is_late = time.monotonic() > due
            if is_member and (is_late or self.problem.kind != "alone"):
                return
            if is_late:
                raise Error(f"the agent in {agent.folder} hasn't answered within {start_s} s")
            time.sleep(JOIN_TURN_S)

    def refusal(self) -> str:
        """Why this user may not ask the agent. Empty if it may."""
        with self.changed:
            return self.connection.control.problem() if self.connection.control.is_refused() else ""

    def shows(self, member: str, instance: str) -> bool:
        services = self.view.get(member, {}).get("services", ())
        return any(entry["name"] == instance and entry["state"] != "ended" for entry in services)

    def wait_until_shown(self, member: str, instance: str, is_ready: bool) -> None:
        """Waits until the view has the instance's new state, so that this process reads its own change."""

        def is_shown() -> bool:
            entries = (entry for entry in self.view.get(member, {}).get("services", ()) if entry["name"] == instance)
            return all((entry["state"] == "ready") == is_ready for entry in entries)

        with self.changed:
            self.changed.wait_for(is_shown, NEWS_PATIENCE_S)

    def wait_for_tags(self, tags: dict[str, str | None]) -> None:
        """As wait_until_shown(), for tags of the agent's member. None stands for a removed tag."""

        def are_shown() -> bool:
            shown = self.view.get(self.agent, {}).get("tags", {})
            return all(shown.get(name) == value for name, value in tags.items())

        with self.changed:
            self.changed.wait_for(are_shown, NEWS_PATIENCE_S)

    def handoff_states(self, service: str) -> dict[str, WireState]:
        """The handoff state that each running instance of the service has published."""
        entries = (entry for member in self.view.values() for entry in member.get("services", ()))
        return {
            entry["name"]: WireState(
                Report(*(entry.get("keys", {}).get(key, 0) for key in Report._fields)),
                entry.get("tags", {}).get(PINS_TAG, ""),
                entry.get("tags", {}).get(HISTORY_TAG, ""),
            )
            for entry in entries
            if entry["service"] == service and entry["state"] != "ended"
        }

    def zone(self) -> str:
        """The zone of this machine."""
        return self.view.get(self.agent, {}).get("zone", "")

    def is_current(self) -> bool:
        return not (self.is_closing or self.connection.needs_snapshot) and self.staleness.has_heard_lately()

    def wake(self) -> None:
        self.connection.wake()

    @contextlib.contextmanager
    def calling(self, callback: Callable[[], Any]) -> Iterator[None]:
        """The thread calls the function after each change."""
        self._callbacks.add(callback)
        try:
            yield
        finally:
            self._callbacks.discard(callback)

    def close(self, closer: Any) -> None:
        """`closer` is the thread or task that must not wait for itself."""
        if any(keeping._blocks_handoff(closer) for keeping in list(self.keepings)):
            self._deferred_close = self._deferred_close or start_own_thread(self._close, None)
        elif self._deferred_close:
            self._deferred_close.join()
        else:
            self._close(closer)

    def _close(self, closer: Any) -> None:
        for keeping in sorted(self.keepings, key=lambda one: one._stops_last):
            keeping._stop(closer)
        if self._has_move_readers(closer):
            self.registrar.stop_all()
            self.await_move_readers(closer)
        with self.changed:
            self.is_closing = True
            self.notify()
        self.wake()
        if self._thread:
            self._thread.join()
        self.registrar.end()
        self.connection.drop()
        self.sequence.takeover.close()
        if self.shared_agent:
            self.shared_agent.release()

    def _has_move_readers(self, waiting: Any, changes: float = float("inf")) -> bool:
        with self.changed:
            return any(news.must_be_awaited(changes, by=waiting) for news in self.move_readers)

    def await_move_readers(self, waiting: Any) -> None:
        """Waits until the readers of moves() have handled the end of the instances that have stopped."""
        deadline = time.monotonic() + MOVE_READERS_TIMEOUT_S
        ended = self.registrar.ended
        with self.changed:
            if not self._has_move_readers(waiting):
                return
            self.changed.wait_for(
                lambda: self.connection.control.socket is None or not any(self.shows(*instance) for instance in ended),
                MOVE_READERS_TIMEOUT_S,
            )
            self.changes += 1
            changes = self.changes
            self.notify()
            while self._has_move_readers(waiting, changes) and time.monotonic() < deadline:
                self.changed.wait(READER_TURN_S)

    def leave_parent(self) -> None:
        """For a child after os.fork()."""
        self.is_here[0] = 0
        self.connection.leave_parent()
        self.sequence.takeover.leave_parent()
        self.machine.leave()

    def elect_successor(self, candidate: Follower) -> Follower:
        """The follower that replaces this one in a forked child: the first candidate that a thread has offered.

        It takes no lock, because a thread of the parent may have held that at the fork. setdefault() is atomic.
        """
        return vars(self).setdefault("_successor", candidate)

    def notify(self) -> None:
        """Wakes the threads and tasks that wait for a change. Needs the lock."""
        self.news += 1
        self.changed.notify_all()
        for callback in list(self._callbacks):
            with contextlib.suppress(RuntimeError):  # The event loop that it belongs to has been closed.
                callback()

    def _run(self) -> None:
        while not self.is_closing:
            if not self.is_here[0]:
                park_inherited_thread()
            try:
                if self.shared_agent:
                    self.shared_agent.turn()
                self._turn()
                self.connection.wait()
            except Exception:  # The application needs this thread, whatever happens.
                log.exception("memberd connects to its agent again")
                self.connection.reset()
                time.sleep(ERROR_PAUSE_S)

    def _turn(self) -> None:
        """Steps 1 to 6 of LOCAL_API.md section 4, and the registrations."""
        sequence, absences = self.sequence, self.staleness.absences
        with self.changed:
            error = self.connection.control.error
            absences.note_awake(time.monotonic())
            is_new = sequence.advance()
            is_new = (self.is_current() and sequence.expire_missing()) or is_new
            is_new = sequence.follow_takeover(self.is_current()) or is_new
            if is_new and self.agent in self.view:
                absences.note_own(time.monotonic(), sequence.epoch, self.view[self.agent], sequence.restart_grace_s)
            for service in self._services.values():
                if is_new:
                    self.changes += service.update(self.view, self.zone(), sequence.changed_members)
                    self.changes += service._offer_ring(self)
                service.rest()
            sequence.clear_changed_members()
            self._report_outcomes()
            if sequence.pop_has_new_reports() or is_new or self.connection.control.error is not error:
                self._note_losses()
                self.notify()
            # A Python that was built for an old glibc, such as conda-forge's, measures a wait by the wall clock. This
            # thread polls by the monotonic one, and lets the waiting threads compare their deadlines with that.
            self.changed.notify_all()
        self.staleness.log_problems()
        was_connected = self.registrar.connection is not None
        if self.registrar.turn():
            with self.changed:
                self.changes += 1
                for service in self._services.values():
                    service._offer_ring(self)
                self._note_losses()  # The instance's event may have arrived before the reply that names it.
                self.notify()
        if was_connected and self.registrar.connection is None:
            self.staleness.note_agent_lost()

    def _on_member(self, name: str, services: set[str]) -> None:
        """One turn may read how keys have left and returned, as after a pause. So loops get the ring of each event."""
        for service in self._services.among(services):
            if service._needs_each_ring():
                members = None if self.sequence.changed_members is None else [name]
                self.changes += service.update(self.view, self.zone(), members)
                self.changes += service._offer_ring(self)

    def _on_problem(self, problem: Problem) -> None:
        self.staleness.note_problem(problem)
        self.registrar.removal = str(problem) if problem.kind == "removed" else ""

    def _report_outcomes(self) -> None:
        """Sends the outcomes of this process's requests to the agent, which ejects outliers for the whole machine."""
        if time.monotonic() < self._report_at:
            return
        self._report_at = time.monotonic() + REPORT_INTERVAL_S
        self._services.release_unused()
        self.machine.tidy()
        if not self.machine.is_there():
            self.machine = MachineRequests(self.machine.agent)
            for service in self._services.values():
                service.share(self.machine)
        if not self.is_current():
            return
        for service in self._services.values():
            answers, now = service.take_answers(), time.monotonic()
            if answers or now >= service._report_use_at:
                service._report_use_at = now + USE_REPORT_INTERVAL_S
                self.connection.send("answers", {"service": service.name, "answers": answers})

    def _note_losses(self) -> None:
        for instance in self.registrar.registrations:
            services = self.view.get(instance.member, {}).get("services", ())
            shown: dict[str, Any] = next((entry for entry in services if entry["name"] == instance.name), {})
            is_sick = shown and shown["state"] == "unhealthy"
            is_news = is_sick and (instance.state == "ready" or shown["weight"] < instance.options["weight"])
            instance.loss = shown["reason"] if is_news else ""
