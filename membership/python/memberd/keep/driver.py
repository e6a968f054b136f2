"""Runs the handoff: gives its rules the view, calls the program's callbacks, and publishes the state to the peers."""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from collections.abc import Callable
from typing import Any

from ..base.callbacks import result_of
from ..base.threads import start_own_thread
from ..handoff.ranges import Keys, RingEpoch
from ..handoff.state import has_room_for_pins
from ..handoff.types import Kind, ServiceView, Wait, WaitKind, Work
from ..view.follower import Follower
from ..view.service import Service
from .gate import KeyGate
from .ports import LOCAL_PORT_TAG
from .wait_texts import CAUSE_BYTES_MAX

BUSY_TURN_S = 0.05  # while keys move
CATCH_UP_S = 0.2
PAUSE_S = 1  # before a function that has failed is called again
FAILURES_TOLERATED = 1  # After more failures in a row, the instance is unhealthy.
CALLBACKS = {Kind.GIVE: ["give"], Kind.TAKE: ["forget", "take"], Kind.RETAKE: ["take"], Kind.FORGET: ["forget"]}
EPHEMERAL_TAG = "memberd-ephemeral"

log = logging.getLogger("memberd")


class HandoffDriver:
    """The thread of a Keeping calls turn() after each change of the view, and twice a second."""

    def __init__(
        self, gate: KeyGate, follower: Follower, service: Service, calls: dict[str, Callable[[Keys], Any] | None]
    ) -> None:
        self._gate, self._instance, self._handoff = gate, gate.instance, gate.handoff
        self._follower, self._service, self._calls = follower, service, calls
        self.ring: RingEpoch | None = None  # of the latest view
        self.exclusion = ""  # An obstacle that isn't the handoff's. While it is set, the instance is off the ring.
        self._callback_name = ""  # of the latest one
        self._retry_at, self._failure_count = 0.0, 0
        self._logged_wait = Wait()

    def turn(self) -> bool:
        """Returns True if it has run a callback: there may be more to do."""
        view = self._poll()
        with self._gate.mutex:
            work = self._handoff.advance(time.monotonic(), view, self._gate.held_keys())
        if not work:
            self._failure_count = 0
        self._publish()
        if time.monotonic() < self._retry_at:
            work = None
        if work:
            self._call(work)
        with self._gate.mutex:
            self._gate.changed.notify_all()
            self._gate.locks.wake_arrivals()
        return work is not None

    def on_failure(self) -> None:
        """turn() has raised. After a pause, it calls the same function again."""
        self._retry_at = time.monotonic() + PAUSE_S
        self._failure_count += 1

    def _poll(self) -> ServiceView:
        follower = self._follower
        with follower.changed:
            name, link, is_cut_off = self._instance.name, self._gate.link(), bool(follower.problem.kind)
            ring, states = self._service.ring(), follower.handoff_states(self._instance.service)
            silence = self._find_silence() if self._handoff.config.is_guarded else {}
        sessions = {name: state.report.run for name, state in states.items()}
        if not self.ring or self.ring.ring is not ring or self.ring.sessions != sessions:
            self.ring = RingEpoch(ring, sessions, self._handoff.config.copies)
        has_room = name in ring.instances and has_room_for_pins(ring.instances[name].tags)
        return ServiceView(name, self.ring, states, link, is_cut_off, has_room, **silence)

    def _find_silence(self) -> dict[str, Any]:
        """The last fields of a ServiceView. An agent that has restarted without its data knows only who is dead."""
        silence, members, service = self._follower.sequence.silence, self._follower.view, self._instance.service
        hosts = frozenset(name for name, services in silence.members.items() if service in services)
        instances = self._service.ring().instances.values()
        return {
            "silent_members": hosts.union(name for name, member in members.items() if member["state"] == "dead"),
            "silent_hosts": hosts.difference(silence.expired),
            "silent_seeds": tuple(silence.seeds),
            "seeks_cluster": silence.seeks_cluster,
            "unix_ms": time.time_ns() // 10**6,
            "expired_members": frozenset(silence.expired),
            "is_ephemeral": EPHEMERAL_TAG in members.get(self._follower.agent, {}).get("tags", {}),
            "problems": {one.name: one.reason for one in instances if one.state == "unhealthy"},
        }

    def _call(self, work: Work) -> None:
        returned, watchdog = threading.Event(), None

        def watch() -> None:
            """The thread of the callbacks can't notice that one of them hangs."""
            wait = self._handoff.own_limit()
            while not (
                returned.wait(wait)
                or self._instance.has_ended
                or self._follower.is_closing
                or self._gate.is_inherited()
            ):
                view, wait = self._poll(), BUSY_TURN_S
                with self._gate.mutex:
                    self._handoff.on_work_overdue(time.monotonic(), view, self._gate.held_keys())
                self._publish()

        try:
            for name in CALLBACKS[work.kind]:
                if call := self._calls[name]:
                    self._callback_name = name
                    with contextlib.suppress(RuntimeError):  # No thread starts while the interpreter exits.
                        watchdog = watchdog or start_own_thread(watch)
                    result_of(name, call(work.keys))
        finally:
            returned.set()
            if watchdog:
                watchdog.join()
        with self._gate.mutex:
            self._handoff.on_work_done()
        self._failure_count = 0
        if self._handoff.stuck:  # Until its weight is back, all keys seem to be leaving.
            self._retry_at = time.monotonic() + CATCH_UP_S

    def _publish(self) -> None:
        """The status screen puts the machine's name before the colon of the obstacle."""
        instance, handoff = self._instance, self._handoff
        with self._gate.mutex:
            wire, notices, obstacle = handoff.wire_state(), handoff.take_notices(), ""
            is_off_ring, wait = handoff.is_off_ring() or bool(self.exclusion), handoff.wait
            stuck = f"its handoff is stuck: {self._callback_name}() of {instance.name}"
            if self.exclusion:
                obstacle = self.exclusion
            elif handoff.stuck:
                obstacle = f"{stuck} has not returned within its limit"
            elif handoff.refused_by:
                copies = handoff.config.copies
                obstacle = f"its copies differ: {instance.name} has {copies}, unlike {handoff.refused_by}"
            elif self._failure_count > FAILURES_TOLERATED:
                obstacle = f"{stuck} keeps failing"
            else:
                obstacle = self._gate.text_of(wait, CAUSE_BYTES_MAX)
        for notice, peer in notices:
            log.warning("%s", notice.value.format(name=instance.name, peer=peer))
        if is_off_ring and obstacle != instance.options.get("obstacle"):
            log.warning("%s is off the ring, because %s", instance.name, obstacle)
        if wait != self._logged_wait and not is_off_ring and wait.kind not in (WaitKind.NONE, WaitKind.SEEKS_CLUSTER):
            log.warning("%s refuses keys, because %s", instance.name, self._gate.text_of(wait))
        self._logged_wait = wait
        tags = wire.tags()
        mine = self._service.ring().instances.get(instance.name)
        if (
            mine
            and instance.port
            and not mine.port
            and has_room_for_pins({**instance.options["tags"], LOCAL_PORT_TAG: str(instance.port)})
        ):
            tags[LOCAL_PORT_TAG] = str(instance.port)
        options = {
            "keys": wire.report._asdict(),
            "library_tags": tags or None,
            "obstacle": obstacle or None,
            "is_off_ring": is_off_ring or None,
        }
        if any(instance.options.get(name) != value for name, value in options.items()):
            self._follower.registrar.set_options(instance, **options)
