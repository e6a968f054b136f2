#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures the traffic and the CPU time of an agent in a healthy cluster of 16, in which each member has an instance of
one service.

    tests/bench/idle.py MEMBERD [--used]

With --used, a program on each member uses that service. Needs root, for a network namespace whose loopback carries
nothing else.
"""

from __future__ import annotations

import pathlib
import sys
import tempfile
import time

from tests.support.agents import start_agent
from tests.support.machines import enter_own_world

import memberd

COUNT, SETTLE_S, TIME_S, FIRST_PORT = 16, 40, 120, 7000


def counters(pids: list[int]) -> tuple[int, int]:
    """The bytes on loopback, and the nanoseconds of CPU time of these processes."""
    sent = pathlib.Path("/proc/self/net/dev").read_text().partition("lo:")[2].split()[0]
    threads = [thread for pid in pids for thread in pathlib.Path(f"/proc/{pid}/task").iterdir()]
    return int(sent), sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads)


def main() -> None:
    enter_own_world()
    with tempfile.TemporaryDirectory(prefix="memberd-bench-") as root:
        agents = [start_agent(sys.argv[1], root, f"m{i}", FIRST_PORT + i, FIRST_PORT) for i in range(COUNT)]
        clusters = [memberd.connect(f"{root}/m{i}") for i in range(COUNT)]
        try:
            for cluster in clusters:
                cluster.serve("web", 0)
                if "--used" in sys.argv:
                    cluster.service("web")
            time.sleep(SETTLE_S)
            before = counters([agent.pid for agent in agents])
            time.sleep(TIME_S)
            after = counters([agent.pid for agent in agents])
            sent, cpu_ns = ((end - begin) / TIME_S / COUNT for begin, end in zip(before, after))
            print(f"per agent: {sent:.0f} B/s, {cpu_ns / 1e6:.2f} ms of CPU time a second")
        finally:
            for cluster in clusters:
                cluster.close()
            for agent in agents:
                agent.kill()
                agent.wait()


main()
