"""shard(database=...) with a real PostgreSQL and with SQLite, with threads and with asyncio. Needs root.

database_test.py MEMBERD [TEST]...

database_failover_test.py has the tests with a standby.
"""

import asyncio
import contextlib
import copy
import dataclasses
import json
import os
import re
import shutil
import signal
import socket
import sqlite3
import sys
import tempfile
import time
import traceback
import unittest
import unittest.mock

from tests.sharding.system.database_case import ROOT, Asyncio, Relay, Rooms, Threads, memberd, start_module_agent
from tests.support import LIBRARY, SOURCES
from tests.support.commands import must
from tests.support.machines import until
from tests.support.postgres import Postgres
from tests.support.safety import expect_safe

from memberd.handoff.state import INSTANCE_TAGS_MAX

MANUAL = (SOURCES / "docs/reference/SHARD.md").read_text()
# With gevent, a child inherits threads that are in the middle of a save.
FORKS_WITH_GEVENT = """
from gevent import monkey; monkey.patch_all()
import gevent, os, sys, memberd.database.threaded
database = memberd.database.threaded.Database(sys.argv[1], sys.argv[2], None, limit=100)
database.start(lambda: False)
database.save("key", 1, 0, 1)
for turns in range(1, 13):
    save = gevent.spawn(database.save, "key", turns + 1, turns, turns + 1)
    for _ in range(turns):
        gevent.sleep(0)
    if not (child := os.fork()):
        gevent.sleep(0.1)
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
    save.get()
"""


def setUpModule():
    global SERVER
    start_module_agent()
    SERVER = unittest.enterModuleContext(Postgres(5432))


class AnyDatabase(Rooms):
    def stored(self):
        rows = self.sql(f"SELECT key, CAST(value AS text) FROM memberd_shards WHERE service = '{self.service}'")
        return {key: json.loads(text) for key, text in rows}

    def write_as_another_owner(self, value):
        self.sql(
            f"UPDATE memberd_shards SET value = '{json.dumps(value)}', version = version + 1 "
            f"WHERE service = '{self.service}'"
        )

    def test_a_read_confirms_the_row_version_and_fetches_only_another_value(self):
        rooms = self.shard()
        self.assertEqual([self.read(rooms, "lobby") for _ in range(2)], [[], []])
        self.say(rooms, "lobby", "hello")
        self.sql(f"UPDATE memberd_shards SET value = '[1]' WHERE service = '{self.service}'")
        self.assertEqual(self.read(rooms, "lobby"), ["hello"])
        self.write_as_another_owner(["other"])
        self.assertEqual(list(self.pool.map(lambda _: self.read(rooms, "lobby"), range(20))), [["other"]] * 20)
        self.sql(f"DELETE FROM memberd_shards WHERE service = '{self.service}'")
        self.assertEqual(self.read(rooms, "lobby"), [])

    def test_each_read_returns_a_copy_of_its_own(self):
        for options in {}, {"type": list[list[str]]}:
            self.service += "x"
            rooms = self.shard(**options)
            self.say(rooms, "lobby", ["hello"])
            for _ in range(3):
                self.assertEqual(lines := self.read(rooms, "lobby"), [["hello"]])
                lines[0].clear()

    def test_a_save_keeps_the_fields_of_a_later_release_unless_they_are_dropped(self):
        lot = dataclasses.make_dataclass("Lot", [("price", int, 0)])
        for options, rest in (
            ({}, {"note": "x"}),
            ({"save_after": 60}, {"note": "x"}),
            ({"drop_fields": ["Lot.note"]}, {}),
        ):
            lots = self.shard(type=lot, default=lot, **options)
            self.sql(f"DELETE FROM memberd_shards WHERE service = '{self.service}'")
            self.sql(
                "INSERT INTO memberd_shards (service, key, value, version) "
                f"""VALUES ('{self.service}', 'a', '{{"price": 1, "note": "x"}}', 1)"""
            )
            for _ in range(2):
                self.change(lots, "a", lambda value: lot(value.price + 1))
            self.assertEqual(self.read(lots, "a"), lot(3))
            self.stop(lots)
            self.assertEqual(self.stored(), {"a": {"price": 3, **rest}})

    def test_keys_and_values_stay_data(self):
        keys = [
            "lobby",
            "Lobby",
            "lobby ",
            "",
            "'); DROP TABLE memberd_shards; --",
            "%s $1 ? \\",
            "007",
            "7",
            "é€\n",
            os.urandom(1000).hex(),
            "NULL",
            '","lobby',
            '{a,\\"}',
        ]
        value = {"z": "\0 \ud800 \N{GRINNING FACE} '", "a": [1e100, 2**70, 1.0, None, True], "large": "x" * 300_000}
        rooms = self.shard(default=None, idle=0)
        self.assertIsNone(self.read(rooms, "lobby"))
        for key in keys:
            self.change(rooms, key, lambda _: [key, value if key == "7" else 7])

        self.assertEqual(set(self.stored()), set(keys))
        for key in keys:
            self.assertEqual(repr(self.read(rooms, key)), repr([key, value if key == "7" else 7]))
        self.service += "-other"
        self.assertEqual(self.read(self.shard(), "lobby"), [])

    def test_what_the_table_cannot_store_fails_only_its_own_hold(self):
        rooms = self.shard()
        for key in "a\0b", "x" * 2001, "é" * 1001, "\ud800":
            self.assertIs(self.outcome(rooms, key, "hello"), memberd.Error, ascii(key))
        for value in {1, 2}, b"bytes", float("nan"), [{"votes": {7: 1}}]:
            self.assertIs(self.outcome(rooms, "lobby", value), memberd.Error, value)

        self.say(rooms, "lobby", ("ann", "hello"))
        self.assertEqual(self.read(rooms, "lobby"), [["ann", "hello"]])
        self.assertEqual(self.stored(), {"lobby": [["ann", "hello"]]})

    def test_an_own_copy_lets_no_value_pass_that_json_would_change(self):
        rooms = self.shard(copy=copy.deepcopy)
        for value in {7: 1}, {1, 2}:
            with self.assertRaisesRegex(memberd.Error, "can't be stored.*JSON") as caught:
                self.say(rooms, "lobby", value)
            self.assertNotIn("copy", str(caught.exception))
        self.say(rooms, "lobby", "hello")
        self.assertEqual(self.stored(), {"lobby": ["hello"]})

    def test_an_instance_is_registered_with_the_identity_of_its_table_if_its_tags_leave_room(self):
        def tags_of(**options):
            self.service += "x"
            return set(self.open(database=self.url, **options)._service.instances()[0].tags)

        self.assertLessEqual({"own", "memberd.database"}, tags_of(tags={"own": "1"}))
        self.assertNotIn("memberd.database", tags_of(tags={f"own{n}": "1" for n in range(INSTANCE_TAGS_MAX - 1)}))
        for tags in {"own": 1}, {b"own": b"1"}:
            self.assertRaisesRegex(memberd.Error, "tag", tags_of, tags=tags)

    def test_white_space_around_the_url_means_nothing(self):
        self.say(self.shard(database=f"\ufeff{self.url}\r\n"), "lobby", "hello")
        self.assertEqual(self.stored(), {"lobby": ["hello"]})

    def test_a_row_that_another_program_has_written_fails_only_its_own_key(self):
        rooms, keys = self.shard(), ["changed", "deleted", "inserted", *map(str, range(30))]
        for key in keys:
            self.read(rooms, key) if key == "inserted" else self.say(rooms, key, "first")
        self.sql(
            "UPDATE memberd_shards SET value = '[\"other\"]', version = version + 1 "
            f"WHERE service = '{self.service}' AND key = 'changed'"
        )
        self.sql(f"DELETE FROM memberd_shards WHERE service = '{self.service}' AND key = 'deleted'")
        self.sql(f"INSERT INTO memberd_shards VALUES ('{self.service}', 'inserted', '[\"other\"]', 1)")

        outcomes = list(self.pool.map(lambda key: self.outcome(rooms, key, "second"), keys))
        expect_safe(None not in outcomes[:3], f"a save has overwritten another program's change: {outcomes[:3]}")
        self.assertEqual(outcomes, [memberd.Elsewhere] * 3 + [None] * 30)
        for key in keys[:3]:
            self.say(rooms, key, "again")
        self.assertEqual(
            self.stored(),
            {
                **dict.fromkeys(keys, ["first", "second"]),
                "changed": ["other", "again"],
                "deleted": ["again"],
                "inserted": ["other", "again"],
            },
        )

    def test_a_locked_table_refuses_holds_in_time_and_changes_nothing(self):
        rooms = self.shard(limit=5)
        self.say(rooms, "lobby", "first")
        with self.locked():
            self.assertIs(self.outcome(rooms, "lobby", "refused"), memberd.Elsewhere)
            self.assertIs(self.outcome(rooms, "not loaded", "refused"), memberd.Elsewhere)
        self.say(rooms, "lobby", "second")
        self.assertEqual(self.stored(), {"lobby": ["first", "second"]})

    def test_write_behind_is_saved_at_the_end(self):
        rooms = self.shard(save_after=600)
        self.say(rooms, "lobby", "hello")
        self.assertEqual(self.stored(), {})
        self.stop(rooms)
        self.assertEqual(self.stored(), {"lobby": ["hello"]})


class WithSqlite(AnyDatabase):
    url = f"sqlite:///{ROOT}/chat.db"

    def connect(self):
        return contextlib.closing(sqlite3.connect(f"{ROOT}/chat.db", isolation_level=None))

    def sql(self, statement):
        with self.connect() as db:
            return db.execute(statement).fetchall()

    @contextlib.contextmanager
    def locked(self):
        with self.connect() as db:
            db.execute("BEGIN EXCLUSIVE")
            yield


class WithPostgres(AnyDatabase):
    url = property(lambda _: SERVER.url)

    def sql(self, statement):
        return SERVER.sql(statement)

    @contextlib.contextmanager
    def locked(self, statement="LOCK TABLE memberd_shards"):
        with SERVER.connect() as other, other.transaction():
            other.execute(statement)
            yield
            self.assertEqual(SERVER.sessions("wait_event_type = 'Lock'"), [], "no abandoned statement keeps waiting")

    def say_together(self, rooms, texts):
        """The saves queue up while the table is locked. This mode doesn't conflict with the locks of rows."""
        holds = rooms.stats()["holds"]
        with SERVER.connect() as other, other.transaction():
            other.execute("LOCK TABLE memberd_shards IN SHARE MODE")
            outcomes = [self.pool.submit(self.outcome, rooms, key, text) for key, text in texts.items()]
            until(lambda: rooms.stats()["holds"] == holds + len(texts), "all holds have begun", 30)
            time.sleep(0.2)
        return [one.result() for one in outcomes]

    def test_holds_go_on_after_ended_sessions_and_a_restart(self):
        rooms = self.shard()
        self.say(rooms, "lobby", 1)
        self.assertTrue(SERVER.end_sessions())
        until(lambda: not SERVER.sessions(), "the sessions end", 30)
        self.say(rooms, "lobby", 2)
        SERVER.stop(signal.SIGQUIT)
        outcomes = [self.outcome(rooms, "lobby", "refused") for _ in range(2)]
        SERVER.start()
        self.say(rooms, "lobby", 3)

        self.assertEqual(outcomes, [memberd.Elsewhere] * 2)
        self.assertEqual(self.stored(), {"lobby": [1, 2, 3]})
        self.stop(rooms)
        until(lambda: not SERVER.sessions(), "the shard closes its connections", 30)

    def test_a_database_that_is_down_is_a_problem_until_a_load_succeeds(self):
        rooms = self.shard()
        SERVER.stop()
        try:
            with self.assertLogs("memberd", "ERROR") as logs:
                outcomes = {self.outcome(rooms, str(key), "refused") for key in range(5)}
            problem = rooms.problem
        finally:
            SERVER.start()
        self.assertEqual((outcomes, len(logs.output)), ({memberd.Elsewhere}, 1))
        for text in problem, logs.output[0]:
            self.assertRegex(text, "can't load.*database.*refused")
        self.read(rooms, "lobby")
        self.assertEqual(rooms.problem, "")

    def test_a_save_without_an_answer_has_an_unknown_outcome(self):
        relay = Relay(self, SERVER)
        rooms = self.shard(database=relay.url, limit=5)
        for key, on_answer in ("lost", lambda client: client.shutdown(socket.SHUT_RDWR)), ("silent", lambda _: None):
            self.say(rooms, key, 1)
            relay.on_answer = on_answer
            outcome = self.outcome(rooms, key, 2)
            relay.on_answer = None
            until(lambda: self.stored()[key] == [1, 2], "the save commits", 30)
            expect_safe(outcome is not memberd.Elsewhere, "a hold got Elsewhere, and its change is stored")
            self.assertIs(outcome, memberd.UnknownOutcome)
            self.say(rooms, key, 3)
            self.assertEqual(self.stored()[key], [1, 2, 3])

    def test_a_commit_that_fails_is_not_acknowledged(self):
        rooms = self.shard()
        self.sql(
            "CREATE OR REPLACE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$"
        )
        self.sql(
            "CREATE CONSTRAINT TRIGGER late AFTER INSERT ON memberd_shards INITIALLY DEFERRED FOR EACH ROW EXECUTE "
            "FUNCTION refuse()"
        )
        self.addCleanup(self.sql, "DROP TRIGGER late ON memberd_shards")
        self.assertIs(self.outcome(rooms, "lobby", "hello"), memberd.Elsewhere)
        self.assertEqual(self.stored(), {})

    def test_saves_of_different_keys_share_a_transaction_and_a_locked_row_fails_alone(self):
        rooms, keys = self.shard(limit=20), [f"{number:02}" for number in range(36)]
        for key in keys:
            self.say(rooms, key, 1)
        of_service = f"FROM memberd_shards WHERE service = '{self.service}'"

        self.assertEqual(self.say_together(rooms, dict.fromkeys(keys, 2)), [None] * 36)
        self.assertLess(self.sql(f"SELECT count(DISTINCT xmin::text) {of_service}")[0][0], 10)
        with self.locked(f"SELECT {of_service} AND key < '20' FOR UPDATE"):
            self.assertEqual(self.say_together(rooms, dict.fromkeys(keys, 3)), [memberd.Elsewhere] * 20 + [None] * 16)

    def test_a_value_that_a_constraint_refuses_fails_alone_among_large_saves(self):
        rooms, texts = self.shard(limit=100), {str(number): f'{number}"\\' * 20_000 for number in range(30)}
        self.sql("ALTER TABLE memberd_shards ADD CONSTRAINT polite CHECK (value::text <> '[\"rude\"]')")
        self.addCleanup(self.sql, "ALTER TABLE memberd_shards DROP CONSTRAINT polite")
        outcomes = self.say_together(rooms, {**texts, "bad": "rude"})
        self.assertEqual(outcomes, [None] * 30 + [memberd.Elsewhere])
        self.assertTrue(self.stored() == {key: [text] for key, text in texts.items()})

    def test_a_queue_of_saves_for_a_silent_database_fails_within_twice_the_timeout(self):
        relay, keys = Relay(self, SERVER), [str(number) for number in range(30)]
        rooms = self.shard(database=relay.url, limit=5)
        for key in keys:
            self.say(rooms, key, 1)
        relay.on_answer, began_at = lambda _: None, time.monotonic()
        with unittest.mock.patch("memberd.database.threaded.BATCH_CALLS_MAX", 1):
            outcomes = list(self.pool.map(lambda key: self.outcome(rooms, key, 2), keys))
        self.assertLess(time.monotonic() - began_at, 2 * 2 + 10)  # One timeout after the other would take 30 s.
        self.assertEqual(set(outcomes) - {memberd.UnknownOutcome}, {memberd.Elsewhere})


class SqliteThreads(WithSqlite, Threads, unittest.TestCase):
    def test_wrong_arguments_get_a_clear_error_without_the_password(self):
        def load(key):
            return [], 0

        for text, options in (
            ("needs database=", {}),
            ("needs database=", {"load": load}),
            ("one or the other", {"database": self.url, "load": load}),
            ("default needs database", {"load": load, "save": print, "default": list}),
            ("default must be a function", {"database": self.url, "default": []}),
            ("default must be a function", {"database": self.url, "default": load}),
            ("begins with", {"database": "mysql://ann:secret@127.0.0.1/chat"}),
            ("begins with", {"database": 7}),
            ("name a file", {"database": "sqlite://"}),
            ("name a file", {"database": "sqlite:///:memory:"}),
            ("unable to open", {"database": f"sqlite:///{ROOT}/missing/chat.db"}),
            ("no valid URL", {"database": "postgresql://ann:secret%zz@127.0.0.1/chat"}),
            ("no valid URL", {"database": "postgresql://ann:my@secret@127.0.0.1/chat"}),
            ("no valid URL", {"database": "postgresql://127.0.0.1:secret/x@127.0.0.1/chat"}),
            ("no valid URL", {"database": "postgresql://postgres:my@127.0.0.1/secret@127.0.0.1/chat"}),
            ("refused", {"database": "postgres://ann:secret@127.0.0.1:1/chat"}),
            ("does not exist", {"database": "postgresql+asyncpg://postgres:secret@127.0.0.1/missing"}),
        ):
            with self.assertRaisesRegex(memberd.Error, text) as caught:
                self.open(**options)
            self.assertNotIn("secret", "".join(traceback.format_exception(caught.exception.with_traceback(None))))
        with (
            unittest.mock.patch.dict(sys.modules, psycopg=None),
            self.assertRaisesRegex(memberd.Error, r"memberd\[postgresql\]"),
        ):
            sys.modules.pop("memberd.database.postgres", None)
            self.open(database=SERVER.url)

    def test_the_table_of_the_manual_is_read_and_written(self):
        self.url = f"sqlite:///{ROOT}/released.db"
        with contextlib.closing(sqlite3.connect(f"{ROOT}/released.db", isolation_level=None)) as db:
            db.execute(re.search(r"-- SQLite\n(.*?;)", MANUAL, re.DOTALL)[1])
            db.execute("INSERT INTO memberd_shards VALUES (?, 'lobby', '[ \"é\" ]', 0)", [self.service])
            self.say(self.shard(), "lobby", "hello")
            self.assertEqual(
                db.execute("SELECT value ->> 0, value ->> 1 FROM memberd_shards").fetchall(), [("é", "hello")]
            )

    def test_a_file_that_0_6_0_named_with_a_newline_stays_in_use(self):
        rooms = self.shard(database=f"sqlite:///{ROOT}/odd.db")
        self.say(rooms, "lobby", "hello")
        self.stop(rooms)
        os.rename(f"{ROOT}/odd.db", f"{ROOT}/odd.db\n")
        with self.assertLogs("memberd", "WARNING"):
            self.assertEqual(self.read(self.shard(database=f"sqlite:///{ROOT}/odd.db\n"), "lobby"), ["hello"])

    def test_the_error_names_a_constraint_that_refuses_a_new_row(self):
        with contextlib.closing(sqlite3.connect(f"{ROOT}/strict.db")) as db:
            db.execute(
                "CREATE TABLE memberd_shards (service, key, value CONSTRAINT polite CHECK (value NOT LIKE '%rude%'), "
                "version)"
            )
        with self.assertRaisesRegex(memberd.Elsewhere, "polite"):
            self.say(self.shard(database=f"sqlite:///{ROOT}/strict.db"), "lobby", "rude")

    def test_an_instance_with_another_database_is_refused(self):
        rooms = self.shard()
        os.link(f"{ROOT}/chat.db", f"{ROOT}/same.db")
        self.stop(self.shard(database=f"sqlite:///{ROOT}/same.db"))
        with unittest.mock.patch("memberd.database.identity.REFUSE_AFTER_S", 0.3):
            elsewhere = self.enterContext(tempfile.TemporaryDirectory(dir="/dev/shm"))
            for url in f"sqlite:///{ROOT}/other.db", f"sqlite:///{elsewhere}/chat.db", SERVER.url:
                with self.assertRaisesRegex(memberd.Error, f"{rooms.name} uses another database"):
                    self.open(database=url)
        self.say(rooms, "lobby", "hello")

    def test_of_two_instances_that_start_at_once_with_different_databases_one_is_refused(self):
        starts = [self.pool.submit(self.open, database=f"sqlite:///{ROOT}/{name}.db") for name in ("one", "two")]
        [error] = filter(None, [start.exception(60) for start in starts])
        self.assertIn("uses another database", str(error))

    def test_an_instance_is_refused_although_it_sees_its_own_keys_before_those_of_its_peer(self):
        first = self.open(database=f"sqlite:///{ROOT}/one.db", weight=0)
        self.addCleanup(self.stop, first)
        start = self.pool.submit(self.open, database=f"sqlite:///{ROOT}/two.db")
        until(lambda: first.owner("lobby"), "the second instance has the keys", 30)
        self.assertRaises(TimeoutError, start.result, 0.5)
        first._core.set_weight(1)
        self.assertIn("uses another database", str(start.exception(60)))

    def meet_after_start(self, first_url, second_url, **options):
        """Two shards that have compared nothing at their start, as behind a firewall."""
        with unittest.mock.patch("memberd.database.identity.Comparison._differing", return_value={}):
            return self.shard(database=first_url), self.shard(database=second_url, **options)

    def owners_of(self, rooms):
        return {rooms.owner(str(key)).name for key in range(100)}

    def test_of_two_running_instances_with_different_files_the_later_gives_up_its_keys(self):
        sqlite = f"sqlite:///{ROOT}/one.db"
        for urls in (sqlite, f"sqlite:///{ROOT}/two.db"), (sqlite, SERVER.url), (SERVER.url, sqlite):
            self.service += "x"
            first, second = self.meet_after_start(*urls)
            until(lambda: self.owners_of(first) == self.owners_of(second) == {first.name}, "one has all keys", 30)
            self.assertRegex(second.problem, f"given up its keys.*{first.name} is the oldest instance")
            self.assertIn("its database differs", first._service.ring().instances[second.name].reason)
            for key in range(20):
                self.say(first, str(key), "hello")
            self.stop(first)
            until(lambda: second.is_settled() and not second.problem, "the service has an owner again", 30)
            self.say(second, "lobby", "hello")

    def test_a_rolling_restart_gives_no_keys_to_the_instance_with_the_other_file(self):
        url = f"sqlite:///{ROOT}/one.db"
        first, stray = self.meet_after_start(url, f"sqlite:///{ROOT}/two.db")
        until(lambda: self.owners_of(first) == {first.name}, "one has all keys", 30)
        self.say(first, "lobby", "hello")
        successor = self.open(database=url, default=list)
        until(lambda: successor.name in self.owners_of(stray), "the successor has keys", 30)
        self.stop(first)
        until(lambda: f"{successor.name} is the oldest" in stray.problem, "the successor's file counts", 30)
        self.assertEqual(self.owners_of(stray), {successor.name})
        self.assertEqual(self.read(successor, "lobby"), ["hello"])

    def test_both_keep_their_keys_with_allow_other_database_or_with_two_servers(self):
        SERVER.sql("CREATE SCHEMA promoted")
        for urls, options in (
            ((f"sqlite:///{ROOT}/one.db", f"sqlite:///{ROOT}/two.db"), {"allow_other_database": True}),
            ((SERVER.url, f"{SERVER.url}?options=-csearch_path%3Dpromoted"), {}),
        ):
            self.service += "x"
            first, second = self.meet_after_start(*urls, **options)
            until(lambda: "seem to use different databases" in first.problem, "the first reports it", 30)
            time.sleep(2)
            self.assertEqual(self.owners_of(first), {first.name, second.name})

    def test_a_read_follows_a_file_that_is_restored_from_a_backup(self):
        for mode in "delete", "wal":
            for restore in os.replace, shutil.copyfile:
                self.service += "x"
                path = f"{ROOT}/{self.service}.db"
                with contextlib.closing(sqlite3.connect(path)) as db:
                    db.execute(f"PRAGMA journal_mode = {mode}")
                rooms = self.shard(database=f"sqlite:///{path}")
                self.say(rooms, "lobby", "hello")
                shutil.copyfile(path, f"{path}.backup")
                with contextlib.closing(sqlite3.connect(f"{path}.backup", isolation_level=None)) as db:
                    db.execute("""UPDATE memberd_shards SET value = '["restored"]', version = 1""")
                self.assertEqual(self.read(rooms, "lobby"), ["hello"])
                self.say(rooms, "lobby", "again")  # Now both files have the same change counter.
                self.assertEqual(self.read(rooms, "lobby"), ["hello", "again"])
                time.sleep(0.02)  # The times of files have a coarse clock.
                restore(f"{path}.backup", path)
                self.assertEqual(self.read(rooms, "lobby"), ["restored"], (mode, restore))

    def test_the_connection_of_reads_outlasts_neither_a_fork_nor_the_shard(self):
        def is_open():
            folder = "/proc/self/fd"
            return f"{ROOT}/forked.db" in [os.path.realpath(f"{folder}/{name}") for name in os.listdir(folder)]

        rooms = self.shard(database=f"sqlite:///{ROOT}/forked.db")
        for _ in range(2):
            self.read(rooms, "lobby")
        self.assertTrue(is_open())
        if not (child := os.fork()):
            os._exit(is_open())
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        self.read(rooms, "lobby")
        self.stop(rooms)
        until(lambda: not is_open(), "the file is closed", 30)

    def test_a_file_that_is_replaced_refuses_no_instance(self):
        url = f"sqlite:///{ROOT}/replaced.db"
        first = self.shard(database=url)
        os.rename(f"{ROOT}/replaced.db", f"{ROOT}/replaced.old")
        with unittest.mock.patch("memberd.database.identity.REFUSE_AFTER_S", 60):
            second = self.shard(database=url)
        self.assertEqual((first.problem, second.problem), ("", ""))


class SqliteAsyncio(WithSqlite, Asyncio, unittest.TestCase):
    pass


class PostgresThreads(WithPostgres, Threads, unittest.TestCase):
    def test_the_table_of_the_manual_needs_no_right_to_create_tables(self):
        self.sql(
            "CREATE ROLE app LOGIN; CREATE SCHEMA own; ALTER ROLE app SET search_path = own; "
            "GRANT USAGE ON SCHEMA own TO app"
        )
        url = SERVER.url.replace("postgres@", "app@")
        with self.assertRaisesRegex(memberd.Error, "permission denied"):
            self.open(database=url)
        self.sql("SET search_path = own;" + re.search(r"-- PostgreSQL\n(.*?)\n\n", MANUAL, re.DOTALL)[1])
        self.sql(f"INSERT INTO own.memberd_shards VALUES ('{self.service}', 'lobby', '[ \"é\" ]', 0)")
        self.say(self.shard(database=url), "lobby", "hello")
        self.assertEqual(self.sql("SELECT value FROM own.memberd_shards"), [(["é", "hello"],)])

    def test_an_exception_of_a_signal_handler_ends_a_waiting_read_and_no_other(self):
        def interrupt(*_):
            raise ZeroDivisionError

        rooms = self.shard(limit=100)
        self.say(rooms, "lobby", "hello")
        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, interrupt))
        with SERVER.connect() as other, other.transaction():
            other.execute("LOCK TABLE memberd_shards")
            later = self.pool.submit(lambda: (time.sleep(0.5), self.read(rooms, "lobby"))[1])
            signal.setitimer(signal.ITIMER_REAL, 1)
            self.assertRaises(ZeroDivisionError, self.read, rooms, "lobby")
        self.assertEqual(later.result(), ["hello"])

    def test_a_silent_first_server_leaves_time_for_the_second(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        rooms = self.shard(database=SERVER.url.replace("@", f"@127.0.0.1:{silent.getsockname()[1]},"), limit=20)
        self.say(rooms, "lobby", "hello")
        self.sql("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE application_name = 'memberd'")
        self.say(rooms, "lobby", "again")
        self.assertEqual(self.stored(), {"lobby": ["hello", "again"]})

    def test_instances_with_different_databases_have_a_problem(self):
        self.sql("CREATE DATABASE other")
        self.sql("CREATE ROLE plain LOGIN; GRANT ALL ON SCHEMA public TO plain")
        first = self.shard()
        self.sql("GRANT ALL ON memberd_shards TO plain")
        same = self.shard(database=f"postgres://plain@/postgres?host={SERVER.folder}")
        with self.assertLogs("memberd", "ERROR") as logs:
            other = self.shard(database=SERVER.url.removesuffix("postgres") + "other", allow_other_database=True)
            until(lambda: len(logs.output) == 2, "those without the option report it", 30)
        self.assertEqual(other.problem, "")
        for rooms in first, same:
            self.assertIn(f"{other.name} seem to use different databases", rooms.problem)
        self.stop(other)
        until(lambda: not (first.problem or same.problem), "the problem ends", 30)
        with unittest.mock.patch("memberd.database.identity.REFUSE_AFTER_S", 0.3):
            with self.assertRaisesRegex(memberd.Error, "allow_other_database"):
                self.open(database=SERVER.url.removesuffix("postgres") + "other")

    def test_an_identity_that_changes_under_a_running_instance_stops_none_and_refuses_none(self):
        first = self.shard()
        self.sql("DROP TABLE memberd_shards")
        second = self.shard()
        until(lambda: len({first.owner(str(key)).name for key in range(50)}) == 2, "both have keys", 30)
        until(lambda: not (first.problem or second.problem), "neither has a problem", 30)

    def test_saves_read_only_their_own_rows_of_a_service_that_has_grown(self):
        self.sql("DROP TABLE IF EXISTS memberd_shards")
        rooms = self.shard()
        self.sql("ALTER TABLE memberd_shards SET (autovacuum_enabled = false)")
        for service, then in ("other", "ANALYZE"), (self.service, ""):
            self.sql(
                f"INSERT INTO memberd_shards SELECT '{service}', key, '[]', 1 "
                f"FROM generate_series(1, 1000) AS key; {then}"
            )
        list(self.pool.map(lambda key: self.say(rooms, str(key), "hello"), range(200)))
        self.stop(rooms)
        until(lambda: not SERVER.sessions(), "the sessions end", 30)

        counts = (
            "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relid = 'memberd_shards'::regclass "
            "AND n_tup_upd = 199"
        )
        self.assertLess(until(lambda: self.sql(counts), "the sessions report", 30)[0][0], 2000)

    def test_a_process_that_loses_the_race_to_create_the_table_starts(self):
        self.sql("DROP TABLE IF EXISTS memberd_shards")
        with SERVER.connect() as other, other.transaction():
            other.execute(re.search(r"-- PostgreSQL\n(.*?;)", MANUAL, re.DOTALL)[1])
            rooms = self.pool.submit(self.shard, limit=60)
            until(lambda: SERVER.sessions("wait_event_type = 'Lock'"), "shard() waits for the other session", 30)
        self.say(rooms.result(), "lobby", "hello")

    def test_a_child_with_gevent_repeats_no_save_of_its_parent(self):
        self.stop(self.shard())
        # The trigger fires once for each statement.
        self.sql(
            "CREATE SEQUENCE saves; CREATE FUNCTION tick() RETURNS trigger LANGUAGE plpgsql AS "
            "$$ BEGIN PERFORM nextval('saves'); RETURN NULL; END $$; "
            "CREATE TRIGGER tick AFTER UPDATE ON memberd_shards EXECUTE FUNCTION tick()"
        )
        self.addCleanup(self.sql, "DROP TRIGGER tick ON memberd_shards")
        must(
            "env",
            f"PYTHONPATH={LIBRARY}",
            sys.executable,
            "-c",
            FORKS_WITH_GEVENT,
            self.url,
            self.service,
        )
        self.assertEqual((self.stored(), self.sql("SELECT last_value FROM saves")), ({"key": 13}, [(13,)]))

    def test_a_child_process_has_connections_of_its_own(self):
        for url in SERVER.url, WithSqlite.url:
            self.service += "x"
            rooms = self.shard(database=url)
            self.say(rooms, "lobby", 1)
            sessions = SERVER.sessions()
            if not (child := os.fork()):
                try:
                    signal.alarm(60)
                    refused = self.outcome(rooms, "lobby", "child")
                    self.service += "-child"
                    self.say(self.shard(database=url), "lobby", 1)
                    self.doCleanups()
                    os._exit(0 if refused else 1)
                finally:
                    os._exit(2)
            self.assertEqual(os.waitpid(child, 0)[1], 0)
            self.say(rooms, "lobby", 2)
            self.assertEqual(self.read(rooms, "lobby"), [1, 2])
            self.assertLessEqual(set(sessions), set(SERVER.sessions()))


class PostgresAsyncio(WithPostgres, Asyncio, unittest.TestCase):
    def test_many_saves_of_one_turn_are_shared_evenly_by_two_statements(self):
        self.expect_two_statements(None)

    def test_they_share_them_on_an_eager_loop_too(self):
        self.expect_two_statements(asyncio.eager_task_factory)

    def expect_two_statements(self, task_factory):
        async def number(key):
            async with rooms.hold(key) as room:
                room.value = key

        async def number_all():
            await asyncio.gather(*map(number, keys))

        rooms, keys = self.shard(limit=100), [str(number) for number in range(32)]
        for key in keys:
            self.say(rooms, key, 1)
        self.loop.set_task_factory(task_factory)
        self.addCleanup(self.loop.set_task_factory, None)
        self.wait(number_all())
        self.assertEqual(
            self.sql(f"SELECT count(*) FROM memberd_shards WHERE service = '{self.service}' GROUP BY xmin::text"),
            [(16,), (16,)],
        )
        self.assertEqual(self.stored(), {key: key for key in keys})

    def test_write_behind_is_saved_when_the_event_loop_ends(self):
        async def main():
            cluster = await memberd.aio.connect(f"{ROOT}/ash")
            rooms = await cluster.shard(self.service, 0, database=self.url, default=list, save_after=600)
            async with rooms.hold("lobby", wait=60) as room:
                room.value.append("hello")
            return cluster

        self.wait(asyncio.run(main()).close())
        self.assertEqual(self.stored(), {"lobby": ["hello"]})


if __name__ == "__main__":
    unittest.main()
