"""The cluster of `quickstart --keep` under what users go on to do with it.

    quickstart_test.py BUILD_DIR

Needs root and mmdebstrap.
"""

import json
import pathlib
import sys
import unittest

from tests.cli.system.laptop import QUICKSTART, Laptop, printed_commands
from tests.support.commands import run
from tests.support.page_steps import steps
from tests.support.waits import wait_until

LAPTOP = Laptop(pathlib.Path(sys.argv[1]).resolve())


class Quickstart(unittest.TestCase):
    def setUp(self):
        self.first, self.second = LAPTOP.open_terminal(), LAPTOP.open_terminal()
        self.addCleanup(self.stop_all_agents)

    def stop_all_agents(self):
        self.first.run("kill $(cat /tmp/*/lock /tmp/memberd-*/*/lock) 2>/dev/null; true")
        self.wait_for_agents(0)
        self.first.run("rm -r /tmp/*")

    def wait_for_agents(self, count):
        wait_until(lambda: int(run("pgrep", "--count", "--runstates=R,S,D", "--exact", "memberd")[1]) == count)

    def keep(self):
        self.said = self.first.run(f"{QUICKSTART} --keep")
        printed = printed_commands(self.said)
        for terminal in self.first, self.second:
            terminal.run(printed["In a terminal"])
        return printed

    def add_agent(self, printed):
        self.second.run(f"{printed['add an agent']} 2>/dev/null &")
        self.second.run("until memberctl members | grep -q 'All is well: 6 members'; do sleep 0.2; done", limit_s=30)

    def test_the_ring_is_whole_after_30_random_kills(self):
        self.keep()
        ring = self.first.run("memberctl ring")

        command = "chaos/peers kill --random --down-for 2s --every 1s --rounds 30 --max-outage 0s --yes"
        said = self.first.run(command, limit_s=900)

        self.assertIn("30 rounds: 30 survived.", said)
        self.assertNotIn("crash loop", said)
        self.assertEqual(self.first.run("memberctl ring"), ring)
        self.assertIn("All is well: 5 members", self.first.run("memberctl"))

    def test_a_cluster_that_has_just_stopped_leaves_its_ports_to_the_next(self):
        older = self.keep()
        self.first.run(older["Stop it"])
        self.wait_for_agents(0)

        newer = self.keep()

        self.assertEqual(newer["add an agent"], older["add an agent"])
        self.assertNotIn("older", self.said)

    def test_an_agent_that_is_left_over_is_named_and_stays_out(self):
        older = self.keep()
        self.add_agent(older)
        self.first.run(older["Stop it"])
        self.wait_for_agents(1)

        self.add_agent(self.keep())

        self.assertIn("An older agent gum still runs. To end it: kill $(cat /tmp/gum/lock)", self.said)

    def test_a_new_cluster_takes_no_port_of_a_dead_member(self):
        self.keep()
        self.first.run("kill -9 $(cat $MEMBERD_RUNTIME_DIR/../cedar/lock)")
        self.wait_for_agents(4)

        self.keep()

        self.assertIn("ports 7761 7762 7763 7764 7765\n", self.said)

    def test_the_readmes_subscriber_says_that_it_has_no_agent_and_then_that_it_has_one(self):
        self.second.run(steps("FIRST_SUBSCRIBER.md")[0].commands.splitlines()[0])  # as the quickstart's export line
        self.second.start("MEMBERD_RUNTIME_DIR=/tmp/ash membership/examples/deaths.py")
        self.second.wait_for("a hint", lambda output: "no agent yet" in output)

        self.first.run("build/dev/bin/memberd --name ash --runtime-dir /tmp/ash 2>/dev/null &")

        self.second.wait_for("the subscription", lambda output: "subscribed" in output)
        self.second.press_ctrl_c()

    def test_the_tutorials_first_agent_shows_no_partial_ring_after_a_crash(self):
        export, agents = steps("FIRST_SUBSCRIBER.md")[:2]
        for line in (export.commands + agents.commands).splitlines():
            self.first.run(line)
        self.first.run("until memberctl members | grep -q 'All is well: 3 members'; do sleep 0.2; done")
        self.first.run("kill -9 $(cat /tmp/ash/lock); sleep 10")

        self.first.run("agent ash 7771; until memberctl members --json >/tmp/members 2>/dev/null; do :; done")

        self.assertEqual(len(json.loads((LAPTOP.root / "tmp/members").read_text())), 3)


unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
