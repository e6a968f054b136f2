"""A hot standby's mount with `ro` writes nothing to the holder's disk, and no restart evades the guards of its disks.

    read_only_disks_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client, iproute2 and e2fsprogs.
"""

from tests.support import unit_pair
from tests.support.loop_devices import attach, is_mounted

FILE = """service = "{0}"
unit = ["srv-{0}.mount", "{0}"]
active = 1
standby = "hot"
on_active = "true"
on_standby = "true"
stateless = true
"""
MOUNT = "[Mount]\nWhat=/dev/{0}\nWhere=/srv/{0}\nType=ext4\nOptions={1}\n"
REFUSAL = "run `blockdev --setro` on the device, and add a udev rule for it: ash has the file system of srv-{}.mount"


class ReadOnlyDisks(unit_pair.UnitPair):
    """ash writes to both disks. elm has mounted that of `kept` before it got the service file."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for machine, options in (cls.ash, "rw"), (cls.elm, "ro,noload"):
            for name in "db", "kept":
                attach(cls, machine, name, name)
                units = machine.root / "lib/systemd/system"
                (units / f"srv-{name}.mount").write_text(MOUNT.format(name, options))
                (units / f"{name}.service").write_text(unit_pair.UNIT + "Restart=always\n")
            machine.must("systemctl", "daemon-reload")
            if machine is cls.elm:
                machine.must("systemctl", "start", "srv-kept.mount", "kept")
            for name in "db", "kept":
                (machine.root / f"etc/memberd/services/{name}.toml").write_text(FILE.format(name))
            machine.must("systemctl", "reload", "memberd")
            for name in "db", "kept":
                cls.expect_on(cls.ash, name)

    def status(self):
        return " ".join(self.elm.run("memberctl")[1].split())

    def step_the_option_ro_does_not_replace_a_claim(self):
        self.expect("db", "elm is refused", lambda: REFUSAL.format("db") in self.status(), 60)

        self.assertEqual((is_mounted(self.elm, "db"), self.starts(self.elm, "db")), (False, []))

    def step_a_supervisor_that_finds_the_disk_mounted_keeps_its_units(self):
        self.expect("kept", "the conflict is reported", lambda: REFUSAL.format("kept") in self.status(), 60)

        self.assertEqual((is_mounted(self.elm, "kept"), len(self.starts(self.elm, "kept"))), (True, 1))

    def step_a_read_only_device_needs_no_claim(self):
        for name in "db", "kept":
            self.elm.must("blockdev", "--setro", f"/dev/{name}")
            self.addCleanup(self.elm.must, "blockdev", "--setrw", f"/dev/{name}")  # It outlasts the loop's file.

        self.expect("db", "elm mounts it", lambda: is_mounted(self.elm, "db") and self.starts(self.elm, "db"))
        self.expect("kept", "the conflict has ended", lambda: "blockdev" not in self.status())

    def step_a_restart_needs_the_claim_and_the_mount(self):
        """Since systemd 254, an automatic restart skips the conditions of [Unit]. Here, a drop-in has that effect."""
        self.elm.must("systemctl", "stop", "memberd-unit@db", "db")
        self.elm.must("systemctl", "stop", "srv-db.mount")
        (self.elm.root / "etc/systemd/system/db.service.d/skip.conf").write_text("[Unit]\nConditionPathExists=\n")
        self.elm.must("systemctl", "daemon-reload")

        def starts_after(command):
            before = len(self.starts(self.elm, "db"))
            self.elm.must("sh", "-ec", f"{command}; systemctl start --job-mode=ignore-dependencies db")
            return len(self.starts(self.elm, "db")) > before

        cleared = "/run/memberd-here/db~cleared"
        self.assertFalse(starts_after(f"touch {cleared}"))
        self.assertFalse(starts_after(f"rm {cleared}; mount -t tmpfs none /srv/db"))
        self.assertTrue(starts_after(f"touch {cleared}"))


if __name__ == "__main__":
    unit_pair.main()
