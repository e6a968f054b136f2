#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures the CPU time that one change of a service costs a program in C++, Go and Python that uses its ring.

    tests/bench/follow_changes.py PROGRAMS [--counts 1000 10000]

A feeder plays so many members beside one real agent, and each has an instance of the service. The programs run side by
side. PROGRAMS is the folder of memberd, memberctl and size_follower, such as build/system/bin. Needs root and Go.
"""

import argparse
import contextlib
import pathlib
import sys
import time
from collections.abc import Callable

from tests.support import SOURCES

sys.path.append(str(SOURCES / "chaos/size"))

from large_cluster import Follower, LargeCluster, cpu_s, enter_namespaces, follower_commands, wait_until_quiet  # noqa: E402

LONE_COUNT, PAUSE_S, BURST_COUNT, IDLE_S = 40, 0.1, 200, 2


def measure(programs: pathlib.Path, count: int, commands: dict[str, list[str]]) -> None:
    with LargeCluster(programs, count) as large, contextlib.ExitStack() as stack:
        followers = {name: Follower(command, large.agent.runtime_dir, "node") for name, command in commands.items()}
        for follower in followers.values():
            stack.callback(follower.stop)
            follower.ask("key")
        pids = {name: follower.process.pid for name, follower in followers.items()}
        for pid in pids.values():
            wait_until_quiet(pid)

        def cpu_ms(change: Callable[[int], object], times: int, pause_s: float) -> tuple[dict[str, float], float]:
            before, began = {name: cpu_s(pid) for name, pid in pids.items()}, time.monotonic()
            for number in range(times):
                change(number)
                time.sleep(pause_s)
            wait_until_quiet(pids["Python"])
            return {name: 1000 * (cpu_s(pid) - before[name]) for name, pid in pids.items()}, time.monotonic() - began

        idle, idle_s = cpu_ms(lambda _: None, 1, IDLE_S)
        for what, change, times, pause_s in (
            ("an instance drains", lambda number: large.feeder.drain(50 + number, 0), LONE_COUNT, PAUSE_S),
            ("the same in a burst", lambda number: large.feeder.drain(200 + number, 0), BURST_COUNT, 0),
            ("a member dies", lambda number: large.feeder.kill([100 + number]), LONE_COUNT, PAUSE_S),
        ):
            used, took_s = cpu_ms(change, times, pause_s)
            each = [f"{name} {(used[name] - idle[name] * took_s / idle_s) / times:.3f} ms" for name in pids]
            print(f"{count:,} instances, {what}: {', '.join(each)}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--counts", type=int, nargs="+", default=[1000, 10_000], help="at least 400 each")
    options = parser.parse_args()
    commands = follower_commands(options.programs)
    enter_namespaces()
    for count in options.counts:
        measure(options.programs, count, commands)


if __name__ == "__main__":
    main()
