"""Starts 400 agents at once on this machine, and prints how soon the first and the last see all, and the CPU time of
each.

    crowd_test.py BIN_DIR [AGENTS]

Then it keeps both cores busy for a while: nobody may die of that. At the end it kills half of the agents at once, and
prints when the others know. Needs root, for a network of its own; exit code 77 without.
"""

import datetime
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

from tests.support.agents import spawn_agent
from tests.support.machines import enter_own_world
from tests.support.waits import wait_until

LIMIT_DEATHS_S = 30
# Three times what it takes on an idle machine with two cores. Before rings waited, it took 68 s and 370 ms.
LIMIT_S, LIMIT_CPU_MS = 30, 200
TICK_MS = 1000 / os.sysconf("SC_CLK_TCK")


def alive_at(binaries, folder, number):
    done = subprocess.run(
        [binaries / "memberctl", "--runtime-dir", f"{folder}/{number}", "members", "--format", "json"],
        capture_output=True,
    )
    return sum(member["state"] == "alive" for member in json.loads(done.stdout)) if done.returncode == 0 else 0


def deaths_at(binaries, folder, number):
    """The names of all that this agent has seen die since the test began, and when it saw the last one."""
    question = ["events", "--type", "dead", "--since", "5m", "--format", "json"]
    done = subprocess.run(
        [binaries / "memberctl", "--runtime-dir", f"{folder}/{number}", *question], capture_output=True, check=True
    )
    events = [json.loads(line) for line in done.stdout.splitlines()]
    return (
        {event["member"]["name"] for event in events if event["type"] == "dead"},
        max(
            (datetime.datetime.fromisoformat(event["time"].replace("Z", "+00:00")).timestamp() for event in events),
            default=0,
        ),
    )


def kill_half(binaries, folder, agents):
    """Agents are numbered from 1, and the odd ones survive."""
    killed_at = time.time()
    for agent in agents[1::2]:
        agent.kill()
    time.sleep(LIMIT_DEATHS_S)  # Questions would cost more than the deaths.
    dead = {f"m{number}" for number in range(2, len(agents) + 1, 2)}
    seen = [deaths_at(binaries, folder, number) for number in range(1, len(agents) + 1, 2)]
    print(
        f"{len(dead)} agents were killed: the last of the others knew all after "
        f"{max(last for _, last in seen) - killed_at:.1f} s"
    )
    wrong = {
        f"m{2 * i + 1}": (sorted(dead - names), sorted(names - dead))
        for i, (names, _) in enumerate(seen)
        if names != dead
    }
    assert not wrong, f"{len(wrong)} agents know too few deaths, or false ones: {dict(list(wrong.items())[:3])}"


def cpu_ms(process):
    fields = pathlib.Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) * TICK_MS


def main():
    binaries, count = pathlib.Path(sys.argv[1]).resolve(), int(sys.argv[2]) if len(sys.argv) > 2 else 400
    with tempfile.TemporaryDirectory(prefix="memberd-crowd-", ignore_cleanup_errors=True) as folder:
        began = time.monotonic()
        agents = [
            spawn_agent(
                [
                    binaries / "memberd",
                    "--name",
                    f"m{i}",
                    "--insecure",
                    "--bind",
                    f"127.0.0.1:{20000 + i}",
                    *(["--join", "127.0.0.1:20001"] if i > 1 else []),
                    "--runtime-dir",
                    f"{folder}/{i}",
                    "--log-level",
                    "error",
                ]
            )
            for i in range(1, count + 1)
        ]
        wait_until(
            lambda: all(alive_at(binaries, folder, number) == count for number in (1, count)),
            f"all {count} agents see each other",
            began + LIMIT_S - time.monotonic(),
            pause_s=0.2,
        )
        seconds = time.monotonic() - began
        time.sleep(5)  # Rings and the history follow.
        each = sum(map(cpu_ms, agents)) / count
        print(f"{count} agents: all see all after {seconds:.1f} s, {each:.0f} ms of CPU time each")
        assert each < LIMIT_CPU_MS

        busy = [subprocess.Popen(["timeout", "15", "sh", "-c", "while :; do :; done"]) for _ in range(count)]
        for process in busy:
            process.wait()
        time.sleep(1)
        left = {number: alive_at(binaries, folder, number) for number in (1, count // 2, count)}
        print(f"1 s after 15 s with {count} busy programs, agents see this many alive: {left}")
        assert set(left.values()) == {count}
        kill_half(binaries, folder, agents)
        for agent in agents:
            agent.kill()


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    enter_own_world()
    main()
