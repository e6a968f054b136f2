"""Cluster.shard() in Python, with threads and with asyncio, beside real agents. tests/sharding/net/shard_test.cpp has
the same in C++.

shard_test.py MEMBERD [TEST]...
"""

import asyncio
import concurrent.futures
import contextlib
import os
import re
import signal
import sqlite3
import threading
import time
import unittest
import unittest.mock

from tests.support import SOURCES
from tests.support.safety import expect_safe
from tests.support.shards import AGENTS, KEYS, ROOT, Case, fail, memberd, say, setUpModule, until  # noqa: F401


class WriteThrough(Case):
    def test_only_an_acknowledged_hold_changes_a_value(self):
        rooms = self.shard()
        with rooms.hold("a") as room:
            room.value.append("one")
        self.assertEqual(self.db.lines("a"), ["one"])

        room.value.append("after the block")
        rooms.read("a").append("to a copy")
        with self.assertRaises(ZeroDivisionError), rooms.hold("a") as room:
            room.value.append("half")
            room.value.append(1 / 0)
        with self.assertRaisesRegex(memberd.Error, "copy"), rooms.hold("a") as room:
            room.value.append(threading.Lock())
        with self.assertRaisesRegex(memberd.Error, "already"), rooms.hold("a") as room:
            room.value.append("outer")
            rooms.read("a")
        self.assertEqual((rooms.read("a"), rooms.stats()["loads"], self.db.saves["a"]), (["one"], 1, 1))

        with rooms.hold("a") as room:
            say(rooms, "b", "inner")
            room.value = []
        self.assertEqual((self.db.lines("a"), self.db.lines("b")), ([], ["inner"]))

    def test_a_hold_inside_a_hold_of_another_key_is_no_transaction(self):
        rooms = self.shard()
        with self.assertRaises(OSError), rooms.hold("outer") as room:
            room.value.append("one")
            say(rooms, "inner", "one")
            fail()
        self.assertEqual((rooms.read("outer"), self.db.lines("inner")), ([], ["one"]))

    def test_holds_that_nest_in_opposite_order_wait_until_one_gets_elsewhere(self):
        def nest(outer, inner, wait):
            with rooms.hold(outer) as first:
                first.value.append(f"{outer} first")
                both_hold.wait(60)
                with rooms.hold(inner, wait=wait) as second:
                    second.value.append(f"{outer} first")

        rooms, both_hold = self.shard(), threading.Barrier(2)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            patient, began_at = threads.submit(nest, "a", "b", 60), time.monotonic()
            self.assertRaises(memberd.Elsewhere, nest, "b", "a", 0.3)
            self.assertGreaterEqual(time.monotonic() - began_at, 0.3)
            patient.result()
        self.assertEqual((self.db.lines("a"), self.db.lines("b")), (["a first"],) * 2)

    def test_after_a_failed_save_the_database_decides(self):
        rooms = self.shard()
        say(rooms, "a", "one")
        self.db.before = fail
        self.assertRaises(OSError, say, rooms, "a", "refused")
        self.assertEqual(rooms.read("a"), ["one"])

        self.db.mend()
        self.db.after = fail
        self.assertRaises(OSError, say, rooms, "a", "in doubt")
        self.db.mend()
        say(rooms, "a", "two")
        self.assertEqual(self.db.lines("a"), ["one", "in doubt", "two"])

        self.db.rows["a"] = ("of another owner",), 7
        with self.assertRaises(memberd.Elsewhere) as raised:
            say(rooms, "a", "stale")
        self.assertIsNone(raised.exception.owner)
        say(rooms, "a", "again")
        self.assertEqual(self.db.lines("a"), ["of another owner", "again"])

    def test_a_save_that_its_driver_has_repeated_is_acknowledged(self):
        rooms = self.shard(save=self.db.save_twice)
        say(rooms, "a", "one")
        say(rooms, "a", "two")
        self.assertEqual(self.db.lines("a"), ["one", "two"])

    def test_a_load_that_fails_or_hangs_concerns_only_its_request(self):
        has_begun, may_end, load = threading.Event(), threading.Event(), unittest.mock.Mock()
        rooms = self.shard(load=lambda key: load() if key == "a" else self.db.load(key))
        load.side_effect = OSError(), ["no", "version"], (["one"], 1)
        self.assertRaises(OSError, rooms.read, "a")
        self.assertRaisesRegex(memberd.Error, "row version", rooms.read, "a")

        load.side_effect = lambda: has_begun.set() or may_end.wait(60) and (["one"], 1)
        slow = threading.Thread(target=rooms.read, args=["a"])
        slow.start()
        has_begun.wait(60)
        say(rooms, "b", "meanwhile")
        self.assertRaises(memberd.Elsewhere, rooms.read, "a", wait=0.05)
        may_end.set()
        self.assertEqual((rooms.read("a", max_age=60), load.call_count), (["one"], 3))
        slow.join()

    def test_memory_is_bounded_also_for_keys_without_a_row(self):
        rooms, threads = self.shard(max_entries=3, idle=1), threading.active_count()
        for key in KEYS:
            rooms.read(key)
        self.assertLessEqual(len(rooms._entries._all), 3)
        self.assertLessEqual(threading.active_count(), threads + 5)
        with rooms.hold("held") as room:
            rooms.read("other")
            until(lambda: list(rooms._entries._all) == ["held"])
            room.value.append("one")
        self.assertEqual(self.db.lines("held"), ["one"])

        self.db.rows["held"] = ("of another owner",), 7
        until(lambda: rooms.read("held") == ["of another owner"])  # Reading doesn't keep a stale entry alive.

    def test_no_stale_value_is_served_after_the_ring_has_changed(self):
        ash, elm = self.pair()
        moving, staying = (next(key for key in KEYS if ash.owner(key) == one) for one in (ash, elm))
        say(ash, moving, "one")
        self.assertEqual(elm.read(staying), [])
        with self.assertRaises(memberd.Elsewhere) as raised:
            elm.read(moving)
        self.assertEqual(raised.exception.owner, ash)

        self.db.rows[staying] = ("from the other side of a partition",), 7
        ash.set_weight(0)
        until(lambda: elm.has(moving))
        say(elm, moving, "two")
        ash.set_weight(1)
        until(lambda: ash.has(moving) and elm.owner(moving) == ash)
        self.assertEqual((ash.read(moving), elm.read(staying)), (["one", "two"], self.db.lines(staying)))

    def test_bad_arguments_are_refused(self):
        async def save(key, value, old, new):
            pass

        for options in [
            {"save": lambda key, value: None},
            {"save": save},
            {"load": None},
            {"idle": -1},
            {"max_entries": 0},
            {"save_after": "soon"},
        ]:
            self.assertRaises(memberd.Error, self.shard, **options)
        rooms = self.shard(save=lambda *_: unittest.mock.MagicMock(spec=asyncio.Future))
        self.assertRaisesRegex(memberd.Error, "awaited", say, rooms, "a", "one")
        self.assertRaisesRegex(memberd.Error, "str", rooms.read, 7)

    def test_a_second_worker_on_the_port_is_refused(self):
        first = self.shard(port=7000, listens="127.0.0.1:7000")
        with (
            unittest.mock.patch("memberd.keep.keeping.PORT_OVERLAP_S", 0.2),
            self.assertRaisesRegex(memberd.Error, "one worker on each port"),
        ):
            self.shard(port=7000, listens="127.0.0.1:7000")
        until(lambda: self.cluster.service(self.service).instances() == [first])

    def test_a_new_worker_waits_for_the_handoff_of_the_old_one_on_its_port(self):
        old = self.shard(port=7000, listens="127.0.0.1:7000", limit=60)
        held = old._keeping.hold("a").__enter__()
        threading.Thread(target=old.stop).start()
        until(lambda: not old.owner("a"))
        threading.Timer(3, held.__exit__).start()  # keep() first waits 2 s for an owner.
        with unittest.mock.patch("memberd.keep.keeping.PORT_OVERLAP_S", 0):
            say(self.shard(port=7000, listens="127.0.0.1:7000", limit=60), "a", "one")


class WriteBehind(Case):
    def test_changes_are_saved_when_due(self):
        rooms = self.shard(save_after=0.5, idle=0)
        for number in range(50):
            say(rooms, "a", number)
        with self.assertRaises(ZeroDivisionError), rooms.hold("a") as room:
            room.value.append("half")
            room.value.append(1 / 0)
        until(lambda: self.db.lines("a") == list(range(50)))
        self.assertLess(self.db.saves["a"], 25)

    def test_changes_are_saved_at_a_handoff_also_with_a_hold_open(self):
        ash, elm = self.pair(save_after=1000)
        keys = [key for key in KEYS if ash.owner(key) == ash]
        for key in keys:
            say(ash, key, "one")
        self.assertEqual(self.db.rows, {})
        with ash.hold(keys[0]) as room:
            ash.set_weight(0)
            until(lambda: ash.owner(keys[0]) == elm)
            room.value.append("two")
        ash.stop()
        self.assertEqual([elm.read(key) for key in keys], [["one", "two"]] + [["one"]] * (len(keys) - 1))
        say(elm, keys[0], "three")
        self.cluster.close()
        self.assertEqual(self.db.lines(keys[0]), ["one", "two", "three"])

    def test_a_hold_beyond_the_limit_costs_only_its_own_key(self):
        ash, elm = self.pair(save_after=1000, limit=2)
        slow, other = [key for key in KEYS if ash.owner(key) == ash][:2]
        for key in slow, other:
            say(ash, key, "one")
        with self.assertRaises(memberd.Elsewhere), ash.hold(slow):
            ash.set_weight(0)
            until(lambda: elm.has(slow))
            say(elm, slow, "two")
            self.assertEqual(elm.read(other), ["one"])
            elm.stop()
        self.assertEqual(self.db.lines(slow), ["two"])

    def test_a_save_that_hangs_delays_the_other_entries_and_loses_none(self):
        rooms, gate = self.shard(save_after=0.1), threading.Event()
        self.addCleanup(gate.set)
        self.db.before = gate.wait
        say(rooms, "a", "one")
        until(lambda: self.db.saves["a"])
        say(rooms, "b", "one")
        time.sleep(0.5)
        self.assertEqual((self.db.saves["b"], rooms.problem), (0, ""))
        gate.set()
        until(lambda: self.db.lines("a") == self.db.lines("b") == ["one"])

    def test_a_save_that_hangs_in_a_handoff_also_costs_the_keys_that_stay(self):
        rooms, gate = self.shard(save_after=1000, limit=1), threading.Event()
        for key in KEYS:
            say(rooms, key, "lost")
        self.db.before, began_at = lambda: gate.wait(120), time.monotonic()
        newcomer = self.shard("elm", weight=0)
        self.addCleanup(gate.set)
        newcomer.set_weight(1)
        until(lambda: all(map(newcomer.has, KEYS)))
        self.assertGreaterEqual(time.monotonic() - began_at, 3)
        self.assertEqual({tuple(newcomer.read(key, wait=60)) for key in KEYS}, {()})

        with self.assertLogs("memberd", "WARNING") as logs:
            gate.set()
            until(
                lambda: all(
                    one.is_settled() and len({one.owner(key) for key in KEYS}) == 2 for one in (rooms, newcomer)
                )
            )
            self.assertEqual({tuple(rooms.read(key, wait=60)) for key in KEYS if rooms.owner(key) == rooms}, {()})
        self.assertIn("lost the unsaved changes", "".join(logs.output))

    def test_while_saves_fail_nothing_is_lost_and_holds_fail_too(self):
        rooms = self.shard(save_after=0.1)
        for key, hook in ("a", "before"), ("b", "after"):  # With "after", the write has reached the database.
            with self.assertLogs("memberd", "ERROR"):
                setattr(self.db, hook, fail)
                say(rooms, key, "one")
                until(lambda: "the database is down" in rooms.problem)
                self.assertRaises(OSError, say, rooms, key, "refused")
            self.assertEqual(rooms.read(key), ["one"])
            self.db.mend()
            until(lambda: not rooms.problem)
            self.assertEqual((self.db.lines(key), self.db.loads[key]), (["one"], 1))

    def test_saves_that_time_out_in_a_handoff_cost_only_the_leaving_keys(self):
        def time_out():
            time.sleep(0.5)
            fail()

        keys = [f"room-{number}" for number in range(80)]
        rooms = self.shard(save_after=1000, limit=2)
        for key in keys:
            say(rooms, key, "one")
        self.db.before = time_out

        newcomer = self.shard("elm")
        until(rooms.is_settled)
        self.db.mend()

        staying = [key for key in keys if newcomer.owner(key) == rooms]
        self.assertEqual({tuple(rooms.read(key)) for key in staying}, {("one",)})

    def test_keys_whose_saves_fail_dont_delay_the_others_in_a_handoff(self):
        def save(key, *arguments):
            order.append(key)
            if key == "bad" and "good" not in order:
                raise SystemExit  # no Exception, like gevent.Timeout
            self.db.save(key, *arguments)

        self.enterContext(unittest.mock.patch("memberd.shard.entries.RETRY_S", 1000))
        for has_failed_before in True, False:
            order, self.db.rows = [], {}
            rooms = self.shard(save=save, save_after=0.01 if has_failed_before else 1000)
            say(rooms, "bad", "one")
            until(lambda: rooms.problem or not has_failed_before)
            rooms._entries.save_after = 1000
            say(rooms, "good", "one")
            rooms.stop()
            self.assertEqual(order, ["bad", "good", "bad"])

    def test_a_stale_entry_is_dropped_with_a_warning(self):
        rooms = self.shard(save_after=0.1)
        rooms.read("a")
        self.db.rows["a"] = ("of another owner",), 7
        with self.assertLogs("memberd", "WARNING") as logs:
            say(rooms, "a", "lost")
            until(lambda: logs.output)
        self.assertEqual((rooms.read("a"), self.db.lines("a")), (["of another owner"],) * 2)

    def test_beyond_what_memory_or_a_handoff_can_take_holds_write_through(self):
        rooms = self.shard(save_after=1000, max_entries=5)
        for key in KEYS:
            say(rooms, key, "one")
        self.assertEqual((list(self.db.rows), len(rooms._entries._all)), (KEYS[5:], 5))
        rooms.stop()

        rooms, self.db.rows = self.shard(save_after=1000), {}
        for number in range(101):  # No save has been timed yet.
            say(rooms, f"new-{number}", "one")
        self.assertEqual(list(self.db.rows), ["new-100"])

    def test_what_an_absent_instance_has_not_saved_never_overwrites_the_new_owner(self):
        ash, elm = self.pair(save_after=1000)
        key = next(key for key in KEYS if ash.owner(key) == ash)
        say(ash, key, "lost")
        with self.assertLogs("memberd", "WARNING") as logs:
            AGENTS[0].send_signal(signal.SIGSTOP)
            self.addCleanup(AGENTS[0].send_signal, signal.SIGCONT)
            until(lambda: elm.has(key))
            say(elm, key, "one")
            elm._give(unittest.mock.Mock())
            AGENTS[0].send_signal(signal.SIGCONT)
            until(lambda: elm.owner(key) == ash and ash.is_settled() and elm.is_settled())
            for rooms in ash, elm:
                rooms.stop()
        self.assertEqual(self.db.lines(key), ["one"])
        self.assertRegex("".join(logs.output), "lost the unsaved changes")


class Asyncio(Case):
    def run_with_shard(self, function, **options):
        async def main():
            cluster = await memberd.aio.connect(f"{ROOT}/ash")
            self.addCleanup(cluster._cluster.close)
            await function(
                await cluster.shard(self.service, 0, **{"load": self.db.load, "save": self.db.save, **options})
            )

        asyncio.run(main())

    @staticmethod
    async def say(rooms, key, text, inside=None):
        async with rooms.hold(key, wait=60) as room:
            room.value.append(text)
            if inside:
                inside.set()
                await asyncio.sleep(60)

    def test_a_cancelled_task_leaves_no_half_change_and_no_save_is_overtaken(self):
        async def requests(rooms):
            inside = asyncio.Event()
            task = asyncio.create_task(self.say(rooms, "a", "half", inside))
            await inside.wait()
            task.cancel()
            self.assertEqual(await rooms.read("a"), [])

            may_end = threading.Event()
            self.db.before = lambda: may_end.wait(60)  # It would block the loop, if that ran it.
            task = asyncio.create_task(self.say(rooms, "a", "one"))
            while not self.db.saves:
                await asyncio.sleep(0.01)
            task.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await task
            with self.assertRaises(memberd.Elsewhere):
                async with rooms.hold("a", wait=0.05):
                    pass
            may_end.set()
            await asyncio.gather(*(self.say(rooms, "a", number) for number in range(20)))

            async with rooms.hold("a"):
                with self.assertRaisesRegex(memberd.Error, "already"):
                    await rooms.read("a")
            with self.assertRaises(RuntimeError):
                await rooms.read("no row")

        self.run_with_shard(requests, load=lambda key: next(iter([self.db.load(key)] if key == "a" else [])))
        expect_safe(set(range(20)) <= set(self.db.lines("a")), f"each acknowledged change is saved: {self.db.rows}")
        self.assertEqual(self.db.lines("a"), ["one", *range(20)])

    def test_write_behind_saves_when_due_and_at_the_end_of_the_loop(self):
        async def save(key, lines, old, new):
            await asyncio.sleep(0)
            self.db.save(key, lines, old, new)

        async def requests(rooms):
            await self.say(rooms, "a", "one")
            async with asyncio.timeout(60):
                while not self.db.rows:
                    await asyncio.sleep(0.01)
            await self.say(rooms, "a", "two")
            self.assertEqual(self.db.lines("a"), ["one"])

        for function in save, self.db.save:
            self.db.rows = {}
            self.run_with_shard(requests, save=function, save_after=0.3)
            self.assertEqual(self.db.lines("a"), ["one", "two"])

    def test_write_behind_survives_a_driver_that_raises_cancelled_error(self):
        async def save(key, *arguments):
            if key == "bad" and not self.db.rows:
                raise asyncio.CancelledError
            self.db.save(key, *arguments)

        async def requests(rooms):
            await self.say(rooms, "bad", "one")
            await self.say(rooms, "good", "one")
            async with asyncio.timeout(20):
                while save_after < 1 and not self.db.rows:
                    await asyncio.sleep(0.01)

        for save_after in 0.1, 1000:  # when due, and in a handoff
            self.db.rows = {}
            self.run_with_shard(requests, save=save, save_after=save_after)
            self.assertEqual(list(self.db.rows), ["good", "bad"])

    def test_a_save_that_its_driver_has_repeated_is_acknowledged(self):
        self.run_with_shard(lambda rooms: self.say(rooms, "a", "one"), save=self.db.save_twice)
        self.assertEqual(self.db.lines("a"), ["one"])

    def test_options_that_only_keep_has_are_refused(self):
        self.assertRaises(TypeError, self.run_with_shard, lambda rooms: rooms.stop(), copies=2)


class Manual(Case):
    def test_the_examples_run_as_written_and_the_sql_fences_stale_writes(self):
        self.enterContext(contextlib.chdir(ROOT))
        self.enterContext(unittest.mock.patch.dict(os.environ, MEMBERD_RUNTIME_DIR=f"{ROOT}/ash"))
        names = {}
        blocks = re.findall(r"```python\n(.*?)```", (SOURCES / "docs/reference/SHARD.md").read_text(), re.S)
        [example] = [code for code in blocks if "def save" in code]
        for _ in range(2):
            with unittest.mock.patch("builtins.print"):
                exec(example, names)
            names["cluster"].close()
        load, save = names["load"], names["save"]
        self.assertEqual(load("lobby")[0], ["hello", "hello"])

        self.assertEqual(load("new"), ([], 0))
        save("new", ["first owner"], 0, 2**53 - 1)
        self.assertRaises(memberd.Stale, save, "new", ["second owner"], 0, 5)
        save("new", [], 2**53 - 1, 6)
        self.assertRaises(memberd.Stale, save, "new", ["deleted"], 2**53 - 1, 7)
        with contextlib.closing(sqlite3.connect("chat.db")) as db:
            self.assertEqual(db.execute("SELECT lines, version FROM rooms WHERE name = 'new'").fetchall(), [("[]", 6)])


unittest.main()
