"""`memberctl why` explains each of many kills as the end of a process, and names a crash loop as the status does.

repeated_kills_test.py MEMBERD MEMBERCTL [TEST]...
"""

import collections
import signal
import sys
import unittest

from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv.pop(1), sys.argv.pop(1)
NAMES = "ash", "birch", "cedar", "elm", "fir"
ENTRIES_SENT_MAX = 64
CRASH_LOOP = "cedar owns no keys, because its agent has crashed again and again."


class RepeatedKills(unittest.TestCase):
    def start(self, has_data_dir):
        root, ports = self.enterContext(agent_folder()), free_ports(len(NAMES))
        self.nodes = []
        for name, port in zip(NAMES, ports):
            command = agent_command(MEMBERD, root, name, port, ports[0])
            command += ["--data-dir", f"{root}/{name}-data"] * has_data_dir
            self.nodes.append(self.enterContext(Node(name, f"{root}/{name}", command, MEMBERCTL)))
        self.ash, self.cedar = self.nodes[0], self.nodes[2]
        self.expect_cedar("alive")

    def expect_cedar(self, state):
        wanted = {**dict.fromkeys(NAMES, "alive"), "cedar": state}
        for node in self.nodes:
            if node is not self.cedar or state == "alive":
                wait_until(
                    lambda node=node: {one["name"]: one["state"] for one in node.ask("members")} == wanted,
                    f"{node.name} shows cedar as {state}",
                )

    def kill_cedar(self):
        """Returns what `why` says once cedar is back."""
        self.cedar.stop_agent(signal.SIGKILL)
        self.cedar.agent.stdout.close()
        self.expect_cedar("dead")
        self.assertIn("Next    read its agent's output; if systemd runs it:", self.ash.ctl("why", "cedar").stdout)
        self.cedar.start_agent()
        self.expect_cedar("alive")
        said = self.ash.ctl("why", "cedar").stdout
        self.assertRegex(said, "Cause   .*the process ended")
        return said

    def is_an_answer_full(self):
        counts = collections.Counter(entry["source"] for entry in self.ash.ask("why", "cedar")["evidence"])
        return any(count == ENTRIES_SENT_MAX for source, count in counts.items() if source != "ash")

    def kill_until_answers_are_cut(self):
        kill_count = cut_count = 0
        while cut_count < 3 or kill_count < 6:
            said = self.kill_cedar()
            earlier = [line for line in said.partition("\nEarlier\n")[2].splitlines() if line[:4].isdigit()]
            self.assertEqual(len(earlier), min(kill_count, 5), said)
            self.assertTrue(all("process ended" in line for line in earlier), said)
            kill_count += 1
            cut_count += self.is_an_answer_full()
            self.assertLess(kill_count, 30, "the peers' answers never reach their limit")
        return said

    def test_without_a_data_directory_there_is_no_crash_loop(self):
        self.start(has_data_dir=False)
        self.assertNotIn(CRASH_LOOP, self.kill_until_answers_are_cut())

    def test_with_a_data_directory_why_names_the_crash_loop(self):
        self.start(has_data_dir=True)
        self.assertIn(CRASH_LOOP, self.kill_until_answers_are_cut())
        self.assertIn(CRASH_LOOP, self.ash.ctl().stdout)
        self.assertIn(CRASH_LOOP, self.cedar.ctl("why", "cedar").stdout)


if __name__ == "__main__":
    unittest.main()
