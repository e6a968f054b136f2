#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures the price of the agent's watch for stopped processes, while the programs do run.

    tests/bench/running_programs.py PROGRAMS idle     the CPU time of an idle agent with 100 programs
    tests/bench/running_programs.py PROGRAMS moves    how often keys move in pauses, under strace and under full load

PROGRAMS has memberd and memberctl. `idle` takes a minute. `moves` takes 12, and needs strace.
"""

from __future__ import annotations

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import time
from collections.abc import Callable

from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.instances import serve, start
from tests.support.waits import wait_until

import memberd

IDLE_PROGRAM_COUNT, IDLE_S = 100, 60
PAUSE_COUNT, PAUSE_S, TRACED_S, LOADED_S = 20, 2, 30, 600
KEYS = [f"k{number}" for number in range(60)]


def start_nodes(stack: contextlib.ExitStack, programs: pathlib.Path, count: int) -> list[Node]:
    root, ports = stack.enter_context(agent_folder()), free_ports(count)
    commands = {f"m{port}": agent_command(programs / "memberd", root, f"m{port}", port, ports[0]) for port in ports}
    return [stack.enter_context(Node(name, f"{root}/{name}", command)) for name, command in commands.items()]


def cpu_s(pid: int) -> float:
    return sum(int(path.read_text().split()[0]) for path in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def measure_idle(stack: contextlib.ExitStack, programs: pathlib.Path) -> None:
    (node,) = start_nodes(stack, programs, 1)
    for _ in range(IDLE_PROGRAM_COUNT):
        serve(stack, node, "web")
    time.sleep(10)
    before = cpu_s(node.agent.pid)
    time.sleep(IDLE_S)
    print(f"{IDLE_PROGRAM_COUNT} programs: {100 * (cpu_s(node.agent.pid) - before) / IDLE_S:.2f} % of a core")


def measure_moves(stack: contextlib.ExitStack, programs: pathlib.Path) -> None:
    nodes = start_nodes(stack, programs, 3)
    servers = [serve(stack, node, "web") for node in nodes]
    web = stack.enter_context(memberd.connect(nodes[0].runtime_dir)).service("web")
    wait_until(lambda: len(web.instances()) == len(nodes), "all instances are known")
    time.sleep(20)  # The members even out their shares of the keys.
    owners, moves = [web.owner(key).name for key in KEYS], 0

    def watch(seconds: float) -> None:
        nonlocal owners, moves
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(0.1)
            before, owners = owners, [web.owner(key).name for key in KEYS]
            moves += sum(old != new for old, new in zip(before, owners))

    def pause(seconds: float) -> None:
        servers[1].send_signal(signal.SIGSTOP)
        watch(seconds)
        servers[1].send_signal(signal.SIGCONT)
        watch(0.1)

    def run_beside(commands: list[list[str]], seconds: float) -> None:
        with contextlib.ExitStack() as others:
            processes = [start(others, *command, stderr=subprocess.DEVNULL) for command in commands]
            watch(seconds)
            assert all(process.poll() is None for process in processes), f"{commands[0]} runs"

    busy = [[sys.executable, "-c", "while True: pass"]] * len(os.sched_getaffinity(0))
    trials: dict[str, Callable[[], object]] = {
        f"{PAUSE_COUNT} pauses of {PAUSE_S} s": lambda: [pause(PAUSE_S) for _ in range(PAUSE_COUNT)],
        f"{TRACED_S} s under strace": lambda: run_beside([["strace", "-fp", str(servers[1].pid)]], TRACED_S),
        f"{LOADED_S} s with a busy loop for each core": lambda: run_beside(busy, LOADED_S),
        "the control, a stop of 10 s": lambda: pause(10),
    }
    for title, trial in trials.items():
        moves = 0
        trial()
        print(f"{title}: {moves} of {len(KEYS)} keys moved", flush=True)


def main() -> None:
    measures = {"idle": measure_idle, "moves": measure_moves}
    if len(sys.argv) != 3 or sys.argv[2] not in measures:
        sys.exit(__doc__)
    with contextlib.ExitStack() as stack:
        measures[sys.argv[2]](stack, pathlib.Path(sys.argv[1]).resolve())


main()
