"""Three machines go from the last release to this version and back, one at a time, while clients write.

    rolling_upgrade_test.py PROGRAMS

Each machine has an agent, a candidate of a failover service, a loop of locked jobs, and a program with a keep() and a
shard. As in UPGRADING.md, all agents change their version first, and then the supervisors and programs.
package_upgrade_test.py does the same with the packages and systemd, but without load.
"""

import concurrent.futures
import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import signal
import subprocess
import sys
import threading
import time
import unittest

from tests.compat.system.release_build import RELEASE, build_release
from tests.support import LIBRARY
from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.commands import expect
from tests.support.etcd import RealEtcd
from tests.support.safety import expect_safe
from tests.support.waits import wait_until

NAMES = "ash", "birch", "cedar"
KEYS = [f"k{number}" for number in range(24)]
LIMIT_S = 90
# Each holder keeps a file locked, so a second one notices it. $0 is the start of the files' names.
ALONE = 'exec 9>"$0.held"; flock --nonblock 9 || echo "$MEMBERD_TOKEN" >>"$0.overlaps"; '
SERVICE = ALONE + 'while echo "$MEMBERD_TOKEN" >>"$0.tokens"; do sleep 0.1 9>&-; done'
JOB = ALONE + 'echo "$MEMBERD_TOKEN" >>"$0.tokens"; sleep 0.1'


@dataclasses.dataclass(frozen=True)
class Version:
    name: str
    programs: pathlib.Path
    library: pathlib.Path


BUILD = build_release()
OLD = Version(RELEASE, BUILD / "bin", BUILD.parents[1] / "membership/python")
NEW = Version("this version", pathlib.Path(sys.argv.pop(1)).resolve(), LIBRARY)


class Machine:
    def __init__(self, stack, root, name, port, seed_port, store):
        self.root, self.store = root, ("--store", store)
        command = agent_command(OLD.programs / "memberd", str(root), name, port, seed_port)
        command += ["--data-dir", root / f"{name}.data"]
        self.node = stack.enter_context(Node(name, root / name, command, OLD.programs / "memberctl", root / "log"))
        self.program, self.is_calling = None, threading.Lock()
        stack.callback(self.stop_programs)
        self.start_programs(OLD)

    def install(self, version):
        """As the package does. The next job has the new memberctl."""
        self.node.memberctl, self.node.command[0] = version.programs / "memberctl", version.programs / "memberd"
        self.node.stop_agent(signal.SIGUSR1)
        self.node.agent.stdout.close()
        self.node.start_agent()

    def start_programs(self, version):
        options = "--service", "db", "--active", "1", *self.store
        self.node.run_under_agent(*options, "--", "sh", "-c", SERVICE, self.root / "db")
        program = pathlib.Path(__file__).with_name("state_program.py")
        self.program = subprocess.Popen(
            [sys.executable, "-B", program, self.node.runtime_dir, self.root],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, "PYTHONPATH": str(version.library)},
        )

    def stop_programs(self):
        with self.is_calling:
            program, self.program = self.program, None
        self.node.end_programs()
        if program:
            program.communicate(timeout=LIMIT_S)
            expect(program.returncode == 0, f"the program on {self.node.name} ends well")

    def call(self, *words):
        """None if the key is elsewhere, or the program is restarting."""
        with self.is_calling:
            if not self.program:
                return None
            print(json.dumps(words), file=self.program.stdin, flush=True)
            return json.loads(self.program.stdout.readline())

    def has_settled(self):
        status = self.call("status")
        return status["owners"] == [len(NAMES)] * 2 and status["is_settled"] and self.node.ctl().returncode == 0


class Load:
    """Each client checks what it reads against all that was acknowledged before."""

    def __init__(self, stack, root, machines):
        self.root, self.machines, self.is_over = root, machines, threading.Event()
        self.counts = dict.fromkeys(("keep", "shard", *NAMES), 0)
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(self.counts)))
        stack.callback(self.is_over.set)
        self.clients = [pool.submit(self.write_kept), pool.submit(self.write_shard)]
        self.clients += [pool.submit(self.run_jobs, machine) for machine in machines]

    def call_owner(self, *words):
        def answer():
            answers = (machine.call(*words) for machine in self.machines)
            return next(([one] for one in answers if one is not None), None)

        return wait_until(answer, f"an instance serves {words}", LIMIT_S)[0]

    def writes(self, client):
        for number, key in enumerate(itertools.cycle(KEYS)):
            if self.is_over.wait(0.01):
                return
            yield key, str(number)
            self.counts[client] += 1

    def write_kept(self):
        acknowledged = dict.fromkeys(KEYS, "")
        for key, value in self.writes("keep"):
            before = self.call_owner("swap", key, value)
            expect_safe(before == acknowledged[key], f"keep() has {acknowledged[key]!r} for {key}, not {before!r}")
            acknowledged[key] = value

    def write_shard(self):
        acknowledged = {key: [] for key in KEYS}
        for key, value in self.writes("shard"):
            before = self.call_owner("append", key, value)
            expect_safe(before == acknowledged[key], f"the shard has {acknowledged[key]} for {key}, not {before}")
            acknowledged[key].append(value)

    def run_jobs(self, machine):
        """Waiters aren't served in order, so each pauses for longer than a job takes."""
        while not self.is_over.wait(0.5):
            ran = machine.node.ctl("lock", "job:1", *machine.store, "--", "sh", "-c", JOB, self.root / "job")
            expect(ran.returncode == 0, f"the job on {machine.node.name} runs: {ran}")
            self.counts[machine.node.name] += 1

    def tokens(self, lease):
        file = self.root / f"{lease}.tokens"
        return list(map(int, file.read_text().split())) if file.exists() else []

    def wait_for_progress(self):
        """Until each key was read again, each machine has run a job, and the service has written."""

        def has_progressed():
            for client in self.clients:
                if client.done():
                    client.result()
            rounds = (self.counts[client] - count for client, count in before.items())
            return all(map(int.__gt__, rounds, needed)) and len(self.tokens("db")) > written

        before, written, needed = dict(self.counts), len(self.tokens("db")), (len(KEYS), len(KEYS), *[0] * len(NAMES))
        wait_until(has_progressed, lambda: f"all clients go on: {before} became {self.counts}", LIMIT_S)

    def end(self):
        self.is_over.set()
        for client in self.clients:
            client.result()


class RollingUpgrade(unittest.TestCase):
    def setUp(self):
        stack = self.enterContext(contextlib.ExitStack())
        self.root = pathlib.Path(stack.enter_context(agent_folder()))
        *ports, client_port, peer_port = free_ports(len(NAMES) + 2)
        store = stack.enter_context(contextlib.closing(RealEtcd(client_port, peer_port))).address
        self.machines = [Machine(stack, self.root, *one, ports[0], store) for one in zip(NAMES, ports)]
        self.settle("the release runs")
        self.load = Load(stack, self.root, self.machines)

    def settle(self, step):
        wait_until(
            lambda: all(machine.has_settled() for machine in self.machines),
            lambda: f"all is well after {step}: {[machine.node.ctl().stdout for machine in self.machines]}",
            LIMIT_S,
            0.2,
        )

    def finish(self, step):
        self.settle(step)
        self.load.wait_for_progress()
        print(f"{time.strftime('%T')} {step}: {self.load.counts}", flush=True)

    def change_to(self, version):
        term = self.load.tokens("db")[-1]
        for machine in self.machines:
            machine.install(version)
            self.finish(f"the agent of {machine.node.name} is {version.name}")
        self.assertEqual(self.load.tokens("db")[-1], term, "the service has kept running")
        for machine in self.machines:
            machine.stop_programs()
            self.load.wait_for_progress()
            machine.start_programs(version)
            self.finish(f"the programs of {machine.node.name} are {version.name}")
        self.assertGreater(self.load.tokens("db")[-1], term)

    def test_an_upgrade_and_the_way_back_lose_nothing(self):
        self.load.wait_for_progress()

        self.change_to(NEW)
        self.change_to(OLD)

        self.load.end()
        for lease in "db", "job":
            expect_safe(not (self.root / f"{lease}.overlaps").exists(), f"{lease} never has two holders")
            tokens = self.load.tokens(lease)
            expect_safe(tokens == sorted(tokens), f"the fencing tokens of {lease} never fall")
        self.assertEqual(len(set(self.load.tokens("job"))), sum(self.load.counts[name] for name in NAMES))
        for machine in self.machines:
            self.assertEqual(machine.node.ask("info")["counters"]["malformed"], 0)


unittest.main()
