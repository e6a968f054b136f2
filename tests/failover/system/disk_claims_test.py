"""No service file lets two machines mount one file system, or a program write below its mount point.

    disk_claims_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client, iproute2 and e2fsprogs.
"""

import json
import time

from tests.support import unit_pair
from tests.support.loop_devices import attach, is_mounted

HOT = 'active = 1\nstandby = "hot"\non_active = "true"\non_standby = "true"\nstateless = true\n'
FILES = {
    "late": (["late", "srv-late.mount"], "active = 1\n"),
    "unlocked": (["unlock", "srv-unlocked.mount"], "active = 1\n"),
    "pulled": (["pulled"], "active = 1\n"),
    "two": (["srv-two.mount", "two"], 'active = 2\nfence = "none"\n'),
    "hot": (["srv-hot.mount", "hot"], HOT),
    "slow": (["srv-slow.mount", "slow"], HOT),
    "own": (["srv-own.mount", "own"], HOT),
    "lost": (["srv-lost.mount", "lost"], HOT),
}
WRITE = "ExecStartPre=touch /srv/%N/written\n"
REFUSAL = "and a clone a new UUID (tune2fs -U): ash has the file system of srv-{}.mount"


class DiskClaims(unit_pair.UnitPair):
    """All mounts come from /etc/fstab. Only the disks of `own` are two."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for machine in cls.ash, cls.elm:
            cls.prepare(machine)
        for machine in cls.ash, cls.elm:
            for name, (units, lines) in FILES.items():
                text = f'service = "{name}"\nunit = {json.dumps(units)}\n{lines}'
                (machine.root / f"etc/memberd/services/{name}.toml").write_text(text)
            machine.must("systemctl", "reload", "memberd")
            for name in FILES:
                cls.expect(name, "ash mounts it", lambda name=name: is_mounted(cls.ash, name))

    @classmethod
    def prepare(cls, machine):
        units = {name: unit_pair.UNIT + WRITE for name in ("late", "two", "hot", "own", "lost")}
        units["slow"] = unit_pair.UNIT + "ExecStop=sleep 4\n"
        units["pulled"] = unit_pair.UNIT + "[Unit]\nRequiresMountsFor=/srv/pulled\n"
        units["unlock"] = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=ln -f /dev/locked /dev/unlocked\n"
        for name, text in units.items():
            (machine.root / f"lib/systemd/system/{name}.service").write_text(text)
        # In a container, systemd leaves out each line of /etc/fstab whose source is in /dev.
        fstab = "".join(f"/run/disks/{name} /srv/{name} ext4 noauto 0 0\n" for name in FILES)
        (machine.root / "etc/fstab").write_text(fstab)
        machine.must("ln", "-s", "/dev", "/run/disks")
        for name in FILES:
            (machine.root / f"srv/{name}").mkdir()
            device = "locked" if name == "unlocked" else name
            attach(cls, machine, device, name + (machine.name if name == "own" else ""))
        machine.must("systemctl", "daemon-reload")

    def expect_status(self, name, words):
        self.expect(name, words, lambda: words in " ".join(self.elm.run("memberctl")[1].split()), 60)

    def step_a_mount_after_every_service_starts_first_if_its_source_opens(self):
        self.expect_on(self.ash, "late")

        self.ash.must("test", "-e", "/srv/late/written")
        self.assertFalse((self.ash.root / "srv/late/written").exists())
        self.assertEqual(self.show(self.ash, "unlock", "ActiveState"), "active")
        self.assertNotIn("Failed", self.ash.log("srv-unlocked.mount"))

    def step_replicas_with_disks_of_their_own_both_run(self):
        self.expect("own", "elm runs it too", lambda: is_mounted(self.elm, "own") and self.starts(self.elm, "own"))

    def step_only_one_machine_mounts_a_file_system_and_the_status_says_why(self):
        for name in "two", "hot":
            self.expect_status(name, REFUSAL.format(name))
        time.sleep(3)

        for name in "two", "hot":
            self.assertNotIn("Mounted", self.elm.log(f"srv-{name}.mount"))
            self.assertEqual(self.starts(self.elm, name), [])

    def step_systemd_starts_no_hot_standby_that_was_refused(self):
        self.elm.must("systemctl", "start", "srv-hot.mount", "hot")

        self.assertEqual((is_mounted(self.elm, "hot"), self.starts(self.elm, "hot")), (False, []))

    def step_a_mount_of_fstab_needs_fencing_like_any_other(self):
        self.expect_status("late", "its shared disk needs fencing")
        self.expect_status("pulled", "add srv-pulled.mount to `unit`")

    def step_an_early_mount_stops_after_its_program(self):
        self.elm.must("memberctl", "move", "late", "--to", "elm")

        self.assertEqual((is_mounted(self.ash, "late"), is_mounted(self.elm, "late")), (False, True))
        self.assertNotIn("users are killed", self.ash.log("memberd-unit@late"))

    def change(self, machine, name, lines):
        text = f'service = "{name}"\nunit = {json.dumps(FILES[name][0])}\n{lines}'
        (machine.root / f"etc/memberd/services/{name}.toml").write_text(text)
        machine.must("systemctl", "reload", "memberd")

    def step_a_new_hot_standby_mounts_nothing_beside_a_cold_holder(self):
        self.change(self.ash, "late", HOT)

        self.expect_status("late", "elm still runs it with cold standbys")
        self.assertFalse(is_mounted(self.ash, "late"))

    def step_a_new_cold_standby_waits_for_the_unmount_of_a_hot_holder(self):
        self.change(self.elm, "slow", 'active = 1\nfence = "none"\n')
        self.elm.must("systemctl", "restart", "memberd-unit@slow")
        self.expect_standby(self.elm, "slow")
        self.ash.must("systemctl", "stop", "--no-block", "memberd-unit@slow")

        self.expect("slow", "elm mounts it", lambda: is_mounted(self.elm, "slow"))
        self.assertFalse(is_mounted(self.ash, "slow"))

    def step_a_supervisor_that_has_unmounted_the_disk_leaves_it_to_another_machine(self):
        for name in "two", "hot":
            self.ash.must("systemctl", "stop", f"memberd-unit@{name}")

            self.expect(name, "elm mounts it", lambda name=name: is_mounted(self.elm, name))
            self.ash.must("systemctl", "start", f"srv-{name}.mount")  # as a boot would
            self.assertFalse(is_mounted(self.ash, name))

    def step_a_lost_hot_holder_mounts_nothing_at_its_boot(self):
        self.change(self.elm, "lost", 'active = 1\nfence = "false"\n')
        self.elm.must("systemctl", "restart", "memberd-unit@lost")
        self.expect_standby(self.elm, "lost")
        self.ash.must("systemctl", "mask", "memberd-unit@lost")  # as if systemd were quicker than the supervisor
        self.ash.power_off()

        move = "memberctl", "move", "lost", "--to", "elm", "--lost", "ash"
        self.expect("lost", "it moves", lambda: self.elm.run(*move)[0] == 0)
        self.expect("lost", "elm mounts it", lambda: is_mounted(self.elm, "lost"))

        self.ash.boot()
        self.ash.wait_for_boot()
        self.ash.must("ln", "-s", "/dev", "/run/disks")
        attach(type(self), self.ash, "lost", "lost")
        self.ash.must("systemctl", "start", "srv-lost.mount")
        self.assertFalse(is_mounted(self.ash, "lost"))


if __name__ == "__main__":
    unit_pair.main()
