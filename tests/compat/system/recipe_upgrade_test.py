"""An upgrade from the last release stops no service that was set up by a failover recipe of that release's manual.

    recipe_upgrade_test.py BIN

It replaces the programs and restarts the agent, as the package does; package_upgrade_test.py covers dpkg. Needs root
and the Debian packages systemd-container, etcd-server, etcd-client, iproute2, e2fsprogs, nginx, patroni, postgresql,
redis-server and redis-sentinel.
"""

import pathlib
import shutil
import sys
import time
import unittest

from tests.compat.system.release_build import RELEASE, build_release
from tests.failover.system.postgres_test import PATRONI
from tests.support.loop_devices import attach
from tests.support.machines import NETWORK, Machines, enter_own_world, form_cluster, until
from tests.support.recipes import blocks, follow
from tests.support.scenario import run_scenarios

PROGRAMS = "memberd", "memberctl", "memberctl-job", "memberd-driver-redis"


class Upgrade:
    """The steps of both clusters. Each service has the virtual IP whose last number `services` gives."""

    services = {}
    units = ()  # All of their processes must outlast the upgrade.
    supervisors = ()  # each with its service

    @classmethod
    def setUpClass(cls):
        old = build_release()
        cls.docs = old.parent.parent / "docs"
        testbed = Machines(old / "bin", ["ash", "elm", "oak"], [old / "bin/memberd-driver-redis"])
        cls.ash, cls.elm, cls.oak = cls.all = cls.enterClassContext(testbed)
        form_cluster(*cls.all)
        cls.oak.must("memberctl", "setup", "--store")
        cls.follow_recipes()

    @classmethod
    def words(cls, service):
        address = f"{NETWORK}.{cls.services[service]}"
        return {"10.0.0.9": address, "10.0.0.": f"{NETWORK}.", "eth0": "host0", "PASSWORD": "s3cret"}

    def holders(self):
        addresses = {machine.name: machine.must("ip", "-4", "address") for machine in self.all}
        return {
            service: [name for name, text in addresses.items() if f" {NETWORK}.{number}/" in text]
            for service, number in self.services.items()
        }

    def runs(self):
        """Each start of a unit has another InvocationID."""
        show = "systemctl", "show", "--property=Id,InvocationID,ActiveState", *self.units
        return {machine.name: machine.must(*show) for machine in self.all}

    def status(self):
        return " ".join(self.oak.run("memberctl")[1].split())

    def history(self):
        """Why each service has moved."""
        return "".join(self.oak.run("memberctl", "why", "--service", name)[1] for name in self.services)

    def step_the_release_serves(self):
        until(
            lambda: all(len(names) == 1 for names in self.holders().values()) and self.oak.run("memberctl")[0] == 0,
            lambda: f"{self.holders()} {self.status()}",
            180,
        )
        type(self).before = self.holders(), self.runs()

    def step_the_upgrade_stops_nothing(self):
        for machine in self.all:
            for program in PROGRAMS:
                (machine.root / "usr/bin" / program).unlink(missing_ok=True)
                shutil.copy(BIN / program, machine.root / "usr/bin")
            machine.must("systemctl", "restart", "memberd")
            machine.must("systemctl", "reload", "memberd")  # It fails if a service file is refused.
            self.assertNotIn(RELEASE, machine.must("memberd", "--version"))
            until(lambda: self.oak.run("memberctl")[0] == 0, self.status, 60)

        self.assertEqual((self.holders(), self.runs()), self.before, self.history())

    def step_restarted_standbys_stop_no_holder(self):
        holders, runs = self.before
        for service, unit in self.supervisors:
            for machine in self.all:
                if [machine.name] != holders[service] and machine.run("systemctl", "is-active", unit)[0] == 0:
                    machine.must("systemctl", "restart", unit)
        time.sleep(12)  # A takeover would have happened by now.

        self.assertEqual(self.holders(), holders, self.history())
        self.expect_same_runs(runs)
        until(lambda: self.oak.run("memberctl")[0] == 0, self.status, 60)

    def expect_same_runs(self, runs):
        self.assertEqual(self.runs(), runs)


class ChosenByMemberd(Upgrade, unittest.TestCase):
    services = {"web": 91, "front": 92, "cold": 93, "hot": 94, "db": 95, "redis": 96, "cache": 99}
    units = "nginx", "cold", "hot", "srv-db.mount", "postgresql@15-main", "redis-server", "cache"
    supervisors = [
        *((name, f"memberd-unit@{name}") for name in ("web", "front", "db", "redis")),
        *((name, name) for name in ("cold", "hot", "cache")),
    ]

    @classmethod
    def follow_recipes(cls):
        pair = cls.ash, cls.elm
        words = {**cls.words("cold"), "db:5432": "cold", "/usr/bin/db": "sleep infinity"}
        cold = blocks("Fail over a command", words, cls.docs)[1]
        words = {"db:5432": f"hot --vip {NETWORK}.94/24@host0", "./promote": "true", "./demote": "true"}
        hot = blocks("Hot standby", {**words, "./is-in-sync": "true", "/usr/bin/db": "sleep infinity"}, cls.docs)[0]
        words = {**cls.words("cache"), "redis:6379": "cache:6380", "./redis.conf": "./redis.conf --port 6380"}
        words["redis.password"] = "cache.password"
        passwords, cache = blocks("Redis under memberctl run", words, cls.docs)
        for machine in pair:
            attach(cls, machine, "db", "db", "128M")
            (machine.root / "etc/systemd/system/cold.service").write_text(cold)
            for name, command in ("hot", hot), ("cache", cache):
                (machine.root / f"etc/systemd/system/{name}.service").write_text(f"[Service]\nExecStart={command}")
            machine.must("sh", "-ec", f"cd /\n{passwords}")
            (machine.root / "srv/health").touch()
            machine.must("systemd-run", "python3", "-m", "http.server", "--directory", "/srv", "81")
            machine.must("systemctl", "start", "cold", "hot", "cache", *(["nginx"] if machine is cls.ash else []))
        follow("Fail over a systemd unit", pair, cls.words("web"), cls.docs)
        follow("An address without a unit", pair, {**cls.words("front"), "/health": ":81/health"}, cls.docs)
        follow("PostgreSQL", pair, {**cls.words("db"), "/dev/disk/by-label/db": "/dev/db"}, cls.docs)
        follow("Redis as a systemd unit", pair, cls.words("redis"), cls.docs)

    def expect_same_runs(self, runs):
        """A standby's program restarts with its supervisor, so only each holder's counts."""
        now, holders = self.runs(), self.before[0]
        for index, service in enumerate(("web", "cold", "hot", "db", "db", "redis", "cache")):
            name = holders[service][0]
            self.assertEqual(now[name].split("\n\n")[index], runs[name].split("\n\n")[index])


class ChosenByOthers(Upgrade, unittest.TestCase):
    services = {"primary": 97, "redis": 98}
    units = "patroni", "redis-server", "redis-sentinel"
    supervisors = [("primary", "memberd-unit@primary"), ("redis", "memberd-unit@redis-primary")]

    @classmethod
    def follow_recipes(cls):
        for machine in cls.ash, cls.elm:
            text = PATRONI.format(name=machine.name, address=machine.address)
            (machine.root / "etc/patroni/config.yml").write_text(text)
        words = {"10.0.0.1:7749,10.0.0.2:7749,": "", **cls.words("primary")}
        follow("Patroni", [cls.ash, cls.elm], words, cls.docs)
        follow("Redis with Sentinel", cls.all, cls.words("redis"), cls.docs)


if __name__ == "__main__":
    enter_own_world()
    BIN = pathlib.Path(sys.argv.pop(1)).resolve()
    run_scenarios()
