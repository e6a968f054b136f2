"""A virtual IP follows the Redis primary that Sentinel chooses, as DATABASES.md describes it.

    sentinel_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, iproute2, nftables, redis-server and redis-sentinel.
"""

import pathlib
import sys
import time
import unittest

from tests.failover.system.redis_lab import Client, Writer, info
from tests.failover.system.sentinel_lab import PASSWORD, VIP, sentinel_lab
from tests.support.machines import enter_own_world, until
from tests.support.scenario import run_scenarios

PAUSE_S = 10  # of the recipe's `client pause`


class Sentinel(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.lab = cls.enterClassContext(sentinel_lab(BIN))

    def expect(self, what, is_true):
        return until(is_true, lambda: f"{what}\n{self.lab.state()}", 180)

    def expect_writes_elsewhere(self, old):
        def is_written():
            try:
                return Client(VIP, PASSWORD, timeout_s=1)("SET", "written", 1)
            except OSError:
                return False

        new = self.expect("the address moves", lambda: (holder := self.lab.holder()) is not old and holder)
        self.expect("the address accepts writes", is_written)
        self.assertEqual(Client(VIP, PASSWORD)("GET", "color"), "green")
        return new

    def step_the_machine_with_the_data_gets_the_address(self):
        first = self.lab.settled()
        self.assertIs(first, self.lab.machines[0])
        self.expect("all is well", lambda: first.run("memberctl")[0] == 0)

    def step_the_address_leaves_a_primary_that_only_the_sentinels_have_lost(self):
        old = self.lab.settled()
        with self.lab.cut_from_sentinels(old, [one for one in self.lab.machines if one is not old]):
            self.expect_writes_elsewhere(old)
            self.assertEqual(info(old.address, PASSWORD)["role"], "master")
            self.assertEqual(self.lab.sentinel(old)("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "redis")[0], old.address)

    def step_a_restarted_former_primary_gets_no_address(self):
        old = self.lab.settled()
        old.must("sh", "-c", "systemctl stop redis-sentinel; systemctl kill --signal=KILL redis-server")
        old.must("systemctl", "stop", "redis-server")  # On a loaded machine, the failover may outlast RestartSec.
        new = self.expect_writes_elsewhere(old)
        for service in ("redis-server", "redis-sentinel"):
            fault = f"{service} doesn't run on {old.name}"
            self.expect(f"the status says that {fault}", lambda: fault in new.run("memberctl")[1])

        # The lease becomes vacant, and the former primary is the only candidate that calls itself one.
        new.must("systemctl", "stop", "memberd-unit@redis-primary")
        old.must("systemctl", "start", "redis-server", "redis-sentinel")
        self.assertEqual(info(old.address, PASSWORD)["role"], "master")
        holders = set()

        def is_demoted():
            holders.add(self.lab.holder())
            return info(old.address, PASSWORD).get("role") == "slave"

        until(is_demoted, "Sentinel makes it a replica", 180, pause_s=0.1)
        self.assertNotIn(old, holders)
        new.must("systemctl", "start", "memberd-unit@redis-primary")
        self.assertIs(self.lab.settled(), new)

    def step_the_address_follows_a_planned_failover(self):
        old = self.lab.settled()
        writer = Writer(lambda: Client(VIP, PASSWORD, timeout_s=1))
        pause_ends = time.monotonic() + PAUSE_S
        self.lab.fail_over(old)
        self.expect_writes_elsewhere(old)
        is_in_time = time.monotonic() < pause_ends
        lost = writer.count_lost(Client(VIP, PASSWORD))
        if is_in_time:  # Otherwise DATABASES.md admits a loss.
            self.assertEqual(lost, 0)


if __name__ == "__main__":
    enter_own_world()
    BIN = pathlib.Path(sys.argv.pop(1)).resolve()
    run_scenarios()
