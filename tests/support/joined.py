"""What the tests of join() share."""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import unittest

from tests.support.ports import free_ports
from tests.support.waits import wait_until

LIMIT_S = 60


def agents_in(folder):
    """The process ids of the agents whose runtime directory is in this folder."""
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if f"\0--lifeline\0{folder}/".encode() in path.read_bytes():
                found.append(int(path.parent.name))
    return found


class JoinCase(unittest.TestCase):
    """Each test has a TMPDIR of its own. seed() is a member in the test's process, which watches the programs."""

    ports = free_ports(90)
    python = sys.executable

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="j-", dir="/tmp")))
        os.environ["TMPDIR"] = str(self.root)
        self.addCleanup(self.until, lambda: not agents_in(self.root))
        self.listen = self.address()

    def address(self):
        return f"127.0.0.1:{self.ports.pop()}"

    def until(self, condition):
        return wait_until(condition, limit_s=LIMIT_S)

    def seed(self, **options):
        import memberd

        self.seed_address = self.address()
        return self.enterContext(memberd.join("game", name="seed", listen=self.seed_address, **options))

    def state(self, seed, name="ash"):
        return seed.members().get(name, {}).get("state")

    def start(self, *command, **more):
        """The process leads a process group, which ends with the test."""
        process = self.enterContext(
            subprocess.Popen(
                [str(word) for word in command],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
                start_new_session=True,
                cwd=self.root,
                **more,
            )
        )
        self.addCleanup(self.kill_group, process)
        return process

    @staticmethod
    def kill_group(process):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
