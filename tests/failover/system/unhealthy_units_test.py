"""Which unhealthy units fail over after a minute, and which stay. All faults begin at once, so the tests share that
minute.

    unhealthy_units_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client and iproute2.
"""

import time

from tests.support.machines import uptime
from tests.support.unit_pair import UnitPair, main

MINUTE = 59.9  # by a clock that counts hundredths
CHECK = 'check = {{command = "test -e /srv/{}", every = "1s"}}\n'.format


class UnhealthyUnits(UnitPair):
    units = {
        "cold": "",
        "hot": "",
        "steady": "",
        "alone": "",
        "hanging": "ExecStop=/bin/sleep infinity\nTimeoutStopSec=infinity\n",
        "crashing": "ExecStart=\nExecStart=/bin/sh -c 'sleep 14; exit 3'\nRestart=on-failure\n",
    }
    settings = {
        "cold": CHECK("healthy"),
        "steady": CHECK("."),
        "alone": CHECK("healthy"),
        "hot": CHECK("healthy")
        + (
            'standby = "hot"\nstateless = true\non_active = "cat /proc/uptime >/srv/promoted.starts"\n'
            'on_standby = "rm -f /srv/promoted.*"\n'
        ),
    }
    without_standby = ("alone",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.faults_at = uptime()
        (cls.ash.root / "srv/healthy").unlink()
        cls.ash.must("kill", "-USR1", cls.show(cls.ash, "hanging", "MainPID"))

    def states(self, name):
        return self.show(self.ash, name, "ActiveState"), self.show(self.elm, name, "ActiveState")

    def wait_until_after_faults(self, seconds):
        time.sleep(max(0, self.faults_at + seconds - uptime()))

    def step_a_failing_health_check_moves_a_unit_and_a_passing_one_does_not(self):
        self.wait_until_after_faults(MINUTE)
        for name, start in (("cold", "cold"), ("hot", "promoted")):
            self.expect_on(self.elm, name)
            self.assertGreater(self.starts(self.elm, start)[0], self.faults_at + MINUTE)

        self.assertEqual(self.states("cold"), ("inactive", "active"))
        self.assertEqual(self.starts(self.ash, "promoted"), [])
        self.assertEqual(
            (self.states("hot"), len(self.starts(self.ash, "hot"))), (("active", "active"), 1), "only the role moves"
        )
        self.expect_undisturbed("steady")

    def step_without_a_standby_an_unhealthy_unit_stays(self):
        self.wait_until_after_faults(90)
        self.assertEqual([one["state"] for one in self.elm.ask("services", "alone")], ["unhealthy"])
        self.assertEqual((self.holder("alone"), self.show(self.ash, "alone", "ActiveState")), ("ash", "active"))
        self.assertEqual(len(self.starts(self.ash, "alone")), 1)

    def step_a_unit_that_runs_10_s_between_its_failures_stays(self):
        self.expect("crashing", "systemd restarts it 8 times", lambda: len(self.starts(self.ash, "crashing")) > 8, 180)
        self.assertEqual((self.holder("crashing"), self.starts(self.elm, "crashing")), ("ash", []))

    def step_a_hanging_exec_stop_moves_a_unit(self):
        """After the minute, the unit gets another one to stop."""
        self.wait_until_after_faults(2 * MINUTE)
        self.expect_on(self.elm, "hanging")
        self.assertGreater(self.starts(self.elm, "hanging")[0], self.faults_at + 2 * MINUTE)
        self.assertIn(self.show(self.ash, "hanging", "ActiveState"), ("inactive", "failed"))


if __name__ == "__main__":
    main()
