#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures Shard.read() of cached keys, confirmed by the database and with `max_age`, in one process with asyncio.

    tests/bench/shard_reads.py MEMBERD [--seconds 1]

Each value is a list of 20 short texts. Each figure is the best of three runs of --seconds. PostgreSQL is a server of
its own on loopback. Needs root, Debian's postgresql, and psycopg.
"""

import argparse
import asyncio
import itertools
import os
import tempfile
import time

from tests.support.agents import free_ports, start_agent
from tests.support.postgres import Postgres

import memberd.aio

LOADS = {"one client": (1, 1), "32 clients, one key": (32, 1), "32 clients, 1,000 keys": (32, 1000)}


async def reads_per_second(shard, clients, keys, max_age, seconds):
    async def client():
        while time.monotonic() < began_at + seconds:
            await shard.read(str(next(numbers) % keys), max_age=max_age)

    numbers, began_at = itertools.count(), time.monotonic()
    await asyncio.gather(*(client() for _ in range(clients)))
    return next(numbers) / (time.monotonic() - began_at)


async def measure(runtime_dir, service, url, seconds):
    async def write(key):
        async with shard.hold(str(key), wait=60) as entry:
            entry.value = [f"message {number}" for number in range(20)]

    async with memberd.aio.connect(runtime_dir) as cluster:
        shard = await cluster.shard(service, 0, database=url, idle=3600)
        while not shard.is_settled():
            await asyncio.sleep(0.1)
        await asyncio.gather(*map(write, range(1000)))
        for name, load in LOADS.items():
            confirmed, cached = [
                max([await reads_per_second(shard, *load, max_age, seconds) for _ in range(3)])
                for max_age in (None, 3600)
            ]
            print(f"{service}, {name}: {confirmed:,.0f} a second, and {cached:,.0f} with max_age", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("memberd", type=os.path.abspath)
    parser.add_argument("--seconds", type=float, default=1)
    options, (agent_port, database_port) = parser.parse_args(), free_ports(2)
    with tempfile.TemporaryDirectory(prefix="memberd-bench-") as root, Postgres(database_port) as server:
        with start_agent(options.memberd, root, "ash", agent_port, agent_port) as agent:
            try:
                for service, url in ("postgresql", server.url), ("sqlite", f"sqlite:///{root}/bench.db"):
                    asyncio.run(measure(f"{root}/ash", service, url, options.seconds))
            finally:
                agent.kill()


if __name__ == "__main__":
    main()
