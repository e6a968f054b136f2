"""Entry.delete() with PostgreSQL and threads, and with SQLite and asyncio. shard_history_test.py has the other pairs,
with faults. Needs root.

deletion_test.py MEMBERD [TEST]...
"""

import concurrent.futures
import threading
import unittest
import unittest.mock

from tests.sharding.system.alarm_case import OwnTable, WithPostgresThreads, WithSqliteAsyncio, after, wait
from tests.sharding.system.database_case import memberd
from tests.sharding.system.database_test import MANUAL, setUpModule  # noqa: F401
from tests.support.safety import expect_safe

FAR_FUTURE = 2**55


class AnyDatabase(OwnTable):
    def say(self, rooms, key, text):
        self.hold(rooms, key, lambda room: room.value.append(text))

    def delete(self, rooms, key):
        self.hold(rooms, key, memberd.Entry.delete)

    def test_a_deleted_key_has_no_row_and_no_alarm_and_begins_anew(self):
        for options in {}, {"group_commit": False}, {"save_after": 600}, {"on_alarm": None}, {"type": list[str]}:
            with self.subTest(options):
                rooms, key = self.shard(**options), 'a "key" \\'
                self.insert([key], alarm=FAR_FUTURE, value='["old"]')
                self.say(rooms, key, "first")
                for one in key, key, "never used":
                    self.delete(rooms, one)
                    self.assertEqual((self.rows(), self.read(rooms, one)), ({}, []))
                self.say(rooms, key, "again")
                self.stop(rooms)
                self.assertEqual(self.rows(), {key: (["again"], None)})
                self.sql("DELETE FROM memberd_shards")

    def test_a_handler_deletes_its_key_and_its_function_still_has_the_value(self):
        def expire(key, room):
            room.delete()
            return lambda: seen.append((room.value, self.rows()))

        seen, rooms = [], self.shard(on_alarm=expire)
        self.say(rooms, "lobby", "hello")
        self.set(rooms, "lobby", after(0))
        self.assertEqual(wait(lambda: seen, "the key expires"), [(["hello"], {})])

    def test_a_block_that_raises_or_changes_the_key_after_delete_changes_nothing(self):
        rooms = self.shard()
        self.say(rooms, "lobby", "hello")
        self.assertRaises(ZeroDivisionError, self.hold, rooms, "lobby", lambda room: room.delete() or 1 / 0)
        for change in lambda room: room.value.append("late"), lambda room: setattr(room, "alarm", after(9)):
            with self.assertRaisesRegex(memberd.Error, r"changed 'lobby' after delete\(\)"):
                self.hold(rooms, "lobby", lambda room: room.delete() or change(room))
        self.assertEqual(self.rows(), {"lobby": (["hello"], None)})

        self.service += "-own"
        own = self.shard(database=None, default=None, on_alarm=None, load=lambda key: ([], 0), save=lambda *_: None)
        self.assertRaisesRegex(memberd.Error, "needs database", self.delete, own, "lobby")

    def test_a_deletion_is_refused_if_the_row_is_not_what_the_owner_has_seen(self):
        rooms = self.shard()
        self.say(rooms, "changed", "first")
        self.read(rooms, "inserted")
        self.sql("DELETE FROM memberd_shards")
        self.insert(keys := ["changed", "inserted"], alarm="NULL", value='["other"]')
        for key in keys:
            self.assertRaises(memberd.Elsewhere, self.delete, rooms, key)
        expect_safe(set(self.rows()) == set(keys), "an owner deletes no row that it hasn't seen")

    def test_an_owner_that_has_seen_a_row_overwrites_neither_its_deletion_nor_its_successor(self):
        """The deleting shard runs under another name, so that both own all keys, as in a partition."""
        old, old_appends = self.start_released()
        for key in "deleted", "replaced":
            wait(lambda: old_appends(key), "the old instance saves")
        rooms = self.open_beside()
        for key in "deleted", "replaced":
            self.delete(rooms, key)
        self.say(rooms, "replaced", "successor")

        refused = [not old_appends(key) for key in ("deleted", "replaced")]
        expect_safe(self.rows() == {"replaced": (["successor"], None)}, f"the old owner has written: {self.rows()}")
        self.assertEqual((refused, old_appends("deleted")), ([True, True], True))
        self.assertEqual(self.rows()["deleted"], (["old"], None))
        old.stdin.close()
        self.assertEqual(old.wait(), 0)

    def open_beside(self):
        service, table_at = self.service, memberd.database.threaded.table_at
        self.service = f"{service}-{len(self._cleanups)}"
        with unittest.mock.patch("memberd.database.threaded.table_at", lambda url, _, s: table_at(url, service, s)):
            rooms = self.shard()
        self.service = service
        return rooms

    def test_deletions_inserts_and_updates_of_many_keys_at_once_leave_the_right_rows(self):
        # What a key's thread does in turn, and the value that is left. A number appends itself.
        plans = (
            (["delete", 1], [1]),
            ([0, 1, "delete"], None),
            ([0, 1, "delete", 3], [3]),
            ([0, 1, "delete", 3, 4], [3, 4]),
            ([0, 1], [0, 1]),
        )
        keys = {str(number): plans[number % len(plans)] for number in range(64)}

        def work(key):
            for step in keys[key][0]:
                self.delete(rooms, key) if step == "delete" else self.say(rooms, key, step)

        rooms = self.shard()
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            list(pool.map(work, keys))
        self.assertEqual(self.rows(), {key: (left, None) for key, (_, left) in keys.items() if left})


class PostgresThreads(AnyDatabase, WithPostgresThreads, unittest.TestCase):
    def test_without_the_right_to_delete_only_that_hold_fails_and_names_the_grant(self):
        def outcome(number):
            start.wait()
            try:
                return self.say(rooms, "lobby", number) if number % 2 else self.delete(rooms, "lobby")
            except memberd.Error as error:
                return type(error), str(error).rpartition("run: ")[2]

        self.stop(self.shard())
        self.sql(
            f"CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA own{self.number} TO app; "
            "GRANT SELECT, INSERT, UPDATE ON memberd_shards TO app"
        )
        rooms, start = self.shard(database=self.url.replace("postgres@", "app@"), limit=100), threading.Barrier(12)
        grant = "GRANT DELETE ON memberd_shards TO app"
        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            self.assertEqual(list(pool.map(outcome, range(12))), [(memberd.Error, grant), None] * 6)
        self.assertEqual(sorted(self.rows()["lobby"][0]), list(range(1, 12, 2)))

        self.assertIn(grant, MANUAL)
        self.sql(grant)
        self.delete(rooms, "lobby")
        self.assertEqual(self.rows(), {})

        self.sql("REVOKE DELETE ON memberd_shards FROM app")
        for _ in range(2):
            self.assertRaisesRegex(memberd.Error, grant, self.delete, rooms, "lobby")
        self.say(rooms, "lobby", "hello")


class SqliteAsyncio(AnyDatabase, WithSqliteAsyncio, unittest.TestCase):
    pass


if __name__ == "__main__":
    unittest.main()
