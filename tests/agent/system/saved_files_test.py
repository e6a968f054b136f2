"""No saved file is lost silently: not after a run as root, not if it is unreadable, and not if it is damaged.

    saved_files_test.py MEMBERD MEMBERCTL [TEST]...

Needs root.
"""

import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import unittest

from tests.support.agents import NodeWithFiles, agent_folder, free_ports, launch_agent, spawn_agent
from tests.support.queries import ask_http
from tests.support.waits import wait_until

USER = 7747
AS_USER = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "--pdeathsig", "KILL"]
REGISTRATION = "data/consul/service=shop.toml"


class SavedFiles(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        os.umask(0o022)
        cls.root = pathlib.Path(cls.enterClassContext(agent_folder()))
        cls.root.chmod(0o755)
        cls.programs = [shutil.copy(program, cls.root) for program in PROGRAMS]  # The user may not reach the build.

    def setUp(self):
        self.port, consul_port = free_ports(2)
        self.consul = ("127.0.0.1", consul_port)
        self.ash = ash = NodeWithFiles("ash", self.root / str(self.port), *self.programs, AS_USER)
        self.data = ash.folder / "data"
        settings = f'data_dir = "{self.data}"\nconsul = "127.0.0.1:{consul_port}"\nconsul_register = true\n'
        ash.configure("saved", self.port, self.port, settings)
        (ash.files / "web.toml").write_text('service = "web"\ncheck = "true"\n')
        self.data.mkdir()
        for folder in ash.folder, self.data:
            os.chown(folder, USER, USER)
        self.addCleanup(ash.__exit__)

    def stop(self):
        self.ash.stop_agent(signal.SIGUSR1)
        self.ash.agent.stdout.close()

    def save_everything(self, wrapper=AS_USER):
        self.ash.agent = launch_agent([*wrapper, *self.ash.command[len(AS_USER) :]], self.ash.log)
        self.assertEqual(self.register(), 200)
        self.ash.wait_for("web", "the service file applies", state="ready")
        self.ash.ctl("tags", "set", "rack=r7")
        self.ash.ctl("maintenance", "on", "--reason", "disk")
        wait_until(
            lambda: (self.data / "maintenance").exists() and (self.data / "declarations").exists(), "all is saved"
        )
        self.stop()

    def register(self):
        shop = {"Name": "shop", "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}}
        return ask_http(self.consul, "/v1/agent/service/register", "PUT", json.dumps(shop))[0]

    def expect_everything(self):
        info = self.ash.ask("info")
        self.assertEqual((info["tags"].get("rack"), info["tags"].get("maintenance")), ("r7", "disk"))
        self.assertIn("shop", ask_http(self.consul, "/v1/agent/services")[1])
        self.expect_named(self.ash, [])

    def expect_named(self, node, names):
        """Waits until the status names just these files, and returns their faults."""

        def faults():
            pattern = rf"{self.ash.folder}/(\S+)"
            return {found[1]: one for one in node.ask()["faults"] if (found := re.search(pattern, one["text"]))}

        wait_until(lambda: set(faults()) == set(names), lambda: f"the status names {names}: {faults()}", pause_s=0.3)
        return faults()

    def move_data_behind_a_link(self):
        self.data.symlink_to(self.data.rename(self.data.with_name("disk")))

    def give_to_root(self, name):
        os.chown(self.ash.folder / name, 0, 0)
        (self.ash.folder / name).chmod(0o700)

    def test_a_run_as_root_leaves_all_files_to_the_owner_of_the_data_directory(self):
        self.save_everything(wrapper=[])

        self.assertEqual([path for path in self.data.rglob("*") if path.stat().st_uid != USER], [])
        shutil.rmtree(self.ash.runtime_dir)
        self.ash.start_agent()
        self.expect_everything()

    def test_root_gives_away_no_file_behind_a_link(self):
        for name, link in ("events.jsonl", os.symlink), ("lock", os.link):
            (self.root / name).touch()
            link(self.root / name, self.data / name)

        self.save_everything(wrapper=[])

        self.assertEqual([(self.root / name).stat().st_uid for name in ("events.jsonl", "lock")], [0, 0])

    def test_the_agent_waits_for_an_unreadable_state(self):
        self.move_data_behind_a_link()
        self.save_everything()
        self.give_to_root("data/state")

        self.ash.agent = spawn_agent(self.ash.command, self.ash.log, subprocess.PIPE)

        advice = f"{self.data}/state can't be read: Permission denied; run: chown -R {USER} {self.data}/"
        wait_until(lambda: advice in self.ash.log.read_text(), self.ash.log.read_text)
        wait_until(lambda: advice in " ".join(self.ash.ctl().stdout.split()), lambda: str(self.ash.ctl()))
        subprocess.run(advice.split("run: ")[1].split(), check=True)
        self.assertIn("memberd ready", self.ash.agent.stdout.readline())
        self.expect_everything()

    def test_an_unreadable_file_is_named_and_never_replaced(self):
        self.move_data_behind_a_link()
        self.save_everything()
        names = ["data/maintenance", "data/id", "data/declarations", "data/events.jsonl", REGISTRATION]
        before = [(self.ash.folder / name).read_bytes() for name in names]
        for name in names:
            self.give_to_root(name)

        self.ash.start_agent()

        advice = self.expect_named(self.ash, names)["data/id"]["next"]
        self.assertEqual(advice, f"on ash: chown -R {USER} {self.data}/ && systemctl restart memberd")
        for name in names:
            self.assertIn(f"{name} can't be read: Permission denied; run: chown", self.ash.log.read_text())
        subprocess.run(advice.split()[2:6], check=True)
        self.assertIn("not saved", self.ash.ctl("maintenance", "on", "--reason", "other").stderr)
        self.assertNotEqual(self.register(), 200)
        self.ash.ctl("tags", "set", "role=db")
        wait_until(lambda: "role" in (self.data / "state").read_text(), "the other files are still saved")
        self.stop()
        self.assertEqual([(self.ash.folder / name).read_bytes() for name in names], before)
        self.ash.start_agent()
        self.expect_everything()

    def test_a_damaged_file_is_kept_and_named_until_it_is_removed(self):
        self.save_everything()
        settings = {"data/state": "r7", REGISTRATION: '(?<="Port":)80', "run/services": r'(?<="boot":)\d+'}
        others = {"data/consul/reports.json": r'(?<="at":)\d+', "data/declarations": r'(?<="version":)\d+'}
        damaged = {}
        for name, value in (settings | others).items():
            damaged[name] = re.sub(value, '"7"', (self.ash.folder / name).read_text())
            (self.ash.folder / name).write_text(damaged[name])
        birch = NodeWithFiles("birch", self.root / "birch", *self.programs)
        birch.configure("saved", free_ports(1)[0], self.port)

        self.ash.start_agent()

        self.expect_named(self.enterContext(birch), settings)
        wait_until(lambda: "shop" not in ask_http(self.consul, "/v1/agent/services")[1], "ash runs without shop")
        for name, text in damaged.items():
            self.assertEqual((self.ash.folder / f"{name}.damaged").read_text(), text)
            self.assertIn(f"{name} is damaged", self.ash.log.read_text())
        self.stop()
        self.ash.start_agent()
        self.expect_named(self.ash, settings)
        for name in settings:
            (self.ash.folder / f"{name}.damaged").unlink()
        self.expect_named(birch, [])

    def test_a_file_that_is_damaged_again_replaces_no_earlier_one(self):
        names, texts = ["data/state", REGISTRATION], ["first", "\0\0\0", ""]
        self.save_everything()
        for text in texts:
            for name in names:
                (self.ash.folder / name).write_text(text)
            self.ash.start_agent()
            wait_until(lambda: not (self.ash.folder / REGISTRATION).exists(), "the registration is set aside")
            self.expect_named(self.ash, names)
            self.stop()

        for name in names:
            self.assertEqual(
                [(self.ash.folder / f"{name}.damaged{end}").read_text() for end in (".1", ".2", "")], texts
            )


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("Needs root.")
        sys.exit(77)
    PROGRAMS = [sys.argv.pop(1), sys.argv.pop(1)]
    unittest.main(verbosity=2)
