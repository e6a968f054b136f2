"""A standby mounts the block device of a silent holder only after its fence has run, or by the user's choice.

    disk_fence_test.py BIN

Each disk is an ext4 image with a loop device for each machine, so that each has its own cache, as with iSCSI. Needs
root and the Debian packages systemd-container, etcd-server, etcd-client, iproute2 and e2fsprogs.
"""

import json
import time

from tests.support import loop_devices, unit_pair

ADVICE = 'its shared disk needs fencing. In its service file, add fence = "COMMAND", or fence = "none"'
MOUNTS = {
    "plain": "What=/dev/plain\n",
    "fenced": "What=/dev/fenced\n",
    "chosen": "What=/dev/chosen\n",
    "bound": "What=/mnt\nOptions=bind\n",
    "pulled": "What=/dev/pulled\n",
    "own": "What=/dev/own\n[Install]\nWantedBy=local-fs.target\n",
}
# These services don't name their mounts in `unit`, but depend on them.
DEPENDENCIES = {
    "pulled": {
        "pulled.service.d/disk.conf": "[Unit]\nWants=prepare.service\nAfter=prepare.service\n",
        "prepare.service": "[Unit]\nRequiresMountsFor=/srv/pulled\n[Service]\nExecStart=sleep infinity\n",
    },
    "own": {
        "own.service.d/disk.conf": "[Unit]\nRequiresMountsFor=/srv/own /srv/alias /srv/pseudo\n"
        "Wants=network-online.target absent.mount plain.service\n",
        "srv-alias.mount": "[Mount]\nWhat=/srv/own\nWhere=/srv/alias\nOptions=bind\n",
        "srv-pseudo.mount": "[Mount]\nWhat=mqueue\nWhere=/srv/pseudo\nType=mqueue\n",
    },
}


class DiskFence(unit_pair.UnitPair):
    units = dict.fromkeys(MOUNTS, "")
    settings = {
        "fenced": 'fence = "echo $MEMBERD_LOST >>/srv/fences"\n',
        "chosen": 'fence = "none"\n',
        "pulled": 'fence = "true"\n',
    }
    without_standby = ("pulled",)

    @classmethod
    def offer(cls, machine, names):
        (machine.root / "etc/memberd/services").mkdir(exist_ok=True)
        for name, mount in MOUNTS.items():
            if machine is cls.ash or name != "plain":  # A standby may log in to its storage only later.
                cls.attach(machine, name)
            files = {f"srv-{name}.mount": f"[Mount]\nWhere=/srv/{name}\n{mount}", **DEPENDENCIES.get(name, {})}
            for file, text in files.items():
                path = machine.root / "etc/systemd/system" / file
                path.parent.mkdir(exist_ok=True)
                path.write_text(text)
            cls.write_service(machine, name, [name] if name in DEPENDENCIES else [f"srv-{name}.mount", name])
        machine.must("systemctl", "enable", "srv-own.mount")  # also reloads
        machine.must("systemctl", "start", "srv-alias.mount")
        machine.must("systemctl", "reload", "memberd")

    @classmethod
    def write_service(cls, machine, name, units):
        (machine.root / f"etc/memberd/services/{name}.toml").write_text(
            f'service = "{name}"\nunit = {json.dumps(units)}\nactive = 1\n{cls.settings.get(name, "")}'
        )

    @classmethod
    def attach(cls, machine, name):
        loop_devices.attach(cls, machine, name, name + (machine.name if name == "own" else ""))

    is_mounted = staticmethod(loop_devices.is_mounted)

    def status(self):
        return " ".join(self.elm.run("memberctl")[1].split())

    def step_the_status_names_the_missing_line_before_anything_fails(self):
        self.expect("plain", "the status warns", lambda: f"plain can't fail over to elm: {ADVICE}" in self.status(), 8)

        self.assertEqual(self.status().count("needs fencing"), 1)
        self.assertNotEqual(self.elm.run("memberctl")[0], 0)

    def step_a_disk_that_is_only_a_dependency_moves_once_unit_names_it(self):
        advice = "pulled can't fail over to elm: a move would leave its disk in use: add srv-pulled.mount to `unit`"
        self.expect("pulled", "the status warns", lambda: advice in self.status(), 20)
        self.assertEqual(self.status().count("would leave its disk"), 1)
        self.assertIn('If that disk isn\'t shared, set fence = "none".', self.status())
        self.assertNotEqual(self.elm.run("memberctl", "move", "pulled", "--to", "elm")[0], 0)
        self.assertFalse(self.is_mounted(self.elm, "pulled"))

        for machine in self.ash, self.elm:
            self.write_service(machine, "pulled", ["srv-pulled.mount", "pulled"])
            machine.must("systemctl", "reload", "memberd")
            machine.must("systemctl", "restart", "memberd-unit@pulled")
            self.expect_on(self.ash, "pulled")
        self.expect_standby(self.elm, "pulled")
        self.elm.must("memberctl", "move", "pulled", "--to", "elm")

        self.assertEqual((self.is_mounted(self.ash, "pulled"), self.is_mounted(self.elm, "pulled")), (False, True))

    def step_a_planned_move_needs_no_fence(self):
        self.attach(self.elm, "plain")

        for machine, other in (self.elm, self.ash), (self.ash, self.elm):
            for name in "plain", "fenced":
                self.elm.must("memberctl", "move", name, "--to", machine.name)
                self.expect_standby(other, name)

        self.assertFalse((self.elm.root / "srv/fences").exists())

    def step_a_silent_holder_loses_its_disk_only_by_a_fence_or_by_choice(self):
        self.ash.must("ip", "link", "set", "host0", "down")

        for name in "fenced", "chosen", "bound", "own":
            self.expect_on(self.elm, name)
        self.assertEqual((self.elm.root / "srv/fences").read_text(), "ash\n")
        time.sleep(3)
        self.assertFalse(self.is_mounted(self.elm, "plain"))
        remedy = "memberctl move plain --to elm --lost ash"
        self.expect("plain", "the status names the remedy", lambda: remedy in self.status(), 30)

    def step_a_holder_that_returns_confirms_its_unmount(self):
        self.ash.must("ip", "link", "set", "host0", "up")

        self.expect(
            "plain", "it serves", lambda: self.is_mounted(self.ash, "plain") or self.is_mounted(self.elm, "plain")
        )

    def step_an_operator_moves_the_disk_of_a_machine_that_is_off(self):
        def move(*words):
            return self.elm.run("memberctl", "move", "plain", "--to", *words)[0] == 0

        self.expect("plain", "ash has it", lambda: self.holder("plain") == "ash" or move("ash"))
        self.expect_on(self.ash, "plain")
        self.expect_standby(self.elm, "plain")

        self.ash.power_off()

        self.expect("plain", "it moves", lambda: move("elm", "--lost", "ash"))
        self.assertTrue(self.is_mounted(self.elm, "plain"))

    def step_an_operator_moves_the_disk_of_a_machine_that_cannot_run_it_after_a_reboot(self):
        self.ash.boot()
        self.ash.wait_for_boot()
        self.attach(self.ash, "plain")
        self.expect_standby(self.ash, "plain")
        self.elm.must("memberctl", "move", "plain", "--to", "ash")
        self.expect_standby(self.elm, "plain")
        self.ash.power_off()
        (self.ash.root / "etc/systemd/system/plain.service").write_text("[Service]\n")
        self.ash.boot()
        self.ash.wait_for_boot()
        self.expect("plain", "ash is back", lambda: "bad-setting" in self.status())

        self.elm.must("memberctl", "move", "plain", "--to", "elm", "--lost", "ash")

        self.assertTrue(self.is_mounted(self.elm, "plain"))


if __name__ == "__main__":
    unit_pair.main()
