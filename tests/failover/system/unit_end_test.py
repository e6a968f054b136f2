"""A failover unit's processes are ended under a real systemd, whatever they and systemd do.

    unit_end_test.py END_UNIT

Needs root and the Debian packages systemd-container and iproute2.
"""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time
import unittest

from tests.support.machine_case import MachineCase

END_UNIT = pathlib.Path(sys.argv.pop(1)).resolve()
SKIPPED = 77
UNIT = """[Unit]
ConditionPathExists=/run/%p-here
StartLimitIntervalSec=0
[Service]
ExecStart=/bin/sh -c 'echo started; trap "" TERM; while :; do sleep 0.1; done'
Restart=always
"""


class UnitEnd(MachineCase):
    @classmethod
    def prepare(cls):
        shutil.copy(END_UNIT, cls.root / "usr/bin/end_unit")

    def start(self, name, more):
        self.write_unit(name, UNIT + more)
        self.do("systemctl", "daemon-reload")
        self.do("systemctl", "start", "dbus")
        self.do("touch", f"/run/{name}-here")
        self.do("systemctl", "start", name)
        self.until(lambda: "started" in self.log(name), "it runs")

    def end(self, name):
        return subprocess.Popen(
            self.inside("end_unit", f"/run/{name}-here", f"{name}.service"), stdout=subprocess.PIPE, text=True
        )

    def expect_end(self, name, process):
        """No process is left at the end, and none starts later."""
        said = process.communicate(timeout=60)[0]
        print(name, said.strip())
        self.assertEqual(process.returncode, 0)
        count = self.log(name).count("started")
        self.assertIn(self.run_inside("systemctl", "is-active", name).stdout.strip(), ("inactive", "failed"))
        self.assertEqual(self.run_inside("pgrep", "-f", "echo started").stdout, "")
        self.run_inside("systemctl", "start", name)
        time.sleep(1)
        self.assertEqual(self.log(name).count("started"), count)

    def test_a_unit_that_starts_again_at_once(self):
        self.start("at-once", "RestartSec=0\n")
        self.expect_end("at-once", self.end("at-once"))

    def test_a_unit_that_would_start_again_in_an_hour(self):
        self.start("hour", "RestartSec=1h\nExecStopPost=/bin/sleep 0.3\n")
        self.do("systemctl", "kill", "--signal", "KILL", "hour")
        self.until(
            lambda: self.run_inside("systemctl", "is-active", "hour").stdout.strip() == "activating",
            "it waits for its next start",
        )
        self.expect_end("hour", self.end("hour"))

    def test_a_unit_that_others_start_all_the_time(self):
        self.start("wanted", "RestartSec=0\n")
        self.do("touch", "/run/go-on")
        with subprocess.Popen(
            self.inside("sh", "-c", "while [ -e /run/go-on ]; do systemctl --no-block restart wanted; done")
        ):
            time.sleep(0.5)
            self.expect_end("wanted", self.end("wanted"))
            self.do("rm", "/run/go-on")

    def test_a_frozen_systemd_delays_only_the_answer(self):
        self.start("frozen", "RestartSec=0\n")
        os.kill(int(self.init), signal.SIGSTOP)
        try:
            ending = self.end("frozen")
            self.until(lambda: not self.run_inside("pgrep", "-f", "echo started").stdout, "it is killed")
            time.sleep(1)
            self.assertIsNone(ending.poll(), "systemd may still start it")
        finally:
            os.kill(int(self.init), signal.SIGCONT)
        self.expect_end("frozen", ending)

    def test_a_stop_that_systemd_has_queued_is_not_repeated(self):
        """systemd runs jobs only while no request waits, so repeated requests would keep a slow one from ever stopping
        the unit."""
        self.write_unit(
            "slow", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\nExecStop=/bin/sleep 3\n"
        )
        self.do("systemctl", "start", "dbus", "slow")
        self.do("systemd-run", "--unit=monitor", "dbus-monitor", "--system", "member=StopUnit")
        self.until(lambda: "NameLost" in self.log("monitor"), "the monitor listens")
        with self.end("slow") as ending:
            self.assertEqual(ending.wait(60), 0)
        self.until(lambda: "slow.service" in self.log("monitor"), "the monitor has seen the stop")
        self.assertLess(self.log("monitor").count("slow.service"), 4)

    def test_systemd_that_begins_anew_is_asked_again(self):
        self.start("anew", "RestartSec=0\n")
        with subprocess.Popen(self.inside("systemctl", "daemon-reexec")):
            ending = self.end("anew")
        self.expect_end("anew", ending)


if __name__ == "__main__":
    if os.geteuid() != 0 or not all(map(shutil.which, ("systemd-nspawn", "ip"))):
        print("Needs root, systemd-container and iproute2.")
        sys.exit(SKIPPED)
    unittest.main(verbosity=2)
