"""Two agents, and the same `memberctl run --active 1` on both: for tests of what a store does to failover."""

import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest

from tests.support.agents import free_ports, start_agent
from tests.support.run_case import MEMBERCTL, wait_until

MEMBERD = sys.argv[2]
NAMES = ("ash", "elm")


class TwoMachines(unittest.TestCase):
    environment = dict(os.environ)  # A test names its store here.

    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="memberd-two-"))
        self.addCleanup(subprocess.run, ["rm", "-rf", self.folder], check=True)

    def slot(self):
        """What the store says of the service's only slot."""
        raise NotImplementedError

    def start_machines(self):
        self.ports = free_ports(2)
        self.agents = {name: self.start_agent(name, port) for name, port in zip(NAMES, self.ports)}
        self.log, self.alive = self.folder / "log", self.folder / "alive"
        self.log.touch()
        self.runs = {name: self.serve(name) for name in NAMES}
        wait_until(lambda: all(f"{name}:" in self.slot() for name in NAMES), "both agents back the holder")
        self.holder = self.log.read_text().strip()
        self.other = next(name for name in NAMES if name != self.holder)

    def start_agent(self, name, port):
        data = "--data-dir", self.folder / f"{name}.data"
        return self.ends_with_test(start_agent(MEMBERD, str(self.folder), name, port, self.ports[0], options=data))

    def serve(self, name):
        """The command notes its start, and writes to a file for as long as it runs."""
        command = f"echo {name} >>{self.log}; while date +%s%N >>{self.alive}; do sleep 0.05; done"
        return self.ends_with_test(
            subprocess.Popen(
                [
                    MEMBERCTL,
                    "--runtime-dir",
                    self.folder / name,
                    "run",
                    "--service",
                    "db",
                    "--active",
                    "1",
                    "--",
                    "sh",
                    "-c",
                    command,
                ],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                env=self.environment,
            )
        )

    def ends_with_test(self, process):
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def memberctl(self, name, *words):
        done = subprocess.run(
            [MEMBERCTL, "--runtime-dir", self.folder / name, *words],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=self.environment,
            timeout=120,
            check=False,
        )
        return done.returncode, done.stdout

    def is_running(self):
        before = self.alive.read_text()
        time.sleep(0.5)
        return self.alive.read_text() != before

    def expect_takeover(self):
        wait_until(lambda: self.log.read_text().split() == [self.holder, self.other], "the other one takes over")
