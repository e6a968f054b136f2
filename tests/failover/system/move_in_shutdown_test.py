"""A unit's ExecStop= moves a failover service with a disk away in a shutdown.

    move_in_shutdown_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client and iproute2.
"""

from tests.failover.system.shutdown_order_test import MOUNT, user
from tests.support import unit_pair
from tests.support.machines import until

SAVERS = {
    "requires-disk": user("RequiresMountsFor=/srv/db", "sleep 1; touch /srv/db/%N"),
    "after-disk": user("After=srv-db.mount", "sleep 2; touch /srv/db/%N"),
    # It is ordered after the mount only through local-fs.target, and never stops after the unit that moves db.
    "undeclared": user("", "sleep 4; touch /srv/db/%N"),
}
HOOK = """[Unit]
After=memberd.service web.service {order}
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=true
ExecStop=/bin/sh -c '{command} && (memberctl leader db; systemctl is-active web) >/srv/hook.saw'
"""


class MoveInShutdown(unit_pair.UnitPair):
    units = {"db": ""}
    saved = []  # for each shutdown: the files on the disk, and those below its mount point

    @classmethod
    def offer(cls, machine, names):
        for folder in ("disk", "srv/db", "etc/memberd/services"):
            (machine.root / folder).mkdir(exist_ok=True)
        (machine.root / "etc/systemd/system/srv-db.mount").write_text(MOUNT)
        for name, text in (SAVERS | {"web": user("", "true")}).items():
            (machine.root / f"etc/systemd/system/{name}.service").write_text(text)
        (machine.root / "etc/memberd/services/db.toml").write_text(
            'service = "db"\nunit = ["srv-db.mount", "db"]\nactive = 1\n'
        )
        machine.must("systemctl", "daemon-reload")
        super().offer(machine, [])

    def bring_db_back(self):
        self.ash.power_off()
        self.ash.boot()
        self.ash.wait_for_boot()
        self.ash.must("memberctl", "maintenance", "off")
        self.expect_standby(self.ash, "db")
        self.elm.must("memberctl", "move", "db", "--to", "ash")
        self.expect_on(self.ash, "db")

    def take_files(self, folder):
        paths = list((self.ash.root / folder).iterdir())
        for path in paths:
            path.unlink()
        return {path.name for path in paths}

    def expect_move_in_shutdown(self, command, order):
        saw = self.ash.root / "srv/hook.saw"
        saw.unlink(missing_ok=True)
        (self.ash.root / "etc/systemd/system/hook.service").write_text(HOOK.format(command=command, order=order))
        self.ash.must("systemctl", "daemon-reload")
        self.ash.must("systemctl", "start", "hook", "web", *SAVERS)

        self.ash.run("systemctl", "poweroff")

        until(lambda: self.ash.container.poll() is not None, lambda: self.ash.run("systemctl", "list-jobs")[1], 45)
        self.assertEqual(saw.read_text().split(), ["elm", "active"])
        self.expect_on(self.elm, "db")
        self.saved.append((self.take_files("disk"), self.take_files("srv/db")))

    def step_maintenance_on_returns_when_the_service_has_moved(self):
        self.expect_move_in_shutdown("memberctl maintenance on", "")

    def step_also_if_the_supervisor_and_the_users_of_the_disk_stop_after_it(self):
        self.bring_db_back()
        order = "memberd-unit@db.service requires-disk.service after-disk.service"
        self.expect_move_in_shutdown("memberctl maintenance on", order)

    def step_move_does_the_same(self):
        self.bring_db_back()
        self.expect_move_in_shutdown("memberctl move db --to elm", "memberd-unit@db.service")

    def step_the_disk_was_mounted_until_its_users_had_ended(self):
        self.assertEqual(self.saved, [(set(SAVERS), set())] * len(self.saved))


if __name__ == "__main__":
    unit_pair.main()
