"""Keeping.hold(): one request waits for a key, and keeps it in this process."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from typing import Any, TypeVar

from ..base.arguments import as_float
from ..base.error import Error
from ..handoff.ranges import fingerprint_of
from ..handoff.state import sequence_in
from ..ring import Instance, key_hash
from .gate import KeyGate
from .key_locks import Alarm, Request, ThreadAlarm

POLL_S = 0.05  # while a request waits for its key to arrive
SLEEP_MAX_S = 3600  # A lock can't wait for math.inf.

A = TypeVar("A", bound=Alarm)


class Elsewhere(Error):
    """Another instance has the key now. The caller should ask owner(key) again, after a few milliseconds."""

    owner: Instance | None = None  # Only shard() sets it: where to send the request.
    _key: str | None = None


class Held:
    """A key that stays here until the end of the `with` block.

    copies: the other instances that keep it. token: send it along to them, for hold(key, token).
    """

    copies: list[Instance]
    _token: int
    _needs_number = _is_writing = False

    def __init__(self, gate: KeyGate, key: str | bytes, token: int | None, wait: float) -> None:
        self._gate, self._asked = gate, token or None  # No replica set has the fingerprint 0.
        self._request = Request(key_hash(key), is_exclusive=not token)
        if isinstance(self._asked, (str, bytes)):  # As text, it would match no replica set.
            raise Error(f"token must be a whole number, not {token!r}")
        if math.isnan(wait := as_float("wait", wait)):
            raise Error(f"wait can't be {wait!r}")
        self._wait, self._deadline = wait, time.monotonic() + wait

    @property
    def token(self) -> int:
        """Only a hold that sends a write needs a sequence number.

        If reads used them up, writes would share numbers sooner.
        """
        if self._needs_number and not self._gate.is_inherited():
            with self._gate.mutex:
                if self._needs_number:
                    self._token = self._gate.write_order.next_token(
                        time.monotonic(), self._request.key_hash, self._token
                    )
                    self._needs_number = False
        return self._token

    def __enter__(self) -> Held:
        try:
            while alarm := self._try(threading.current_thread(), ThreadAlarm):
                alarm.sleep()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: Any) -> None:
        gate = self._gate
        if not gate.is_inherited():
            with gate.mutex:
                gate.locks.leave(self._request)
                if self._is_writing:
                    self._is_writing = False
                    gate.write_order.end_write(self._request.key_hash)
                    gate.locks.wake_arrivals()

    def _try(self, caller: Any, new_alarm: Callable[[float], A]) -> A | None:
        """Holds the key, or returns what to sleep on before the next try. If this raises, call __exit__()."""
        gate, request = self._gate, self._request
        if gate.is_inherited():
            raise Elsewhere(str(gate.instance.problem))
        with gate.mutex:
            request.caller, request.alarm, gate.was_asked = caller, None, True
            found = gate.admit(request.key_hash, self._asked)
            self._is_writing = bool(found and self._asked)
            has_lock = found != () and gate.locks.try_lock(request)
            if found and has_lock:
                gate.locks.hold(request)
                self._token = fingerprint_of(found)
                if self._asked and sequence_in(self._asked, self._token):
                    self._token = self._asked
                self.copies = []
                if len(found) > 1:
                    instances = gate.handoff.session.ring.ring.instances
                    self.copies = [instances[name] for name, _ in found if name != gate.instance.name]
                    self._needs_number = not self._asked and gate.handoff.can_order_writes(found)
                return None
            left = self._deadline - time.monotonic()
            if found and left <= 0:
                name = gate.instance.name
                raise Elsewhere(f"{name} has this key, but other requests have held it for {self._wait:g} s")
            if found == () or left <= 0:
                text = f"{gate.instance.name or gate.instance.service} doesn't have this key now"
                cause = gate.text_of(gate.handoff.wait)
                raise Elsewhere(f"{text}, because {cause}" if cause else text)
            if has_lock:
                gate.locks.await_arrival(request)
            # Poll, because time alone can change whether this instance may serve a key: see Handoff.is_current().
            request.alarm = alarm = new_alarm(min(left, POLL_S if has_lock else SLEEP_MAX_S))
            return alarm
