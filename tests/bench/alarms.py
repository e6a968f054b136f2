#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures shard(on_alarm=...), with threads and a database of its own. Commits wait for the disk.

    tests/bench/alarms.py MEMBERD [--only postgresql|sqlite] [--pending 1000000]

Takes about a minute for each database. Needs root, Debian's postgresql, and psycopg.
"""

import argparse
import contextlib
import functools
import gc
import pathlib
import random
import sqlite3
import subprocess
import sys
import tempfile
import time
import unittest.mock
from datetime import UTC, datetime, timedelta

from tests.support import LIBRARY
from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.postgres import Postgres
from tests.support.waits import wait_until

import memberd

IDLE_S, BURST, TAKEOVERS = 11, 10_000, 3
# An instance whose handler fails, so that the alarms of its keys are overdue when they move.
FAILING = """
import logging, sys, memberd
logging.disable()
shard = memberd.connect(sys.argv[1]).shard(sys.argv[2], 0, database=sys.argv[3], on_alarm=lambda key, entry: 1 / 0)
sys.stdin.read()
shard.stop()
"""


wait = functools.partial(wait_until, what="the benchmark goes on", limit_s=120, pause_s=0.005)


def summary(seconds):
    ordered = sorted(seconds)
    median, p99, worst = (ordered[int((len(ordered) - 1) * share)] * 1000 for share in (0.5, 0.99, 1))
    return f"median {median:.1f} ms, p99 {p99:.1f} ms, worst {worst:.1f} ms, of {len(ordered)}"


def resident_kib():
    gc.collect()
    return int(pathlib.Path("/proc/self/statm").read_text().split()[1]) * 4


class Bench:
    def __init__(self, agent_folder, url, sql):
        self.agent_folder, self.url, self.sql, self.fired_at = agent_folder, url, sql, {}

    def on_alarm(self, key, entry):
        self.fired_at[key] = time.time()

    @contextlib.contextmanager
    def shard(self, service, **options):
        self.fired_at.clear()
        with memberd.connect(self.agent_folder) as cluster:
            shard = cluster.shard(service, 0, **{"database": self.url, "on_alarm": self.on_alarm, **options})
            wait(shard.is_settled)
            yield shard

    def insert(self, service, first, last, at, step_s=0.0):
        self.sql(f"""WITH RECURSIVE numbers (n) AS (SELECT {first} UNION ALL SELECT n + 1 FROM numbers WHERE n < {last})
                     INSERT INTO memberd_shards SELECT '{service}', CAST(n AS text), '0', 1,
                         {int(at * 1e6)} + CAST(n AS bigint) * {int(step_s * 1e6)}
                     FROM numbers""")

    def idle(self, pending):
        """The alarms are spread over the day after tomorrow. The rows stay for the other measurements."""
        with self.shard("main") as shard:
            table = shard._load.__self__._table
            name = "_execute" if hasattr(table, "_execute") else "_transact"
            for first, last in (1, 10), (11, pending):
                self.insert("main", first, last, time.time() + 2 * 86400, 86400 / pending)
                with unittest.mock.patch.object(table, name, wraps=getattr(table, name)) as queries:
                    cpu_s = time.process_time()
                    time.sleep(IDLE_S)
                    cpu_s = time.process_time() - cpu_s
                print(
                    f"  {last} pending alarms, {IDLE_S} s idle: {queries.call_count} queries, "
                    f"{cpu_s * 1000:.0f} ms of CPU time, "
                    f"{resident_kib()} KiB resident"
                )

    def punctuality(self):
        """Half of the alarms come from holds. The others are only in the table, as after a restart."""
        first = time.time() + 3
        self.insert("main", -200, -1, first + 4, 0.02)
        due = {str(number): first + 4 + number * 0.02 for number in range(-200, 0)}
        with self.shard("main") as shard:
            for number in range(200):
                with shard.hold(f"held-{number}") as entry:
                    entry.alarm = datetime.now(UTC) + timedelta(seconds=random.uniform(0.1, 4))
                due[entry.key] = entry.alarm.timestamp()
            wait(lambda: len(self.fired_at) == len(due))
        print("  from an alarm's time to its handler:", summary(self.fired_at[key] - at for key, at in due.items()))

    def takeover(self):
        for how in "handoff", "kill -9":
            delays = []
            for number in range(TAKEOVERS):
                service = f"{how[:4]}-{number}"
                with (
                    self.shard(service) as shard,
                    subprocess.Popen(
                        [sys.executable, "-c", FAILING, self.agent_folder, service, self.url],
                        cwd=LIBRARY,
                        stdin=subprocess.PIPE,
                    ) as other,
                ):
                    key = wait(
                        lambda: (
                            shard.is_settled()
                            and next((key for key in map(str, range(50)) if shard.owner(key) != shard), None)
                        )
                    )
                    wait(lambda: not shard.has(key) and shard.is_settled())
                    self.insert(service, key, key, time.time())
                    other.stdin.close() if how == "handoff" else other.kill()
                    wait(lambda: shard.owner(key) == shard)
                    owned_at = time.time()
                    delays.append(wait(lambda: self.fired_at.get(key)) - owned_at)
            print(f"  from the ring's change after a {how} to an overdue alarm's handler:", summary(delays))

    def burst(self):
        def requests_until(has_ended):
            while not has_ended():
                began_at = time.monotonic()
                with shard.hold("request") as entry:
                    entry.value = began_at
                yield time.monotonic() - began_at
                time.sleep(0.005)

        self.insert("burst", 1, BURST, due := time.time() + 3)
        with self.shard("burst") as shard:
            print("  holds of another key before:", summary(requests_until(lambda: time.time() > due - 0.1)))
            during = summary(requests_until(lambda: shard.stats()["fired_alarms"] == BURST))
            print(
                f"  {BURST} alarms that are due at once take {time.time() - due:.1f} s; "
                f"holds of another key meanwhile: {during}"
            )
            expect(
                len(self.fired_at) == BURST and min(self.fired_at.values()) >= due - 1e-6,
                "all have fired, and none early",
            )


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("memberd")
    parser.add_argument("--only", choices=["postgresql", "sqlite"])
    parser.add_argument("--pending", type=int, default=1_000_000)
    options, (gossip, port) = parser.parse_args(), free_ports(2)
    with tempfile.TemporaryDirectory(prefix="memberd-bench-") as root, contextlib.ExitStack() as stack:

        def in_sqlite(statement):  # in another process, so that its memory doesn't count
            program = (
                "import sqlite3, sys; sqlite3.connect(sys.argv[1], isolation_level=None, "
                "timeout=60).execute(sys.argv[2])"
            )
            subprocess.run([sys.executable, "-c", program, f"{root}/bench.db", statement], check=True)

        stack.callback(stack.enter_context(start_agent(options.memberd, root, "ash", gossip, gossip)).kill)
        for name in [options.only] if options.only else ["postgresql", "sqlite"]:
            server = name == "postgresql" and stack.enter_context(Postgres(port, is_durable=True))
            bench = Bench(
                f"{root}/ash", *((server.url, server.sql) if server else (f"sqlite:///{root}/bench.db", in_sqlite))
            )
            print(name if server else f"sqlite {sqlite3.sqlite_version}")
            bench.idle(options.pending)
            bench.punctuality()
            bench.takeover()
            bench.burst()


main()
