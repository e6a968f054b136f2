"""A lease store whose writes are slow: the status warns, and --wait still ends.

slow_store_test.py MEMBERCTL MEMBERD [TEST]...
"""

import os
import pathlib
import subprocess
import sys
import time
from unittest import mock

from tests.support.lease_cluster import LeaseCluster, run_tests
from tests.support.waits import wait_until

import memberd

TOO_SLOW_FOR_A_START_S = 2.1


class SlowStore(LeaseCluster):
    def slow_faults(self, node):
        return [fault for fault in node.ask()["faults"] if fault.get("code") == "slow-writes"]

    def test_writes_that_stay_slow_are_a_warning(self):
        self.hold(self.ash)
        self.stand_by(self.birch)
        self.etcd.write_takes_s = 1
        for node in self.nodes:
            wait_until(lambda node=node: self.slow_faults(node), f"{node.name} warns", limit_s=40)
        self.expect(self.cedar.ctl(), 1, "The lease store is slow: the writes of ash")
        self.expect(self.cedar.ctl("store"), 0, "The lease store is slow")
        self.assertTrue(self.cedar.ask("store")["works"])
        with mock.patch.object(self.etcd, "login", ("ash", "another password")):
            said = self.expect(self.cedar.ctl("--timeout", "1", "store"), 1, "authentication failed")
            self.assertIn("The lease store is slow", said)
        # The reads of a real etcd wait for its writes. No try within the timeout lasts this long.
        self.etcd.read_takes_s = 3
        self.expect(self.cedar.ctl("--timeout", "1", "store"), 0, "The lease store is slow")

        self.etcd.write_takes_s = self.etcd.read_takes_s = 0
        wait_until(lambda: self.cedar.ctl().returncode == 0, "all is well again", limit_s=20)
        self.assertNotIn("slow", self.expect(self.cedar.ctl("store"), 0))

    def test_single_slow_writes_short_outages_and_moves_are_none(self):
        self.hold(self.ash)
        self.stand_by(self.birch)

        def expect_quiet(seconds):
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                self.assertEqual(self.slow_faults(self.cedar), [])
                time.sleep(0.2)

        for target in "birch", "ash":
            self.etcd.write_takes_s = 2
            expect_quiet(1)
            self.etcd.write_takes_s = 0
            expect_quiet(3)
            self.etcd.stop()
            expect_quiet(3)
            self.etcd.start()
            expect_quiet(4)
            self.expect(self.cedar.ctl("move", "db", "--to", target), 0)

    def test_the_wait_of_a_lock_ends_and_records_no_job(self):
        ran = pathlib.Path(self.root, "ran")
        job = ("lock", "db", "--once", "1h", "--wait", "8s", "--", "touch", str(ran))
        self.etcd.write_takes_s = TOO_SLOW_FOR_A_START_S
        begin = time.monotonic()
        self.expect(self.ash.ctl(*job), 125, "not acquired in time")
        self.assertTrue(8 <= time.monotonic() - begin < 14)
        self.assertFalse(ran.exists())

        self.etcd.write_takes_s = 0
        self.expect(self.birch.ctl("lock", "db", "--once", "1h", "--wait", "30s", "--", "touch", str(ran)), 0)
        self.assertTrue(ran.exists())

    def test_the_wait_of_a_library_ends_and_records_no_job(self):
        path = f"{pathlib.Path(sys.argv[1]).resolve().parent}:{os.environ['PATH']}"
        with mock.patch.dict(os.environ, PATH=path), memberd.connect(self.ash.runtime_dir) as cluster:
            self.etcd.write_takes_s = TOO_SLOW_FOR_A_START_S
            begin = time.monotonic()
            with self.assertRaisesRegex(memberd.Error, "not acquired in time"):
                cluster.lease("db", wait=8, once=3600)
            self.assertTrue(8 <= time.monotonic() - begin < 14)

            self.etcd.write_takes_s = 0
            with cluster.lease("db", wait=30, once=3600) as lease:
                self.assertTrue(lease.is_held())

    def test_a_program_that_stops_waiting_records_no_job(self):
        """A user's own client may say "done" whenever it releases a job, also if Ctrl-C has ended its wait."""
        self.etcd.write_takes_s = 0.6
        command = self.ash.ctl_command("lock", "db", "--report", "--once", "1h")
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as helper:
            time.sleep(0.3)
            self.assertNotIn("held", helper.communicate("done\n")[0])
        self.etcd.write_takes_s = 0
        self.expect(self.ash.ctl("lock", "db", "--once", "1h", "--wait", "30s", "--", "echo", "it runs"), 0, "it runs")

    def test_a_lock_that_does_not_wait_gives_the_store_two_seconds(self):
        self.etcd.write_takes_s = 0.5
        self.expect(self.ash.ctl("lock", "db", "--wait", "0s", "--", "true"), 0)


run_tests()
