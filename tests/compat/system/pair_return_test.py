"""One of two machines is away until the other has its keys, with an agent of the last release on either side.

    pair_return_test.py MEMBERD

The programs have the library of that release. own_absence_test.cpp tries each length of outage in the simulator.
"""

import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import unittest

from tests.compat.system.release_build import build_release
from tests.support.commands import expect, must
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.safety import expect_safe
from tests.support.waits import wait_until

RELEASED = build_release()
enter_own_world()

NEW = [pathlib.Path(sys.argv.pop(1)).resolve()]
PORTS = {"ash": 7001, "birch": 7002}
TO_ASH, TO_BIRCH = "tcp dport 7001 drop; tcp sport 7002 drop;", "tcp dport 7002 drop; tcp sport 7001 drop;"
KEYS = [f"k{number}" for number in range(12)]

until = functools.partial(wait_until, limit_s=90, pause_s=0.2)


class Machine:
    def __init__(self, stack, network, folder, name, memberd, library):
        def start(*command, **options):
            process = stack.enter_context(subprocess.Popen([*network.inside, *command], text=True, **options))
            stack.callback(process.kill)
            return process

        options = "--name", name, "--bind", f"127.0.0.1:{PORTS[name]}", "--join", f"127.0.0.1:{PORTS['ash']}"
        self.agent = start(
            *memberd, *options, "--insecure", "--runtime-dir", f"{folder}/{name}", stdout=subprocess.PIPE
        )
        self.agent.stdout.readline()
        program = sys.executable, "-B", pathlib.Path(__file__).with_name("state_program.py"), f"{folder}/{name}", folder
        environment = {**os.environ, "PYTHONPATH": str(library)}
        self.program = start(*program, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment)

    def call(self, *words):
        print(json.dumps(words), file=self.program.stdin, flush=True)
        return json.loads(self.program.stdout.readline())

    def has_settled(self, owners):
        status = self.call("status")
        return status["owners"] == [owners, owners] and status["is_settled"]

    def beginnings(self):
        return self.call("status")["beginnings"]

    def send_signal(self, number):
        self.agent.send_signal(number)
        self.program.send_signal(number)


def call_owner(side, *words):
    def answers():
        return [answer for machine in side if (answer := machine.call(*words)) is not None]

    return until(answers, f"an instance serves {words}")[0]


class Pair:
    def __init__(self, stack, agents, library):
        self.network = stack.enter_context(contextlib.closing(NetworkNamespace()))
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="memberd-pair-"))
        self.both = [Machine(stack, self.network, folder, name, agent, library) for name, agent in zip(PORTS, agents)]
        self.ash, self.birch = self.both
        self.acknowledged = []

    def write(self, side, value):
        """Waits until these machines own all keys, and writes each. Returns the values that keep() had before."""
        until(lambda: all(one.has_settled(len(side)) for one in side), f"the keys settle for '{value}'")
        for key in KEYS:
            values = call_owner(side, "append", key, value)
            expect_safe(set(self.acknowledged) <= set(values), f"{key} has all of {self.acknowledged}: {values}")
        self.acknowledged.append(value)
        return {call_owner(side, "swap", key, value) for key in KEYS}

    def expect_return(self, outage, beginnings, values):
        def have_begun_again():
            return all(machine.beginnings() > count for machine, count in beginnings.items())

        until(have_begun_again, f"the loops begin again after the {outage}")
        kept = self.write(self.both, f"after the {outage}")
        expect(kept <= values, f"keep() has one side's state of each key after the {outage}: {kept}")

    def pause(self):
        beginnings = {self.ash: self.ash.beginnings()}
        self.ash.send_signal(signal.SIGSTOP)
        self.write([self.birch], "birch in the pause")
        self.ash.send_signal(signal.SIGCONT)
        self.expect_return("pause", beginnings, {"birch in the pause"})

    def cut(self, outage, rules):
        nft = *self.network.inside, "nft"
        must(*nft, f"table ip cut {{ chain input {{ type filter hook input priority 0; {rules} }}; }}")
        values = {self.birch: f"birch in the {outage}", self.ash: f"ash in the {outage}"}
        for machine, value in values.items():
            self.write([machine], value)
        beginnings = {machine: machine.beginnings() for machine in self.both}
        must(*nft, "delete table ip cut")
        self.expect_return(outage, beginnings, set(values.values()))


def try_outages(agents, library):
    with contextlib.ExitStack() as stack:
        pair = Pair(stack, agents, library)
        pair.write(pair.both, "at first")
        pair.pause()
        pair.cut("partition", TO_ASH + TO_BIRCH)
        pair.cut("one-way cut", TO_ASH)


class PairReturn(unittest.TestCase):
    def test_a_member_hears_that_its_keys_were_away_and_loses_no_write(self):
        old, library = [RELEASED / "bin/memberd"], RELEASED.parents[1] / "membership/python"
        pairs = {  # the agent that is away, and the one that stays
            "both are new": (NEW, NEW),
            "the old one is away": (old, NEW),
            "the old one stays": (NEW, old),
            "only the one that stays is quick": (NEW, [*NEW, "--profile", "pair"]),
        }
        with concurrent.futures.ThreadPoolExecutor(len(pairs)) as pool:
            trials = {name: pool.submit(try_outages, agents, library) for name, agents in pairs.items()}
        for name, trial in trials.items():
            with self.subTest(name):
                trial.result()


unittest.main()
