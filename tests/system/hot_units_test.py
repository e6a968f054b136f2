#!/usr/bin/python3
"""A unit that runs on all machines, and only its role moves: Redis with a replica, as DATABASES.md describes it.

    hot_units_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client, iproute2 and redis-server.
"""
import os
import pathlib
import re
import shutil
import sys
import time
import unittest

from machines import SOURCES, Machines, enter_own_world, until

SKIPPED = 77
UNIT, VIP = "redis-server.service", "10.77.48.99"
FILE = re.search(r"```toml\n# /etc/memberd/services/redis.toml\n(.*?)```", (SOURCES / "docs/DATABASES.md").read_text(encoding="utf-8"), re.DOTALL)[1]
SETTINGS = f"bind 0.0.0.0\nprotected-mode no\nsupervised systemd\ndir /var/lib/redis\nsave \"\"\nreplicaof {VIP} 6379\n"


class HotUnits(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.ash, cls.elm, cls.oak = cls.enterClassContext(Machines(BIN, ["ash", "elm", "oak"]))
        cls.ash.must("memberctl", "keys", "generate", "/etc/memberd/keys")
        cls.ash.must("memberctl", "setup", "--cluster", "prod")
        for machine in (cls.elm, cls.oak):
            shutil.copytree(cls.ash.root / "etc/memberd/keys", machine.root / "etc/memberd/keys")
            machine.must("memberctl", "setup", "--join", "ash")
        cls.oak.must("memberctl", "setup", "--store")
        for machine in (cls.ash, cls.elm):
            (machine.root / "etc/redis/redis.conf").write_text(SETTINGS)
            machine.must("systemctl", "enable", "redis-server")
            folder = machine.root / "etc/memberd/services"
            folder.mkdir(exist_ok=True)
            (folder / "redis.toml").write_text(FILE.replace("10.0.0.9", VIP).replace("eth0", "host0"))
            machine.must("systemctl", "reload", "memberd")

    @staticmethod
    def is_active(machine):
        return "role:master" in machine.run("redis-cli", "info", "replication")[1] and VIP in machine.run("ip", "-4", "address")[1]

    def active_and_standby(self, patience=30):
        """When one has the role, and the other one its data."""
        def find():
            for one, other in ((self.ash, self.elm), (self.elm, self.ash)):
                if self.is_active(one) and "master_link_status:up" in other.run("redis-cli", "info", "replication")[1]:
                    waits = [name for service in other.ask()["services"] for name in service["waits"]]
                    is_fit = other.ask("checks", "redis")[0].get("standby", {}).get("unfit") == ""
                    return (one, other) if is_fit and other.name in waits else None
            return None

        def state():
            return "\n".join(machine.log("memberd-unit@redis")[-1500:] + machine.run("redis-cli", "info", "replication")[1]
                             for machine in (self.ash, self.elm))
        return until(patience, lambda: f"one is active, and the other one a replica\n{state()}", find)

    def process(self, machine):
        return machine.must("systemctl", "show", "--property", "MainPID", "--value", UNIT)

    def test_1_only_the_role_moves(self):
        active, standby = self.active_and_standby()
        active.must("redis-cli", "set", "color", "green")  # At once, it moves.
        processes = [self.process(machine) for machine in (active, standby)]
        active.must("memberctl", "move", "redis", "--to", standby.name)
        self.assertEqual(self.active_and_standby(), (standby, active))
        self.assertEqual([self.process(machine) for machine in (active, standby)], processes)
        self.assertIn("green", self.oak.must("redis-cli", "-h", VIP, "get", "color"))

    def test_2_others_see_only_the_active_one(self):
        active, standby = self.active_and_standby()
        until(30, "it is shown once", lambda: [one["member"] for one in self.oak.ask("services", "redis")] == [active.name])
        self.assertIn(f"it runs on {active.name}", standby.must("memberctl", "services", "redis"))

    def test_3_an_active_unit_that_starts_again_has_lost_its_role(self):
        for words in (["pkill", "-KILL", "-x", "redis-server"], ["systemctl", "restart", UNIT]):
            active, standby = self.active_and_standby()
            # `wait` counts only what its own connection has seen.
            self.assertIn("1", active.must("sh", "-c", f"(echo set color {words[0]}; echo wait 1 5000) | redis-cli").splitlines())
            active.must(*words)
            until(30, f"{standby.name} is active", lambda machine=standby: self.is_active(machine))
            self.assertEqual(self.active_and_standby(), (standby, active))
            self.assertIn(words[0], self.oak.must("redis-cli", "-h", VIP, "get", "color"), "a replica had all data")

    def test_4_a_standby_may_start_again(self):
        active, standby = self.active_and_standby()
        standby.must("systemctl", "restart", UNIT)
        time.sleep(3)
        self.assertEqual(self.active_and_standby(), (active, standby))
        self.assertNotIn("has started again", standby.log("memberd-unit@redis").split("waiting for the lease: ")[-1])

    def test_5_a_frozen_supervisor_loses_the_role(self):
        active, standby = self.active_and_standby()
        active.must("sh", "-c", "kill -STOP $(systemctl show --property MainPID --value memberd-unit@redis)")
        until(30, f"{standby.name} is active", lambda: self.is_active(standby))
        self.assertFalse(self.is_active(active))

    def test_6_after_a_boot_it_is_a_standby(self):
        active, standby = self.active_and_standby()
        active.power_off()
        until(30, f"{standby.name} is active", lambda: self.is_active(standby))
        active.boot()
        active.wait_for_boot()
        self.assertEqual(self.active_and_standby(), (standby, active))


if __name__ == "__main__":
    needed = ("systemd-nspawn", "redis-server", "etcd", "ip")
    if os.geteuid() != 0 or not all(map(shutil.which, needed)):
        print("Needs root and", ", ".join(needed))
        sys.exit(SKIPPED)
    enter_own_world()
    BIN = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main(verbosity=2)
