"""Where requests meet the handoff: which keys this instance may serve now, and which ones the handoff must wait for."""

from __future__ import annotations

import functools
import random
import sys
import threading
import time

from ..handoff.protocol import Handoff
from ..handoff.ranges import ReplicaSet, fingerprint_of
from ..handoff.state import Verdict, WriteOrder
from ..handoff.types import AgentLink, Config, Contact, Wait
from ..local_api.registrar import Registration
from ..view.follower import Follower
from ..view.service import Service
from .key_locks import KeyLocks, Request
from .reservations import Reservation, Reservations
from .wait_texts import text_of

agent_link = functools.lru_cache(AgentLink)  # Each request needs one, and a NamedTuple is slow to make.


class KeyGate:
    """The state that the requests of one Keeping share with its handoff.

    Any thread may call this. admit() and held_keys() require the mutex, and the other functions take it themselves.
    """

    def __init__(self, instance: Registration, follower: Follower, service: Service, config: Config) -> None:
        self.instance, self._follower, self._service = instance, follower, service
        self.mutex = threading.RLock()  # protects what follows
        self.changed = threading.Condition(self.mutex)  # notified after each turn of the handoff
        self.locks, self.reservations = KeyLocks(), Reservations(config.limit)
        self.handoff = Handoff(config, random.SystemRandom().getrandbits(32))
        self.write_order = WriteOrder()
        self.was_asked = False  # by has() or hold(), since a stop has last checked the port

    def is_inherited(self) -> bool:
        """True in a forked child. It must not take the mutex, which a thread of its parent may have had at the fork."""
        return not self._follower.is_here[0]

    def link(self) -> AgentLink:
        staleness = self._follower.staleness
        contact = Contact.CURRENT
        if staleness.may_others_have_keys():
            contact = Contact.AGENT_DIED if staleness.has_agent_died() else Contact.SILENT
        return agent_link(contact, staleness.absences.returns, self._follower.sequence.epoch)

    def text_of(self, wait: Wait, bytes_max: int = sys.maxsize) -> str:
        """A program that has called join() comes without memberctl."""
        return text_of(wait, not self._follower.shared_agent, bytes_max)

    def admit(self, value: int, token: int | None) -> ReplicaSet | None:
        """As Handoff.admit(). For a replica, a replica set also means that its write has begun."""
        if self.instance.has_ended:
            return ()
        now = time.monotonic()
        replicas = self.handoff.admit(now, self._service.ring(), self.link(), value, token)
        if not (replicas or token) and value in self.reservations.hashes() and self._still_has(now, value):
            return ((self.instance.name, 0),)  # Only a shard has reservations, and it has no replicas.
        if not (token and replicas):
            return replicas
        verdict = self.write_order.begin_write(now, value, fingerprint_of(replicas), token)
        return replicas if verdict == Verdict.APPLY else None if verdict == Verdict.WAIT else ()

    def serves(self, value: int) -> bool:
        """Whether a hold of the key with this hash would wait only for other holds."""
        if self.is_inherited():
            return False
        with self.mutex:
            return bool(self.admit(value, None))

    def _still_has(self, now: float, value: int) -> bool:
        """For a key that a hold or a reservation has kept from leaving.

        True unless another instance may have gone on without this one.
        """
        return self.handoff.has(value) and self.handoff.is_current(now, self.link())

    def accepts(self, value: int) -> bool:
        """As serves(), but False for a key that is here only because it is reserved."""
        if self.is_inherited() or self.instance.has_ended:
            return False
        with self.mutex:
            return bool(self.handoff.admit(time.monotonic(), self._service.ring(), self.link(), value, None))

    def try_to_reserve(self, value: int) -> Reservation | None:
        if self.is_inherited():
            return None
        with self.mutex:
            return self.reservations.add(value) if self.accepts(value) else None

    def release(self, reservation: Reservation) -> None:
        if not self.is_inherited():
            with self.mutex:
                self.reservations.remove(reservation)

    def is_pinned(self, value: int) -> bool:
        """True while the handoff of the key with this hash waits for requests at its old owner."""
        if self.is_inherited():
            return False
        with self.mutex:
            return f"{value:016x}".startswith(self.handoff.session.pins_of_all())

    def extend_pins(self, seconds: float) -> None:
        """From now on, held and reserved keys stay so much longer than the limit. Other keys don't wait for them."""
        with self.mutex:
            self.handoff.pin_extension = self.reservations.extension = seconds

    def held_keys(self) -> list[int]:
        """The hashes that the handoff must wait for."""
        now = time.monotonic()
        if self.handoff.session.moving.ranges:
            self.reservations.expire(now, self.handoff.session.moving.find, functools.partial(self._still_has, now))
        return list(self.locks.held_keys() | self.reservations.hashes())

    def pin(self, request: Request) -> None:
        """Call this inside a hold of the key. A handoff then waits until unpin(), but other holds don't."""
        with self.mutex:
            self.locks.hold(request)

    def unpin(self, request: Request) -> None:
        with self.mutex:
            self.locks.leave(request)

    def wake_readers(self, value: int) -> None:
        with self.mutex:
            self.locks.wake_readers(value)
