"""What the cluster sees of a program is what systemd says of its unit, by any of its names, even if systemd is silent
for a while.

    unit_states_test.py BIN

Needs root and the Debian packages systemd-container and iproute2.
"""

import json
import os
import pathlib
import shutil
import signal
import sys
import time

from tests.support.machine_case import MachineCase
from tests.support.scenario import run_scenarios

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SKIPPED = 77
SLEEP = "[Service]\nExecStart=/usr/bin/sleep 1000\n"
# Says that it is ready once there is a file.
SLOW = """#!/usr/bin/python3
import os, pathlib, socket, time
while not pathlib.Path("/run/may-be-ready").exists():
    time.sleep(0.05)
manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
manager.connect(os.environ["NOTIFY_SOCKET"])
manager.send(b"READY=1")
time.sleep(1000)
"""
# Does what node does when it starts: it tries a rare system call, and writes code to memory.
LIKE_NODE = (
    "python3 -c 'import ctypes, mmap; ctypes.CDLL(None).pkey_alloc(0, 0); mmap.mmap(-1, 4096, "
    "prot=mmap.PROT_WRITE | mmap.PROT_EXEC)'"
)
SERVICES = {
    "db": 'unit = "mysql"\n',
    "php": 'unit = "php8.2-fpm"\n',
    "slow": 'unit = "slow"\n',
    "app": f'unit = "app"\ncheck = {{command = "{LIKE_NODE}", every = "1s"}}\n',
    "whole": 'unit = "whole"\n',
    "old": 'pid_file = "/run/old.pid"\n',
}


class UnitStates(MachineCase):
    """Programs that run under other users than the agent."""

    @classmethod
    def prepare(cls):
        cls.install_memberd(BIN, 'cluster = "prod"\nbind = "127.0.0.1:7747"\n')
        cls.write_unit("mariadb", SLEEP + "[Install]\nAlias=mysql.service\n")
        cls.write_unit("php8.2-fpm", SLEEP)
        cls.write_unit("app", SLEEP)
        # As Debian's postgresql, it only stands for another one.
        cls.write_unit(
            "whole",
            "[Unit]\nWants=whole@main.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n",
        )
        cls.write_unit("whole@", "[Unit]\nPartOf=whole.service\nBefore=whole.service\n" + SLEEP)
        (cls.root / "usr/bin/slow").write_text(SLOW)
        (cls.root / "usr/bin/slow").chmod(0o755)
        cls.write_unit("slow", "[Service]\nType=notify\nExecStart=/usr/bin/slow\n")
        cls.write_unit("old", "[Service]\nExecStart=/bin/sh -c 'echo $$$$ >/run/old.pid; exec sleep 1000'\n")
        # The agent waits for answers of systemd for a shorter time than usual.
        (cls.root / "etc/systemd/system/memberd.service.d").mkdir()
        (cls.root / "etc/systemd/system/memberd.service.d/test.conf").write_text(
            "[Service]\nEnvironment=SYSTEMD_BUS_TIMEOUT=2s\n"
        )
        files = cls.root / "etc/memberd/services"
        files.mkdir()
        for service, text in SERVICES.items():
            (files / f"{service}.toml").write_text(f'service = "{service}"\n{text}')

    def ready(self):
        found = json.loads(self.run_inside("memberctl", "services", "--format", "json").stdout or "[]")
        return {instance["service"] for instance in found if instance["state"] == "ready"}

    def step_the_agent_finds_units_by_any_name(self):
        self.do("systemctl", "enable", "mariadb")
        self.do("systemctl", "start", "dbus", "memberd", "mariadb", "php8.2-fpm", "app", "old", "whole")
        self.until(lambda: self.ready() == {"db", "php", "app", "old", "whole"}, "all are ready")
        time.sleep(1)
        self.do("systemctl", "restart", "mariadb")
        restarted = time.monotonic()
        self.until(lambda: "db" in self.ready(), "it is back")
        self.assertLess(time.monotonic() - restarted, 20, "systemd tells the agent, which would ask only after 30 s")
        self.do("systemctl", "stop", "whole@main")
        self.until(lambda: "whole" not in self.ready(), "its part has ended")
        self.do("systemctl", "restart", "whole")
        self.until(lambda: "whole" in self.ready(), "its part is back")

    def step_a_program_is_ready_when_it_says_so(self):
        self.do("systemctl", "start", "--no-block", "slow")
        self.until(lambda: "slow.service is activating" in self.run_inside("memberctl", "checks").stdout, "it starts")
        self.assertNotIn("slow", self.ready())
        (pathlib.Path(f"/proc/{self.init}/root/run/may-be-ready")).touch()
        self.until(lambda: "slow" in self.ready(), "it is ready")

    def step_what_systemd_does_not_say_changes_nothing(self):
        """The agent asks at least every 30 seconds."""
        os.kill(int(self.init), signal.SIGSTOP)
        try:
            end = time.monotonic() + 36
            while time.monotonic() < end:
                self.assertEqual(self.ready(), set(SERVICES))
                time.sleep(0.5)
        finally:
            os.kill(int(self.init), signal.SIGCONT)
        self.do("systemctl", "stop", "app")
        self.until(lambda: "app" not in self.ready(), "it has ended")

    def step_processes_that_the_agent_can_not_see_have_not_ended(self):
        (self.root / "etc/systemd/system/memberd.service.d/test.conf").write_text("[Service]\nProtectProc=invisible\n")
        self.do("systemctl", "daemon-reload")
        self.do("systemctl", "restart", "memberd")
        self.until(lambda: self.ready() == set(SERVICES) - {"app"}, "they are found")
        time.sleep(2)
        self.assertEqual(self.ready(), set(SERVICES) - {"app"})
        self.do("sh", "-c", "kill -KILL $(cat /run/old.pid)")
        self.until(lambda: "old" not in self.ready(), "its end is seen all the same")

    def step_a_unit_that_systemd_starts_again_and_again_is_named(self):
        self.write_unit(
            "sad", "[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestart=always\nRestartSec=1s\nExecStart=/bin/false\n"
        )
        (self.root / "etc/memberd/services/sad.toml").write_text('service = "sad"\nport = 4444\nunit = "sad"\n')
        self.do("systemctl", "daemon-reload")
        self.do("systemctl", "start", "sad")
        self.do("systemctl", "reload", "memberd")
        self.until(
            lambda: "No member serves sad: its unit has failed on" in self.run_inside("memberctl").stdout,
            "all hear of it",
        )
        self.assertIn("its unit has failed on", self.run_inside("memberctl", "services", "sad").stdout)
        self.do("systemctl", "stop", "sad")
        # A stop that meets the exiting process leaves the unit failed.
        self.run_inside("systemctl", "reset-failed", "sad")
        self.until(
            lambda: "No member serves sad: it doesn't run on" in self.run_inside("memberctl").stdout,
            "it was stopped, but is declared",
        )

    def step_a_program_may_give_its_work_to_a_new_process(self):
        self.write_unit(
            "twin",
            "[Service]\nType=forking\nPIDFile=/run/twin.pid\nExecStart=/bin/sh -c "
            "'for name in twin next; do sleep 1000 & echo $$! >/run/$$name.pid; done'\n",
        )
        (self.root / "etc/memberd/services/twin.toml").write_text('service = "twin"\nunit = "twin"\n')
        self.do("systemctl", "daemon-reload")
        self.do("systemctl", "start", "twin")
        self.do("systemctl", "reload", "memberd")
        self.until(lambda: "twin" in self.ready(), "it runs")
        self.do("sh", "-c", "old=$(cat /run/twin.pid); cp /run/next.pid /run/twin.pid; kill $old")
        time.sleep(3)
        self.assertIn("twin", self.ready())


if __name__ == "__main__":
    if os.geteuid() != 0 or not shutil.which("systemd-nspawn"):
        print("needs root and the package systemd-container")
        sys.exit(SKIPPED)
    run_scenarios()
