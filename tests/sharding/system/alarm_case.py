"""For the tests of alarms and deletion: a table for each test, with PostgreSQL and threads or SQLite and asyncio."""

import contextlib
import functools
import itertools
import json
import sqlite3
import subprocess
import sys
import unittest.mock
from datetime import UTC, datetime, timedelta

from tests.sharding.system import database_test
from tests.sharding.system.database_case import ROOT, Asyncio, Threads
from tests.support import releases
from tests.support.waits import wait_until

NUMBERS = itertools.count()
# An instance of a release. It appends to the key on each line of its input, and tells whether it could.
OLD_SERVER = """
import sys, memberd
rooms = memberd.connect(sys.argv[1]).shard(sys.argv[2], 0, database=sys.argv[3], default=list)
for line in sys.stdin:
    try:
        with rooms.hold(line.strip()) as room:
            room.value.append("old")
        print("ok", flush=True)
    except memberd.Elsewhere:
        print("elsewhere", flush=True)
rooms.stop()
"""


def after(seconds):
    return datetime.now(UTC) + timedelta(seconds=seconds)


def ring(key, room):
    room.value.append("rung")


wait = functools.partial(wait_until, limit_s=60)


class OwnTable:
    """Each test has a table of its own. No scan comes by time alone, so it can't make up for a missing hint or a missed
    arrival."""

    def setUp(self):
        self.number = next(NUMBERS)
        self.service, self.url = f"alarms-{self.number}", self.new_database()
        self.enterContext(unittest.mock.patch("memberd.shard.alarm_runner.SCAN_EVERY_S", 600))

    def shard(self, **options):
        rooms = self.open(**{"database": self.url, "default": list, "on_alarm": ring, **options})
        wait(rooms.is_settled, "the shard has its keys")
        return rooms

    def set(self, rooms, key, alarm):
        self.hold(rooms, key, lambda room: setattr(room, "alarm", alarm))

    def rows(self):
        rows = self.sql(f"SELECT key, CAST(value AS text), alarm FROM memberd_shards WHERE service = '{self.service}'")
        return {key: (json.loads(text), alarm) for key, text, alarm in rows}

    def insert(self, keys, alarm, value="[]"):
        self.sql(
            "INSERT INTO memberd_shards VALUES "
            + ", ".join(f"('{self.service}', '{key}', '{value}', 1, {alarm})" for key in keys)
        )

    def await_rung(self, *keys):
        wait(
            lambda: {key: (["rung"], None) for key in keys}.items() <= self.rows().items(),
            lambda: f"{keys} have rung: {self.rows()}",
        )

    def start_released(self):
        """Starts an instance with the last release's library, and without `on_alarm`.

        Returns the process, and a function that tells whether it could append to a key.
        """

        def append(key):
            print(key, file=old.stdin, flush=True)
            return old.stdout.readline() == "ok\n"

        release = list(releases.RELEASES)[-1]
        releases.extract(release, f"{ROOT}/{release}", "membership/python")
        old = self.enterContext(
            subprocess.Popen(
                [sys.executable, "-c", OLD_SERVER, f"{ROOT}/ash", self.service, self.url],
                text=True,
                cwd=f"{ROOT}/{release}/membership/python",
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
            )
        )
        return old, append


class WithPostgresThreads(Threads):
    def new_database(self):
        database_test.SERVER.sql(f"CREATE SCHEMA own{self.number}")
        return f"{database_test.SERVER.url}?options=-csearch_path%3Down{self.number}"

    def sql(self, statement):
        with database_test.SERVER.connect() as session:
            session.execute(f"SET search_path = own{self.number}")
            cursor = session.execute(statement)
            return cursor.fetchall() if cursor.description else None

    def hold(self, rooms, key, block):
        with rooms.hold(key) as room:
            block(room)


class WithSqliteAsyncio(Asyncio):
    def new_database(self):
        self.path = f"{ROOT}/alarms-{self.number}.db"
        return f"sqlite:///{self.path}"

    def sql(self, statement):
        with contextlib.closing(sqlite3.connect(self.path, isolation_level=None, timeout=60)) as db:
            return db.execute(statement).fetchall()

    def hold(self, rooms, key, block):
        async def work():
            async with rooms.hold(key) as room:
                block(room)

        self.wait(work())
