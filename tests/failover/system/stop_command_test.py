"""Work that only a unit's ExecStop= can end, as that of `docker run`, ends after a lost lease.

    stop_command_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client and iproute2.
"""

import time

from tests.support import unit_pair
from tests.support.loop_devices import is_mounted

# systemd-run stands for a container engine. The second ExecStop= waits until the test lets it end.
ENGINE = """ExecStart=
ExecStart=systemd-run --quiet --wait --collect --unit %N-container sleep infinity
ExecStop=/bin/sleep 0.1
ExecStop=/bin/sh -c 'while test -e /srv/stops-hang; do sleep 0.2; done; systemctl stop %N-container'
"""
FENCE = 'fence = "touch /srv/{}.fenced"\n'


class StopCommand(unit_pair.UnitPair):
    units = {
        "awaited": ENGINE + "[Unit]\nRequiresMountsFor=/srv/data\n",
        "fenced": ENGINE,
        "plain": "",
        "deleted": "[Install]\nWantedBy=multi-user.target\n",
    }
    settings = {name: FENCE.format(name) for name in ("fenced", "plain")}

    @classmethod
    def offer(cls, machine, names):
        (machine.root / "etc/systemd/system/srv-data.mount").write_text(
            "[Mount]\nWhat=data\nWhere=/srv/data\nType=tmpfs\n"
        )
        machine.must("systemctl", "enable", "deleted")  # also reloads
        (machine.root / "etc/memberd/services").mkdir(exist_ok=True)
        (machine.root / "etc/memberd/services/awaited.toml").write_text(
            'service = "awaited"\nunit = ["srv-data.mount", "awaited"]\nactive = 1\n'
        )
        super().offer(machine, [name for name in names if name != "awaited"])

    def has_container(self, machine, name):
        return self.show(machine, f"{name}-container", "ActiveState") == "active"

    def step_a_deleted_service_file_bars_its_unit_until_it_is_back(self):
        file = self.elm.root / "etc/memberd/services/deleted.toml"
        text = file.read_text()
        file.unlink()
        for _ in range(2):
            self.elm.must("systemctl", "reload", "memberd")
        self.elm.must("systemctl", "start", "multi-user.target", "deleted")

        self.assertEqual(self.starts(self.elm, "deleted"), [])
        self.assertEqual(self.elm.log("memberd").count("so deleted.service no longer starts here"), 1)

        file.write_text(text)
        self.elm.must("systemctl", "reload", "memberd")
        self.expect_standby(self.elm, "deleted")
        self.elm.must("memberctl", "move", "deleted", "--to", "elm")

    def step_a_candidate_waits_for_the_exec_stop_or_fences_its_machine(self):
        (self.ash.root / "srv/stops-hang").touch()

        self.ash.must("systemctl", "kill", "--kill-who=main", "--signal=STOP", "memberd-unit@*")

        for name in "fenced", "plain":
            self.expect(name, "elm starts it", lambda name=name: self.starts(self.elm, name))
        self.assertEqual([file.name for file in self.elm.root.glob("srv/*.fenced")], ["fenced.fenced"])
        time.sleep(3)
        self.assertEqual(self.starts(self.elm, "awaited"), [])
        self.assertIn("it has not ended on ash", self.elm.log("memberd-unit@awaited"))
        self.assertIn("the ExecStop= of fenced.service has not finished", self.elm.log("memberd-unit@fenced"))

    def step_a_hanging_exec_stop_delays_neither_the_kill_nor_the_unmount(self):
        self.assertEqual(self.show(self.ash, "awaited", "SubState"), "stop")
        self.assertEqual(self.show(self.ash, "awaited", "MainPID"), "0")
        self.assertFalse(is_mounted(self.ash, "data"))

    def step_the_exec_stop_ends_the_work_and_the_lease_is_free(self):
        (self.ash.root / "srv/stops-hang").unlink()

        self.expect("fenced", "its container ends", lambda: not self.has_container(self.ash, "fenced"))
        self.expect_on(self.elm, "awaited")
        self.assertFalse(self.has_container(self.ash, "awaited"))


if __name__ == "__main__":
    unit_pair.main()
