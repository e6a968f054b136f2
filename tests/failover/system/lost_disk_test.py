"""A holder that loses its lease unmounts its disks, also if that is slow or fails at first.

    lost_disk_test.py BIN

Each service has a tmpfs, with helpers for mount(8) and umount(8) as a network file system has. Needs root and the
Debian packages systemd-container, etcd-server, etcd-client and iproute2.
"""

import pathlib
import time

from tests.support import unit_pair
from tests.support.machines import until

# The process that stays in the unit's control group stands for a FUSE daemon.
MOUNT_HELPER = """#!/bin/sh
[ $2 != /srv/fuse ] || setsid --fork flock /run/fuse-daemon sleep infinity
exec mount -i -t tmpfs "$@"
"""
UMOUNT_HELPER = """#!/bin/sh
case $1 in
/srv/fuse) flock /run/fuse-daemon true ;;
/srv/*) (cd $1 && sleep $(cat $1.seconds 2>/dev/null || echo 1)) && test ! -e $1.refuses || exit 32 ;;
esac
exec umount -i "$@"
"""
SLOW_STOP = "ExecStop=/bin/sh -c 'while test -e /srv/stops-hang; do sleep 1; done'\n"
WITHOUT_PROGRAM = ("fuse", "bare")


class LostDisk(unit_pair.UnitPair):
    units = dict.fromkeys(("slow", "stuck", "socket", *WITHOUT_PROGRAM), SLOW_STOP)

    @classmethod
    def offer(cls, machine, names):
        for file, text in (("mount.tmpfs", MOUNT_HELPER), ("umount.tmpfs", UMOUNT_HELPER)):
            (machine.root / "usr/sbin" / file).write_text(text)
            (machine.root / "usr/sbin" / file).chmod(0o755)
        (machine.root / "etc/memberd/services").mkdir(exist_ok=True)
        for name in names:
            (machine.root / f"etc/systemd/system/srv-{name}.mount").write_text(
                f"[Mount]\nWhat={name}\nWhere=/srv/{name}\nType=tmpfs\n"
            )
            units = [f"srv-{name}.mount"] + ([] if name in WITHOUT_PROGRAM else [name])
            (machine.root / f"etc/memberd/services/{name}.toml").write_text(
                f'service = "{name}"\nunit = {units}\nactive = 1\n'
            )
        (machine.root / "etc/systemd/system/first.socket").write_text("[Socket]\nListenStream=8123\n")
        (machine.root / "etc/systemd/system/first.service").write_text("[Service]\nExecStart=sleep infinity\n")
        (machine.root / "etc/memberd/services/socket.toml").write_text(
            'service = "socket"\nunit = ["first.socket", "socket"]\nactive = 1\n'
        )
        machine.must("systemctl", "daemon-reload")
        machine.must("systemctl", "reload", "memberd")

    @staticmethod
    def is_mounted(machine, name):
        return f" /srv/{name} " in pathlib.Path(f"/proc/{machine.init}/mountinfo").read_text()

    def expect_unmounted(self, machine, name):
        self.expect(name, f"{machine.name} unmounts it", lambda: not self.is_mounted(machine, name), 40)

    def expect_fault(self, name, words):
        def is_shown(machine):
            return f"on ash: srv-{name}.mount {words}" in " ".join(machine.run("memberctl")[1].split())

        self.expect(name, f"the status says that it {words}", lambda: is_shown(self.elm) and is_shown(self.ash), 60)
        self.assertNotEqual(self.elm.run("memberctl")[0], 0)

    def expect_all_well(self):
        for name in self.units:
            self.expect(name, "no unit has failed", lambda: name not in self.ash.must("systemctl", "--failed"), 30)
        until(lambda: self.elm.run("memberctl")[0] == 0, lambda: self.elm.run("memberctl")[1], 90)

    def step_a_lost_lease_kills_a_daemon_but_no_umount_and_awaits_no_stop_command(self):
        for file in ("stops-hang", "stuck.refuses", "bare.refuses"):
            (self.ash.root / "srv" / file).touch()
        self.assertEqual(self.ash.run("flock", "--nonblock", "/run/fuse-daemon", "true")[0], 1, "the daemon runs")

        self.ash.must("ip", "link", "set", "host0", "down")

        for name in ("slow", "fuse"):
            self.expect_unmounted(self.ash, name)
            self.assertNotIn("Mount process exited", self.ash.log(f"srv-{name}.mount"))
        for name in self.units:
            self.expect_on(self.elm, name)
        (self.ash.root / "srv/stops-hang").unlink()
        self.ash.must("ip", "link", "set", "host0", "up")

    def step_a_disk_that_stays_mounted_is_a_fault(self):
        for name in ("stuck", "bare"):
            self.expect_fault(name, "is still mounted without the lease")
            self.expect_on(self.elm, name)

    def step_the_fault_outlasts_a_killed_supervisor(self):
        self.ash.must("systemctl", "kill", "--signal=KILL", "memberd-unit@stuck")

        self.expect_fault("stuck", "is still mounted without its supervisor")
        self.assertNotIn("No standby takes over", self.ash.log("memberd-unit@stuck"))

    def step_a_failed_unmount_is_repeated(self):
        for name in ("stuck", "bare"):
            self.assertTrue(self.is_mounted(self.ash, name))
            (self.ash.root / f"srv/{name}.refuses").unlink()
            self.expect_unmounted(self.ash, name)

    def step_killed_units_leave_no_warning(self):
        self.expect_all_well()

    def step_a_standby_reports_only_a_disk_that_it_must_unmount(self):
        self.ash.must("systemctl", "stop", "memberd-unit@stuck")
        (self.ash.root / "srv/bare.refuses").touch()
        for name in ("stuck", "own", "bare"):
            self.ash.must("mount", "--mkdir", "-t", "tmpfs", name, f"/srv/{name}")

        self.expect_fault("bare", "is still mounted without the lease")
        self.elm.must("memberctl", "stop", "bare")
        time.sleep(3)  # Both members must have learnt that it is switched off.
        self.expect_fault("bare", "is still mounted without the lease")
        (self.ash.root / "srv/bare.refuses").unlink()
        self.expect_unmounted(self.ash, "bare")
        self.elm.must("memberctl", "start", "bare")

        for name in ("stuck", "own"):
            self.assertTrue(self.is_mounted(self.ash, name))
            self.assertNotIn(f"srv-{name}.mount", self.elm.run("memberctl")[1])
            self.ash.must("umount", f"/srv/{name}")
        self.ash.must("systemctl", "start", "memberd-unit@stuck")
        self.expect_all_well()

    def step_a_move_waits_for_a_slow_unmount(self):
        self.expect_standby(self.ash, "slow")
        (self.elm.root / "srv/slow.seconds").write_text("7")  # After 5 s, the holder kills the disk's users.

        self.elm.must("memberctl", "move", "slow", "--to", "ash")

        self.expect("slow", "ash mounts it", lambda: self.is_mounted(self.ash, "slow"))
        self.assertFalse(self.is_mounted(self.elm, "slow"))
        self.assertNotIn("Mount process exited", self.elm.log("srv-slow.mount"))

    def step_a_shutdown_of_the_holder_moves_its_disks_and_sockets(self):
        self.ash.must("memberctl", "move", "socket", "--to", "ash")
        for name in ("slow", "socket"):
            self.expect_on(self.ash, name)
            self.expect_standby(self.elm, name)

        self.ash.run("systemctl", "poweroff")

        until(lambda: self.ash.container.poll() is not None, lambda: self.ash.run("systemctl", "list-jobs")[1], 60)
        for name in ("slow", "socket"):
            self.expect_on(self.elm, name)


if __name__ == "__main__":
    unit_pair.main()
