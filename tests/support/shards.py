"""For the tests of Cluster.shard(): two agents, and a database in memory. Takes the path of memberd from the command
line."""

import collections
import functools
import logging
import os
import sys
import tempfile
import unittest

from tests.support.agents import free_ports, start_agent
from tests.support.waits import wait_until

import memberd
import memberd.aio

MEMBERD = os.path.abspath(sys.argv.pop(1))
ROOT = unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="memberd-shard-"))
KEYS = [f"room-{number}" for number in range(40)]
AGENTS = []


def setUpModule():
    logging.getLogger("memberd").addHandler(logging.NullHandler())
    ports = free_ports(2)
    for name, port in zip(["ash", "elm"], ports):
        AGENTS.append(start_agent(MEMBERD, ROOT, name, port, ports[0]))
        unittest.addModuleCleanup(AGENTS[-1].communicate)
        unittest.addModuleCleanup(AGENTS[-1].kill)
    with memberd.connect(f"{ROOT}/elm") as cluster:
        until(lambda: len(cluster.members()) == 2)


until = functools.partial(wait_until, limit_s=60)


class Database:
    """`before` and `after` run around each write, to fail or to wait."""

    def __init__(self):
        self.rows, self.loads, self.saves = {}, collections.Counter(), collections.Counter()
        self.before = self.after = lambda: None

    def load(self, key):
        self.loads[key] += 1
        lines, version = self.rows.get(key, ((), 0))
        return list(lines), version

    def save(self, key, lines, old, new):
        self.saves[key] += 1
        self.before()
        if self.rows.get(key, ((), old))[1] != old:
            raise memberd.Stale
        self.rows[key] = tuple(lines), new
        self.after()

    def save_twice(self, *arguments):
        """As a driver does whose first answer was lost."""
        self.save(*arguments)
        self.save(*arguments)

    def lines(self, key):
        return list(self.rows.get(key, ((), 0))[0])

    def mend(self):
        self.before = self.after = lambda: None


def fail(*_):
    raise OSError("the database is down")


def say(rooms, key, text):
    with rooms.hold(key) as room:
        room.value.append(text)


class Case(unittest.TestCase):
    def setUp(self):
        self.db, self.service = Database(), self.id()[-40:].replace("_", "-").replace(".", "-").lower().strip("-")

    def shard(self, agent="ash", port=0, **options):
        self.cluster = self.enterContext(memberd.connect(f"{ROOT}/{agent}"))
        self.addCleanup(self.db.mend)
        rooms = self.cluster.shard(self.service, port, **{"load": self.db.load, "save": self.db.save, **options})
        until(rooms.is_settled)
        return rooms

    def pair(self, **options):
        both = self.shard("ash", **options), self.shard("elm", **options)
        until(lambda: all(one.is_settled() and len({one.owner(key) for key in KEYS}) == 2 for one in both))
        return both
