"""Runs `memberctl run` as a service of systemd, with the unit that FAILOVER.md tells people to copy.

    run_under_systemd_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server and iproute2.
"""

import os
import pathlib
import re
import shutil
import sys
import time

from tests.support import SOURCES
from tests.support.machine_case import MachineCase
from tests.support.scenario import run_scenarios

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SKIPPED = 77
ETCD = "[Service]\nExecStart=/usr/bin/etcd --data-dir /tmp/etcd --unsafe-no-fsync\n"
# Says which signals it gets, and takes a second to finish its work.
DB = """#!/usr/bin/python3
import signal, socket, time
asked = []
def finish(number, _):
    asked.append(number)
    print("signal", number, flush=True)
signal.signal(signal.SIGTERM, finish)
server = socket.create_server(("127.0.0.1", 5432))
print("working", flush=True)
while not asked:
    time.sleep(0.05)
time.sleep(1)
"""


class Systemd(MachineCase):
    """A program and a store."""

    @classmethod
    def prepare(cls):
        cls.install_memberd(BIN, 'cluster = "prod"\nbind = "127.0.0.1:7747"\nstore = "etcd://127.0.0.1:2379"\n')
        (cls.root / "usr/bin/db").write_text(DB)
        (cls.root / "usr/bin/db").chmod(0o755)
        cls.write_unit("etcd", ETCD)
        cls.write_unit("db", re.search("```ini\n(.*?)```", (SOURCES / "docs/FAILOVER.md").read_text(), re.DOTALL)[1])

    def step_a_unit_may_start_before_its_agent_store_and_interface(self):
        """As a user who may talk to the agent, but has no agent of its own."""
        self.write_unit(
            "web",
            "[Service]\nUser=daemon\nGroup=memberd\nExecStart=/usr/bin/memberctl run --service web -- "
            "/usr/bin/sleep 1000\n",
        )
        self.do("systemctl", "daemon-reload")
        self.do("systemctl", "start", "web", "db")
        self.until(
            lambda: "waiting for the agent" in self.log("db") and "not registered" in self.log("web"),
            "it waits for the agent",
        )
        self.do("systemctl", "start", "etcd", "memberd")
        self.until(lambda: "web" in self.run_inside("memberctl", "services").stdout, "the agent knows it")
        self.until(lambda: "there is no network interface" in self.log("db"), "it waits for its interface")
        self.do("ip", "link", "add", "eth0", "type", "veth", "peer", "name", "other")
        self.do("ip", "link", "set", "eth0", "up")
        self.until(lambda: "working" in self.log("db"), "the program works")
        self.assertIn("10.0.0.9/24", self.do("ip", "address", "show", "eth0"))
        process = self.do("pgrep", "--full", "--exact", "/usr/bin/python3 /usr/bin/db").strip()
        self.assertIn(
            "/system.slice/db.service/memberd-",
            self.do("cat", f"/proc/{process}/cgroup"),
            "the limits and the log of the unit count",
        )

    def step_a_program_gets_each_signal_once(self):
        """If systemd has sent it to all processes of the unit, nobody may send another one."""
        self.do("systemctl", "stop", "db")
        self.assertEqual(self.log("db").count("signal 15"), 1)
        unit = (self.root / "etc/systemd/system/db.service").read_text()
        self.write_unit("db", unit.replace("[Service]\n", "[Service]\nKillMode=mixed\n"))
        self.do("systemctl", "daemon-reload")
        self.do("systemctl", "start", "db")
        self.until(lambda: self.log("db").count("working") == 2, "it works again")
        self.do("systemctl", "stop", "db")
        self.assertEqual(self.log("db").count("signal 15"), 2)

    def step_a_standby_notifies_systemd_as_the_holder_does(self):
        for name in ("one", "two"):
            self.write_unit(
                name,
                "[Service]\nType=notify\nTimeoutStartSec=5s\nWatchdogSec=5s\n"
                "ExecStart=/usr/bin/memberctl run --service pair --active 1 -- /usr/bin/sleep 1000\n",
            )
        self.do("systemctl", "daemon-reload")
        self.do("systemctl", "start", "one", "two")
        self.until(lambda: "waiting for the lease: " in self.log("one") + self.log("two"), "one of them waits")
        time.sleep(8)
        self.assertEqual(self.do("systemctl", "is-active", "one", "two"), "active\nactive\n")

    def step_a_reload_fails_if_a_file_has_a_mistake(self):
        """The agent goes on with what it knows. Without this, nobody would notice before the next restart."""
        settings = self.root / "etc/memberd/memberd.toml"
        right = settings.read_text()
        self.do("systemctl", "start", "memberd")
        self.do("systemctl", "reload", "memberd")
        settings.write_text(right + 'jion = ["store-2"]\n')
        self.assertNotEqual(self.run_inside("systemctl", "reload", "memberd").returncode, 0)
        self.assertIn('memberd.toml:4: unknown setting "jion"', self.log("memberd"))
        self.do("memberctl", "members")
        self.assertNotEqual(self.run_inside("systemctl", "restart", "memberd").returncode, 0)
        self.assertIn(
            'the service says: /etc/memberd/memberd.toml:4: unknown setting "jion"',
            self.run_inside("memberctl", "members").stdout,
        )
        settings.write_text(right)

    def step_memberctl_says_how_to_start_a_stopped_agent(self):
        self.do("systemctl", "enable", "--now", "memberd")
        self.do("memberctl", "members")
        self.do("systemctl", "stop", "memberd")
        self.assertIn(
            "has stopped: `sudo systemctl start memberd` starts the machine's agent",
            self.run_inside("memberctl", "members").stdout,
        )

    def step_a_copy_of_a_machine_is_told_to_take_another_name(self):
        self.do("systemctl", "start", "memberd")
        copy = self.run_inside(
            "memberd",
            "--cluster",
            "prod",
            "--bind",
            "127.0.0.1:7750",
            "--join",
            "127.0.0.1:7747",
            "--runtime-dir",
            "/tmp/copy",
        )
        self.assertEqual(copy.returncode, 1)
        self.assertIn("a living member at 127.0.0.1:7747 has that name; give this one another --name", copy.stdout)

    def step_a_copy_starts_seldom_until_the_original_has_gone(self):
        self.do("systemctl", "stop", "memberd")
        original = "/usr/bin/memberd --cluster prod --bind 127.0.0.1:7750 --runtime-dir /tmp/original"
        self.write_unit("original", f"[Service]\nType=notify\nExecStart={original}\n")
        (self.root / "etc/memberd/memberd.toml").write_text(
            'cluster = "prod"\nbind = "127.0.0.1:7747"\njoin = ["127.0.0.1:7750"]\n'
        )
        self.do("systemctl", "daemon-reload")
        self.do("systemctl", "start", "original")
        self.run_inside("systemctl", "start", "memberd")
        self.until(
            lambda: "a living member at 127.0.0.1:7750 has that name" in self.run_inside("memberctl", "members").stdout,
            "memberctl says why",
        )
        time.sleep(5)
        self.assertLessEqual(int(self.do("systemctl", "show", "--property=NRestarts", "--value", "memberd")), 1)
        self.do("systemctl", "stop", "original")
        self.until(lambda: self.run_inside("memberctl", "members").returncode == 0, "it works")

    def step_leaving_for_good_disables_the_agent(self):
        self.do("systemctl", "enable", "--now", "memberd")
        self.assertIn("stays off, also after a reboot", self.do("memberctl", "leave", "--for-good"))
        state = self.do("systemctl", "show", "--property=ActiveState,UnitFileState", "memberd")
        self.assertEqual(sorted(state.split()), ["ActiveState=inactive", "UnitFileState=disabled"])


if __name__ == "__main__":
    if os.geteuid() != 0 or not all(map(shutil.which, ("systemd-nspawn", "etcd", "ip"))):
        print("Needs root, systemd-container, etcd-server and iproute2.")
        sys.exit(SKIPPED)
    run_scenarios()
