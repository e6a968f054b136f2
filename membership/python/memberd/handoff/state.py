"""What an instance of Cluster.keep() publishes to its peers, and the protocol's timeouts: LOCAL_API.md section 9.

The same as handoff_state.cpp, timeouts.hpp and write_order.cpp in membership/client/handoff, which explain each rule.
"""

from __future__ import annotations

import dataclasses
import enum
import re
from collections.abc import Mapping
from typing import NamedTuple


class DefaultLimit(float):
    """Tells the default of `limit` from the same number that a program gives."""


DEFAULT_LIMIT_S: float = DefaultLimit(10)  # how long the peers wait for a busy instance
HUNG_LOOP_LIMIT_S = 120  # replaces that default for the held keys of a shard whose event loop hangs
ANSWER_TIMEOUT_S = 3  # how long they wait for an idle instance to answer a new round
STALL_MIN_S = ANSWER_TIMEOUT_S - 0.5  # An idle instance that hasn't run for so long may have missed that timeout.
OWN_LIMIT_MIN_S = 1  # An instance never finds itself late sooner: it only looks twice a second.
# The peers wait this much longer than an instance's limit, so that it can tell them of a stuck callback.
LIMIT_MARGIN_S = 2
LIMIT_MAX_S = 4_294_967.1  # 49 days: the longest limit that a report can carry
DRAIN_GRACE_S = 0.2  # how long the old owner waits for requests before it hands off the other keys without theirs
REJOIN_TIMEOUT_S = 5  # how long an agent that has returned may need to find the other members
PARTITION_TIMEOUT_S = 60  # how long instances wait for the other side of a likely network partition
WRITE_MEMORY_S = 60  # how long a replica remembers the latest write of a key. The owner remembers it twice as long.

PINS_TAG = "memberd.pins"
HISTORY_TAG = "memberd.history"  # of a guarded instance: when its history was founded, " new", and its Phase
WIRE_STEPS = 4
SESSION_MARK, PLAIN_DIGIT, CONFIRMED_DIGIT, LIMIT_UNIT_MS, COPIES_DIGIT_MAX = 0xA4, 3, 7, 100, 9
PIN_DIGITS_MAX, PINS_BYTES_MAX = 8, 400
PINS_TAG_BYTES_MAX, INSTANCE_TAGS_MAX, INSTANCE_TAG_BYTES_MAX = 512, 62, 4096  # what the agent accepts
SPREAD, SPREAD_INVERSE, SEQUENCE_COUNT = 0x9E3779B1, 0x0E8B2F51, 0x10000
SEQUENCE_INTERVAL_S, SEQUENCE_BURST_S = 1 / 256, 4  # A key's number rises by less than half the cycle in two minutes.


class Step(enum.IntEnum):
    """What an instance has done in a round."""

    DRAINING = 0  # It serves no moving key, and waits for its requests and for give().
    FLUSHED = 1  # The database has its outgoing keys.
    FETCHED = 2  # It has its incoming keys.
    CONFIRMED = 3  # It was still running after all instances had fetched.
    EVICTED = 4  # It no longer has its outgoing keys.


WIRE_STEP_OF = 0, 1, 2, 2, 3
STEP_OF_WIRE = Step.DRAINING, Step.FLUSHED, Step.FETCHED, Step.EVICTED


class Phase(enum.Enum):
    """Of a guarded instance. Each value ends its HISTORY_TAG."""

    STARTING = " starting"  # It hasn't had all its keys yet.
    SERVING = ""
    STOPPING = " stopping"  # It will fetch no more keys.


class Report(NamedTuple):
    """The field `keys` of a service instance."""

    run: int = 0
    ring: int = 0
    step: int = 0
    agreed: int = 0
    support: int = 0
    limit_ms: int = 0


class WireState(NamedTuple):
    """As the agents carry it."""

    report: Report
    pins_tag: str = ""
    history_tag: str = ""

    def tags(self) -> dict[str, str]:
        return {name: value for name, value in ((PINS_TAG, self.pins_tag), (HISTORY_TAG, self.history_tag)) if value}


class State(NamedTuple):
    session: int = 0
    version: int = 0  # the name of its ring in its round
    round: int = 0
    step: Step = Step.DRAINING
    agreed: int = 0  # the version of the latest ring that all instances had seen
    support: int = 0  # the number of owners, summed over all agreed rings
    limit: float = 0
    copies: int = 0  # at most COPIES_DIGIT_MAX; 0 if the report lacks the marks
    pins: tuple[str, ...] = ()  # the leading hex digits of the hashes of keys that stay out of the round
    is_guarded: bool = False
    knows_ring: bool = False  # see Quorum
    founded_ms: int = 0  # the Unix time that names its history; 0 counts as the oldest
    phase: Phase = Phase.SERVING

    @property
    def is_idle(self) -> bool:
        return self.step == Step.EVICTED and not self.pins


def encode(state: State) -> WireState:
    """An instance with pins reports step 0, and has its real step in the tag.

    So an agent, which ignores the tag, waits for the pinned keys too before it leaves.
    """
    limit_ms = -(-round(1000 * min(state.limit, LIMIT_MAX_S)) // LIMIT_UNIT_MS) * LIMIT_UNIT_MS
    limit_ms += 10 * state.copies + (CONFIRMED_DIGIT if state.step == Step.CONFIRMED else PLAIN_DIGIT)
    step = WIRE_STEP_OF[state.step]
    tag = " ".join([str(state.version), str(step), *state.pins]) if state.pins and step else ""
    position = state.round * WIRE_STEPS + (0 if tag else step)
    history = f"{state.founded_ms}{'' if state.knows_ring else ' new'}{state.phase.value}" if state.is_guarded else ""
    return WireState(
        Report(state.session, state.version, position, state.agreed, state.support, limit_ms), tag, history
    )


def decode(wire: WireState) -> State:
    report = wire.report
    number, step = divmod(report.step, WIRE_STEPS)
    limit, copies, digit = report.limit_ms / 1000 or DEFAULT_LIMIT_S, 0, report.limit_ms % 10
    pins: tuple[str, ...] = ()
    if report.run & 0xFF == SESSION_MARK and digit in (PLAIN_DIGIT, CONFIRMED_DIGIT):
        limit = (report.limit_ms - report.limit_ms % LIMIT_UNIT_MS) / 1000
        copies = report.limit_ms % LIMIT_UNIT_MS // 10
        tag = re.fullmatch(r"(\d+) ([123])((?: [0-9a-f]{1,8})+)", wire.pins_tag) if wire.pins_tag and not step else None
        if tag and tag[1] == str(report.ring):
            step, pins = int(tag[2]), tuple(tag[3].split())
    reached = (
        Step.CONFIRMED
        if copies and digit == CONFIRMED_DIGIT and STEP_OF_WIRE[step] == Step.FETCHED
        else STEP_OF_WIRE[step]
    )
    state = State(report.run, report.ring, number, reached, report.agreed, report.support, limit, copies, pins)
    history = re.fullmatch(r"([0-9]{1,19})(| .*?)( starting| stopping)?", wire.history_tag) if copies else None
    if not history:
        return state
    phase = Phase(history[3] or "")
    return state._replace(is_guarded=True, knows_ring=not history[2], founded_ms=int(history[1]), phase=phase)


def session_id(random: int) -> int:
    """A session id with the mark that peers require, from any random 32-bit number."""
    return random & ~0xFF | SESSION_MARK


def pins_for(hashes: list[int]) -> tuple[str, ...]:
    """Pins that cover these hashes and fit into the tag. With many hashes, they cover further keys."""
    digits = PIN_DIGITS_MAX
    while len(pins := {f"{value:016x}"[:digits] for value in hashes}) * (digits + 1) > PINS_BYTES_MAX:
        digits -= 1
    return tuple(sorted(pins))


def range_of_pin(pin: str) -> tuple[int, int]:
    return int(pin.ljust(16, "0"), 16), int(pin.ljust(16, "f"), 16)


def has_room_for_pins(tags: Mapping[str, str]) -> bool:
    """False if the agent would refuse the instance with PINS_TAG beside the program's own tags."""
    sizes = [len((key + value).encode()) for key, value in tags.items() if key != PINS_TAG]
    return len(sizes) < INSTANCE_TAGS_MAX and sum(sizes) + PINS_TAG_BYTES_MAX <= INSTANCE_TAG_BYTES_MAX


def sequence_in(token: int, fingerprint: int) -> int | None:
    """The sequence number in a token, or None if the token is that of another replica set."""
    if not isinstance(token, int) or not 0 <= token < 2**32:
        return None
    sequence = (token ^ fingerprint) * SPREAD_INVERSE % 2**32
    return sequence if sequence < SEQUENCE_COUNT else None


class Verdict(enum.IntEnum):
    APPLY = 0  # Call end_write() afterwards.
    WAIT = 1  # The replica is still applying an earlier write.
    OVERTAKEN = 2  # The replica has accepted a later write.


@dataclasses.dataclass
class LatestWrite:
    at: float = 0
    sequence: int = 0
    fingerprint: int = 0
    open_count: int = 0


class WriteOrder:
    """Orders the writes that an owner sends to the replicas of a key.

    A token is the replica-set fingerprint and a sequence number.
    """

    def __init__(self) -> None:
        self._sent: dict[int, LatestWrite] = {}
        self._accepted: dict[int, LatestWrite] = {}
        self._next_sweep = 0.0

    def next_token(self, now: float, key_hash: int, fingerprint: int) -> int:
        """On the owner. Never 0."""
        self._forget_old_writes(now)
        latest = self._sent.setdefault(key_hash, LatestWrite())
        if latest.at <= now + SEQUENCE_BURST_S:
            latest.at = max(latest.at, now) + SEQUENCE_INTERVAL_S
            latest.sequence = (latest.sequence + 1) % SEQUENCE_COUNT
        while not (latest.sequence and (token := fingerprint ^ latest.sequence * SPREAD % 2**32)):
            latest.sequence = (latest.sequence + 1) % SEQUENCE_COUNT
        return token

    def begin_write(self, now: float, key_hash: int, fingerprint: int, token: int) -> Verdict:
        """On a replica."""
        self._forget_old_writes(now)
        latest = self._accepted.setdefault(key_hash, LatestWrite())
        if sequence := sequence_in(token, fingerprint):
            is_comparable = latest.fingerprint == fingerprint and now < latest.at + WRITE_MEMORY_S
            if is_comparable and (sequence - latest.sequence) % SEQUENCE_COUNT >= SEQUENCE_COUNT // 2:  # RFC 1982
                return Verdict.OVERTAKEN
            if latest.open_count and sequence != latest.sequence:
                return Verdict.WAIT
            latest.at, latest.sequence, latest.fingerprint = now, sequence, fingerprint
        latest.open_count += 1
        return Verdict.APPLY

    def end_write(self, key_hash: int) -> None:
        self._accepted[key_hash].open_count -= 1

    def _forget_old_writes(self, now: float) -> None:
        """The owner forgets last: it begins again at 1, which a replica that remembers would refuse."""
        if now >= self._next_sweep:
            self._next_sweep = now + WRITE_MEMORY_S
            self._sent = {key: one for key, one in self._sent.items() if now <= one.at + 2 * WRITE_MEMORY_S}
            self._accepted = {
                key: one for key, one in self._accepted.items() if one.open_count or now <= one.at + WRITE_MEMORY_S
            }
