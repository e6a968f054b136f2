"""Tests that share one machine of machines.py, which has no network but loopback.

Needs root and the Debian packages systemd-container and iproute2.
"""

import ctypes
import shutil
import subprocess
import unittest

from tests.support import SOURCES
from tests.support.machines import BareMachine, mount_folder, programs_in, remove_folder, until

CLONE_NEWNS, LIMIT_S = 0x20000, 60


class MachineCase(unittest.TestCase):
    """A subclass prepares the file system."""

    init = None  # the first process in the container

    @classmethod
    def setUpClass(cls):
        # Mounts end with this process.
        if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
            raise AssertionError("this needs root")
        folder = mount_folder()
        cls.addClassCleanup(remove_folder, folder)
        machine = cls.machine = BareMachine(folder / "store-1", "store-1")
        cls.root = machine.root
        cls.prepare()
        cls.addClassCleanup(machine.power_off)
        machine.boot()
        machine.wait_for_boot()
        cls.init = machine.init
        cls.do("ip", "link", "set", "lo", "up")

    @classmethod
    def prepare(cls):
        raise NotImplementedError

    @classmethod
    def install_memberd(cls, folder, settings):
        """Does what the package does."""
        for program in programs_in(folder):
            shutil.copy(program, cls.root / "usr/bin")
        (cls.root / "etc/memberd").mkdir()
        (cls.root / "etc/memberd/memberd.toml").write_text(settings)
        cls.write_unit(
            "memberd", (SOURCES / "cli/packaging/memberd.service").read_text().replace("@bindir@", "/usr/bin")
        )

    @classmethod
    def write_unit(cls, name, text):
        (cls.root / f"etc/systemd/system/{name}.service").write_text(text)

    @classmethod
    def inside(cls, *words):
        return cls.machine.inside(*words)

    @classmethod
    def run_inside(cls, *words):
        return subprocess.CompletedProcess(words, *cls.machine.run(*words))

    @classmethod
    def do(cls, *words):
        return cls.machine.must(*words)

    @classmethod
    def until(cls, condition, what):
        return until(
            condition,
            lambda: f"{what}\n{cls.run_inside('journalctl', '--no-pager', '-n', '30').stdout}",
            LIMIT_S,
            pause_s=0.1,
        )

    def log(self, unit):
        return self.machine.log(unit)
