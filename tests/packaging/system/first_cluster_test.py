"""Follows FIRST_CLUSTER.md on three machines, with the package of this build. Then runs the recipes of SERVICES.md
there.

    first_cluster_test.py BUILD_DIR

Needs root and the Debian packages systemd-container, nginx, prometheus, etcd-server and postgresql. It downloads
systemd-resolved and dnsmasq, and installs them only on its machines: they would take over this machine's DNS.
"""

import pathlib
import re
import shutil
import sys
import tempfile
import unittest

from tests.support.machines import NETWORK, Machines, enter_own_world, until
from tests.support.packages import download, pack
from tests.support.page_steps import blocks, steps
from tests.support.scenario import run_scenarios

PATIENCE_S = 150
OWN_VALUES = {"10.0.0.9": f"{NETWORK}.9", "eth0": "host0"}
RESOLVERS = "systemd-resolved", "dnsmasq"


def shell(commands):
    for written, own in OWN_VALUES.items():
        commands = commands.replace(written, own)
    return "bash", "-ec", f"cd /root\n{commands}"


def expect(machine, commands, output):
    """Repeats the commands until they print these lines, in which "..." stands for some columns."""
    patterns = [re.escape(line).replace(re.escape(" ..."), ".*") for line in output.splitlines()]
    said = []

    def is_printed():
        said.append(machine.run(*shell(commands))[1])
        return all(re.search(f"(?m)^{pattern}", said[-1]) for pattern in patterns)

    until(is_printed, lambda: f"{machine.name} prints\n{output}\ninstead of\n{said[-1]}", PATIENCE_S, pause_s=1)


def write_file(machine, block):
    """The block's first line is a comment with the path."""
    file = machine.root / re.match(r"# /(\S+)\n", block)[1]
    file.parent.mkdir(exist_ok=True)
    file.write_text(block)


class Pages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        testbed = Machines(None, ["ash", "birch", "cedar"])
        for machine in testbed.all:
            shutil.copytree(PACKAGES, machine.root / "root", dirs_exist_ok=True)
            # The machines have no mirror, so apt must know of no upgrades.
            shutil.rmtree(machine.root / "var/lib/apt/lists")
            (machine.root / "var/lib/man-db/auto-update").unlink(missing_ok=True)  # That would take seconds.
        cls.ash, cls.birch, cls.cedar = cls.enterClassContext(testbed)

    def step_the_tutorial_works_as_written(self):
        for commands, output in steps("FIRST_CLUSTER.md"):
            for machine in [getattr(self, name) for name in re.findall("ash|birch|cedar", commands.splitlines()[0])]:
                print(machine.name, commands.splitlines()[1], flush=True)
                if output:
                    expect(machine, commands, output)
                elif "poweroff" in commands:
                    expect(self.birch, "memberctl services web", " ...it runs on ash")
                    machine.run(*shell(commands))
                    machine.container.wait(PATIENCE_S)
                    machine.power_off()
                else:
                    # nginx is installed already, so apt doesn't start it.
                    said = machine.must(
                        *shell(commands.replace("install -y nginx", "install -y nginx; systemctl enable --now nginx"))
                    )
                    for other, invitation in zip(
                        (self.birch, self.cedar), re.findall("(?m)^memberctl setup --join .*", said)
                    ):
                        other.must(*shell(invitation))
        self.assertEqual(self.cedar.run("memberctl")[0], 2)

        self.birch.must(*shell("hostname >/var/www/html/name"))
        self.ash.boot()
        self.ash.wait_for_boot()
        expect(self.ash, "memberctl services web", " ...it runs on birch")
        until(
            lambda: self.cedar.run("memberctl")[0] == 0, lambda: self.cedar.run("memberctl")[1], PATIENCE_S, pause_s=1
        )

    def step_another_machine_can_use_the_postgresql_of_the_first_service_file(self):
        write_file(self.birch, blocks("SERVICES.md", "toml")[0])
        self.birch.must(*shell("systemctl start postgresql; systemctl reload memberd"))
        expect(self.cedar, "memberctl services db", "birch/db/1 ... unhealthy")
        self.birch.must(*shell(steps("SERVICES.md")[0].commands))
        expect(self.cedar, "memberctl services db", "birch/db/1 ... ready")
        self.cedar.must("pg_isready", "--host", self.birch.address)

    def step_programs_find_a_service_through_each_resolver(self):
        for machine, resolver, file in zip(
            (self.ash, self.cedar), RESOLVERS, blocks("SERVICES.md", "ini")[: len(RESOLVERS)], strict=True
        ):
            with self.subTest(resolver):
                settings = machine.root / "etc/memberd/memberd.toml"
                settings.write_text(blocks("SERVICES.md", "toml")[1] + settings.read_text())
                machine.must("systemctl", "restart", "memberd")
                machine.must(*shell(f"echo nameserver 127.0.0.1 >/etc/resolv.conf; dpkg --install {resolver}/*.deb"))
                [lookup] = (one.commands for one in steps("SERVICES.md") if one.commands.startswith("getent"))
                self.assertNotEqual(machine.run(*shell(lookup))[0], 0)
                write_file(machine, file)
                machine.must("systemctl", "restart", resolver)
                expect(machine, lookup, f"{self.birch.address} ...")


def fetch_packages(folder):
    pack(pathlib.Path(sys.argv[1]).resolve(), folder, ["memberd"])
    shutil.rmtree(folder / "_CPack_Packages")
    for name in RESOLVERS:
        download(folder / name, [name])


if len(sys.argv) == 2:
    with tempfile.TemporaryDirectory(prefix="memberd-first-cluster-") as temporary:
        fetch_packages(pathlib.Path(temporary))
        enter_own_world(temporary)
enter_own_world()
PACKAGES = pathlib.Path(sys.argv[2])
run_scenarios(argv=sys.argv[:1])
