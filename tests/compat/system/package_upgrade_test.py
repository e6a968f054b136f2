"""Upgrades a cluster from the packages of the latest release to those of this build, as UPGRADING.md says, and
downgrades it again.

    package_upgrade_test.py BUILD_DIR

The release is built from the repository's history. Its programs set up the cluster and the lease store.
"""

import pathlib
import shutil
import sys
import tempfile
import unittest

from tests.compat.system.release_build import RELEASE, build_release
from tests.support.machines import Machines, enter_own_world, form_cluster, until
from tests.support.packages import pack
from tests.support.scenario import run_scenarios

PACKAGES = "memberd", "python3-memberd"
# Each machine has these units. The first three need a lease, and write down each start.
WORK = "sh -c 'echo >>/srv/%N.starts; exec sleep infinity'"
LEASED = {
    "db": WORK,
    "worker": f"memberctl run --service worker --active 1 -- {WORK}",
    "job": f"memberctl lock job -- {WORK}",
}
UNITS = {**LEASED, "web": "/usr/bin/python3 /srv/web.py"}
WEB = """import memberd, signal, socket
listener = socket.create_server(("", 8000))
cluster = memberd.connect()
me = cluster.serve("web", 8000)
signal.pause()
"""


def install(machine, age):
    machine.must("sh", "-c", f"dpkg --install /srv/{age}/*.deb")


def pid(machine, unit):
    return int(machine.must("systemctl", "show", "--value", "--property", "MainPID", unit))


def runs_installed_program(machine, unit):
    return not machine.must("readlink", f"/proc/{pid(machine, unit)}/exe").strip().endswith("(deleted)")


class PackageUpgrade(unittest.TestCase):
    """At first, ash holds all leases, and elm is the standby. oak has the lease store. fir is no member."""

    @classmethod
    def setUpClass(cls):
        packages = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        for age, build in ("old", build_release()), ("new", BUILD):
            (packages / age).mkdir()
            pack(build, packages / age, PACKAGES)
        machines = Machines(BUILD / "bin", ["ash", "elm", "oak", "fir"])
        for machine in machines.all:
            for file in *machine.root.glob("etc/systemd/system/memberd*"), *machine.root.glob("usr/bin/member[dc]*"):
                file.unlink()  # Here, the packages bring these.
            shutil.copytree(
                packages, machine.root / "srv", ignore=shutil.ignore_patterns("_CPack*"), dirs_exist_ok=True
            )
            (machine.root / "srv/web.py").write_text(WEB)
            for name, command in UNITS.items():
                (machine.root / f"lib/systemd/system/{name}.service").write_text(f"[Service]\nExecStart={command}\n")
        cls.ash, cls.elm, cls.oak, cls.fir = cls.enterClassContext(machines)
        cls.members = cls.elm, cls.ash, cls.oak

    def starts(self, name):
        files = {machine.name: machine.root / f"srv/{name}.starts" for machine in self.members}
        return {machine: len(file.read_text()) for machine, file in files.items() if file.exists()}

    def expect_starts(self, name, **counts):
        until(
            lambda: self.starts(name) == counts, lambda: f"{name} has the starts {counts}, not {self.starts(name)}", 60
        )

    def expect_no_fault(self):
        def ready(machine, name):
            return sum(one["state"] == "ready" for one in machine.ask("services", name))

        for machine in self.members:
            until(
                lambda: (
                    machine.run("memberctl")[0] == 0
                    and [ready(machine, name) for name in ("web", "db", "worker")] == [2, 1, 1]
                ),
                lambda: machine.run("memberctl")[1] + machine.run("memberctl", "services")[1],
                60,
            )

    def install_and_keep_table(self, machine, age):
        def count():
            return machine.log("memberd").count("starting with the member table of the last run")

        before = count()
        install(machine, age)
        until(lambda: count() > before, lambda: f"the {age} agent inherits the table:\n{machine.log('memberd')}", 60)

    def step_the_release_sets_up_the_cluster(self):
        for machine in self.members:
            install(machine, "old")
        form_cluster(*self.members)
        self.oak.must("memberctl", "setup", "--store")
        for machine in self.ash, self.elm:
            (machine.root / "etc/memberd/services/db.toml").write_text('service = "db"\nunit = "db"\nactive = 1\n')
            machine.must("systemctl", "reload", "memberd")
            machine.must("systemctl", "start", "worker", "job", "web")
            for name in LEASED:
                self.expect_starts(name, ash=1)
        self.expect_no_fault()
        type(self).invitation = self.ash.must("memberctl", "invite")

    def step_an_upgrade_restarts_only_the_agents(self):
        def workloads():
            return (
                {
                    (machine.name, unit): pid(machine, unit)
                    for machine in (self.ash, self.elm)
                    for unit in (*UNITS, "memberd-unit@db")
                },
                {name: self.starts(name) for name in LEASED},
            )

        before = workloads()
        for machine, observer in zip(self.members, self.members[1:] + self.members[:1]):
            moves = observer.must("memberctl", "--format", "json", "events", "--since", "1h", "--type", "ring")
            self.install_and_keep_table(machine, "new")
            self.expect_no_fault()
            self.assertTrue(runs_installed_program(machine, "memberd"))
            self.assertNotIn(RELEASE, machine.must("memberd", "--version"))
            self.assertEqual(
                observer.must("memberctl", "--format", "json", "events", "--since", "1h", "--type", "ring"), moves
            )
            self.assertEqual(workloads(), before)
        for unit in "memberd-unit@db", "worker", "job":
            self.assertFalse(runs_installed_program(self.ash, unit), unit)

    def step_open_invitations_have_ended(self):
        install(self.fir, "new")
        self.assertNotEqual(self.fir.run("sh", "-c", self.invitation)[0], 0)
        self.fir.must("sh", "-c", self.ash.must("memberctl", "invite"))

    def step_restarted_standbys_take_over_from_the_old_holders(self):
        restart = "systemctl", "restart", "memberd-unit@db", "worker", "job", "web"
        self.elm.must(*restart)
        self.expect_no_fault()
        for name, unit in ("db", "memberd-unit@db"), ("worker", "worker"):
            until(
                lambda: "it runs on ash" in self.elm.log(unit).rpartition("Stopped ")[2],
                lambda: f"elm is a standby of {name}:\n{self.elm.log(unit)}",
                60,
            )
            self.elm.must("memberctl", "move", name, "--to", "elm")
        self.ash.must("systemctl", "stop", "job")
        for name in LEASED:
            self.expect_starts(name, ash=1, elm=1)
        self.ash.must(*restart)
        self.expect_no_fault()
        self.assertEqual(pid(self.ash, "db"), 0)
        self.assertTrue(runs_installed_program(self.ash, "memberd-unit@db"))

    def step_the_release_runs_again_after_a_downgrade(self):
        for machine in *self.members, self.fir:
            self.install_and_keep_table(machine, "old")
            self.assertIn(RELEASE, machine.must("memberd", "--version"))
            self.assertTrue(runs_installed_program(machine, "memberd"))
        for name in LEASED:
            self.expect_starts(name, ash=1, elm=1)
        for machine in self.ash, self.elm:  # the standby first
            machine.must("systemctl", "restart", "memberd-unit@db", "worker", "job")
            self.expect_no_fault()
        until(lambda: all(sum(self.starts(name).values()) == 3 for name in LEASED), "each has started a third time", 60)


if __name__ == "__main__":
    enter_own_world()
    BUILD = pathlib.Path(sys.argv.pop(1)).resolve()
    run_scenarios()
