"""What systemctl, a changed service file and a lost lease do to a failover unit. Each test has a service of its own.

    unit_actions_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client and iproute2.
"""

import os
import signal
import time

from tests.support.machines import NETWORK
from tests.support.unit_pair import UnitPair, main

SLOW_STOP = (
    "ExecStop=/bin/sh -c 'touch /srv/%N.stopping; until test -e /srv/may-stop; do sleep 0.2; done; "
    "touch /srv/%N.stopped'\n"
)
OLD_VIP, NEW_VIP = f"{NETWORK}.98/24", f"{NETWORK}.99/24"


class UnitActions(UnitPair):
    units = {
        "stopped": "",
        "masked": "",
        "exiting": "",
        "changed": "",
        "orphan": "",
        "reloaded": "ExecReload=/bin/sh -c 'sleep 2; touch /srv/%N'\n",
        "failing": (
            "ExecStart=\nExecStart=/bin/sh -c 'test -e /srv/healthy && exec sleep infinity'\nRestart=on-failure\n"
            "RestartSec=1s\n"
        ),
        "lenient": "Restart=always\nSuccessExitStatus=1 2 143\n",
        "process": SLOW_STOP,
        "tunnel": "Type=oneshot\nRemainAfterExit=yes\nExecStart=\nExecStart=/bin/true\n" + SLOW_STOP,
    }
    settings = {"changed": f'vip = "{OLD_VIP}@host0"\n', "orphan": f'vip = "{NETWORK}.97/24@host0"\n'}

    def move(self, name, machine):
        return self.elm.run("memberctl", "move", name, "--to", machine.name)

    def step_stop_on_a_standby_withdraws_it_until_start(self):
        self.elm.must("systemctl", "restart", "stopped")
        self.elm.must("systemctl", "try-restart", "stopped")
        time.sleep(2)
        self.expect_standby(self.elm, "stopped")
        self.expect_undisturbed("stopped")

        for machine in (self.elm, self.ash):
            machine.must("systemctl", "stop", "stopped")
        for machine in (self.elm, self.ash):
            self.expect(
                "stopped",
                "both withdraw",
                lambda machine=machine: self.show(machine, "memberd-unit@stopped", "ActiveState") == "inactive",
            )
        self.assertEqual(self.starts(self.elm, "stopped"), [])

        self.elm.must("systemctl", "start", "stopped")
        self.expect_on(self.elm, "stopped")

        self.ash.must("systemctl", "start", "stopped")
        self.expect_standby(self.ash, "stopped")
        self.ash.must("systemctl", "stop", "stopped")  # until the reboot in the last step

    def step_mask_on_a_standby_withdraws_it(self):
        self.elm.must("systemctl", "mask", "masked")
        self.expect(
            "masked", "elm notices it", lambda: "is masked" in self.elm.run("memberctl", "services", "masked")[1]
        )
        self.assertEqual(self.move("masked", self.elm)[0], 1)
        self.expect_undisturbed("masked")

        self.ash.must("systemctl", "stop", "masked")
        self.expect("masked", "the lease is free", lambda: not self.holder("masked"))
        time.sleep(3)
        self.assertIsNone(self.holder("masked"))

        self.elm.must("systemctl", "unmask", "masked")
        self.expect_on(self.elm, "masked")

    def step_an_exit_without_an_error_moves_it_until_start(self):
        self.ash.must("kill", "-USR1", self.show(self.ash, "exiting", "MainPID"))
        self.expect_on(self.elm, "exiting")
        self.assertEqual(self.move("exiting", self.ash)[0], 1, "ash is no candidate")

        self.ash.must("systemctl", "start", "exiting")
        self.expect_standby(self.ash, "exiting")
        self.assertEqual(self.move("exiting", self.ash)[0], 0)

    def step_a_reloaded_unit_stays_on_the_holder(self):
        self.ash.must("systemctl", "reload", "reloaded")
        self.assertTrue((self.ash.root / "srv/reloaded").exists())
        self.expect_undisturbed("reloaded")

    def step_a_restart_needs_the_lease_though_the_unit_takes_exit_code_1_for_success(self):
        """Since systemd 254, an automatic restart skips ConditionPathExists=. Here, a drop-in has that effect."""
        self.assertEqual(self.move("lenient", self.elm)[0], 0)
        # It would stop the unit, perhaps before that has noted its start.
        self.ash.must("systemctl", "stop", "memberd-unit@lenient")
        (self.ash.root / "etc/systemd/system/lenient.service.d/skip.conf").write_text("[Unit]\nConditionPathExists=\n")
        self.ash.must("systemctl", "daemon-reload")
        self.ash.must("systemctl", "start", "--job-mode=ignore-dependencies", "lenient")
        self.assertEqual(len(self.starts(self.ash, "lenient")), 1)

    def step_the_holder_applies_a_changed_file_when_it_is_next_a_standby(self):
        def vips():
            return [vip for vip in (OLD_VIP, NEW_VIP) if vip in self.ash.must("ip", "-4", "address")]

        self.settings["changed"] = f'vip = "{NEW_VIP}@host0"\n'
        self.offer(self.ash, ["changed"])
        time.sleep(3)
        self.expect_undisturbed("changed")
        self.assertEqual(vips(), [OLD_VIP])

        self.assertEqual(self.move("changed", self.elm)[0], 0)
        self.expect_standby(self.ash, "changed")
        self.assertEqual(self.move("changed", self.ash)[0], 0)
        self.expect_on(self.ash, "changed")
        self.assertEqual(vips(), [NEW_VIP])

    def step_a_standby_takes_over_after_6_restarts(self):
        (self.ash.root / "srv/healthy").unlink()
        self.ash.must("kill", "-KILL", self.show(self.ash, "failing", "MainPID"))
        self.expect_on(self.elm, "failing")
        self.assertGreaterEqual(
            len(self.starts(self.ash, "failing")), 6, "the first start and 5 restarts: memberd may cancel the sixth"
        )

    def step_the_lease_of_a_killed_supervisor_is_released(self):
        self.ash.must("systemctl", "kill", "--signal", "KILL", "memberd-unit@orphan")
        self.expect(
            "orphan", "ash releases the lease", lambda: "Others may take over" in self.ash.log("memberd-unit@orphan")
        )
        self.assertNotIn(f"{NETWORK}.97", self.ash.must("ip", "-4", "address"))
        self.expect_on(self.elm, "orphan")

    def step_a_lost_lease_kills_a_process_but_lets_an_exec_stop_finish(self):
        names = ("process", "tunnel")
        for name in names:
            self.expect_undisturbed(name)
        self.ash.must("ip", "link", "set", "host0", "down")
        self.expect("tunnel", "its ExecStop= begins", (self.ash.root / "srv/tunnel.stopping").exists)
        os.kill(int(self.ash.init), signal.SIGSTOP)  # as on an overloaded machine, where systemd answers late
        time.sleep(2)
        os.kill(int(self.ash.init), signal.SIGCONT)
        for name in names:
            self.expect(name, "elm starts it", lambda name=name: self.starts(self.elm, name))
        self.expect(
            "process",
            "it has ended on ash",
            lambda: self.show(self.ash, "process", "MainPID") == "0",
        )
        self.expect(
            "tunnel",
            "the log says what takes long",
            lambda: "ExecStop= of tunnel.service" in self.ash.log("memberd-unit@tunnel"),
        )
        self.assertNotIn("can't be killed", self.ash.log("memberd-unit@tunnel"))

        (self.ash.root / "srv/may-stop").touch()
        for name in names:
            self.expect(name, "its ExecStop= finishes", (self.ash.root / f"srv/{name}.stopped").exists)

    def step_a_reboot_makes_a_stopped_standby_a_candidate_again(self):
        self.expect(
            "stopped",
            "ash withdrew in the first step",
            lambda: self.show(self.ash, "memberd-unit@stopped", "ActiveState") == "inactive",
        )
        self.ash.power_off()
        self.ash.boot()
        self.ash.wait_for_boot()
        self.elm.must("systemctl", "stop", "stopped")
        self.expect_on(self.ash, "stopped")


if __name__ == "__main__":
    main()
