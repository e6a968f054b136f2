"""Async alarm handlers have their own sessions of PostgreSQL, unless Django's pool is too small for that.

    django_pool_test.py MEMBERD ENVIRONMENT [TEST...]

ENVIRONMENT is the folder for asgi_servers.py: Debian's Django has no pool. Needs root, for PostgreSQL.
"""

import itertools
import json
import math
import os
import subprocess
import sys
import unittest

from tests.sharding.system.asgi_servers import LIMIT_S, Lab
from tests.support import LIBRARY, SOURCES
from tests.support.ports import free_port
from tests.support.postgres import Postgres

from memberd.shard.django_pools import pool_size

POSTGRESQL, ALCHEMY = "django.db.backends.postgresql", "dj_db_conn_pool.backends.mysql"
NUMBERS = itertools.count()


class Handlers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.lab, cls.server = Lab(sys.argv[1]), cls.enterClassContext(Postgres(free_port()))

    def run_handlers(self, pools, *arguments):
        """Returns what the handlers have seen, and the warnings about sharing."""
        plain = {"ENGINE": POSTGRESQL, "NAME": "postgres", "USER": "postgres", "HOST": "127.0.0.1"}
        databases = {
            alias: {**plain, "PORT": self.server.port, "OPTIONS": {"pool": pool}} for alias, pool in pools.items()
        }
        program = sys.executable, SOURCES / "tests/sharding/programs/pooled_handlers.py", self.lab.root / "ash"
        done = subprocess.run(
            [*program, f"games-{next(NUMBERS)}", json.dumps(databases), *map(str, arguments)],
            env={
                **os.environ,
                "PYTHONPATH": str(LIBRARY),
                "PYTHONDONTWRITEBYTECODE": "",
                "PYTHONPYCACHEPREFIX": self.lab.bytecode,
            },
            cwd=self.lab.root,
            capture_output=True,
            text=True,
            timeout=LIMIT_S,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout), [line for line in done.stderr.splitlines() if "share one" in line]

    def expect_own_sessions(self, pools, count, *other_shard):
        self.assertEqual(self.run_handlers(pools, count, *other_shard), ({"sessions": count, "inside_lock": 1}, []))

    def warning_of_sharing(self, *arguments):
        seen, warnings = self.run_handlers(*arguments)
        self.assertEqual((seen["sessions"], len(warnings)), (1, 1), warnings)
        return warnings[0]

    def test_handlers_that_leave_a_third_of_each_pool_have_their_own_sessions(self):
        self.expect_own_sessions({"default": {"max_size": 24}}, 16)
        self.expect_own_sessions({"default": False, "other": {"min_size": 20, "max_size": 30}}, 16)
        self.expect_own_sessions({"default": True}, 2)

    def test_handlers_that_would_leave_less_share_a_session_and_log_the_remedy_once(self):
        warning = self.warning_of_sharing({"default": {"max_size": 23}}, 16)
        self.assertRegex(warning, "'default' has 23 connections.* at least 24, or lower max_handlers")
        self.assertIn("'other' has 4", self.warning_of_sharing({"default": {"max_size": 30}, "other": True}, 16))

    def test_the_handlers_of_all_running_shards_count(self):
        self.assertIn("32 handlers", self.warning_of_sharing({"default": {"max_size": 30}}, 16, "running"))
        self.expect_own_sessions({"default": {"max_size": 30}}, 16, "stopped")


class Sizes(unittest.TestCase):
    def test_each_kind_of_pool_has_its_size(self):
        for size, database in (
            (math.inf, {}),
            (30, {"ENGINE": POSTGRESQL, "OPTIONS": {"pool": {"min_size": 30, "max_size": None}}}),
            (30, {"ENGINE": "django.db.backends.oracle", "OPTIONS": {"pool": {"max": 30}}}),
            (None, {"ENGINE": "own", "OPTIONS": {"pool": True}}),
            (20, {"ENGINE": ALCHEMY}),
            (25, {"ENGINE": ALCHEMY, "POOL_OPTIONS": {"POOL_SIZE": 20, "MAX_OVERFLOW": 5}}),
            (math.inf, {"ENGINE": ALCHEMY, "POOL_OPTIONS": {"MAX_OVERFLOW": -1}}),
            (None, {"ENGINE": ALCHEMY, "POOL_OPTIONS": {"POOL_SIZE": "20"}}),
        ):
            self.assertEqual(pool_size(database), size, database)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
