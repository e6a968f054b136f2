"""Failover of systemd units, as `active` in a service file asks for it.

    unit_failover_test.py BIN

A thread watches that never two machines run the program. Needs root and the Debian packages systemd-container,
etcd-server, etcd-client, iproute2 and redis-server.
"""

import os
import pathlib
import shutil
import subprocess
import sys
import threading
import time
import unittest

from tests.support import SOURCES
from tests.support.machines import Machines, enter_own_world, until
from tests.support.safety import expect_safe
from tests.support.scenario import run_scenarios

SKIPPED = 77
HERE = pathlib.Path(__file__).resolve().parent
UNIT, PROGRAM = "redis-server.service", "redis-server"
FILE = """service = "cache"
port = 6379
unit = "redis-server"
active = 1
vip = "10.77.48.99/24@host0"
"""


def places():
    """The machines on which the program runs, by their process namespaces. /proc shows only the processes of this
    test."""
    found = set()
    # The list comes first, so two processes that are found alive have both existed when it was made.
    for process in [name for name in os.listdir("/proc") if name.isdigit()]:
        try:
            with open(f"/proc/{process}/stat", "rb", buffering=0) as stat:
                name, _, rest = stat.read().partition(b"(")[2].rpartition(b") ")
            if name == PROGRAM.encode() and rest[:1] not in b"ZX":
                found.add(os.readlink(f"/proc/{process}/ns/pid"))
        except OSError:
            pass
    return found


class Watch(threading.Thread):
    def __init__(self):
        super().__init__(daemon=True)
        self.two, self.longest_gap, self.seen_at = 0, 0.0, time.monotonic()

    def run(self):
        while True:
            running = places()
            self.two += len(running) > 1
            if running:
                self.longest_gap = max(self.longest_gap, time.monotonic() - self.seen_at)
                self.seen_at = time.monotonic()
            time.sleep(0.03)

    def gap(self):
        gap, self.longest_gap = self.longest_gap, 0.0
        return gap


class Turns(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.ash, cls.elm, cls.oak = cls.enterClassContext(Machines(BIN, ["ash", "elm", "oak"]))
        cls.ash.must("memberctl", "keys", "generate", "/etc/memberd/keys")
        cls.ash.must("memberctl", "setup", "--cluster", "prod")
        for machine in (cls.elm, cls.oak):
            shutil.copytree(cls.ash.root / "etc/memberd/keys", machine.root / "etc/memberd/keys")
            machine.must("memberctl", "setup", "--join", "ash")
        cls.oak.must("memberctl", "setup", "--store")
        for machine in (cls.ash, cls.elm):  # As installed, it listens only on localhost.
            machine.must("sed", "-i", "s/^bind .*/bind 0.0.0.0/", "/etc/redis/redis.conf")
        cls.ash.must("systemctl", "start", UNIT)  # It ran there before anybody thought of turns.
        for machine in (cls.ash, cls.elm):
            machine.must("systemctl", "enable", "redis-server")
            folder = machine.root / "etc/memberd/services"
            folder.mkdir(exist_ok=True)
            (folder / "cache.toml").write_text(FILE)
            machine.must("systemctl", "reload", "memberd")
        cls.watch = Watch()
        cls.watch.start()
        cls.expect_on(cls.ash)

    def setUp(self):
        self.two_before = self.watch.two

    def tearDown(self):
        expect_safe(self.watch.two == self.two_before, "two machines never run the program at once")
        print(f"{self.id().rsplit('.', 1)[1]}: nobody ran for {self.watch.gap():.1f} s", file=sys.stderr)

    @staticmethod
    def runs(machine):
        is_active = machine.run("systemctl", "is-active", UNIT)[1].strip() == "active"
        return is_active and "10.77.48.99" in machine.run("ip", "-4", "address")[1]

    @classmethod
    def expect_on(cls, machine):
        def state():
            units = ("memberd-unit@cache", UNIT)
            return "\n".join(
                f"--- {one.name}\n" + one.run("systemctl", "status", "--no-pager", *units)[1]
                for one in (cls.ash, cls.elm)
            )

        until(lambda: cls.runs(machine), lambda: f"it runs on {machine.name}\n{state()}", 30)

    @staticmethod
    def expect_standby(machine, holder):
        def state():
            return machine.run("memberctl", "services", "cache")[1]

        until(
            lambda: f"it runs on {holder.name}" in state(),
            lambda: f"{machine.name} waits for the lease:\n{state()}",
            30,
        )

    def step_a_running_unit_stays_on_its_machine(self):
        self.expect_standby(self.elm, self.ash)
        self.assertTrue(self.runs(self.ash))
        self.assertFalse(self.runs(self.elm))
        self.assertIn("ash", self.elm.must("memberctl", "leader", "cache"))

    def step_start_elsewhere_does_nothing(self):
        self.elm.must("systemctl", "start", UNIT)
        self.assertEqual(self.elm.run("systemctl", "is-active", UNIT)[1].strip(), "inactive")

    def step_a_restarted_unit_stays_on_the_holder(self):
        self.ash.must("systemctl", "restart", UNIT)
        time.sleep(3)
        self.assertTrue(self.runs(self.ash))

    def step_stop_moves_it_until_start(self):
        self.ash.must("systemctl", "stop", UNIT)
        self.expect_on(self.elm)
        self.elm.must("systemctl", "stop", UNIT)
        time.sleep(8)
        self.assertEqual(places(), set(), "both stay out")
        self.ash.must("systemctl", "start", UNIT)
        self.expect_on(self.ash)
        self.elm.must("systemctl", "start", UNIT)

    def step_move_and_maintenance_hand_the_unit_to_the_standby(self):
        self.expect_standby(self.elm, self.ash)
        self.ash.must("memberctl", "move", "cache", "--to", "elm")
        self.expect_on(self.elm)
        self.expect_standby(self.ash, self.elm)
        self.elm.must("memberctl", "maintenance", "on")
        self.expect_on(self.ash)
        self.elm.must("memberctl", "maintenance", "off")
        for machine in (self.ash, self.elm):
            log = machine.must("journalctl", "--no-pager")
            self.assertNotIn("was started here", log, "nobody has started it without a turn")
            self.assertNotIn("world-inaccessible", log)

    def step_a_killed_program_starts_again_here(self):
        self.ash.must("pkill", "-KILL", "-x", PROGRAM)
        self.expect_on(self.ash)

    def step_killed_supervisors_leave_no_process_behind(self):
        self.ash.must("pkill", "-KILL", "-f", "memberctl")
        until(lambda: self.runs(self.ash) or self.runs(self.elm), "it runs again", 30)
        time.sleep(3)

    def active_and_other(self):
        active = until(lambda: next(filter(self.runs, (self.ash, self.elm)), None), "it runs somewhere", 30)
        other = self.elm if active is self.ash else self.ash
        self.expect_standby(other, active)
        return active, other

    def step_a_frozen_supervisor_loses_its_lease(self):
        active, other = self.active_and_other()
        active.must("sh", "-c", "kill -STOP $(systemctl show --property MainPID --value memberd-unit@cache)")
        self.expect_on(other)
        self.assertIn("Watchdog timeout", active.log("memberd-unit@cache"))

    def step_systemctl_can_not_start_a_unit_while_it_is_killed(self):
        active, other = self.active_and_other()
        active.must(
            "sh",
            "-c",
            f"(for i in $(seq 60); do systemctl start --no-block {UNIT}; sleep 0.05; done) & sleep 0.2; "
            "pkill -KILL -x memberctl",
        )
        self.expect_on(other)

    def step_a_watchdog_that_is_killed_as_it_begins_to_kill_leaves_no_process_behind(self):
        active, other = self.active_and_other()
        # Its first step revokes the permission. systemd kills it as soon as the supervisor has ended.
        active.must(
            "sh",
            "-c",
            "pkill -STOP -x memberctl-guard && mv /run/memberd-here/cache /run/memberd-here/cache~ && "
            "pkill -KILL -x memberctl",
        )
        self.expect_on(other)

    def step_a_machine_without_network_stops_it(self):
        active, other = self.active_and_other()
        active.must("ip", "link", "set", "host0", "down")
        self.expect_on(other)
        active.must("ip", "link", "set", "host0", "up")

    def step_a_unit_may_take_its_time_to_stop(self):
        active, other = self.active_and_other()
        folder = active.root / f"etc/systemd/system/{UNIT}.d"
        (folder / "slow.conf").write_text("[Service]\nExecPaths=/usr/bin\nExecStop=/usr/bin/sleep 7\n")
        active.must("systemctl", "daemon-reload")
        began_at = time.monotonic()
        active.must("memberctl", "move", "cache", "--to", other.name)
        self.assertGreater(time.monotonic() - began_at, 6)
        self.expect_on(other)
        (folder / "slow.conf").unlink()
        active.must("systemctl", "daemon-reload")

    def step_a_wrong_file_changes_nothing(self):
        active, other = self.active_and_other()
        for machine in (active, other):
            (machine.root / "etc/memberd/services/cache.toml").write_text(FILE.replace("active = 1", "active ="))
            self.assertNotEqual(machine.run("systemctl", "reload", "memberd")[0], 0)
        self.assertTrue(self.runs(active))
        active.must("memberctl", "move", "cache", "--to", other.name)
        self.expect_on(other)
        for machine in (active, other):
            (machine.root / "etc/memberd/services/cache.toml").write_text(FILE)
            machine.must("systemctl", "reload", "memberd")

    def step_a_standby_says_why_the_unit_does_not_run_there(self):
        active, other = self.active_and_other()
        self.assertIn(f"it runs on {active.name}", other.must("memberctl", "services", "cache"))
        other.must("systemctl", "stop", "memberd-unit@cache")
        self.assertIn("systemctl start memberd-unit@cache", other.must("memberctl", "checks"))
        other.must("systemctl", "start", UNIT)

    def step_no_standby_takes_over_from_a_process_that_waits_for_a_dead_disk(self):
        active, other = self.active_and_other()
        other.must("systemctl", "stop", "memberd-unit@cache")  # So it stays here.
        disk = subprocess.Popen([sys.executable, HERE / "dead_disk.py", "/srv/disk", active.init])
        self.addCleanup(disk.kill)
        folder = active.root / f"etc/systemd/system/{UNIT}.d"
        (folder / "disk.conf").write_text(
            "[Service]\nTimeoutStopSec=2\nExecPaths=/usr/bin\nExecStartPost=+/bin/sh -c 'cat /srv/disk/table &'\n"
        )
        active.must("systemctl", "daemon-reload")
        active.must("systemctl", "restart", UNIT)
        self.expect_on(active)
        until(lambda: active.run("pgrep", "-x", "cat")[0] == 0, "a process waits for the disk", 30)
        (folder / "disk.conf").unlink()
        other.must("systemctl", "start", "memberd-unit@cache")
        until(lambda: "waits" in other.run("memberctl", "services", "cache")[1], "it waits", 30)
        self.assertIn("it waits for a disk", active.run("memberctl", "move", "cache", "--to", other.name)[1])
        until(
            lambda: f"it has not ended on {active.name}, where cat" in other.run("memberctl", "services", "cache")[1],
            "others read the cause",
            30,
        )
        for words in (["leader", "cache"], ["why", "--service", "cache"], ["move", "cache", "--to", other.name]):
            self.assertIn(f"--lost {active.name}", " ".join(other.run("memberctl", *words)[1].split()), words)

        began_at = time.monotonic()
        active.must("systemctl", "stop", "memberd-unit@cache")  # as at a shutdown
        print(f"the stop took {time.monotonic() - began_at:.1f} s", file=sys.stderr)
        self.assertLess(time.monotonic() - began_at, 120)
        active.must("systemctl", "start", "memberd-unit@cache")
        time.sleep(8)
        self.assertEqual(places(), set(), "the process is still there")
        disk.kill()
        until(lambda: self.runs(self.ash) or self.runs(self.elm), "it runs again", 30)

    def step_a_sick_machine_is_taken_out_from_elsewhere(self):
        for is_frozen in (False, True):
            active, other = self.active_and_other()
            if is_frozen:
                active.must("systemctl", "kill", "--signal=STOP", "memberd")
            began_at = time.monotonic()
            said = self.oak.must(
                "memberctl", "maintenance", "on", "--member", active.name, "--for", "2h", "--reason", "disk"
            )
            print(f"frozen: {is_frozen}, {time.monotonic() - began_at:.1f} s: {said}", file=sys.stderr)
            self.assertIn(f"cache runs on {other.name} now", said)
            self.expect_on(other)
            active.run("systemctl", "kill", "--signal=CONT", "memberd")
            self.assertIn(
                f"In maintenance: {active.name} (disk; by root on oak",
                " ".join(self.oak.must("memberctl", "members").split()),
            )
            until(
                lambda machine=active: "by root on oak" in machine.run("memberctl", "info")[1],
                f"{active.name} knows it",
                30,
            )
            self.oak.must("memberctl", "maintenance", "off", "--member", active.name)
            until(
                lambda machine=active: machine.run("memberctl", "info")[1].count("maintenance") == 0,
                f"{active.name} is back",
                30,
            )

    def expect_only_root_there_to_read(self, log_line, there):
        """A unit's log may hold a secret."""
        until(
            lambda: any(report["waits_for"].endswith(log_line) for report in there.ask("checks")), "root reads it", 30
        )
        look = (
            "memberctl checks --json; memberctl --json; memberctl services cache --json; memberctl why cache; "
            "memberctl leader cache; "
            "memberctl events --since 1h --json; grep -rs -D skip '' /run/memberd*"
        )
        seen = [there.run("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "sh", "-c", look)[1]]
        seen += [machine.run("sh", "-c", look)[1] for machine in (self.ash, self.elm, self.oak) if machine is not there]
        for text in seen:
            self.assertIn("has failed", text)
            self.assertNotIn(log_line, text)

    def step_a_unit_that_can_not_start_is_named_on_all_machines(self):
        for restart, what in (("no", "has failed (exit-code)"), ("always", "has failed again and again")):
            active, other = self.active_and_other()
            file = other.root / f"etc/systemd/system/{UNIT}.d/broken.conf"
            file.write_text(
                f"[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecPaths=/usr/bin\nRestart={restart}\nExecStart=\n"
                "ExecStart=/usr/bin/sh -c 'echo no such disk; exit 3'\n"
            )
            other.must("systemctl", "daemon-reload")
            self.assertIn(
                "doesn't start", " ".join(active.run("memberctl", "move", "cache", "--to", other.name)[1].split())
            )
            self.expect_on(active)
            expected = f"cache doesn't run on {other.name}: {UNIT} {what}"
            for machine in (self.ash, self.elm, self.oak):
                for words, text in (
                    (["members"], expected),
                    (["leader", "cache"], expected),
                    (["services", "cache"], what),
                ):
                    until(
                        lambda one=machine, ask=words, why=text: why in " ".join(one.run("memberctl", *ask)[1].split()),
                        f"{machine.name} names it: {words}",
                        30,
                    )
            self.expect_only_root_there_to_read("no such disk", other)
            file.unlink()
            other.must("systemctl", "daemon-reload")
            active.must("memberctl", "move", "cache", "--to", other.name)
            until(lambda: "doesn't run" not in self.oak.must("memberctl", "members"), "it is forgotten", 30)

    def step_a_unit_that_systemd_can_not_use_is_named(self):
        active, other = self.active_and_other()
        file = other.root / "etc/systemd/system" / UNIT
        file.write_text("[Service]\nType=simple\n")
        other.must("systemctl", "daemon-reload")
        expected = f"cache doesn't run on {other.name}: systemd can't use the file of {UNIT}"
        until(lambda: expected in " ".join(self.oak.must("memberctl", "members").split()), "all know", 30)
        self.assertIn(expected, " ".join(self.oak.run("memberctl", "move", "cache", "--to", other.name)[1].split()))
        self.assertTrue(self.runs(active))
        file.unlink()
        other.must("systemctl", "daemon-reload")
        self.expect_standby(other, active)

    def step_a_failed_dependency_is_named(self):
        active, other = self.active_and_other()
        login = other.root / "etc/systemd/system/login.service"
        login.write_text("[Service]\nType=oneshot\nExecStart=sh -c 'echo no target.; sleep 0.3; exit 3'\n")
        file = other.root / f"etc/systemd/system/{UNIT}.d/needs.conf"
        file.write_text("[Unit]\nRequires=login.service\nAfter=login.service\n")
        other.must("systemctl", "daemon-reload")
        self.assertIn(
            "doesn't start", " ".join(active.run("memberctl", "move", "cache", "--to", other.name)[1].split())
        )
        expected = f"cache doesn't run on {other.name}: login.service has failed (exit-code). "
        until(lambda: expected in " ".join(self.oak.must("memberctl", "members").split()), "all know", 30)
        self.expect_only_root_there_to_read("no target", other)
        file.unlink()
        other.must("systemctl", "daemon-reload")
        self.expect_on(active)
        until(lambda: "doesn't run" not in self.oak.must("memberctl", "members"), "it is forgotten", 30)

    def step_the_agents_say_who_runs_while_the_store_is_away(self):
        active, other = self.active_and_other()
        time.sleep(3)  # The one that waits must have begun to back the other.
        self.oak.must("systemctl", "stop", "memberd-store")
        try:
            until(lambda: other.run("memberctl", "store")[0] != 0, "all know that it is away", 30)
            time.sleep(8)
            for machine in (active, other):
                self.assertEqual(machine.must("memberctl", "leader", "cache").strip(), active.name)
        finally:
            self.oak.must("systemctl", "start", "memberd-store")
        until(lambda: other.run("memberctl", "store")[0] == 0, "the store is back", 60)

    def step_an_alias_counts_while_it_exists(self):
        active, other = self.active_and_other()
        file = other.root / "etc/memberd/services/cache.toml"
        file.write_text(FILE.replace('"redis-server"', '"redis"'))
        other.must("systemctl", "reload", "memberd")
        self.expect_standby(other, active)
        active.must("memberctl", "move", "cache", "--to", other.name)
        self.expect_on(other)
        other.must("systemctl", "disable", UNIT)  # This removes the alias.
        time.sleep(3)
        self.assertTrue(self.runs(other), "it keeps the turn that it has")
        other.must("memberctl", "move", "cache", "--to", active.name)
        self.expect_on(active)
        expected = f"cache doesn't run on {other.name}: systemd has no unit redis"
        until(lambda: expected in " ".join(self.oak.must("memberctl", "members").split()), "all know", 30)
        other.must("systemctl", "enable", UNIT)
        file.write_text(FILE)
        other.must("systemctl", "reload", "memberd")
        self.expect_standby(other, active)

    def step_a_power_cut_moves_the_unit_and_the_boot_does_not(self):
        active, other = self.active_and_other()
        active.power_off()
        self.expect_on(other)
        active.boot()
        active.wait_for_boot()  # The unit is enabled there.
        time.sleep(5)
        self.assertTrue(self.runs(other))
        self.assertFalse(self.runs(active))

    def step_removing_the_package_moves_the_unit_and_keeps_it_stopped(self):
        active, other = self.active_and_other()
        shutil.copytree(SOURCES / "cli/packaging", active.root / "root/packaging")
        scripts = "/root/packaging/debian/memberd"
        said = active.must("sh", f"{scripts}/prerm", "remove")
        self.assertIn(f"systemctl enable --now {UNIT}", said)
        self.expect_on(other)
        self.assertFalse((active.root / f"etc/systemd/system/{UNIT}.d/memberd.conf").exists())
        active.run("systemctl", "start", UNIT)
        self.assertEqual(active.run("systemctl", "is-active", UNIT)[1].strip(), "inactive")

        active.must("sh", f"{scripts}/postinst", "configure", "0.14.0")  # The package is back.
        active.must("systemctl", "start", "memberd")
        self.expect_standby(active, other)
        other.must("memberctl", "move", "cache", "--to", active.name)
        self.expect_on(active)

    def step_without_the_line_it_is_an_ordinary_unit(self):
        for machine in (self.ash, self.elm):
            folder = machine.root / f"etc/systemd/system/{UNIT}.d"
            (folder / "slow.conf").write_text(
                "[Service]\nExecPaths=/usr/bin\nTimeoutStopSec=infinity\n"
                "ExecStop=/usr/bin/sh -c 'until test -e /etc/may-stop; do sleep 0.2; done'\n"
            )
            (machine.root / "etc/memberd/services/cache.toml").write_text(FILE.split("active")[0])
            machine.must("systemctl", "daemon-reload")
            for _ in range(2):  # A reload waits for no unit.
                machine.must("timeout", "30", "systemctl", "reload", "memberd")
            machine.must("touch", "/etc/may-stop")
            until(lambda one=machine: one.run("systemctl", "is-active", UNIT)[1].strip() == "inactive", "it stops", 30)
            self.assertNotIn("stopped by", machine.run("memberctl", "services", "cache")[1])
        self.ash.must("systemctl", "start", UNIT)
        self.assertEqual(self.ash.run("systemctl", "is-active", UNIT)[1].strip(), "active")


if __name__ == "__main__":
    needed = ("systemd-nspawn", PROGRAM, "etcd", "ip")
    if os.geteuid() != 0 or not all(map(shutil.which, needed)):
        print("Needs root and", ", ".join(needed))
        sys.exit(SKIPPED)
    enter_own_world()
    BIN = pathlib.Path(sys.argv.pop(1)).resolve()
    run_scenarios()
