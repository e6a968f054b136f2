"""Tests chaos/peers with three real agents: the others notice the failure, a frozen agent continues, and --at-most is
respected.

peers_test.py MEMBERD MEMBERCTL
"""

import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

from tests.support import SOURCES
from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect

PEERS = SOURCES / "chaos/peers"
MEMBERD, os.environ["MEMBERCTL"] = sys.argv[1:]
NAMES = ("a", "b", "c")


def state(agent):
    return pathlib.Path(f"/proc/{agent.pid}/stat").read_text().rpartition(")")[2].split()[0]


def peers(root, *arguments):
    return subprocess.Popen(
        [PEERS, *arguments, "--yes", "--runtime-dir", f"{root}/a"],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def check(root, agents):
    freeze = peers(root, "freeze", "--for", "60s")
    victim = freeze.stdout.readline().split()[1]
    others = [name for name in NAMES if name != victim]
    expect(victim != "a", "the victim is never the agent of --runtime-dir")
    heard = set()
    while len(heard) < 2:
        line = freeze.stdout.readline()
        expect(line, "both others say that the frozen agent is dead")
        heard |= {name for name in others if f"{name} says: {victim} is dead" in line}
    expect(state(agents[victim]) == "T", "the victim is stopped while it is frozen")
    freeze.send_signal(signal.SIGTERM)
    freeze.wait()
    expect(state(agents[victim]) != "T", "the frozen agent continues when the script is ended")

    # At first the script refuses, until all show the frozen agent as alive again.
    deadline = time.monotonic() + 20
    while True:
        kill = peers(root, "kill")
        said = kill.communicate()[0]
        if "--at-most 1 allows no more" not in said or time.monotonic() > deadline:
            break
    expect(kill.returncode == 0, f"a member is killed:\n{said}")
    victim = said.split()[1]
    expect(agents[victim].wait() == -signal.SIGKILL, "the killed process is the agent that was named")
    expect(
        all(f"{name} says: {victim} is dead" in said for name in NAMES if name != victim),
        f"both others notice:\n{said}",
    )

    refused = peers(root, "freeze", "--for", "1s")
    said = refused.communicate()[0]
    expect(
        refused.returncode == 1 and "--at-most 1 allows no more" in said,
        f"with one dead member it refuses to break another:\n{said}",
    )


def main():
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        ports, agents = free_ports(len(NAMES)), {}
        try:
            for name, port in zip(NAMES, ports):
                agents[name] = start_agent(MEMBERD, root, name, port, ports[0])
            time.sleep(1)  # Until they have found each other.
            check(root, agents)
        finally:
            for agent in agents.values():
                agent.kill()
                agent.wait()


if __name__ == "__main__":
    main()
