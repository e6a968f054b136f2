"""shard(on_alarm=..., type=...) with PostgreSQL and threads, and with SQLite and asyncio. shard_history_test.py has the
other pairs. Needs root.

alarms_test.py MEMBERD [TEST]...
"""

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import json
import re
import subprocess
import sys
import threading
import time
import typing
import unittest
import unittest.mock
from datetime import UTC, date, datetime, timedelta, timezone

import pydantic

from tests.sharding.system import database_test
from tests.sharding.system.alarm_case import OwnTable, WithPostgresThreads, WithSqliteAsyncio, after, ring, wait
from tests.sharding.system.database_case import ROOT, memberd
from tests.sharding.system.database_test import MANUAL, setUpModule  # noqa: F401
from tests.support import LIBRARY, SOURCES
from tests.support.page_steps import blocks
from tests.support.safety import expect_safe

RELEASED = SOURCES / "tests/compat/data/released/0.6.0"


@dataclasses.dataclass
class Lot:
    price: int = 0
    bidder: str = ""
    is_sold: bool = False


def recipe(name, **names):
    names.update(memberd=memberd, Lot=Lot, datetime=datetime, timedelta=timedelta, timezone=timezone)
    exec(
        "from __future__ import annotations\n"
        + next(text for text in blocks("ALARMS.md", "python") if f"def {name}(" in text),
        names,
    )
    return names[name]


class AnyDatabase(OwnTable):
    def test_an_alarm_fires_once_and_not_early_unless_it_is_cancelled_or_moved(self):
        seen = {}

        def note(key, room):
            seen[key] = after(0), room.alarm
            ring(key, room)

        def set_twice(key, second):
            self.set(rooms, key, after(1))
            self.hold(rooms, key, lambda room: room.value.append("moved") or setattr(room, "alarm", second))

        def set_and_raise(room):
            room.alarm = after(0)
            raise KeyError

        rooms, later, far = (
            self.shard(on_alarm=note, idle=0),
            after(3),
            after(1000).astimezone(timezone(timedelta(hours=-7))),
        )
        for key, second in ("cancelled", None), ("later", later), ("far", far):
            set_twice(key, second)
        self.assertRaises(KeyError, self.hold, rooms, "raised", set_and_raise)
        self.set(rooms, "past", datetime(1900, 1, 1, tzinfo=UTC))
        self.set(rooms, "sooner", far)
        self.set(rooms, "sooner", after(0.1))
        self.set(rooms, "last", later + timedelta(seconds=0.2))

        self.await_rung("past", "sooner", "last")
        wait(lambda: self.rows()["later"][0][-1] == "rung", "the moved alarm fires")
        since_move = {
            key: value[value.index("moved") + 1 :] for key, (value, _) in self.rows().items() if "moved" in value
        }
        expect_safe(
            since_move == {"cancelled": [], "later": ["rung"], "far": []}, f"only the new time counts: {since_move}"
        )
        expect_safe(seen["later"][0] >= later, "no alarm is early")
        self.assertEqual((seen["later"][1], "raised" in seen), (None, False))
        self.hold(rooms, "far", lambda room: self.assertEqual(room.alarm, far))
        self.assertEqual(self.read(rooms, "last"), ["rung"])
        wait(
            lambda: rooms.stats()["fired_alarms"] == sum(value.count("rung") for value, _ in self.rows().values()),
            "the metric counts them",
        )

    def test_a_handler_may_set_the_next_alarm_also_to_the_same_time(self):
        def repeat(key, room):
            room.value.append(len(room.value))
            room.alarm = [first, after(0.05), None][room.value[-1]]
            return lambda: stored.append(self.rows()["clock"][0])

        stored, first = [], after(0)
        self.set(self.shard(on_alarm=repeat, save_after=600), "clock", first)
        wait(lambda: len(stored) == 3, "it has fired three times")
        self.assertEqual((stored, self.rows()), ([[0], [0, 1], [0, 1, 2]], {"clock": ([0, 1, 2], None)}))

    def test_an_alarm_beyond_the_horizon_is_found_in_the_table_also_with_write_behind(self):
        with (
            unittest.mock.patch.multiple("memberd.shard.alarm_runner", SCAN_EVERY_S=0.1, HORIZON=0),
            unittest.mock.patch("memberd.shard.alarm_schedule.HORIZON", 0),
        ):
            rooms = self.shard(save_after=600)
            self.set(rooms, "lobby", after(0.5))
            self.await_rung("lobby")
            self.sql("UPDATE memberd_shards SET value = '[]', alarm = 1, version = 1")  # behind the cache
            self.await_rung("lobby")

    def test_alarms_follow_their_keys_and_outlast_all_instances(self):
        keys, never = [str(number) for number in range(30)], threading.Event()
        first = self.shard(on_alarm=lambda key, room: 1 / never.is_set())
        for key in keys:
            self.set(first, key, after(0))
        second = self.shard()
        moved = wait(lambda: [key for key in keys if second.owner(key) == second], "keys move")
        self.await_rung(*moved)
        wait(
            lambda: f"for {30 - len(moved)} of its keys" in first.problem,
            "the problem is only that of the keys that stay",
        )
        self.stop(first)
        self.await_rung(*keys)
        self.stop(second)

        self.insert(["overdue"], 1)
        self.shard()
        self.await_rung("overdue")

    def test_an_alarm_fires_when_its_key_returns_from_a_handoff_that_never_ended(self):
        rooms, other, keys = self.shard(limit=100), self.shard(limit=100), [str(number) for number in range(40)]
        other._core.set_weight(0)
        wait(lambda: rooms.is_settled() and all(map(rooms._core.has, keys)), "one instance has all keys")
        with other._gate.mutex:  # It takes no step of the handoff.
            other._core.set_weight(1)
            leaving = wait(lambda: [key for key in keys if rooms.owner(key) != rooms], "the ring changes")
            time.sleep(1)
            self.insert(leaving, 1)
            other._core.set_weight(0)
            wait(lambda: all(rooms.owner(key) == rooms for key in keys), "the ring is as before")
        self.await_rung(*leaving)

    def test_a_failing_handler_is_visible_and_repeated_with_a_backoff_and_delays_no_other_key(self):
        times = []

        def fail(key, room):
            ring(key, room)
            if key == "bad":
                times.append(time.monotonic())
                raise memberd.Elsewhere("of another key")

        rooms = self.shard(on_alarm=fail)
        with self.assertLogs("memberd", "ERROR") as logs:
            self.set(rooms, "bad", after(-5))
            wait(lambda: rooms.problem, "the handler has failed")
            while len(times) < 4:
                self.hold(rooms, "bad", lambda room: None)  # A request doesn't end the backoff.
                time.sleep(0.05)
        self.set(rooms, "good", after(0))
        self.await_rung("good")

        self.assertGreater(times[3] - times[2], 0.99)
        self.assertRegex(logs.output[0], "(?s)alarm of 'bad'.*Traceback.*of another key")
        self.assertRegex(rooms.problem, "failing alarms.*'bad'.*of another key")
        self.assertEqual(
            (rooms.stats()["failed_alarms"] >= 3, rooms.stats()["overdue_alarms"], self.rows()["bad"][0]), (True, 1, [])
        )
        self.set(rooms, "bad", None)
        wait(lambda: not (rooms.problem or rooms.stats()["overdue_alarms"]), "the problem ends")

    def test_requests_that_queue_before_a_due_alarm_send_no_further_workers_after_it(self):
        def fail(key, room):
            runs.append(time.monotonic())
            raise OSError

        runs, due, rooms = [], after(-1), self.shard(on_alarm=fail)
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            for _ in range(20):
                pool.submit(self.hold, rooms, "hot", lambda room: time.sleep(0.02) or setattr(room, "alarm", due))
        wait(lambda: len(runs) >= 3, "the handler is repeated")
        self.assertGreater(runs[2] - runs[0], 0.7)

    def test_retries_that_hang_delay_no_other_key_and_become_a_problem(self):
        tried, hanging, release = set(), [], threading.Event()

        def hang_in_retry(key, room):
            if key != "good" and key not in tried:
                tried.add(key)
                raise OSError
            if key == "good" and key not in tried:  # Its save is refused.
                tried.add(key)
                self.sql("UPDATE memberd_shards SET version = 1 WHERE key = 'good'")
            if key != "good":
                hanging.append(key)
                release.wait(100)
            ring(key, room)

        self.stop(self.shard())
        self.insert(keys := [str(number) for number in range(50)], 1)
        rooms = self.shard(on_alarm=hang_in_retry, max_handlers=32)
        self.addCleanup(release.set)
        wait(lambda: len(tried) == 50 and len(hanging) >= 8, "all have failed, and retries hang")
        time.sleep(0.5)
        self.set(rooms, "good", after(0))
        self.await_rung("good")
        release.set()
        self.await_rung(*keys)

        release.clear()
        self.set(rooms, "0", after(0))
        with unittest.mock.patch("memberd.shard.alarm_schedule.STUCK_S", 0.1):
            wait(lambda: "has run on_alarm for '0'" in rooms.problem, "it is a problem")

    def test_a_handler_sees_only_what_is_committed_also_with_write_behind(self):
        def note(key, room):
            seen.append((list(room.value), self.rows()[key][0]))

        def order(room):
            self.sql("UPDATE memberd_shards SET version = 1")  # The save of this hold is refused.
            room.value, room.alarm = ["refused"], after(0)

        seen, rooms = [], self.shard(on_alarm=note)
        for _ in range(10):
            self.change(rooms, "lobby", lambda _: [])
            with contextlib.suppress(memberd.Elsewhere):
                self.hold(rooms, "lobby", order)
        self.stop(rooms)
        expect_safe(not seen, f"no handler runs for an alarm that was never saved: {seen}")

        rooms = self.shard(on_alarm=note, save_after=600)
        self.set(rooms, "lobby", after(1))
        self.change(rooms, "lobby", lambda _: ["deferred"])
        ((value, stored),) = wait(lambda: seen, "the alarm fires")
        expect_safe(value == stored, f"the handler sees {value}, but the row has {stored}")

    def test_keys_that_keep_setting_a_time_in_the_past_take_turns_with_the_others_and_are_logged(self):
        def poll(key, room):
            running.add(key)
            counts.append(len(running))
            time.sleep(0.05)
            running.remove(key)
            if key == "seat":
                ring(key, room)
            else:
                room.alarm = after(-3000)

        running, counts = set(), []
        self.stop(self.shard())
        self.insert(range(12), 1)
        with unittest.mock.patch("memberd.shard.alarm_runner.SCAN_EVERY_S", 0), self.assertLogs("memberd") as logs:
            rooms = self.shard(on_alarm=poll, max_handlers=2)
            wait(lambda: len(counts) > 12, "the keys go round")
            self.set(rooms, "seat", after(0))
            self.await_rung("seat")
        self.stop(rooms)
        self.assertEqual((max(counts), sum("which has passed" in line for line in logs.output)), (2, 1))

    def test_a_refused_save_repeats_the_handler_but_not_what_it_returns(self):
        runs, stored = [], []

        def interfere(key, room):
            runs.append(key)
            if len(runs) == 1:
                self.sql("UPDATE memberd_shards SET version = 2")
            ring(key, room)
            return lambda: stored.append(self.rows()) or 1 / 0

        self.stop(self.shard())
        self.insert(["lobby"], 1)
        with self.assertLogs("memberd", "ERROR") as logs:
            self.shard(on_alarm=interfere)
            wait(lambda: logs.output, "the function has failed")
        self.assertEqual((runs, stored), (["lobby"] * 2, [{"lobby": (["rung"], None)}]))
        self.assertIn("isn't repeated", logs.output[0])

    def test_the_guide_s_second_run_charges_only_after_the_save_until_it_succeeds(self):
        seen = []

        def charge(bidder, price, idempotency_key):
            seen.append(self.rows()[idempotency_key][0]["is_sold"])
            assert len(seen) > 1, "the bank is down"

        self.set(self.shard(type=Lot, default=Lot, on_alarm=recipe("sell_and_charge", charge=charge)), "vase", after(0))
        wait(lambda: self.rows()["vase"][1] is None, "no alarm is left")
        self.assertEqual(seen, [True, True])

    def test_the_guide_s_retries_of_an_effect_delay_no_other_deadline_of_the_key(self):
        def charge(idempotency_key, timeout):
            attempts.append(self.rows()[idempotency_key][0]["is_closed"])
            assert attempts[-1], "the bank is down until the order has closed"

        def place(order):
            order.value.deadlines, order.alarm = {"charge": after(0), "close": after(2)}, after(0)

        attempts = []
        text = next(text for text in blocks("ALARMS.md", "python") if "def on_deadline(" in text)
        names = {"pydantic": pydantic, "Callable": typing.Callable, "charge": charge, **globals()}
        exec(text.replace("seconds=30", "seconds=0.5"), names)
        with memberd.connect(f"{ROOT}/ash") as cluster:
            options = {"type": names["Order"], "default": names["Order"], "on_alarm": names["on_deadline"]}
            names["orders"] = orders = cluster.shard(self.service, 0, database=self.url, **options)
            with orders.hold("tea", wait=60) as order:
                place(order)
            done = {"tea": ({"deadlines": {}, "is_closed": True}, None)}
            wait(lambda: self.rows() == done, lambda: f"it is closed and charged: {self.rows()}")
        self.assertTrue(attempts[-1])

    def test_the_guide_s_sql_lists_the_keys_and_gives_old_rows_an_alarm_that_expires_them(self):
        def run(text):
            is_sqlite = self.url.startswith("sqlite")
            text = text.replace("extract(epoch FROM now())", "unixepoch()") if is_sqlite else text
            return self.sql(text.replace("'sessions'", f"'{self.service}'"))

        listing, arming = blocks("ALARMS.md", "sql")
        self.enterContext(unittest.mock.patch("memberd.shard.alarm_runner.SCAN_EVERY_S", 0.1))
        rooms = self.shard(on_alarm=recipe("expire"))
        for key in "bob", "ann":
            self.change(rooms, key, lambda _: ["cached"])
        self.set(rooms, "in use", after(9000))
        self.assertEqual(run(listing), [("ann",), ("bob",), ("in use",)])

        earliest = after(1799).timestamp()
        run(arming)
        self.assertTrue(earliest < self.rows()["ann"][1] / 1e6 < after(1801).timestamp())
        with unittest.mock.patch("time.time_ns", lambda real=time.time_ns: real() + 1802 * 10**9):
            wait(lambda: run(listing) == [("in use",)], "they expire")

    def test_the_guide_s_recipes_revive_no_expired_session_and_lose_no_deferred_change(self):
        self.stop(self.shard())
        self.insert(["expired"], 1, '["ann"]')
        with memberd.connect(f"{ROOT}/ash") as cluster:  # The handler fails, so the alarm stays due.
            rooms = cluster.shard(self.service, 0, database=self.url, on_alarm=lambda *_: 1 / 0, save_after=600)
            with rooms.hold("old", wait=60) as room:
                room.value = "deferred"
            recipe("give_alarms")(rooms, ["old", "expired"])
            recipe("touch")(rooms, "expired")
            self.assertEqual([(value, bool(alarm)) for value, alarm in self.rows().values()], [("deferred", True)])

    def test_a_backlog_passes_through_bounded_memory(self):
        self.stop(self.shard())
        self.insert(keys := [str(number) for number in range(300)], 1)
        self.insert([f"far-{key}" for key in keys], 2**55)
        release = threading.Event()
        self.addCleanup(release.set)
        with (
            unittest.mock.patch("memberd.shard.alarm_runner.PAGE_ROWS", 20),
            unittest.mock.patch("memberd.shard.alarm_schedule.HINTS_MAX", 40),
        ):
            rooms = self.shard(on_alarm=lambda key, room: release.wait(100) and ring(key, room))
            wait(lambda: rooms.stats()["overdue_alarms"] >= 16 + 40, "the scan fills the schedule")
            time.sleep(0.5)
            self.assertLess(rooms.stats()["overdue_alarms"], 150)
            release.set()
            self.await_rung(*keys)
        self.assertEqual(rooms.stats()["entries"], 300)

    def test_a_row_that_does_not_validate_fails_only_its_own_key_and_is_kept(self):
        self.stop(self.shard())
        self.insert(["bad"], 1, '{"7": "no date"}')
        rooms = self.shard(type=dict[int, date], default=dict)
        for call in self.read, lambda rooms, key: self.change(rooms, key, lambda _: {}):
            self.assertRaisesRegex(memberd.Error, "row of 'bad'", call, rooms, "bad")
        self.change(rooms, "good", lambda days: {**days, 7: date(2030, 1, 2)})
        self.assertRaisesRegex(memberd.Error, "can't be stored", self.change, rooms, "good", lambda _: {7: "never"})

        wait(lambda: "row of 'bad'" in rooms.problem, "the alarm is a problem")
        self.assertEqual(self.read(rooms, "good"), {7: date(2030, 1, 2)})
        self.assertEqual(self.rows(), {"bad": ({"7": "no date"}, 1), "good": ({"7": "2030-01-02"}, None)})

    def test_a_wrong_alarm_or_argument_gets_a_clear_error(self):
        rooms, own = (
            self.shard(),
            {"database": None, "default": None, "load": lambda key: ([], 0), "save": lambda *_: None},
        )
        for alarm in datetime(2030, 1, 2), date(2030, 1, 2), timedelta(seconds=30), time.time(), False:
            self.assertRaisesRegex(memberd.Error, "with a time zone", self.set, rooms, "lobby", alarm)
        self.assertRaises(
            OverflowError, self.set, rooms, "lobby", datetime.max.replace(tzinfo=timezone(timedelta(hours=-1)))
        )
        self.assertEqual(self.rows(), {})
        self.insert(["nanoseconds"], time.time_ns())
        self.assertRaisesRegex(memberd.Error, "'nanoseconds' has the alarm", self.read, rooms, "nanoseconds")
        for text, options in (
            ("need database", own),
            ("need database", {**own, "on_alarm": None, "type": int}),
            ("replaces copy", {"type": int, "copy": int}),
            (r"on_alarm\(key, entry\)", {"on_alarm": lambda room: None}),
            ("on_alarm must be a function", {"on_alarm": 7}),
            *(("max_handlers must be a whole number", {"max_handlers": wrong}) for wrong in (0, 1.5, "8", None)),
        ):
            self.assertRaisesRegex(memberd.Error, text, self.shard, **options)

    def test_a_shard_without_a_handler_neither_migrates_nor_scans_nor_takes_an_alarm(self):
        with unittest.mock.patch("memberd.database.threaded.Database.read_alarms") as scan:
            rooms = self.shard(on_alarm=None)
            self.assertRaisesRegex(memberd.Error, "would never fire", self.set, rooms, "lobby", after(0))
            self.set(rooms, "lobby", None)
        self.assertEqual((scan.call_count, len(self.sql("SELECT * FROM memberd_shards")[0])), (0, 4))

    def test_processes_that_start_at_once_migrate_the_table_of_0_6_0_and_keep_its_rows(self):
        self.restore_released_table()
        before = self.sql("SELECT service, key, CAST(value AS text), version FROM memberd_shards ORDER BY 1, 2")
        program = (
            "import sys, memberd.database.threaded as m; db = m.Database(sys.argv[1], 's', None, 60); "
            "print(flush=True); input(); db.add_alarms()"
        )
        starters = [
            self.enterContext(
                subprocess.Popen(
                    [sys.executable, "-c", program, self.url],
                    cwd=LIBRARY,
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    bufsize=0,
                )
            )
            for _ in range(3)
        ]
        for step in lambda one: one.stdout.readline(), lambda one: one.stdin.write(b"\n"):
            list(map(step, starters))
        self.assertEqual([one.wait() for one in starters], [0] * 3)

        self.assertEqual(
            self.sql(
                "SELECT service, key, CAST(value AS text), version FROM memberd_shards "
                "WHERE alarm IS NULL ORDER BY 1, 2"
            ),
            before,
        )
        self.service, key, text, _ = before[0]
        self.assertEqual(self.read(self.shard(), key), json.loads(text))

    def test_alarms_outlast_an_owner_without_a_handler(self):
        old, old_appends = self.start_released()
        wait(lambda: old_appends("before"), "the old instance saves")
        is_deployed = threading.Event()  # Until then, the handler fails, so the alarms stay due.
        rooms = self.shard(on_alarm=lambda key, room: 1 / is_deployed.is_set() and ring(key, room))
        keys = wait(lambda: [key for key in map(str, range(20)) if rooms.owner(key) == rooms], "keys move")
        for key in keys:
            self.set(rooms, key, after(0))
        alarms = {key: alarm for key, (_, alarm) in self.rows().items()}
        rooms._core.set_weight(0)
        for key in *keys, "before", "after":
            wait(lambda: old_appends(key), "the old instance saves")
        is_deployed.set()
        expect_safe(
            {key: alarm for key, (_, alarm) in self.rows().items()} == {**alarms, "after": None},
            "the old instance keeps each alarm",
        )

        rooms._core.set_weight(1)
        old.stdin.close()
        self.assertEqual(old.wait(), 0)
        wait(lambda: all(self.rows()[key] == (["old", "rung"], None) for key in keys), "the alarms fire")


class PostgresThreads(AnyDatabase, WithPostgresThreads, unittest.TestCase):
    def restore_released_table(self):
        self.sql((RELEASED / "shards.sql").read_text().replace("public.", f"own{self.number}."))

    def test_a_user_that_may_not_alter_the_table_gets_the_sql(self):
        self.stop(self.shard(on_alarm=None))
        self.sql(
            f"CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA own{self.number} TO app; "
            "GRANT SELECT, INSERT, UPDATE ON memberd_shards TO app"
        )
        self.url = self.url.replace("postgres@", "app@")
        with self.assertRaisesRegex(memberd.Error, "must be owner") as caught:
            self.shard()
        statements = str(caught.exception).splitlines()[1:]
        self.assertIn("\n".join(statements), MANUAL)
        self.sql(statements[0])
        self.sql(statements[1].replace("INDEX", "INDEX CONCURRENTLY"))
        self.set(self.shard(), "lobby", after(0))
        self.await_rung("lobby")

    def test_a_migration_that_waits_for_a_long_transaction_lets_other_instances_save(self):
        running = self.shard(on_alarm=None, limit=30)
        with (
            concurrent.futures.ThreadPoolExecutor() as pool,
            database_test.SERVER.connect() as dump,
            dump.transaction(),
        ):
            dump.execute(f"SELECT FROM own{self.number}.memberd_shards")
            starting = pool.submit(self.open, database=self.url, on_alarm=ring, limit=200)
            wait(lambda: database_test.SERVER.sessions("query LIKE 'ALTER%%'"), "the migration waits")
            for number in range(5):
                self.change(running, "lobby", lambda _: number)
            self.assertFalse(starting.done())
        starting.result()

    def test_alarms_fire_after_an_outage_of_the_database_which_is_a_problem(self):
        with unittest.mock.patch("memberd.shard.alarm_runner.SCAN_EVERY_S", 0.1):
            rooms = self.shard()
            self.set(rooms, "lobby", after(1))
            database_test.SERVER.stop()
            try:
                wait(lambda: re.search("can't (read its alarms|save|load)", rooms.problem), "it is a problem")
                time.sleep(1.5)
            finally:
                database_test.SERVER.start()
            self.await_rung("lobby")
            wait(lambda: self.set(rooms, "other", None) or not rooms.problem, "the problem ends")

    def test_a_coroutine_function_is_refused(self):
        self.assertRaisesRegex(memberd.Error, "memberd.aio", self.shard, on_alarm=recipe("sell_async"))


class SqliteAsyncio(AnyDatabase, WithSqliteAsyncio, unittest.TestCase):
    def restore_released_table(self):
        with open(self.path, "wb") as file:
            file.write((RELEASED / "shards.sqlite").read_bytes())

    def test_the_event_loop_runs_a_coroutine_function_and_awaits_what_it_returns_after_the_save(self):
        seen = []

        async def publish(name, lot):
            seen.append((asyncio.get_running_loop(), lot, self.rows()[name][0]["is_sold"]))

        self.set(self.shard(type=Lot, default=Lot, on_alarm=recipe("sell_async", publish=publish)), "vase", after(0))
        self.assertEqual(wait(lambda: seen, "it is published"), [(self.loop, Lot(is_sold=True), True)])

    def test_no_handler_begins_after_the_end_of_the_event_loop_has_cancelled_the_others(self):
        begun = []

        async def hang(key, room):
            begun.append(key)
            try:
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(0.5 if key == begun[0] else 0)  # The loop still runs.

        async def main():
            cluster = await memberd.aio.connect(f"{ROOT}/ash")
            await cluster.shard(self.service, 0, database=self.url, on_alarm=hang)
            while len(begun) < 16:
                await asyncio.sleep(0.02)
            return cluster

        self.stop(self.shard())
        self.insert(range(100), 1)
        self.wait(asyncio.run(main()).close())
        self.assertEqual((len(begun), {alarm for _, alarm in self.rows().values()}), (16, {1}))


if __name__ == "__main__":
    unittest.main()
