"""No timer ends a replica whose keys its peers still need, and each wait says why.

keep_stops_test.py MEMBERD MEMBERCTL [TEST...]
"""

import os
import signal
import socket
import subprocess
import sys
import time
import unittest
import urllib.error
import urllib.request
from unittest import mock

from tests.sharding.net.keep_faults_test import MEMBERD, Machines, end, freeze, resume
from tests.support.agents import free_ports
from tests.support.keep_client import KEYS, call, settle, status, step_all, until


class Stops(Machines):
    def check_update_to_a_release_that_cannot_fetch(self, **fault):
        old = self.start(0, copies=2, limit=1)
        self.assertEqual(step_all(old), {1})
        new = self.start(1, copies=2, limit=1, gate="take", **fault)
        until(lambda: "its handoff is stuck" in status(new)["problem"], "the new release fails")

        old.terminate()
        until(lambda: "m0/game/1 doesn't stop, because its peers may still need" in self.log(0), "it says why it waits")
        self.assertIsNone(old.poll())

        call(new, "open_gate")
        old.wait(30)
        self.assertEqual(step_all(new), {2})

    def test_a_replica_waits_while_take_raises(self):
        self.check_update_to_a_release_that_cannot_fetch(gate_raises=True)

    def test_a_replica_waits_while_take_hangs(self):
        self.check_update_to_a_release_that_cannot_fetch()

    def test_all_replicas_end_at_once_if_they_stop_together(self):
        programs = self.start_two(copies=2)
        for program in programs:
            program.terminate()
        for program in programs:
            program.wait(15)  # Their limit is 30 s.

    def test_a_second_signal_ends_the_wait(self):
        hanging, stopping = self.start_two(copies=2, limit=1)
        freeze(hanging)
        stopping.terminate()
        self.assertRaises(subprocess.TimeoutExpired, stopping.wait, 4)
        end(stopping, signal.SIGTERM)

    def test_a_replica_whose_agent_is_dead_ends_after_its_limit(self):
        _, stopping = self.start_two(copies=2, limit=1)
        end(self.agents[1])
        end(stopping, signal.SIGTERM)
        self.assertIn("ends before others have its keys", self.log(1))

    def start_beside_a_stuck_peer(self):
        old = self.start(0, copies=2, limit=3)
        self.assertEqual(step_all(old), {1})
        new = self.start(1, copies=2, limit=1, gate="take")
        until(lambda: "its handoff is stuck" in status(new)["problem"], "the peer leaves the ring")
        until(lambda: status(old)["owners"] == ["m0/game/1"], "it is the only owner")
        return old

    def test_a_replica_whose_server_accepts_no_connection_ends_after_its_limit(self):
        old = self.start_beside_a_stuck_peer()
        call(old, "end_server")
        with socket.create_connection(old.address):
            old.wait(20)

    def test_the_death_of_its_agent_leaves_a_waiting_replica_its_limit(self):
        old = self.start_beside_a_stuck_peer()
        old.terminate()
        self.assertRaises(subprocess.TimeoutExpired, old.wait, 5)
        end(self.agents[0])
        old.wait(20)
        self.assertIn("ends before others have its keys", self.log(0))

    def test_an_agent_does_not_leave_beside_a_stuck_peer(self):
        self.start_beside_a_stuck_peer()
        self.agents[0].terminate()
        self.assertRaises(subprocess.TimeoutExpired, self.agents[0].wait, 8)
        self.agents[0].terminate()
        self.assertEqual(self.agents[0].wait(10), 1)

    def test_an_agent_does_not_leave_while_its_replica_has_keys(self):
        low, high = self.start_two(copies=2)
        freeze(low)
        self.agents[0].terminate()
        self.assertEqual(self.agents[0].wait(30), 1)
        until(lambda: "memberctl forget m0" in status(high)["problem"], "its copies count as silent")

        resume(low)
        self.start_agent(0)
        settle(low, high)
        self.assertEqual(step_all(low, high), {2})


class Waits(Machines):
    def start_joined(self, number, **options):
        """Returns the program, and a function for the status of its /readyz."""
        http = f"127.0.0.1:{free_ports(1)[0]}"
        listen, seed = (f"127.0.0.1:{self.ports[one]}" for one in (number, 0))
        join = {"cluster": "waits", "name": f"m{number}", "listen": listen, "seeds": [seed], "http": http}
        self.agents[number] = None
        runtime = f"{self.root}/runtime{number}"
        os.mkdir(runtime)
        path = os.pathsep.join([os.path.dirname(os.path.abspath(MEMBERD)), os.environ["PATH"]])
        with mock.patch.dict(os.environ, PATH=path, TMPDIR=runtime):
            program = self.start(number, copies=2, join=join, **options)

        def readiness():
            try:
                with urllib.request.urlopen(f"http://{http}/readyz", timeout=5) as response:
                    return response.status
            except urllib.error.HTTPError as error:
                error.close()
                return error.code

        status(program)
        return program, readiness

    def test_a_joined_replica_is_ready_only_once_it_has_its_keys(self):
        old, old_readiness = self.start_joined(0)
        self.assertEqual(step_all(old), {1})
        new, readiness = self.start_joined(1, gate="take", gate_raises=True)
        until(lambda: "keeps failing" in status(new)["problem"], "the new release fails")
        self.assertEqual((old_readiness(), readiness()), (200, 503))

        call(new, "open_gate")
        until(lambda: readiness() == 200, "it is ready")

    def test_the_log_and_the_refusal_name_all_silent_machines(self):
        programs = [self.start(number, copies=2) for number in range(3)]
        settle(*programs)
        freeze(self.agents[0], self.agents[1])
        remedy = "run memberctl forget m0 m1"
        until(lambda: remedy in call(programs[2], "refusal", KEYS[0]), "the refusal has the remedy")
        until(lambda: remedy in self.log(2), "the log has the remedy")

    def test_keys_start_empty_once_their_ephemeral_machines_have_expired(self):
        self.start_agent(0)
        for number in 1, 2:
            self.start_agent(number, options=["--ephemeral", "8s"])
        replicas = [self.start(number, copies=2) for number in (1, 2)]
        settle(*replicas)
        self.assertEqual(step_all(*replicas), {1})
        time.sleep(1)  # for the gossip
        freeze(*replicas)
        for process in self.agents[1], self.agents[2], *replicas:
            end(process)

        successor = self.start(0, copies=2)
        until(lambda: "memberctl forget m1 m2" in status(successor)["problem"], "it waits")
        self.assertEqual(step_all(successor), {1})


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
