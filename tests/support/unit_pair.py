"""A holder and a standby with systemd, and many failover services on them, so that tests share the boot and their
waits."""

import pathlib
import sys
import unittest

from tests.support.machines import Machines, enter_own_world, form_cluster, until
from tests.support.scenario import run_scenarios

# Each start adds its time to a file. SIGUSR1 lets the program exit without an error.
UNIT = """[Unit]
StartLimitIntervalSec=0
[Service]
ExecStartPre=/bin/sh -c 'cat /proc/uptime >>/srv/%N.starts'
ExecStart=/bin/sh -c 'trap "exit 0" USR1; sleep infinity & wait'
"""


class UnitPair(unittest.TestCase):
    """At first, ash runs all services. elm has the lease store, and is the standby."""

    units = {}  # by service: more lines for the section [Service] of its unit
    settings = {}  # by service: more lines for its service file
    without_standby = ()
    system = "/"  # the Debian that the machines have

    @classmethod
    def setUpClass(cls):
        testbed = Machines(cls.programs, ["ash", "elm"], system=cls.system)
        for machine in testbed.all:
            (machine.root / "srv/healthy").touch()
            for name, lines in cls.units.items():
                (machine.root / f"lib/systemd/system/{name}.service").write_text(UNIT + lines)
        cls.ash, cls.elm = cls.enterClassContext(testbed)
        form_cluster(cls.ash, cls.elm)
        cls.elm.must("memberctl", "setup", "--store")
        # A candidate whose unit runs already doesn't wait for other candidates.
        if cls.units:
            cls.ash.must("systemctl", "start", *cls.units)
        cls.offer(cls.ash, cls.units)
        for name in cls.units:
            cls.expect_on(cls.ash, name)
        shared = [name for name in cls.units if name not in cls.without_standby]
        cls.offer(cls.elm, shared)
        for name in shared:
            cls.expect_standby(cls.elm, name)

    @classmethod
    def offer(cls, machine, names):
        (machine.root / "etc/memberd/services").mkdir(exist_ok=True)
        for name in names:
            text = f'service = "{name}"\nunit = "{name}"\nactive = 1\n{cls.settings.get(name, "")}'
            (machine.root / f"etc/memberd/services/{name}.toml").write_text(text)
        machine.must("systemctl", "reload", "memberd")

    @classmethod
    def expect(cls, name, what, is_true, patience=90):
        def explain():
            logs = [
                f"--- {one.name}\n{one.log(f'memberd-unit@{name}')}{one.run('memberctl', 'services', name)[1]}"
                for one in (cls.ash, cls.elm)
            ]
            return "\n".join([f"{name}: {what}", *logs])

        until(is_true, explain, patience)

    @classmethod
    def expect_on(cls, machine, name, patience=90):
        def is_there():
            ready = [one["member"] for one in cls.elm.ask("services", name) if one["state"] == "ready"]
            return ready == [machine.name] and cls.holder(name) == machine.name

        cls.expect(name, f"{machine.name} holds the lease and is ready", is_there, patience)

    @classmethod
    def expect_standby(cls, machine, name):
        cls.expect(
            name, f"{machine.name} is a standby", lambda: "it runs on" in machine.run("memberctl", "services", name)[1]
        )

    @classmethod
    def holder(cls, name):
        return cls.elm.run("sh", "-c", f"memberctl leader {name} 2>/dev/null")[1].strip() or None

    @staticmethod
    def show(machine, name, value):
        return machine.must("systemctl", "show", "--value", "--property", value, name).strip()

    @staticmethod
    def starts(machine, name):
        """The uptime at each start of the unit."""
        file = machine.root / f"srv/{name}.starts"
        return [float(line.split()[0]) for line in file.read_text().splitlines()] if file.exists() else []

    def expect_undisturbed(self, name):
        self.expect_on(self.ash, name)
        self.assertEqual((len(self.starts(self.ash, name)), self.starts(self.elm, name)), (1, []))


def main():
    enter_own_world()
    UnitPair.programs = pathlib.Path(sys.argv.pop(1)).resolve()
    run_scenarios()
