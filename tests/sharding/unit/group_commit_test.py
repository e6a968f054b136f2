"""A model checker for group commit: the invariants of memberd/shard/groups.py hold in all orders of events.

So do those of deletion in rows.py, and A4 of alarm_runner.py.

    group_commit_test.py            the quick form, and the mutants
    group_commit_test.py --all      all scenarios

It runs the product's Shard for threads and for asyncio, with its Entries, Held and KeyLocks. Only the database and the
handoff protocol are models. An event is one of these, and after each, all requests run until they wait again:

* a request begins, its block ends, or it is cancelled (with threads: a signal handler raises);
* a save reaches the database, or its answer comes back. It may be refused, fail before or after its commit, or commit
  after it has failed;
* another process writes or deletes the row, as in a partition;
* a handoff begins, or ends. Then the new owner writes the row.

So it doesn't see what happens if a thread is preempted between two waits. Loads take no time, and no wait reaches its
timeout.

A value is the log of the key's changes. A deletion sets the row version to 0, and the model's default() continues the
log, so that the same checks apply before and after it.
"""

import asyncio
import collections
import contextlib
import functools
import inspect
import itertools
import sys
import textwrap
import threading
import types
import unittest
import unittest.mock

import greenlet

import tests.support  # noqa: F401 (it makes memberd importable)

from memberd import Elsewhere, Error, NotSaved, Stale, UnknownOutcome, key_hash
from memberd.keep import gate, key_locks
from memberd.shard import aio, base, entries, rows, threaded

IS_COMPLETE = "--all" in sys.argv and not sys.argv.remove("--all")
KEY = "key"
FAULTS = ("not saved", "no answer", "late commit", "other writer", "cancel", "handoff")
FAULTS_OF_DELETION = (*FAULTS, "other deleter", "no right")
INVARIANT_NAMES = {
    "G1": "acknowledged changes are stored",
    "G2": "refused changes are never stored",
    "G3": "one save in flight per key",
    "G4": "no result depends on an unsaved value",
    "G5": "a handoff waits for every group",
    "G6": "every group ends",
    "D1": "a deletion is never overwritten",
    "D2": "an acknowledged deletion removes the row",
    "A4": "alarm handlers see only committed values",
}


class Violation(Exception):
    pass


class Refusal(Exception):
    """What the block of an application raises."""


class ModelGate(gate.KeyGate):
    """Admits each key until the handoff begins."""

    instance = types.SimpleNamespace(name="ash", has_ended=False)

    def __init__(self):
        self.mutex, self.locks, self.is_leaving = threading.RLock(), key_locks.KeyLocks(), False

    def is_inherited(self):
        return False

    def admit(self, value, token):
        return () if self.is_leaving and value == key_hash(KEY) else ((self.instance.name, 1),)


class Run:
    """One order of events. `choose(count)` picks the next one. A subclass runs the requests."""

    def __init__(self, kinds, faults, choose):
        self.kinds, self.faults, self.choose = kinds, list(faults), choose
        self.row, self.late_write, self.saves_in_flight = ((), int("delete" in kinds)), None, 0
        self.seen_version, self.deletions, self.log_at_deletion = None, set(), []
        self.may_delete = "no right" not in faults
        self.gates = {}  # what waits for an event: its name, and the function that lets it go on
        self.begun, self.cancelled, self.results, self.trace, self.violations = 0, set(), {}, [], []
        self.acknowledged, self.sent, self.has_failed, self.is_handed_off = [], set(), False, False
        self.key_gate, ring = ModelGate(), types.SimpleNamespace(points=lambda: KEY)
        self.entries = entries.Entries("model", None, 1000, 1, 10, group_commit=True)
        self.shard = self.shard_type(
            types.SimpleNamespace(ring=lambda: ring, owner=lambda key: None), self.load, self.save, list, self.entries
        )
        self.shard._keeping = self.shard._core = self.key_gate.instance
        self.shard._gate, self.shard._store = self.key_gate, self

    def expect(self, is_true, text):
        if not is_true:
            name = INVARIANT_NAMES.get(text.partition(":")[0])
            self.violations.append(f"{text} (violates: {name})" if name else text)

    # The database.

    def read_row(self, key, *known):
        if key != KEY:
            return [], 0
        if known:
            return entries.ABSENT if self.row[1] and self.row[1] in known else list(self.row[0]), self.row[1]
        self.seen_version = self.row[1]
        return list(self.row[0]), self.row[1]

    def first_value(self):
        return self.log_at_deletion

    def write_row(self, value, old, new):
        is_current = self.row[1] == old
        if is_current:
            self.expect(not self.is_handed_off, "G5: a save after the handoff")
            self.row = tuple(value), new
            self.deletions.update([] if new else value[-1:])
        return is_current

    def delete_as_another_owner(self):
        self.row, self.has_failed = (self.row[0] + ("deleted",) * bool(self.row[1]), 0), True

    def write_as_another_owner(self):
        self.row = (*self.row[0], "foreign"), -len(self.trace)
        self.has_failed = True

    def steps_of_save(self, key, value, old, new):
        """Yields the gates at which a save waits."""
        if key != KEY:
            return
        self.expect(not self.saves_in_flight, "G3: two saves in flight")
        self.expect(not self.is_handed_off, "G5: a save after the handoff")
        self.expect(old or not self.seen_version, "D1: an owner that has seen a row may insert one")
        value, new = rows.value_in(value), 0 if isinstance(value, rows.Deleted) else new
        self.saves_in_flight += 1
        self.sent.update(value)
        try:
            yield "the save arrives"
            if self.try_fault("not saved") or not (new or self.may_delete):
                raise NotSaved
            if not self.late_write and self.try_fault("late commit"):
                self.late_write = value, old, new
                raise TimeoutError
            is_written = self.write_row(value, old, new)
            yield "the answer arrives"
            if self.try_fault("no answer"):
                raise TimeoutError
            if not is_written:
                raise Stale
            self.seen_version = new
        finally:
            self.saves_in_flight -= 1

    def try_fault(self, fault):
        if fault not in self.faults or not self.choose(2):
            return False
        self.faults.remove(fault)
        self.trace.append(fault)
        self.has_failed = True
        return True

    # The requests.

    def is_stored(self, value):
        return self.row[0][: len(value)] == tuple(value)

    @contextlib.contextmanager
    def judging(self, number):
        """Gives a list, for the value that the request has seen."""
        seen, earlier = [], set(self.acknowledged)
        try:
            yield seen
            result = "ok"
        except (Elsewhere, UnknownOutcome, Refusal, asyncio.CancelledError, KeyboardInterrupt) as error:
            result = type(error).__name__
        except Exception as error:
            is_expected = str(error) == "GRANT" and self.kinds[number] == "delete"
            result = "Refusal" if is_expected else repr(error)
            self.expect(is_expected, f"request {number} has raised {result}")
        self.results[number] = result
        if result in ("ok", "Refusal"):
            self.expect(self.is_stored(seen), f"G4: request {number} has ended on the unsaved value {seen}")
            self.expect(earlier <= set(seen), f"G1: request {number} has missed an acknowledged change")
        if result == "ok" and self.kinds[number] != "read":
            self.expect(self.is_stored([*seen, number]), f"G1: request {number} is acknowledged, but not stored")
            self.acknowledged.append(number)
            is_deleted = self.kinds[number] != "delete" or number in self.deletions
            self.expect(is_deleted, f"D2: the deletion {number} is acknowledged, but the row was only updated")
        self.expect(
            result != "UnknownOutcome" or number in self.sent, f"request {number} was never sent, but isn't told so"
        )
        self.expect(result != "UnknownOutcome" or self.has_failed, f"G6: request {number} has failed without a fault")
        self.expect(
            result != "Elsewhere" or self.has_failed or self.key_gate.is_leaving,
            f"G6: request {number} is refused without a fault",
        )

    @contextlib.contextmanager
    def reading(self, seen):
        """Gives the read's max_age."""
        max_age, row = (None, 1000)[self.choose(2)], self.row[0]
        yield max_age
        self.expect(max_age or tuple(seen[: len(row)]) == row, "a read has returned an overwritten value")

    def change(self, number, entry, seen):
        seen.extend(entry.value)
        entry.value.append(number)

    def end_block(self, number, entry):
        if self.kinds[number] == "delete":
            self.log_at_deletion = list(entry.value)
            entry.delete()
        if self.kinds[number] == "raise":
            raise Refusal

    def begin(self):
        self.begun += 1
        self.start(self.begun - 1)

    def use_fault(self, fault, function, *arguments):
        self.faults.remove(fault)
        function(*arguments)

    def begin_handoff(self):
        self.key_gate.is_leaving = True

    def end_handoff(self):
        self.expect(not self.saves_in_flight, "G5: the handoff doesn't wait for a save")
        self.entries.forget(types.SimpleNamespace(contains=lambda key: key == KEY))
        self.write_as_another_owner()
        self.is_handed_off = True

    def commit_late(self):
        write, self.late_write = self.late_write, None
        # The known limit: a save that has seen no row can insert one after a deletion.
        if write[1] or self.is_stored(write[0][:-1]) and len(self.row[0]) < len(write[0]):
            self.write_row(*write)

    def events(self):
        events = {name: functools.partial(self.open_gate, name) for name in self.gates}
        if self.begun < len(self.kinds):
            events[f"request {self.begun} begins"] = self.begin
        if self.key_gate.is_leaving and not self.is_handed_off and key_hash(KEY) not in self.key_gate.locks.held_keys():
            events["the handoff ends"] = self.end_handoff
        if self.late_write:
            events["the failed save commits"] = self.commit_late
        if events and self.begun:
            for fault, function in (
                ("other writer", self.write_as_another_owner),
                ("other deleter", self.delete_as_another_owner),
                ("handoff", self.begin_handoff),
            ):
                if fault in self.faults:
                    events[fault] = functools.partial(self.use_fault, fault, function)
            for number in range(self.begun):
                if "cancel" in self.faults and number not in self.results:
                    events[f"request {number} is cancelled"] = functools.partial(
                        self.use_fault, "cancel", self.cancel, number
                    )
        return list(events.items())

    def open_gate(self, name):
        self.gates.pop(name)()

    def run(self):
        while not self.violations and (events := self.events()):
            name, event = events[self.choose(len(events))]
            self.trace.append(name)
            event()
            self.settle()
            have_reads_ended = all(
                number in self.results for number in range(self.begun) if self.kinds[number] == "read"
            )
            self.expect(have_reads_ended or self.has_failed, "a read waits, though its value is cached")
        if not self.violations:
            self.judge_end()
        self.abandon()
        if self.violations:
            raise Violation(
                f"{self.violations[0]}. Requests: {self.kinds}. Events: {self.trace}. Results: {self.results}. "
                f"Row: {self.row[0]}"
            )

    def judge_end(self):
        self.expect(len(self.results) == len(self.kinds), "G6: a request waits for ever")
        for number, result in self.results.items():
            count = self.row[0].count(number)
            self.expect(
                result != "ok" or self.kinds[number] == "read" or count == 1,
                f"G1: request {number} is stored {count} times",
            )
            self.expect(
                result not in ("Elsewhere", "Refusal") or count == 0,
                f"G2: request {number} has got {result}, but is stored",
            )
            is_left_queued = number in self.cancelled and not self.has_failed
            self.expect(
                not is_left_queued or count == 1,
                f"G6: request {number} was cancelled after its block, and isn't stored",
            )
        self.expect(not self.key_gate.locks.held_keys() and not self.key_gate.locks._queues, "G6: a key stays held")
        stats = self.entries.stats()
        self.expect(
            stats["unsaved_entries"] == 0 and stats["entries"] == len(self.entries._evictable),
            "an entry can never be evicted",
        )

    def note_cancellation(self, number):
        if f"block {number} ends" in self.trace and self.kinds[number] == "append":
            self.cancelled.add(number)


class AsyncioRun(Run):
    shard_type, loop = aio.Shard, asyncio.new_event_loop()

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.shard._is_async["delete"] = True  # A thread's timing wouldn't be ours.

    async def gate(self, name):
        opened = self.loop.create_future()
        self.gates[name] = lambda: opened.set_result(None)
        try:
            await opened
        finally:
            self.gates.pop(name, None)

    async def require_right_to_delete(self, key):
        raise Error("GRANT")

    async def load(self, key, *known):
        return self.read_row(key, *known)

    async def save(self, key, value, old, new):
        with contextlib.closing(self.steps_of_save(key, value, old, new)) as steps:
            for name in steps:
                await self.gate(name)

    async def request(self, number):
        with self.judging(number) as seen:
            if self.kinds[number] == "read":
                with self.reading(seen) as max_age:
                    return seen.extend(await self.shard.read(KEY, 1000, max_age=max_age))
            async with self.shard.hold(KEY, 1000) as entry:
                self.change(number, entry, seen)
                if self.kinds[number] == "fire":
                    await self.shard._commit_what_block_sees(KEY)
                    self.expect(self.is_stored(seen), "A4: a handler begins on an unsaved value")
                await self.gate(f"block {number} ends")
                if self.kinds[number] == "nest":
                    async with self.shard.hold("inner", 1000):
                        self.expect(self.is_stored(seen), "G4: a nested hold runs on an unsaved value")
                self.end_block(number, entry)

    def start(self, number):
        self.__dict__.setdefault("tasks", []).append(self.loop.create_task(self.request(number)))

    def cancel(self, number):
        self.note_cancellation(number)
        self.tasks[number].cancel()

    def settle(self):
        while self.loop._ready:
            self.loop.stop()
            self.loop.run_forever()

    def abandon(self):
        for task in *self.tasks, *self.shard._tasks:
            task.cancel()
        self.settle()


class ThreadRun(Run):
    """Greenlets stand for the threads, so that the order is ours."""

    shard_type, runnable, scheduler = threaded.Shard, collections.deque(), greenlet.getcurrent()

    class Alarm:
        def __init__(self, timeout):
            self.sleeper, self.has_rung = None, False

        def ring(self):
            self.has_rung = True
            ThreadRun.runnable.extend([self.sleeper] if self.sleeper else [])
            return True

        def sleep(self):
            self.sleeper = greenlet.getcurrent()
            try:
                while not self.has_rung:
                    ThreadRun.scheduler.switch()
            finally:
                self.sleeper = None

    @classmethod
    def start_thread(cls, function, *arguments):
        cls.runnable.append(greenlet.greenlet(functools.partial(function, *arguments), cls.scheduler))
        return cls.runnable[-1]

    def gate(self, name):
        alarm = self.Alarm(None)
        self.gates[name] = alarm.ring
        try:
            alarm.sleep()
        finally:
            self.gates.pop(name, None)

    def require_right_to_delete(self, key):
        raise Error("GRANT")

    def load(self, key, *known):
        return self.read_row(key, *known)

    def save(self, key, value, old, new):
        with contextlib.closing(self.steps_of_save(key, value, old, new)) as steps:
            try:
                for name in steps:
                    self.gate(name)
            except KeyboardInterrupt:  # It has interrupted the driver.
                self.has_failed = True
                raise

    def request(self, number):
        with self.judging(number) as seen:
            if self.kinds[number] == "read":
                with self.reading(seen) as max_age:
                    return seen.extend(self.shard.read(KEY, 1000, max_age=max_age))
            with self.shard.hold(KEY, 1000) as entry:
                self.change(number, entry, seen)
                if self.kinds[number] == "fire":
                    threaded.complete(self.shard._commit_what_block_sees(KEY))
                    self.expect(self.is_stored(seen), "A4: a handler begins on an unsaved value")
                self.gate(f"block {number} ends")
                if self.kinds[number] == "nest":
                    with self.shard.hold("inner", 1000):
                        self.expect(self.is_stored(seen), "G4: a nested hold runs on an unsaved value")
                self.end_block(number, entry)

    def start(self, number):
        self.__dict__.setdefault("threads", []).append(self.start_thread(self.request, number))

    def cancel(self, number):
        self.note_cancellation(number)
        self.threads[number].throw(KeyboardInterrupt)

    def settle(self):
        while self.runnable:
            self.runnable.popleft().switch()

    def abandon(self):
        for thread in self.threads:
            thread.throw()
        self.runnable.clear()


def check_all_orders(run_type, kinds, faults):
    """A depth-first search that repeats each run from its start. Returns the number of orders."""

    def choose(count):
        place = next(places)
        if place == len(path):
            path.append([0, count])
        return path[place][0]

    path = []
    for orders in itertools.count(1):
        places = itertools.count()
        run_type(kinds, faults, choose).run()
        while path and path[-1][0] + 1 == path[-1][1]:
            path.pop()
        if not path:
            return orders
        path[-1][0] += 1


def scenarios():
    """The first request appends, so that the others have an unsaved value to see."""
    appends = ("append",) * 3
    if IS_COMPLETE:
        for others in itertools.product(("append", "raise", "nest", "read", "fire", "delete"), repeat=2):
            faults = FAULTS_OF_DELETION if "delete" in others else FAULTS
            yield from ((("append", *others), (fault,)) for fault in faults)
        for others in itertools.product(("append", "delete", "read"), repeat=2):
            yield from ((("delete", *others), (fault,)) for fault in FAULTS_OF_DELETION)
        yield from ((appends, (fault, "cancel", "handoff")) for fault in ("no answer", "other writer"))
    else:
        for second in "append", "raise", "nest", "read", "fire":  # The small ones first: most mutants fail there.
            yield from ((("append", second), (fault,)) for fault in FAULTS)
        for kinds in ("append", "delete"), ("delete", "append"), ("delete", "delete"):
            yield from ((kinds, (fault,)) for fault in FAULTS_OF_DELETION)
        yield from ((("append", "delete", "append"), faults) for faults in ((), ("no right",)))
        yield from ((appends, (fault,)) for fault in ("no answer", "other writer", "cancel", "handoff"))
        yield ("append", "raise", "read"), ("no answer",)
        yield ("delete", "read", "read"), ()


BOTH = (ThreadRun, AsyncioRun)
# The invariant that must break, the function, and its change.
MUTANTS = [
    ("G1", entries.Entries, "join_group", " and entry.newest.stage == Stage.OPEN", ""),
    ("G1", entries.Entries, "newest", "group.value if group else entry.value", "entry.value"),
    ("G6", entries.Entries, "_unpin", " or entry.newest", ""),
    ("G1", base.ShardBase, "_check_saved", "group.stage != Stage.SAVED", "False"),
    ("G2", base.ShardBase, "_end_group", "if is_refused", "if True"),
    ("never sent", base.ShardBase, "_end_group", "if is_refused", "if False"),
    ("G2", entries.Entries, "try_to_send", "self.has(group.entry)", "True"),
    ("G3", base.ShardBase, "_lead", "if group.previous:", "if False:"),
    ("G4", base.ShardBase, "_end_failed_block", "if use.dependency:", "if False:"),
    ("G4", base.ShardBase, "_end_failed_block", "self._check_seen(use.key, use.dependency.group)", "pass"),
    ("G4", base.ShardBase, "_begin_block", "Dependency.of_outer_blocks()", "()"),
    ("G4", base.ShardBase, "_begin_block", "self._check_seen(use.key, outer)", "pass"),
    ("G4", entries.Entries, "peek", "return entry.value", "return (entry.newest or entry).value"),
    ("read waits", base.ShardBase, "_peek", "self._gate.serves(key_hash(key))", "False"),
    ("overwritten", entries.Entries, "peek", " and entry.confirmed_at > since", ""),
    ("G5", base.ShardBase, "_join_group", "self._gate.pin(own.pin)", "pass"),
    ("G6", base.ShardBase, "_end_group", "self._gate.unpin(group.pin)", "pass"),
    ("G6", base.ShardBase, "_end_group", "group.wake_all()", "pass"),
    ("G6", threaded.Shard, "_try_to_lead_in_background", "if not group.pin:", "if True:"),
    ("A4", base.ShardBase, "_commit_what_block_sees", "if use.dependency:", "if False:"),
    ("D1", entries.Entries, "on_saved", "if isinstance(value, Deleted):", "if True:"),
    ("D2", entries.Entries, "join_group", " and not isinstance(entry.newest.value, Deleted)", ""),
    ("without a fault", entries.Entries, "on_saved", "if isinstance(value, Deleted):", "if False:"),  # D3
    ("without a fault", base.ShardBase, "_deletion_of", "if not self._store.may_delete:", "if False:"),  # D4
]


def mutated(owner, name, old, new):
    source = textwrap.dedent(inspect.getsource(getattr(owner, name)))
    assert source.count(old) == 1, f"{name} no longer has {old!r}"
    names = {}
    exec("from __future__ import annotations\n" + source.replace(old, new), vars(sys.modules[owner.__module__]), names)
    return unittest.mock.patch.object(owner, name, names[name])


class GroupCommit(unittest.TestCase):
    def setUp(self):
        threads = types.SimpleNamespace(current_thread=greenlet.getcurrent)
        self.enterContext(
            unittest.mock.patch.multiple(
                threaded, ThreadAlarm=ThreadRun.Alarm, start_thread=ThreadRun.start_thread, threading=threads
            )
        )
        self.enterContext(unittest.mock.patch.object(base, "check_function", lambda *_: None))  # It is slow.

    def test_the_invariants_hold_in_all_orders(self):
        for run_type in BOTH:
            try:
                print(
                    f"{run_type.__name__}: "
                    f"{sum(check_all_orders(run_type, *scenario) for scenario in scenarios())} orders"
                )
            except Violation as violation:
                self.fail(f"SAFETY VIOLATION: {violation}")

    def test_each_mutant_breaks_its_invariant(self):
        for invariant, owner, *change in MUTANTS:
            with self.subTest(change), mutated(owner, *change):
                with self.assertRaises(Violation) as raised:
                    for scenario in scenarios():
                        check_all_orders(ThreadRun, *scenario)
                self.assertIn(invariant, str(raised.exception))


# Only the quick form runs the mutants. With skipIf, tests/release would report the whole model as skipped.
unittest.main(defaultTest="GroupCommit.test_the_invariants_hold_in_all_orders" if IS_COMPLETE else None)
