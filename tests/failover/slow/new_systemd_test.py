"""Failover units under the systemd of Debian 13, whose automatic restarts skip a unit's conditions (since systemd 254).

new_systemd_test.py PROGRAMS DEBIAN      DEBIAN is a folder in which the Debian 13 is made, and kept for a day
"""

import pathlib
import sys
import time

from tests.support import unit_pair
from tests.support.machines import enter_own_world, is_in_own_world
from tests.support.packages import make_debian

PACKAGES = [
    "systemd-sysv",
    "dbus",
    "iproute2",
    "adduser",
    "procps",
    "etcd-server",
    "etcd-client",
    "libcurl4t64",
    "libzmq5",
    "libevent-extra-2.1-7t64",
    "libevent-core-2.1-7t64",
    "libxxhash0",
]


class NewSystemd(unit_pair.UnitPair):
    system = pathlib.Path(sys.argv[2]).resolve()
    units = {
        "db": "Restart=always\nSuccessExitStatus=1\n",
        "jailed": (
            "Restart=always\nRootDirectory=/opt\nBindReadOnlyPaths=/usr /bin /lib -/lib64 /proc\nBindPaths=/srv\n"
        ),
        "hidden": "Restart=always\nTemporaryFileSystem=/run /var\n",
    }

    def step_a_holder_restarts_its_crashed_units(self):
        for name in self.units:
            self.ash.must("systemctl", "kill", "--signal=KILL", name)
            self.expect(name, "it starts again", lambda: len(self.starts(self.ash, name)) == 2)
            self.expect_on(self.ash, name)

    def step_a_unit_stays_down_after_its_lease_although_no_stop_order_reaches_systemd(self):
        self.ash.must("systemctl", "kill", "--signal=STOP", "dbus.service")
        self.ash.must("ip", "link", "set", "host0", "down")
        self.expect("db", "the standby takes over", lambda: self.starts(self.elm, "db"))
        time.sleep(3)
        self.assertEqual([at for at in self.starts(self.ash, "db") if at >= self.starts(self.elm, "db")[0]], [])


if __name__ == "__main__":
    if not is_in_own_world():  # That network has no mirror.
        make_debian(NewSystemd.system, "trixie", PACKAGES)
    enter_own_world()
    del sys.argv[2]
    unit_pair.main()
