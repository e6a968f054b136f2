"""What holders, standbys and `memberctl units` do while systemd or D-Bus doesn't answer.

    silent_systemd_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client and iproute2.
"""

import contextlib
import os
import signal
import subprocess
import time

from tests.support import unit_pair
from tests.support.machines import NETWORK, until

SILENT = "its systemd or D-Bus doesn't answer"
ADDRESS = f"{NETWORK}.97/24"
HOT = """standby = "hot"
stateless = true
on_active = "touch /srv/hot.on"
on_standby = "while test -e /srv/slow; do touch /srv/demoting; sleep 0.2; done; rm -f /srv/hot.on"
"""


@contextlib.contextmanager
def frozen_systemd(machine):
    os.kill(int(machine.init), signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(int(machine.init), signal.SIGCONT)


@contextlib.contextmanager
def frozen_bus(machine):
    machine.must("systemctl", "kill", "--signal=STOP", "dbus.service")
    try:
        yield
    finally:
        machine.must("systemctl", "kill", "--signal=CONT", "dbus.service")


class SilentSystemd(unit_pair.UnitPair):
    units = {"cold": "Restart=always\n", "hot": ""}
    settings = {"hot": HOT}

    @classmethod
    def offer(cls, machine, names):
        (machine.root / "etc/memberd/services").mkdir(exist_ok=True)
        (machine.root / "etc/memberd/services/gate.toml").write_text(
            f'service = "gate"\nactive = 1\nvip = "{ADDRESS}@host0"\n'
        )
        super().offer(machine, names)
        cls.expect_on(cls.ash, "gate")

    def status(self):
        return " ".join(self.elm.run("memberctl")[1].split())

    def expect_status(self, words):
        until(lambda: words in self.status(), self.status, 40)

    def expect_all_well(self):
        until(lambda: self.elm.run("memberctl")[0] == 0 and SILENT not in self.status(), self.status, 60)

    def expect_same_runs(self):
        self.expect_undisturbed("cold")
        self.expect_on(self.ash, "hot")
        self.assertEqual(len(self.starts(self.ash, "hot")), 1)

    def step_a_slow_daemon_reload_moves_nothing_and_is_no_fault(self):
        self.expect_all_well()
        generators = [one.root / "etc/systemd/system-generators/slow" for one in (self.ash, self.elm)]
        for generator in generators:
            generator.parent.mkdir(exist_ok=True)
            generator.write_text("#!/bin/sh\nsleep 14\n")
            generator.chmod(0o755)

        begin = time.monotonic()
        reloads = [subprocess.Popen(one.inside("systemctl", "daemon-reload")) for one in (self.ash, self.elm)]
        while any(reload.poll() is None for reload in reloads):
            self.elm.must("memberctl")
            time.sleep(1)

        self.assertGreater(time.monotonic() - begin, 14)
        for generator in generators:
            generator.unlink()
        self.expect_same_runs()

    def step_apply_writes_missing_guards_and_weakens_none(self):
        folder = self.ash.root / "etc/systemd/system"
        guards = {path: path.read_text() for path in folder.glob("*.d/memberd.conf")}
        self.assertIn("ExecCondition=", guards[folder / "cold.service.d/memberd.conf"])
        (folder / "new.service").write_text(unit_pair.UNIT)
        file = self.ash.root / "etc/memberd/services/new.toml"
        file.write_text('service = "new"\nunit = "new"\nactive = 1\n')

        with frozen_systemd(self.ash):
            code, said = self.ash.run("timeout", "45", "memberctl", "units", "apply", "/etc/memberd/services")
            type(self).status_when_frozen = self.status()

        self.assertEqual(code, 1, said)
        self.assertIn("systemd doesn't answer", said)
        self.assertEqual({path: path.read_text() for path in guards}, guards)
        self.assertIn("ConditionPathExists=", (folder / "new.service.d/memberd.conf").read_text())
        self.ash.must("systemctl", "reload", "memberd")
        self.expect_on(self.ash, "new")

    def step_the_holder_has_kept_its_units_and_the_status_has_named_its_systemd(self):
        self.assertIn(f"cold can't start or stop on ash: {SILENT}", self.status_when_frozen)
        self.expect_same_runs()
        self.expect_all_well()

    def step_only_a_standby_that_must_start_a_unit_is_held_back(self):
        with frozen_bus(self.elm):
            self.expect_status(f"cold can't fail over to elm: {SILENT}")

            self.ash.must("systemctl", "stop", *(f"memberd-unit@{name}" for name in ("cold", "hot", "gate")))

            self.expect("hot", "elm promotes it", (self.elm.root / "srv/hot.on").exists, 20)
            self.expect("gate", "elm has the address", lambda: ADDRESS in self.elm.must("ip", "address"), 20)
            self.assertIsNone(self.holder("cold"))
            self.ash.must("systemctl", "start", *(f"memberd-unit@{name}" for name in ("cold", "hot", "gate")))
            self.expect_on(self.ash, "cold")
        self.expect_all_well()

    def step_a_killed_holder_ends_its_unit_and_frees_the_lease_without_d_bus(self):
        with frozen_bus(self.ash):
            self.ash.must("systemctl", "kill", "--signal=KILL", "memberd-unit@cold")

            self.expect("cold", "ash frees it", lambda: "Others may take over" in self.ash.log("memberd-unit@cold"), 20)
            self.assertEqual(self.show(self.ash, "cold", "ActiveState"), "inactive")
            self.expect_on(self.elm, "cold")

    def step_silence_is_not_taken_for_the_stop_of_a_hot_unit(self):
        self.expect_standby(self.ash, "hot")
        (self.elm.root / "srv/slow").touch()
        self.elm.must("systemctl", "stop", "hot")
        self.expect("hot", "on_standby runs", (self.elm.root / "srv/demoting").exists)
        self.elm.must("systemctl", "start", "hot")

        with frozen_systemd(self.elm):
            (self.elm.root / "srv/slow").unlink()
            self.expect("hot", "it waits", lambda: "waiting for systemd" in self.elm.log("memberd-unit@hot"), 40)

        self.expect_on(self.ash, "hot")
        self.expect_standby(self.elm, "hot")

    def step_a_reload_needs_no_d_bus(self):
        folder = self.elm.root / "etc/systemd/system"
        (folder / "late.service").write_text(unit_pair.UNIT + "Restart=always\n")
        (self.elm.root / "etc/memberd/services/late.toml").write_text('service = "late"\nunit = "late"\nactive = 1\n')

        with frozen_bus(self.elm):
            self.elm.must("systemctl", "reload", "memberd")

        self.assertIn("ExecCondition=", (folder / "late.service.d/memberd.conf").read_text())


if __name__ == "__main__":
    unit_pair.main()
