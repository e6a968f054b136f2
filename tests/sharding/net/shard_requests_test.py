"""What docs/reference/SHARD.md promises of a shard's errors, reads, callbacks and metrics, beside real agents.

shard_requests_test.py MEMBERD [TEST]...
"""

import asyncio
import collections
import concurrent.futures
import copy
import itertools
import re
import signal
import sys
import threading
import time
import traceback
import unittest
import unittest.mock

import prometheus_client

from tests.support import SOURCES
from tests.support.safety import expect_safe
from tests.support.shards import AGENTS, KEYS, ROOT, Case, fail, memberd, say, setUpModule, until  # noqa: F401

PAGE = (SOURCES / "docs/reference/SHARD.md").read_text()


def raising(error):
    return unittest.mock.Mock(side_effect=error)


class Errors(Case):
    def test_elsewhere_comes_only_from_a_save_that_has_written_nothing(self):
        rooms = self.shard()
        self.db.before = raising(memberd.NotSaved("no connection"))
        self.assertRaisesRegex(memberd.Elsewhere, "no connection", say, rooms, "a", "refused")

        self.db.mend()
        self.db.after = raising(memberd.Elsewhere("of another key"))
        self.assertRaises(memberd.UnknownOutcome, say, rooms, "a", "stored")
        self.assertEqual(rooms.read("a"), ["stored"])

        self.db.mend()
        self.db.rows["a"] = (), 7
        with unittest.mock.patch.object(
            self.db, "loads", unittest.mock.MagicMock(**{"__getitem__.side_effect": memberd.Elsewhere})
        ):
            self.assertRaises(memberd.Elsewhere, say, rooms, "a", "stale, and then the load is refused")
        self.assertRaisesRegex(memberd.Error, "Unicode", rooms.read, "\ud800")

    def test_a_signal_handler_that_raises_anywhere_after_a_save_loses_no_later_change(self):
        def interrupt(frame, event, function):
            """Python runs signal handlers when a function begins, and when one in C has returned, except for `with`."""
            if event == "c_return" and function.__name__ == "__enter__":
                return
            if event in ("call", "c_return") and frame.f_code.co_filename.endswith(
                ("/shard/entries.py", "/shard/base.py", "/shard/threaded.py", "/shard/groups.py")
            ):
                is_saving = any(one.f_code.co_name in ("_write", "_commit") for one, _ in traceback.walk_stack(frame))
                if is_saving and next(points) == point:
                    raise KeyboardInterrupt

        for options in {}, {"group_commit": True}:
            rooms = self.shard(**options)
            for point in itertools.count():
                key, points = f"{options} {point}", itertools.count()
                self.db.after = lambda: sys.setprofile(interrupt)
                try:
                    say(rooms, key, "interrupted")
                    break
                except KeyboardInterrupt:
                    pass
                finally:
                    sys.setprofile(None)
                    self.db.mend()
                say(rooms, key, "acknowledged")
                expect_safe(
                    self.db.lines(key) == rooms.read(key) == ["interrupted", "acknowledged"],
                    f"{key}: {self.db.lines(key)}",
                )
            self.assertGreater(point, 5)
            rooms.stop()

    def test_repeated_failures_are_a_problem_until_a_save_succeeds(self):
        load = unittest.mock.Mock(side_effect=fail)
        rooms = self.shard(load=load)
        for _ in range(5):
            self.assertRaises(OSError, rooms.read, "a")
        load.side_effect, self.db.before = self.db.load, fail
        for _ in range(2):
            self.assertRaises(OSError, say, rooms, "a", "one")
        self.assertEqual(rooms.problem, "")

        load.side_effect = fail
        with self.assertLogs("memberd", "ERROR"):
            self.assertRaises(OSError, say, rooms, "a", "one")
        self.assertIn("the database is down", rooms.problem)
        with unittest.mock.patch("memberd.shard.entries.PROBLEM_S", 0):
            self.assertEqual(rooms.problem, "")

        load.side_effect = self.db.load
        self.db.mend()
        say(rooms, "a", "one")
        self.assertEqual(rooms.problem, "")


class GroupCommit(Case):
    """unit:group-commit-model has all orders of events. These have real threads, and a real handoff."""

    def test_holds_share_a_save_and_its_fate(self):
        def request(key, text):
            try:
                with rooms.hold(key, wait=60) as room:
                    room.value.append(1 / 0 if text == "raises" else text)
                return "ok"
            except Exception as error:
                return type(error).__name__

        def submit(*arguments):
            begun = rooms.stats()["holds"]
            result = threads.submit(request, *arguments)
            until(lambda: rooms.stats()["holds"] > begun)
            return result

        def end_save(error):
            self.assertTrue(may_end.acquire(timeout=60))
            if error:
                raise error

        rooms, threads = self.shard(group_commit=True), self.enterContext(concurrent.futures.ThreadPoolExecutor(5))
        for errors, results, lines, saves in [
            ((None, None), ["ok", "ok", "ok", "ZeroDivisionError"], [1, 2, 3], 2),
            ((memberd.Stale,), ["Elsewhere"] * 4, [], 1),
            ((memberd.NotSaved,), ["Elsewhere"] * 4, [], 1),
            ((OSError,), ["UnknownOutcome"] + ["Elsewhere"] * 3, [], 1),
            ((None, OSError), ["ok", "UnknownOutcome", "UnknownOutcome", "Elsewhere"], [1], 2),
        ]:
            key, may_end, outcomes = str(errors), threading.Semaphore(0), iter(errors)
            self.db.before = lambda: end_save(next(outcomes))
            requests = [submit(key, 1)]
            until(lambda: self.db.saves[key])
            requests += [submit(key, text) for text in (2, 3, "raises")]
            self.assertEqual((rooms.read(key, wait=0), [one for one in requests if one.done()]), ([], []))
            may_end.release(2)
            self.assertEqual(
                ([one.result(60) for one in requests], rooms.read(key), self.db.saves[key]), (results, lines, saves)
            )
        self.assertRaisesRegex(memberd.Error, "save_after", self.shard, group_commit=True, save_after=1)

    def run_with_shards(self, function):
        async def say_in(rooms, key, text):
            async with rooms.hold(key, wait=60) as room:
                room.value.append(text)

        async def main():
            async with memberd.aio.connect(f"{ROOT}/ash") as cluster:
                rooms = await cluster.shard(self.service, 0, self.db.load, self.db.save, group_commit=True, limit=60)
                await rooms._await_key("a", 60)
                await function(rooms, lambda *arguments: asyncio.create_task(say_in(rooms, *arguments)))

        self.may_save = threading.Event()
        self.db.before = lambda: self.may_save.wait(60)
        asyncio.run(main())

    def test_the_holds_of_one_turn_share_a_save_on_an_eager_loop_too(self):
        async def requests(rooms, start):
            self.may_save.set()
            for factory in None, asyncio.eager_task_factory:
                asyncio.get_running_loop().set_task_factory(factory)
                await start(key := str(factory), 0)
                await asyncio.gather(*(start(key, number) for number in range(1, 10)))
                self.assertEqual((self.db.lines(key), self.db.saves[key]), (list(range(10)), 2))

        self.run_with_shards(requests)

    def test_a_nested_hold_in_another_shard_and_task_waits_for_the_outer_value(self):
        async def requests(rooms, start):
            first = start("a", "one")
            await asyncio.to_thread(until, lambda: self.db.saves)
            async with rooms.hold("a"):
                inner = asyncio.create_task(asyncio.to_thread(say, others, "b", "inner"))
                await asyncio.sleep(0.2)
                self.assertEqual(others.stats()["holds"], 0)
                self.may_save.set()
                await inner
            await first

        others = self.enterContext(memberd.connect(f"{ROOT}/elm")).shard("others", 0, self.db.load, self.db.save)
        until(others.is_settled)
        self.run_with_shards(requests)
        self.assertEqual((self.db.lines("a"), self.db.lines("b")), (["one"], ["inner"]))

    def test_a_handoff_waits_for_the_change_of_a_cancelled_request(self):
        async def requests(rooms, start):
            tasks = [start("a", "one")]
            await asyncio.to_thread(until, lambda: self.db.saves)
            tasks.append(start("a", "two"))
            await asyncio.to_thread(until, lambda: rooms.stats()["holds"] == 2)
            for task in tasks:
                task.cancel()
            await rooms.set_weight(0)
            heir.set_weight(1)
            await asyncio.to_thread(until, lambda: heir.owner("a") == heir)
            with self.assertRaises(memberd.Elsewhere):
                await asyncio.to_thread(heir.read, "a", 1)
            self.may_save.set()
            self.assertEqual(await asyncio.to_thread(heir.read, "a", 60), ["one", "two"])

        heir = self.shard("elm", weight=0, limit=60)
        self.run_with_shards(requests)


class Reads(Case):
    def test_the_default_copy_is_that_of_deepcopy(self):
        shared, key = [1], type("Key", (), {})()
        value = {
            "twice": [shared, (shared,), {"in": shared}],
            "other": collections.OrderedDict(a=[{2}]),
            "by object": {key: 1},
            7: None,
        }
        value["cycle"] = value
        for copied in copy.deepcopy(value), self.shard(load=lambda _: (value, 0)).read("a"):
            first, (second,), third = copied["twice"]
            self.assertTrue(
                first == shared
                and first is second is third["in"] is not shared
                and copied["cycle"] is copied is not value
            )
            self.assertTrue(copied["other"] == value["other"] and copied["other"]["a"][0] is not value["other"]["a"][0])
            self.assertEqual(
                (type(copied["other"]), key in copied["by object"], list(copied)),
                (collections.OrderedDict, False, list(value)),
            )

    def test_a_read_waits_for_a_load_but_for_no_hold_and_no_save(self):
        def load(key):
            may_load.wait(60)
            return self.db.load(key)

        def hold():
            with rooms.hold("a") as room:
                room.value.append("one")
                may_end.wait(60)

        may_load, may_end, may_save = (threading.Event() for _ in range(3))
        rooms, self.db.before = self.shard(load=load), lambda: may_save.wait(60)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            holding = threads.submit(hold)
            until(lambda: rooms.stats()["loads"])
            reading = threads.submit(rooms.read, "a", 60)
            self.assertRaises(TimeoutError, reading.result, 0.2)
            may_load.set()
            self.assertEqual((reading.result(30), rooms.read("a", wait=0)), ([], []))
            may_end.set()
            until(lambda: self.db.saves)
            self.assertEqual(rooms.read("a", wait=0), [])
            may_save.set()
            holding.result()
        self.assertEqual((rooms.read("a"), rooms.stats()["loads"]), (["one"], 1))

    def test_a_read_has_what_another_process_has_written_unless_max_age_allows_the_cache(self):
        rooms = self.shard()
        say(rooms, "a", "one")
        self.db.rows["a"] = ("other",), 7
        self.assertEqual((rooms.read("a", max_age=60), self.db.loads["a"]), (["one"], 1))
        time.sleep(0.02)
        self.assertEqual(rooms.read("a", max_age=0.01), ["other"])
        say(rooms, "a", "two")
        self.assertEqual(self.db.lines("a"), ["other", "two"])
        rooms.stop()

        rooms = self.shard(max_age=60)
        rooms.read("a")
        self.db.rows["a"] = ("third",), 8
        self.assertEqual((rooms.read("a"), rooms.read("a", max_age=0)), (["other", "two"], ["third"]))
        self.assertRaisesRegex(memberd.Error, "max_age", rooms.read, "a", max_age=-1)
        self.assertRaisesRegex(memberd.Error, "max_age or save_after", self.shard, max_age=1, save_after=1)

    def test_reads_share_a_query_only_if_it_began_after_them(self):
        def load(key):
            row = self.db.load(key)
            may_answer.wait(60)
            return row

        may_answer = threading.Event()
        may_answer.set()
        rooms = self.shard(load=load)
        say(rooms, "a", "one")
        may_answer.clear()
        with concurrent.futures.ThreadPoolExecutor(11) as threads:
            early = threads.submit(rooms.read, "a", 60)
            until(lambda: self.db.loads["a"] == 2)
            say(rooms, "a", "two")
            self.db.rows["a"] = ("other",), 7
            late = [threads.submit(rooms.read, "a", 60) for _ in range(10)]
            until(lambda: len(rooms._queries["a"]._alarms) == 10)
            self.assertRaisesRegex(memberd.Elsewhere, "earlier read", rooms.read, "a", 0.05)
            may_answer.set()
            self.assertEqual([one.result() for one in (early, *late)], [["one"]] + [["other"]] * 10)

            self.db.loads.clear()
            rooms.read("a")
            may_answer.clear()
            reads = [threads.submit(rooms.read, "a", 60) for _ in range(11)]
            until(lambda: "a" in rooms._queries and len(rooms._queries["a"]._alarms) == 10)
            may_answer.set()
            self.assertEqual([one.result() for one in reads], [["other"]] * 11)
        self.assertLessEqual(self.db.loads["a"], 3)

    def test_with_asyncio_slow_loads_stall_no_other_key(self):
        def load(key):
            if key != "quick":
                may_load.wait(60)
            return self.db.load(key)

        async def main():
            async with memberd.aio.connect(f"{ROOT}/ash") as cluster:
                rooms = await cluster.shard(self.service, 0, load=load, save=self.db.save)
                await rooms._await_key("quick", 60)
                slow = asyncio.gather(*(rooms.read(key) for key in KEYS[:20]))
                await asyncio.sleep(0.1)
                try:
                    self.assertEqual(await asyncio.wait_for(rooms.read("quick"), 20), [])
                finally:
                    may_load.set()
                await slow

        may_load = threading.Event()
        asyncio.run(main())


class Observation(Case):
    def test_the_application_is_told_once_of_each_key_that_leaves(self):
        ash, told = self.shard(), []
        for key in KEYS:
            ash.on_leave(key, fail)
            ash.on_leave(key, told.append)
            ash.on_leave(key, told.append)()
        self.assertEqual(told, [])

        elm = self.shard("elm")
        until(lambda: ash.is_settled() and told)
        moved = [key for key in KEYS if ash.owner(key) == elm]
        self.assertCountEqual(told, moved)
        ash.on_leave(moved[0], told.append)
        self.assertEqual(told.pop(), moved[0])
        self.assertRaises(memberd.Error, ash.on_leave, "a", lambda: None)

        elm.stop()
        ash.stop()
        until(lambda: len(told) >= len(KEYS))
        self.assertCountEqual(told, KEYS)

    def test_the_application_is_told_while_its_agent_is_silent(self):
        rooms, told = self.shard(), []
        rooms.on_leave("a", told.append)
        AGENTS[0].send_signal(signal.SIGSTOP)
        self.addCleanup(AGENTS[0].send_signal, signal.SIGCONT)
        until(lambda: told == ["a"])

    def test_only_the_first_stop_waits_for_a_silent_agent(self):
        rooms = self.shard(limit=1)
        AGENTS[0].send_signal(signal.SIGSTOP)
        self.addCleanup(AGENTS[0].send_signal, signal.SIGCONT)
        rooms.stop()
        began_at = time.monotonic()
        with self.assertNoLogs("memberd"):
            rooms.stop()  # A server stops its shard at SIGTERM, and again at its exit.
        self.assertLess(time.monotonic() - began_at, 4)

    def test_a_request_can_wait_out_a_handoff_without_a_hold(self):
        ash, elm = self.pair(limit=60)
        key = next(key for key in KEYS if ash.owner(key) == ash)
        with ash.hold(key):
            self.assertIsNone(asyncio.run(ash._await_key(key, 0)))
            self.assertEqual(asyncio.run(elm._await_key(key)), ash)

            ash.set_weight(0)
            until(lambda: elm.owner(key) == elm)
            with self.assertRaises(memberd.Elsewhere) as raised:
                asyncio.run(elm._await_key(key, 0.1))
            self.assertIsNone(raised.exception.owner)
        self.assertIsNone(asyncio.run(elm._await_key(key, 60)))
        self.assertEqual(elm.read(key, wait=0), [])

    def test_prometheus_collects_the_counters_as_the_manual_shows(self):
        rooms = self.shard()
        for key in KEYS[:7]:
            say(rooms, key, "one")
        with rooms.hold(KEYS[0]), concurrent.futures.ThreadPoolExecutor() as threads:
            self.assertRaises(
                memberd.Elsewhere, threads.submit(lambda: rooms.hold(KEYS[0], wait=0.1).__enter__()).result
            )
        rooms.read(KEYS[0])
        self.db.rows[KEYS[1]] = (), 7
        self.assertRaises(memberd.Elsewhere, say, rooms, KEYS[1], "stale")
        self.db.before = fail
        self.assertRaises(OSError, say, rooms, KEYS[2], "failed")

        exec(re.search(r"```python\n(import memberd.prometheus.*?)```", PAGE, re.S)[1], {"rooms": rooms})
        page = prometheus_client.generate_latest().decode()
        found = {
            name: float(value)
            for name, value in re.findall(rf'memberd_shard_(\w+){{service="{self.service}"}} (.*)', page)
        }

        self.assertGreater(found.pop("wait_seconds_total"), 0)
        self.assertGreater(found.pop("save_seconds_total"), 0)
        totals = dict(
            holds=10,
            reads=1,
            waits=1,
            refusals=2,
            loads=7,
            confirmations=1,
            load_failures=0,
            saves=10,
            stale_saves=1,
            save_failures=1,
            forwards=0,
            forward_failures=0,
        )
        self.assertEqual(
            found,
            {
                "entries": 5,
                "unsaved_entries": 0,
                "overdue_alarms": 0,
                "fired_alarms_total": 0,
                "failed_alarms_total": 0,
                **{f"{name}_total": count for name, count in totals.items()},
            },
        )
        self.assertEqual([name for name in rooms.stats() if f"`{name}`" not in PAGE], [])
        self.assertRaises(memberd.Error, memberd.prometheus.Collector, rooms, rooms)


unittest.main()
