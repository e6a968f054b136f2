"""Unmodified programs give up their keys while their check fails, or they stop. A slow starter gets no requests.

work_test.py MEMBERD MEMBERCTL
"""

import contextlib
import pathlib
import signal
import sys
import time
import unittest

from tests.support import LIBRARY
from tests.support.agents import NodeWithFiles, agent_folder, free_ports
from tests.support.instances import serve, start
from tests.support.waits import wait_until

sys.path.insert(0, str(LIBRARY))
import memberd

MEMBERD, MEMBERCTL = sys.argv.pop(1), sys.argv.pop(1)
SLOW_STOP = "import signal, sys, time; signal.signal(15, signal.SIG_IGN); open(sys.argv[1], 'w'); time.sleep(60)"
SLOW_START = """
import signal, socket, sys
sys.path.insert(0, sys.argv[1])
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
import memberd
cluster = memberd.connect(sys.argv[2])
me = cluster.serve("web", int(sys.argv[3]))
signal.sigwait([signal.SIGUSR1])
server = socket.create_server(("127.0.0.1", int(sys.argv[3])))
signal.pause()
"""


class Work(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(agent_folder()))
        self.stack = self.enterContext(contextlib.ExitStack())
        ports = free_ports(2)
        nodes = [NodeWithFiles(name, self.folder / name, MEMBERD, MEMBERCTL) for name in ("ash", "birch")]
        for node, port in zip(nodes, ports):
            node.configure(self.folder, port, ports[0])
        self.ash, self.birch = map(self.stack.enter_context, nodes)
        serve(self.stack, self.birch, "work")

    def weights(self):
        return [one["weight"] > 0 for one in self.birch.instances("work")]

    def await_weights(self, *wanted):
        wait_until(lambda: self.weights() == list(wanted), f"birch sees the owners {wanted}", pause_s=0.1)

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

    def test_the_keys_of_a_service_file_move_after_its_hold_and_stay_away_at_a_restart_of_the_agent(self):
        sick = self.folder / "sick"
        check = f'{{command = "test ! -e {sick}", every = "200ms", timeout = "5s"}}'
        (self.ash.files / "work.toml").write_text(f'service = "work"\nhold = "2s"\ncheck = {check}\n')
        self.ash.reload()
        self.await_weights(True, True)
        began = time.monotonic()
        sick.touch()
        self.await_weights(False, True)
        self.assertGreater(time.monotonic() - began, 2)

        self.ash.stop_agent(signal.SIGUSR1)
        self.ash.start_agent()
        end = time.monotonic() + 3
        while time.monotonic() < end:
            self.assertEqual(self.weights(), [False, True])
            time.sleep(0.2)
        sick.unlink()
        self.await_weights(True, True)

    def test_a_slow_starter_gets_no_requests_until_it_listens_or_no_other_instance_is_ready(self):
        other, port = serve(self.stack, self.birch, "web"), free_ports(1)[0]
        slow = start(self.stack, sys.executable, "-c", SLOW_START, LIBRARY, self.ash.runtime_dir, str(port))
        time.sleep(12)
        self.assertEqual(self.birch.states("web"), {"ash": "unhealthy", "birch": "ready"})

        other.kill()
        self.ash.wait_for("web", "the only instance is presumed to listen", member="ash", state="ready")
        serve(self.stack, self.birch, "web")
        self.ash.wait_for("web", "it gives way to an instance that listens", member="ash", state="unhealthy")
        slow.send_signal(signal.SIGUSR1)
        self.ash.wait_for("web", "it listens", member="ash", state="ready", reason="")

    def test_an_instance_that_starts_drains_or_calls_itself_unhealthy_keeps_its_keys(self):
        serve(self.stack, self.ash, "work", state="draining")
        serve(self.stack, self.ash, "work", state="unhealthy", reason="no disk")
        serve(self.stack, self.ash, "work", port=free_ports(1)[0])
        self.await_weights(True, True, True, True)
        time.sleep(2)
        self.assertEqual(self.weights(), [True] * 4)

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
