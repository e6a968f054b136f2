"""Every place that takes seeds takes a bare host, which has port 7747, and a list with commas.

seed_spellings_test.py MEMBERD MEMBERCTL [TEST]...

It runs in a network of its own, because it needs port 7747.
"""

import pathlib
import sys
import unittest

from tests.support.agents import Node, agent_folder
from tests.support.commands import must, run
from tests.support.machines import enter_own_world
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv[1:3]
SPELLINGS = {
    "localhost": ["localhost:7747"],
    "127.0.0.1": ["127.0.0.1:7747"],
    "127.0.0.2:7750,127.0.0.1": ["127.0.0.2:7750", "127.0.0.1:7747"],
    "127.0.0.2 , 127.0.0.1:7747": ["127.0.0.2:7747", "127.0.0.1:7747"],
    " 127.1,,": ["127.1:7747"],
}
MISTYPED = "10.0.0.256", "10.0.0.1.7747", "ash..example"
MALFORMED = "7747", "", ",", "localhost,7747", "localhost:", "a b", "a;b", "tcp:a:1"


class SeedSpellings(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(agent_folder()))
        self.config = self.root / "memberd.toml"
        self.ash = self.enterContext(self.node("ash", 7747))

    def node(self, name, port, *options):
        folder = str(self.root / name)
        command = [MEMBERD, "--name", name, "--bind", f"127.0.0.1:{port}", "--runtime-dir", folder, *options]
        return Node(name, folder, command, MEMBERCTL)

    def each_spelling(self):
        for number, (text, seeds) in enumerate(SPELLINGS.items()):
            yield f"m{number}", 7800 + number, text, seeds

    def expect_joined(self, node, seeds):
        wait_until(lambda: "ash" in [one["name"] for one in node.ask("members")], f"{seeds} lead to ash")
        self.assertEqual([seed["address"] for seed in node.ask("info")["seeds"]], seeds)

    def test_the_flag(self):
        for name, port, text, seeds in self.each_spelling():
            with self.node(name, port, "--join", text) as node:
                self.expect_joined(node, seeds)

    def test_an_ipv6_address(self):
        with self.node("birch", 7748, "--join", "::1") as node:
            wait_until(lambda: node.ask("info")["seeds"][0]["resolved"] == ["[::1]:7747"], "it has the default port")
            self.assertEqual(node.ask("info")["seeds"][0]["address"], "[::1]:7747")

    def test_the_setting_as_an_array_and_after_a_reload_as_a_string(self):
        for name, port, text, seeds in self.each_spelling():
            self.config.write_text(f'join = ["{text}"]\n')
            with self.node(name, port, "--config", self.config) as node:
                self.expect_joined(node, seeds)
        self.config.write_text("")
        with self.node("birch", 7748, "--config", self.config) as node:
            self.config.write_text('join = "127.0.0.2,127.0.0.1"\r\n')
            node.reload()
            self.expect_joined(node, ["127.0.0.2:7747", "127.0.0.1:7747"])

    def test_another_spelling_in_the_flag_overrides_no_setting(self):
        self.config.write_text('join = ["localhost:7747"]\n')
        self.assertNotIn("overrides", must(MEMBERD, "--check-config", "--config", self.config, "--join", "localhost"))

    def test_memberctl_join_and_its_forget(self):
        with self.node("birch", 7748) as node:
            must(*node.ctl_command("join", "localhost,127.0.0.1"))
            self.expect_joined(node, ["localhost:7747", "127.0.0.1:7747"])
            must(*node.ctl_command("join", "--forget", "localhost"))
            self.expect_joined(node, ["127.0.0.1:7747"])

    def test_setup_writes_the_spelling_that_every_version_reads(self):
        must(MEMBERCTL, "setup", "--dir", self.root, "--insecure", "--join", "127.0.0.1,localhost:7747")
        self.assertIn('join = ["127.0.0.1:7747", "localhost:7747"]', self.config.read_text())

    def test_export_does_so_too(self):
        must(MEMBERCTL, "keys", "generate", self.root / "keys")
        with self.node("birch", 7748, "--keys", self.root / "keys") as node:
            exported = node.ask("export", "--seed", "127.0.0.1,localhost:7748")
        self.assertEqual(exported["seeds"], ["127.0.0.1:7747", "localhost:7748"])

    def test_a_malformed_seed_is_refused(self):
        invitation = "memberd_" + "A" * 80
        must(MEMBERCTL, "keys", "generate", self.root / "keys")
        birch = self.enterContext(self.node("birch", 7748, "--keys", self.root / "keys"))
        for text in *MALFORMED, *MISTYPED, invitation:
            self.config.write_text(f'join = "{text}"\n')
            for command in (
                [MEMBERD, "--check-config", "--join", text],
                [MEMBERD, "--check-config", "--config", self.config],
                self.ash.ctl_command("join", text),
                birch.ctl_command("export", "--seed", text),
                *[[MEMBERCTL, "setup", "--dir", self.root / "new", "--insecure", "--join", text]]
                * (text != invitation),
            ):
                code, said = run(*command)
                self.assertEqual(code, 2, f"{command}: {said}")
                self.assertIn("must be HOST or HOST:PORT", said)

    def test_a_saved_seed_that_is_no_name_stops_no_agent(self):
        self.config.write_text('join = ["a;b:7747", "127.0.0.1:7747"]\n')
        with self.node("birch", 7748, "--config", self.config) as node:
            self.expect_joined(node, ["a;b:7747", "127.0.0.1:7747"])


if __name__ == "__main__":
    enter_own_world()
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
