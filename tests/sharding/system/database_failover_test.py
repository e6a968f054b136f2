"""shard(database=...) when PostgreSQL fails over, or waits for a standby. Each test starts its own servers. Needs root.

database_failover_test.py MEMBERD [TEST]...
"""

import unittest

from tests.sharding.system.database_case import NUMBERS, Relay, Rooms, Threads, memberd, start_module_agent
from tests.support.machines import until
from tests.support.postgres import Postgres


def setUpModule():
    start_module_agent()


class Failover(Rooms, Threads, unittest.TestCase):
    url = None

    def test_holds_and_reads_follow_a_failover_that_keeps_connections_open(self):
        for fault, value in ("default_transaction_read_only", "on"), ("synchronous_standby_names", "absent"):
            self.service += "x"
            with self.subTest(fault), Postgres(5433) as primary, Postgres(5434, primary=primary) as standby:
                relay = Relay(self, primary)
                rooms = self.shard(database=relay.url, limit=5, idle=0)
                self.say(rooms, "lobby", 1)
                until(
                    lambda: standby.sql(
                        "SELECT pg_last_wal_replay_lsn() >= %s::pg_lsn",
                        *primary.sql("SELECT pg_current_wal_flush_lsn()")[0],
                    )[0][0],
                    "the standby has the row",
                    30,
                )
                standby.sql("SELECT pg_promote()")
                primary.set(fault, value)
                if value == "absent":
                    until(
                        lambda: self.outcome(rooms, str(next(NUMBERS)), 1) is memberd.UnknownOutcome,
                        "a commit waits",
                        30,
                    )
                    with self.assertRaisesRegex(memberd.Elsewhere, "wait for a synchronous standby"):
                        self.say(rooms, "lobby", "refused")
                standby.sql("UPDATE memberd_shards SET value = '[1, 2]', version = 1 WHERE key = 'lobby'")
                relay.port = standby.port

                self.assertEqual(self.read(rooms, "lobby"), [1, 2])
                until(lambda: self.outcome(rooms, "lobby", 3) is None, "a hold succeeds", 30)
                peer = self.shard(database=standby.url)
                self.assertEqual(len({one.tags["memberd.database"] for one in rooms._service.instances()}), 1)
                self.assertEqual(standby.sql("SELECT value FROM memberd_shards WHERE key = 'lobby'"), [([1, 2, 3],)])
                self.stop(peer)

    def test_a_commit_whose_wait_for_the_standby_is_cancelled_is_not_acknowledged(self):
        with Postgres(5433) as server:
            rooms = self.shard(database=server.url, limit=100)
            server.set("synchronous_standby_names", "absent")
            # The setting takes a moment.
            outcome = self.pool.submit(until, lambda: self.say(rooms, "lobby", "hello"), "a hold fails", 60)
            server.sql(
                "SELECT pg_cancel_backend(%s)",
                *until(lambda: server.sessions("wait_event = 'SyncRep'"), "the commit waits", 30),
            )
            self.assertRaisesRegex(memberd.UnknownOutcome, "was cancelled", outcome.result)


if __name__ == "__main__":
    unittest.main()
