"""Which standby takes over, hooks, `memberctl stop`, and services that are only addresses.

    standbys_test.py BIN [-k TEST]

Each test has a service of its own, and all share two machines and one etcd. All methods `test_...` run side by
side, even if -k chooses only one. Then the methods `step_...` run in the order of the source, and may rely on what has
run before. Needs root and the Debian packages systemd-container, etcd-server, etcd-client and iproute2.
"""

import collections
import concurrent.futures
import functools
import time

from tests.support.machines import NETWORK, uptime
from tests.support.unit_pair import UnitPair, main

CHECK = '{{command = "test ! -e /srv/{}", every = "500ms", unhealthy_after = 1}}'
ADDRESSES = [f"{NETWORK}.97/24", "fd77::97/64"]
Note = collections.namedtuple("Note", "text at")


def hot(name, more=""):
    return (
        f'standby = "hot"\non_active = "touch /srv/{name}.on"\non_standby = "sleep 1; rm -f /srv/{name}.on"\n{more}\n'
    )


def checked(name, standby_file):
    return hot(
        name,
        f'check = {CHECK.format(name + ".sick")}\nstandby_check = {CHECK.format(standby_file)}\nfailover_after = "3s"',
    )


def recorded(name):
    """As hot(), but the hooks note when they run, and whether the promoted process exists. on_standby waits while
    NAME.hold exists."""
    note = (
        f"note() {{ read pid </srv/{name}.pid; read now idle </proc/uptime; "
        "test -e /proc/$pid/cwd && word=with || word=without; "
        f"echo $1 $word the program,$now >>/srv/{name}.notes; }}"
    )
    on_active = (
        f"systemctl show --value --property MainPID {name} >/srv/{name}.pid; note promotes; touch /srv/{name}.on"
    )
    on_standby = f"note starts; while test -e /srv/{name}.hold; do sleep 0.2; done; note ends; rm -f /srv/{name}.on"
    return (
        f'standby = "hot"\nstateless = true\non_active = "{note}; {on_active}"\non_standby = "{note}; {on_standby}"\n'
    )


SETTINGS = {
    "unfit": checked("unfit", "unfit.lags"),
    "linked": checked("linked", "linked.lags"),
    "shared": checked("shared", "shared.sick"),
    "hooked": recorded("hooked"),
    "moved": recorded("moved"),
    "stale": hot("stale", 'standby_check = "true"'),
    "stateless": hot("stateless", "stateless = true"),
    "hotoff": hot("hotoff", 'standby_check = "true"'),
    "coldoff": "",
    "bounced": (
        'standby = "hot"\nstateless = true\non_active = "true"\n'
        'on_standby = "while test -e /srv/slow; do touch /srv/demoting; sleep 0.2; done"\n'
    ),
}
GATE = (
    f'service = "gate"\nactive = 1\nvip = ["{ADDRESSES[0]}@host0", "{ADDRESSES[1]}@outer"]\n'
    f"check = {CHECK.format('gate.sick')}\n"
    'failover_after = "2s"\n'
)


class Standbys(UnitPair):
    units = dict.fromkeys(SETTINGS, "")
    settings = SETTINGS

    def run(self, result=None):
        """The first test starts all tests, and each awaits only its own result."""
        name = self._testMethodName
        if name.startswith("test_"):
            setattr(self, name, lambda: self.side_by_side()[name].result())
        return super().run(result)

    @classmethod
    @functools.cache
    def side_by_side(cls):
        names = [name for name in vars(cls) if name.startswith("test_")]
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            return {name: pool.submit(getattr(cls(name), name)) for name in names}

    def status(self, name):
        status = self.elm.ask()
        service = next((one for one in status["services"] if one["service"] == name), {"waits": []})
        return service, [one for one in status["faults"] if one.get("service") == name]

    def expect_fault(self, name, members, next_command):
        self.expect(
            name,
            f"the status says {next_command}",
            lambda: any(one.get("members") == members and next_command in one["next"] for one in self.status(name)[1]),
        )

    def is_on(self, machine, name):
        return (machine.root / f"srv/{name}.on").exists()

    def expect_active(self, machine, name):
        other = self.elm if machine is self.ash else self.ash
        self.expect(
            name,
            f"only {machine.name} is switched on",
            lambda: self.is_on(machine, name) and not self.is_on(other, name),
        )

    def move(self, name, machine, *more):
        return self.elm.run("memberctl", "move", name, "--to", machine.name, *more)[0]

    def notes(self, machine, name, since):
        file = machine.root / f"srv/{name}.notes"
        lines = file.read_text().splitlines() if file.exists() else []
        return [Note(text, float(at)) for text, at in (line.split(",") for line in lines) if float(at) >= since]

    def expect_fit(self, machine, name):
        self.expect(name, f"{machine.name} is a fit standby", lambda: machine.name in self.status(name)[0]["waits"])

    def expect_demotion(self, old, name, cause, program, expires_after=float("inf")):
        """Runs the command `cause` on the holder. on_standby then runs "with" or "without" the program, and the standby
        waits for its end."""
        new = self.elm if old is self.ash else self.ash
        self.expect_active(old, name)
        self.expect_fit(new, name)
        hold, since = old.root / f"srv/{name}.hold", uptime()
        hold.touch()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            command = pool.submit(old.must, *cause.split())
            self.expect(name, f"on_standby starts after {cause}", lambda: self.notes(old, name, since))
            time.sleep(2)  # A standby would acquire a released lease meanwhile.
            hold.unlink()
            command.result()
        self.expect_active(new, name)
        notes = self.notes(old, name, since)[:2]
        self.assertEqual(
            [note.text for note in notes], [f"starts {program} the program", f"ends {program} the program"], cause
        )
        self.assertGreaterEqual(self.notes(new, name, since)[-1].at, min(notes[1].at, since + expires_after), cause)

    def rejoin(self, machine, name):
        self.expect(
            name,
            f"{machine.name} withdraws",
            lambda: self.show(machine, f"memberd-unit@{name}", "ActiveState") == "inactive",
        )
        machine.must("systemctl", "start", name)

    def test_an_unfit_standby_is_named_and_takes_over_only_by_force(self):
        (self.elm.root / "srv/unfit.lags").touch()
        self.expect_fault("unfit", ["elm"], "memberctl checks unfit")
        self.assertEqual(self.status("unfit")[0]["waits"], [])
        self.assertEqual([check["result"] for check in self.elm.ask("checks", "unfit")[0]["checks"]], ["failed"])
        self.assertEqual(self.move("unfit", self.elm), 1)
        self.ash.must("systemctl", "stop", "unfit")
        self.expect_fault("unfit", ["elm"], "memberctl move unfit --to elm --force")
        self.assertFalse(self.is_on(self.elm, "unfit"))

        self.assertEqual(self.move("unfit", self.elm, "--force"), 0)
        self.expect_active(self.elm, "unfit")

    def test_a_standby_check_that_fails_with_the_holder_prevents_no_takeover(self):
        self.expect(
            "linked", "elm is fit", lambda: self.elm.ask("checks", "linked")[0].get("standby", {}).get("unfit") == ""
        )
        time.sleep(4)
        (self.ash.root / "srv/linked.sick").touch()
        (self.elm.root / "srv/linked.lags").touch()
        self.expect("linked", "it moves sooner than by default", lambda: self.is_on(self.elm, "linked"), patience=55)
        (self.ash.root / "srv/linked.sick").unlink()

    def test_a_check_that_fails_on_the_standby_too_moves_nothing(self):
        (self.elm.root / "srv/shared.sick").touch()
        self.expect(
            "shared", "elm notices it", lambda: self.elm.ask("checks", "shared")[0].get("standby", {}).get("shared")
        )
        time.sleep(2)
        (self.ash.root / "srv/shared.sick").touch()
        self.expect("shared", "it has failed for long enough", lambda: self.ash.ask("checks", "shared")[0]["failure"])
        time.sleep(5)
        self.assertEqual((self.is_on(self.ash, "shared"), self.is_on(self.elm, "shared")), (True, False))

        (self.elm.root / "srv/shared.sick").unlink()
        self.expect_active(self.elm, "shared")

    def test_on_standby_runs_after_a_stop_and_after_a_kill(self):
        self.expect_demotion(self.ash, "hooked", "systemctl stop hooked", "without")
        self.rejoin(self.ash, "hooked")
        # A killed supervisor renews no lease, so the standby may take over before a slow hook ends.
        self.expect_demotion(
            self.elm, "hooked", "systemctl kill --signal=KILL memberd-unit@hooked", "without", expires_after=3
        )

    def miss_a_term(self, name):
        self.expect_fit(self.elm, name)
        self.ash.must("systemctl", "stop", name)
        self.expect_on(self.elm, name)
        self.elm.must("systemctl", "stop", name)
        self.expect(
            name, "elm withdraws", lambda: self.show(self.elm, f"memberd-unit@{name}", "ActiveState") == "inactive"
        )
        self.ash.must("systemctl", "start", name)

    def test_a_machine_that_missed_a_term_waits_for_the_last_holder(self):
        self.miss_a_term("stale")
        self.expect_fault("stale", ["ash"], "memberctl move stale --to ash --force")
        self.assertEqual((self.move("stale", self.ash), self.is_on(self.ash, "stale")), (1, False))

        self.elm.must("systemctl", "start", "stale")
        self.expect_active(self.elm, "stale")

    def test_a_stateless_service_does_not_wait_for_the_last_holder(self):
        self.miss_a_term("stateless")
        self.expect_active(self.ash, "stateless")

    def test_addresses_without_a_unit_move_together_and_fail_back(self):
        def found():
            return [
                (one, address)
                for one in (self.ash, self.elm)
                for address in ADDRESSES
                if address in one.must("ip", "address")
            ]

        def expect_at(machine, patience=90):
            self.expect(
                "gate",
                f"{machine.name} has all addresses",
                lambda: found() == [(machine, address) for address in ADDRESSES],
                patience,
            )

        def remove_from(machine):
            (machine.root / "etc/memberd/services/gate.toml").unlink()
            machine.must("systemctl", "reload", "memberd")
            self.expect("gate", "it ends with its file", lambda: not found())

        for machine, more in ((self.elm, "prefer = 2\n"), (self.ash, 'prefer = 1\nfailback = "3s"\n')):
            machine.must("sh", "-ec", "ip link add outer up type veth peer name switch; ip link set switch up")
            (machine.root / "etc/memberd/services/gate.toml").write_text(GATE + more)
            machine.must("systemctl", "reload", "memberd")
            expect_at(machine)

        self.expect_on(self.ash, "gate")
        (self.ash.root / "srv/gate.sick").touch()
        expect_at(self.elm, patience=55)  # By default, it would take a minute.
        self.expect_fault("gate", ["ash"], "memberctl checks gate")

        self.assertEqual(self.move("gate", self.ash), 1)
        remove_from(self.elm)
        self.expect("gate", "the lease is free", lambda: not self.holder("gate"))
        time.sleep(3)
        self.assertEqual((self.holder("gate"), found()), (None, []), "ash is no candidate")
        (self.ash.root / "srv/gate.sick").unlink()
        expect_at(self.ash)
        remove_from(self.ash)

    def test_on_standby_has_the_program_after_a_move_or_a_signal_but_not_after_its_exit(self):
        self.expect_demotion(self.ash, "moved", "memberctl move moved --to elm", "with")
        # systemd sends SIGTERM.
        self.expect_demotion(self.elm, "moved", "systemctl restart memberd-unit@moved", "with")
        self.expect_demotion(self.ash, "moved", f"kill -USR1 {self.show(self.ash, 'moved', 'MainPID')}", "without")

    def step_a_start_while_on_standby_runs_makes_it_a_standby_again(self):
        (self.ash.root / "srv/slow").touch()
        self.ash.must("systemctl", "stop", "bounced")
        self.expect("bounced", "on_standby runs", (self.ash.root / "srv/demoting").exists)
        self.ash.must("systemctl", "start", "bounced")
        # The ending supervisor asks systemd whether the unit runs, and a busy systemd answers late.
        bus = self.show(self.ash, "dbus", "MainPID")
        self.ash.must("sh", "-c", f"kill -STOP {bus}; rm /srv/slow; sleep 4; kill -CONT {bus}")
        self.expect_on(self.elm, "bounced")
        self.expect_standby(self.ash, "bounced")

    def step_two_files_for_one_unit_disturb_nothing(self):
        rival = self.ash.root / "etc/memberd/services/a.toml"
        rival.write_text('service = "a"\nunit = "coldoff"\nactive = 1\n')
        self.addCleanup(self.ash.must, "systemctl", "reload", "memberd")
        self.addCleanup(rival.unlink)
        self.assertNotEqual(self.ash.run("systemctl", "reload", "memberd")[0], 0)
        self.assertEqual(self.ash.run("memberctl", "units", "apply", "/etc/memberd/services")[0], 0)
        self.expect(
            "coldoff",
            "both are named",
            lambda: (
                {one["source"] for one in self.ash.ask("checks") if one.get("problem")} == {"a.toml", "coldoff.toml"}
            ),
        )
        self.assertEqual(self.show(self.ash, "memberd-unit@a", "ActiveState"), "inactive")
        self.expect_undisturbed("coldoff")

    def step_stop_switches_it_off_everywhere_until_start(self):
        names = ("coldoff", "hotoff")

        def running():
            return [
                name
                for name in names
                for machine in (self.ash, self.elm)
                if self.show(machine, name, "ActiveState") != "inactive"
            ]

        def starts():
            return [self.starts(machine, name) for name in names for machine in (self.ash, self.elm)]

        self.assertEqual(self.elm.run("memberctl", "stop", "misspelt")[0], 1)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: self.elm.must("memberctl", "stop", name), names))
        self.expect("hotoff", "it runs nowhere", lambda: not running() and not self.is_on(self.ash, "hotoff"))
        for name in names:
            self.expect(
                name,
                "that is shown, and no fault",
                lambda name=name: self.status(name)[0].get("switched_off") and not self.status(name)[1],
            )

        before = starts()
        self.ash.power_off()
        self.ash.boot()
        self.ash.wait_for_boot()
        for name in names:
            self.expect(
                name,
                "ash has read the switch",
                lambda name=name: (
                    "switched off"
                    in self.ash.must("journalctl", "--boot", "--no-pager", "--unit", f"memberd-unit@{name}")
                ),
            )
        time.sleep(3)
        self.assertEqual((starts(), [self.holder(name) for name in names]), (before, [None, None]))

        self.ash.must("systemctl", "start", *names)
        self.expect("hotoff", "it stays off", lambda: not running())
        for name in names:
            self.assertEqual(len(self.elm.ask("start", name)["holders"]), 1)
        self.expect("hotoff", "it runs again", lambda: sorted(running()) == ["coldoff", "hotoff", "hotoff"])

    def step_maintenance_moves_to_an_unfit_standby_only_by_force(self):
        (self.elm.root / "srv/linked.lags").touch()
        self.ash.must(
            "systemctl", "stop", *(f"memberd-unit@{name}" for name in SETTINGS if name not in ("linked", "hooked"))
        )
        self.expect(
            "hooked", "elm takes over", lambda: self.holder("hooked") == "elm" or self.move("hooked", self.elm) == 0
        )
        self.expect("linked", "ash takes over", lambda: self.move("linked", self.ash) == 0)
        self.expect(
            "linked", "elm is unfit", lambda: "no candidate" in self.elm.run("memberctl", "services", "linked")[1]
        )
        self.addCleanup(self.ash.must, "memberctl", "maintenance", "off")
        self.assertEqual(self.ash.run("memberctl", "maintenance", "on", "--wait", "2s")[0], 1)
        self.expect_active(self.ash, "linked")
        self.ash.must("memberctl", "maintenance", "on", "--force", "--wait", "60s")
        self.expect_active(self.elm, "linked")

    def partition_the_holder(self):
        """Returns ash's notes. Its on_standby can't end before elm is promoted."""
        self.ash.must("ip", "link", "set", "host0", "up")
        self.expect("hooked", "ash takes over", lambda: self.move("hooked", self.ash) == 0)
        self.expect_active(self.ash, "hooked")
        self.expect_fit(self.elm, "hooked")
        time.sleep(2)
        hold, since = self.ash.root / "srv/hooked.hold", uptime()
        hold.touch()
        self.ash.must("ip", "link", "set", "host0", "down")
        self.expect("hooked", "elm is promoted", lambda: self.is_on(self.elm, "hooked"))
        self.expect(
            "hooked",
            "on_standby runs without the program",
            lambda: any("without" in note.text for note in self.notes(self.ash, "hooked", since)),
        )
        hold.unlink()
        self.expect_active(self.elm, "hooked")
        time.sleep(1)  # A first run that had survived would end now too.
        return self.notes(self.ash, "hooked", since)

    def step_on_standby_runs_to_its_end_in_a_partition(self):
        for _ in range(3):  # On a busy machine, the first run may be killed before it has noted its start.
            notes = self.partition_the_holder()
            if notes[0].text == "starts with the program":
                break
        # A third run follows beside the restarted program.
        self.assertEqual(
            [note.text for note in notes[:3]],
            ["starts with the program", "starts without the program", "ends without the program"],
        )
        self.assertLess(notes[1].at - notes[0].at, 15, "the first run doesn't get a hook's usual 30 s")


if __name__ == "__main__":
    main()
