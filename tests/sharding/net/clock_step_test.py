"""The libraries' timeouts end on time, although the wall clock has just been set back by 2 hours.

    clock_step_test.py MEMBERD WRITE_BEHIND CLOCK_AHEAD

conda-forge builds its libstdc++ and its Python for an old glibc, so both measure timeouts by the wall clock. Only the
program under test sees the step.
"""

import os
import pathlib
import select
import subprocess
import sys
import tempfile
import time
import unittest

from tests.support import LIBRARY
from tests.support.agents import free_ports, start_agent

MEMBERD, WRITE_BEHIND, CLOCK_AHEAD = sys.argv[1:4]
LIMIT_S = 30
WRITE_BEHIND_IN_PYTHON = """
import sys, memberd
cluster = memberd.connect(sys.argv[1])
save = lambda *_: print("saved", flush=True)
counts = cluster.shard("count", int(sys.argv[2]), load=lambda _: (0, 0), save=save, save_after=1)
counts.read("key", wait=30)
print("ready", flush=True)
for _ in sys.stdin:
    with counts.hold("key") as count:
        count.value += 1
"""
FAILING_TAKE = """
import os, sys, time, memberd
calls = []
def take(keys):
    calls.append(keys)
    raise OSError("not yet")
instance = memberd.connect(sys.argv[1]).keep("count", int(sys.argv[2]), take=take, may_lose_writes=True)
while len(calls) < 4:
    time.sleep(0.05)
os._exit(0)
"""


class ClockStep(unittest.TestCase):
    def setUp(self):
        self.root = self.enterContext(tempfile.TemporaryDirectory(prefix="memberd-clock-"))
        self.is_ahead = pathlib.Path(self.root, "ahead")
        self.environment = os.environ | {
            "LD_PRELOAD": CLOCK_AHEAD,
            "MEMBERD_WALL_CLOCK_AHEAD": str(self.is_ahead),
            "ASAN_OPTIONS": f"verify_asan_link_order=0:{os.environ.get('ASAN_OPTIONS', '')}",
            "PYTHONPATH": str(LIBRARY),
        }

    def start_agent(self):
        """Returns a program's arguments: the agent's folder, and a port."""
        agent_port, port = free_ports(2)
        self.addCleanup(self.enterContext(start_agent(MEMBERD, self.root, "ash", agent_port, agent_port)).kill)
        return f"{self.root}/ash", str(port)

    def check_write_behind(self, *command):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
        command = *command, *self.start_agent()
        program = self.enterContext(subprocess.Popen(command, env=self.environment, **pipes))
        self.addCleanup(program.kill)
        self.assertEqual(program.stdout.readline(), b"ready\n")
        time.sleep(2)  # The instance settles, so that no event of the agent ends a wait.

        self.is_ahead.touch()
        time.sleep(2)  # The library's threads begin new waits meanwhile.
        self.is_ahead.unlink()
        program.stdin.write(b"\n")

        self.assertTrue(select.select([program.stdout], [], [], LIMIT_S)[0], "the change is saved")
        self.assertEqual(program.stdout.readline(), b"saved\n")

    def test_a_write_behind_in_cpp(self):
        self.check_write_behind(WRITE_BEHIND)

    def test_a_write_behind_in_python(self):
        self.check_write_behind(sys.executable, "-c", WRITE_BEHIND_IN_PYTHON)

    def test_keep_repeats_a_failed_callback_in_python(self):
        self.is_ahead.touch()  # The kernel's clock is behind each deadline, as after a step during the wait.
        command = sys.executable, "-c", FAILING_TAKE, *self.start_agent()
        subprocess.run(command, env=self.environment, stderr=subprocess.DEVNULL, timeout=LIMIT_S, check=True)


unittest.main(argv=[sys.argv[0], *sys.argv[4:]])
