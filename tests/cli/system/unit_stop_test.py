"""When systemd stops a unit with `memberctl run`, the worker gets one SIGTERM, also if it has left the unit's cgroup.

    unit_stop_test.py PROGRAMS [TEST]...

Needs root, systemd-container and etcd.
"""

import sys
import unittest

from tests.support.machines import Machines, enter_own_world, form_cluster
from tests.support.waits import wait_until

# It doesn't fork, because systemd would signal a process that its cleanup starts.
WORKER = """#!/usr/bin/python3
import os, signal
journal = open(os.environ["JOURNAL"], "a", buffering=1)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
journal.write("begin\\n")
signal.sigwait([signal.SIGTERM])
journal.write("again\\n" if signal.sigtimedwait([signal.SIGTERM], 1) else "clean\\n")
"""
ESCAPED = "systemd-run --scope --quiet /etc/worker"  # `su` leaves the unit in the same way.


class Stop(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        (cls.ash,) = cls.enterClassContext(Machines(sys.argv[1], ["ash"]))
        form_cluster(cls.ash)
        cls.ash.must("memberctl", "setup", "--store")
        cls.ash.must("sh", "-c", 'printf %s "$0" >/etc/worker; chmod +x /etc/worker; echo item >/etc/items', WORKER)

    def words(self, file):
        return self.ash.must("cat", file).split()

    def expect_a_clean_stop(self, options, script, workers=1, around=()):
        unit = self.id().rpartition(".")[2].replace("_", "-")
        journal = f"/run/{unit}"
        self.ash.must("touch", journal)
        run = [*around, "memberctl", "run", "--service", "work", *options, "--", "sh", "-c", script, "{}"]
        self.ash.must("systemd-run", f"--unit={unit}", f"--setenv=JOURNAL={journal}", "-pTimeoutStopSec=15", *run)
        wait_until(lambda: self.words(journal) == ["begin"] * workers, lambda: self.ash.log(unit), 60)
        self.ash.must("systemctl", "stop", unit)
        self.assertEqual(self.words(journal)[workers:], ["clean"] * workers, self.ash.log(unit))

    def test_a_command_inside(self):
        self.expect_a_clean_stop([], "exec /etc/worker")

    def test_a_command_outside(self):
        self.expect_a_clean_stop([], f"exec {ESCAPED}")

    def test_an_item_inside(self):
        self.expect_a_clean_stop(["--each", "/etc/items"], "exec /etc/worker")

    def test_an_item_outside(self):
        self.expect_a_clean_stop(["--each", "/etc/items"], f"exec {ESCAPED}")

    def test_the_orphan_of_an_item_outside(self):
        self.expect_a_clean_stop(["--each", "/etc/items"], f"{ESCAPED}; true")

    def test_orphans_of_one_process_group_inside_and_outside(self):
        self.expect_a_clean_stop(["--each", "/etc/items"], f"/etc/worker & {ESCAPED}; true", workers=2)

    def test_a_command_outside_the_cgroup_namespace(self):
        self.expect_a_clean_stop([], f"exec {ESCAPED}", around=["unshare", "--cgroup"])

    def test_a_holder_inside(self):
        self.expect_a_clean_stop(["--active", "1"], "exec /etc/worker")

    def test_a_holder_outside(self):
        self.expect_a_clean_stop(["--active", "1"], f"exec {ESCAPED}")

    def test_the_orphan_of_a_holder_outside(self):
        self.expect_a_clean_stop(["--active", "1"], f"{ESCAPED}; true")


if __name__ == "__main__":
    enter_own_world()
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]], verbosity=2)
