"""Unmodified programs give up their keys while their check fails, or they stop. State of keep() outlasts its agent.

work_test.py MEMBERD MEMBERCTL
"""

import contextlib
import pathlib
import signal
import sys
import time
import unittest

from tests.support import LIBRARY
from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.instances import serve, start
from tests.support.waits import wait_until

sys.path.insert(0, str(LIBRARY))
import memberd

MEMBERD, MEMBERCTL = sys.argv.pop(1), sys.argv.pop(1)
SLOW_STOP = "import signal, sys, time; signal.signal(15, signal.SIG_IGN); open(sys.argv[1], 'w'); time.sleep(60)"


class Work(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(agent_folder()))
        self.stack = self.enterContext(contextlib.ExitStack())
        ports = free_ports(2)
        commands = {
            name: agent_command(MEMBERD, str(self.folder), name, port, ports[0])
            for name, port in zip(("ash", "birch"), ports)
        }
        self.ash, self.birch = (
            self.stack.enter_context(Node(name, f"{self.folder}/{name}", command, MEMBERCTL))
            for name, command in commands.items()
        )
        serve(self.stack, self.birch, "work")

    def await_weights(self, *wanted):
        def weights():
            return [one["weight"] > 0 for one in self.birch.instances("work")]

        wait_until(lambda: weights() == list(wanted), f"birch sees the owners {wanted}", pause_s=0.1)

    def run_work(self, *options):
        started = self.folder / "started"
        command = self.ash.ctl_command("run", "--service", "work", *options, "--", sys.executable, "-c", SLOW_STOP)
        process = start(self.stack, *command, started)
        self.stack.callback(process.send_signal, signal.SIGHUP)
        wait_until(started.exists)
        self.await_weights(True, True)
        return process

    def test_a_failing_check_of_run_moves_the_keys_until_it_passes(self):
        sick = self.folder / "sick"
        self.run_work("--check", f'{{command = "test ! -e {sick}", every = "200ms", timeout = "5s"}}')
        sick.touch()
        self.await_weights(False, True)
        sick.unlink()
        self.await_weights(True, True)

    def test_run_gives_up_its_keys_when_it_passes_on_sigterm(self):
        process = self.run_work("--drain-before-stop", "3s")
        began = time.monotonic()
        process.terminate()
        self.await_weights(False, True)
        self.assertGreater(time.monotonic() - began, 3)

    def test_keep_has_its_ring_and_its_data_when_a_worker_gives_up_its_keys(self):
        here, there = (self.enterContext(memberd.connect(node.runtime_dir)) for node in (self.ash, self.birch))
        forgotten = []
        me = here.keep("cache", 0, forget=forgotten.append, limit=1)
        there.keep("cache", 0, limit=1)
        worker, keys = here.serve("work", 0), [f"k{number}" for number in range(100)]

        def owners(service):
            return {here.service(service).owner(key).member for key in keys}

        wait_until(lambda: owners("work") == owners("cache") == {"ash", "birch"} and me.is_settled())
        self.ash.stop_agent(signal.SIGKILL)
        before = len(forgotten)
        wait_until(lambda: owners("work") == {"birch"})
        self.assertEqual(owners("cache"), {"ash", "birch"})
        self.assertEqual(len(forgotten), before)
        self.assertIn(worker, here.service("work").instances())
        self.ash.start_agent()
        wait_until(lambda: owners("work") == {"ash", "birch"})


if __name__ == "__main__":
    unittest.main()
