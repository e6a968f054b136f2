"""A holder that shuts down keeps systemd's order of stops, goes off, and its services move.

    shutdown_order_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client and iproute2.
"""

import pathlib

from tests.support import unit_pair
from tests.support.machines import until

# As frr.service has it. memberd-unit@ is ordered after the network.
BEFORE_NETWORK = "Wants=network.target\nAfter=network-pre.target\nBefore=network.target\n"
BEFORE_BASIC = "DefaultDependencies=no\nBefore=basic.target shutdown.target\nConflicts=shutdown.target\n"
MOUNT = "[Mount]\nWhat=/disk\nWhere=/srv/db\nType=none\nOptions=bind\n"


def user(order, stop, more=""):
    """A unit that no service file lists."""
    return f"[Unit]\n{order}\n[Service]\nExecStart=sleep infinity\nExecStop=/bin/sh -c '{stop}'\n{more}"


def client(server):
    return user(f"After={server}.service", f"sleep 3; systemctl is-active {server} >/srv/%N.saw")


SAVERS = {
    "saver": user("RequiresMountsFor=/srv/db", "sleep 3; touch /srv/db/%N"),
    "early-saver": user(BEFORE_NETWORK + "RequiresMountsFor=/srv/db", "sleep 2; touch /srv/db/%N"),
    # It is ordered after the mount only through local-fs.target, and outlasts the 5 s that a busy mount gets.
    "worker": user("", "sleep 9; touch /srv/db/%N", "WorkingDirectory=/srv/db"),
}
CLIENTS = {"db-client": client("db"), "router-client": client("router")}
HANGS = {"hangs": user("After=srv-db.mount", "until test -e /srv/go-on; do sleep 0.2; done")}


class ShutdownOrder(unit_pair.UnitPair):
    units = {"db": "", "router": "[Unit]\n" + BEFORE_NETWORK, "unlock": "[Unit]\n" + BEFORE_BASIC}

    @classmethod
    def offer(cls, machine, names):
        for folder in ("disk", "srv/db", "etc/memberd/services"):
            (machine.root / folder).mkdir(exist_ok=True)
        (machine.root / "etc/systemd/system/srv-db.mount").write_text(MOUNT)
        for name, text in (SAVERS | CLIENTS | HANGS).items():
            (machine.root / f"etc/systemd/system/{name}.service").write_text(text)
        (machine.root / "etc/memberd/services/db.toml").write_text(
            'service = "db"\nunit = ["srv-db.mount", "db"]\nactive = 1\n'
        )
        machine.must("systemctl", "daemon-reload")
        super().offer(machine, [name for name in names if name != "db"])

    def expect_off(self):
        until(lambda: self.ash.container.poll() is not None, lambda: self.ash.run("systemctl", "list-jobs")[1], 60)

    def files(self, folder):
        return {path.name for path in (self.ash.root / folder).iterdir()}

    def step_the_machine_goes_off_and_early_units_move(self):
        self.ash.must("systemctl", "start", *SAVERS, *CLIENTS)

        self.ash.run("systemctl", "poweroff")

        self.expect_off()
        for name in self.units:
            self.expect_on(self.elm, name)

    def step_the_disk_was_mounted_until_its_users_had_ended(self):
        self.assertEqual((self.files("disk"), self.files("srv/db")), (set(SAVERS), set()))

    def step_clients_had_their_servers_while_they_stopped(self):
        for name in CLIENTS:
            self.assertEqual((self.ash.root / f"srv/{name}.saw").read_text(), "active\n", name)

    def step_a_lost_lease_waits_for_no_other_unit(self):
        def is_mounted():
            return " /srv/db " in pathlib.Path(f"/proc/{self.ash.init}/mountinfo").read_text()

        self.ash.power_off()
        self.ash.boot()
        self.ash.wait_for_boot()
        self.expect_standby(self.ash, "db")
        self.elm.must("memberctl", "move", "db", "--to", "ash")
        self.expect_on(self.ash, "db")
        self.ash.must("systemctl", "start", "hangs")
        self.ash.run("systemctl", "poweroff")
        self.expect("db", "its program stops", lambda: self.show(self.ash, "db", "ActiveState") == "inactive")
        self.assertTrue(is_mounted())

        self.ash.must("ip", "link", "set", "host0", "down")

        self.expect("db", "ash unmounts the disk", lambda: not is_mounted(), 20)
        self.assertEqual(self.show(self.ash, "hangs", "ActiveState"), "deactivating")
        (self.ash.root / "srv/go-on").touch()
        self.expect_off()
        self.expect_on(self.elm, "db")

    def step_a_holder_whose_d_bus_hangs_goes_off_in_order(self):
        self.ash.power_off()
        (self.ash.root / "disk/saver").unlink()
        self.ash.boot()
        self.ash.wait_for_boot()
        self.expect_standby(self.ash, "db")
        self.elm.must("memberctl", "move", "db", "--to", "ash")
        self.expect_on(self.ash, "db")
        self.ash.must("systemctl", "start", "saver")
        self.ash.must("systemctl", "kill", "--signal=STOP", "dbus.service")

        # `systemctl poweroff` does the same, after it has waited for logind in vain.
        self.ash.run("systemctl", "start", "--no-block", "--job-mode=replace-irreversibly", "poweroff.target")

        self.expect_off()
        self.expect_on(self.elm, "db")
        self.assertEqual((self.files("disk"), self.files("srv/db")), (set(SAVERS), set()))


if __name__ == "__main__":
    unit_pair.main()
