"""Outages of each length around a death's threshold, between new agents and those of the last release.

    mixed_return_test.py MEMBERD

If a program on one side has seen a member of the other side dead, that member's loops must begin again.
"""

import concurrent.futures
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
import unittest

from tests.compat.system.release_build import build_release
from tests.support.commands import expect, must
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.waits import wait_until

RELEASED = build_release()
enter_own_world()

NEW = pathlib.Path(sys.argv.pop(1)).resolve()
# By the size of a side: a sole survivor shows a death after about 13 s, and two members after about 3.5 s.
# Two members show the death of a paused process after about 6.5 s.
LENGTHS_S = {1: [2, 5, *(half / 2 for half in range(20, 30)), 20], 2: [*(half / 2 for half in range(4, 16)), 20]}
DROPPING_HOOKS = {"pause": [], "partition": ["input", "output"], "one-way cut": ["input"]}
REST_S = 8  # A death's evidence may arrive after the outage has ended.


class Member:
    """An agent, and a program with the release's library."""

    def __init__(self, stack, network, folder, version, address):
        def start(*command, **options):
            process = stack.enter_context(subprocess.Popen([*network.inside, *command], **options))
            stack.callback(process.kill)
            return process

        self.name = f"{version}{address[-1]}"
        runtime_dir, self.output = folder / self.name, folder / f"{self.name}.out"
        options = "--name", self.name, "--bind", address, "--join", "10.9.0.1:7000", "--runtime-dir", runtime_dir
        memberd, sources = NEW if version == "new" else RELEASED / "bin/memberd", RELEASED.parents[1]
        agent = start(memberd, *options, "--insecure", stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        agent.stdout.readline()
        probe = sys.executable, "-B", sources / "chaos/probes/probe.py", "threads", "cache", "60"
        env = {**os.environ, "PYTHONPATH": sources / "membership/python", "MEMBERD_RUNTIME_DIR": runtime_dir}
        with self.output.open("w") as output:
            program = start(*probe, stdin=subprocess.PIPE, stdout=output, stderr=subprocess.DEVNULL, env=env, bufsize=0)
        program.stdin.write(b"serve\n")
        self.processes = agent, program

    def lines(self, start, since=0):
        lines = (line.partition(" ") for line in self.output.read_text().split("\n")[:-1])
        return [text for at, _, text in lines if text.startswith(start) and float(at) >= since]

    def count_owners(self):
        return len({owner for ring in self.lines("ring")[-1:] for owner in ring.split()[2:]})


class Sides:
    """Two networks with one version each. The outages hit the first."""

    def __init__(self, stack, size, versions):
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="memberd-mixed-")))
        networks = [stack.enter_context(contextlib.closing(NetworkNamespace())) for _ in versions]
        networks[1].link("eth0", "eth0", "10.9.0.2", at=networks[0].inside)
        networks[0].ip("address add 10.9.0.1/24 dev eth0")
        self.nft = *networks[0].inside, "nft"
        self.first, self.second = (
            [Member(stack, network, folder, version, f"10.9.0.{host}:{7000 + number}") for number in range(size)]
            for host, network, version in zip((1, 2), networks, versions)
        )

    def settle(self):
        members = self.first + self.second
        for _ in range(2):
            wait_until(lambda: {one.count_owners() for one in members} == {len(members)}, "all own keys", 120, 0.5)
            time.sleep(REST_S / 2)

    def interrupt(self, outage, length_s):
        with contextlib.ExitStack() as repairs:
            for hook in DROPPING_HOOKS[outage]:
                rule = f"type filter hook {hook} priority 0; {hook[0]}ifname eth0 drop;"
                must(*self.nft, f"table ip cut_{hook} {{ chain cut {{ {rule} }}; }}")
                repairs.callback(must, *self.nft, f"delete table ip cut_{hook}")
            for process in (process for one in self.first for process in one.processes if outage == "pause"):
                process.send_signal(signal.SIGSTOP)
                repairs.callback(process.send_signal, signal.SIGCONT)
            time.sleep(length_s)

    def shown_dead(self, since):
        members = self.first + self.second
        return [one for one in members if any(peer.lines(f"member {one.name} dead", since) for peer in members)]


def try_each_length(size, versions, outage):
    """Returns the lengths that have caused a death."""
    deadly = []
    with contextlib.ExitStack() as stack:
        sides = Sides(stack, size, versions)
        sides.settle()
        for length_s in LENGTHS_S[size]:
            since = time.time()
            sides.interrupt(outage, length_s)
            sides.settle()
            returned = sides.shown_dead(since)
            for one in returned:
                what = f"{one.name} begins again after {length_s} s"
                wait_until(lambda one=one, since=since: one.lines("ring new", since), what, pause_s=0.5)
            deadly += [length_s] * bool(returned)
    expect(0 < len(deadly) < len(LENGTHS_S[size]), f"the lengths lie on both sides of the threshold: {deadly}")
    return deadly


class MixedReturn(unittest.TestCase):
    def test_a_member_that_was_shown_dead_begins_again(self):
        orders = ("new", "old"), ("old", "new")
        cases = [(size, versions, outage) for size in LENGTHS_S for versions in orders for outage in DROPPING_HOOKS]
        with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
            trials = {case: pool.submit(try_each_length, *case) for case in cases}
        for case, trial in trials.items():
            with self.subTest(case):
                print(*case, "causes deaths at", trial.result())


unittest.main()
