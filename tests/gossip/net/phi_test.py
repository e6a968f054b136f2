"""What an operator and a program see of phi: the setting phi_threshold, `memberctl info` and `memberctl why`.

phi_test.py MEMBERD MEMBERCTL [TEST]...
"""

import contextlib
import pathlib
import signal
import subprocess
import sys
import time
import unittest

from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv.pop(1), sys.argv.pop(1)
SETTLE_S = 7  # An agent is more patient until it has measured five response times.


def prose(node: Node, *words: str) -> str:
    return " ".join(node.ctl(*words).stdout.split())


def all_alive(nodes: list[Node]) -> bool:
    return all([member["state"] for member in node.ask("members") or []] == ["alive"] * len(nodes) for node in nodes)


class Phi(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)

    def start(self, size: int, settings: str = "") -> list[Node]:
        root, ports, nodes = self.stack.enter_context(agent_folder()), free_ports(size), []
        config = pathlib.Path(root, "memberd.toml")
        config.write_text(settings)
        for name, port in zip(["ash", "birch", "cedar"], ports):
            command = [*agent_command(MEMBERD, root, name, port, ports[0]), "--config", str(config)]
            nodes.append(
                self.stack.enter_context(Node(name, f"{root}/{name}", command, MEMBERCTL, f"{root}/{name}.log"))
            )
        wait_until(lambda: all_alive(nodes), "a cluster")
        return nodes

    def test_the_highest_threshold_carries_a_pause_of_ten_seconds(self) -> None:
        kinds = (2, "lan"), (2, "pair"), (3, "lan")
        clusters = [self.start(size, f'phi_threshold = 32\nprofile = "{profile}"\n') for size, profile in kinds]
        nodes = [node for cluster in clusters for node in cluster]
        items = clusters[2][0].log.with_name("items")
        items.write_text("".join(f"{number}\n" for number in range(30)))
        for node in clusters[2]:
            worker = "sh", "-c", f"echo {{}} >>{items}.started; exec sleep 900"
            command = node.ctl_command("run", "--service", "worker", "--each", items, "--", *worker)
            self.stack.callback(self.stack.enter_context(subprocess.Popen(command)).terminate)
        time.sleep(SETTLE_S)
        for cluster, death in zip(clusters, ("12.5 s", "11.2 to 15 s", "11.2 to 15 s")):
            self.assertIn(f"threshold 32: tolerates a pause of 10 s; a death takes {death}", prose(cluster[0], "info"))

        def count_returns() -> list[int]:  # At each one, programs empty their caches.
            return [node.member(node.name)["restarts"] for node in nodes]

        returns, starts = count_returns(), items.with_suffix(".started").read_text()
        for number, seconds in (signal.SIGSTOP, 10), (signal.SIGCONT, 3):
            for cluster in clusters:
                cluster[1].agent.send_signal(number)
            time.sleep(seconds)

        wait_until(lambda: all(map(all_alive, clusters)), "no suspect")
        for cluster in clusters:
            self.assertIn("member birch: suspect", cluster[0].log.read_text())
        for node in nodes:
            self.assertNotIn(": dead", node.log.read_text())
        self.assertEqual(count_returns(), returns)
        self.assertEqual(items.with_suffix(".started").read_text(), starts, "a work item has started again")

    def test_info_gives_the_time_that_a_death_takes_in_a_pair(self) -> None:
        ash, birch = self.start(2)
        time.sleep(SETTLE_S)
        phi = ash.ask("info")["phi"]
        self.assertEqual((phi["silence_s"], phi["silence_max_s"]), (2.8, 12.5))
        self.assertIn("a death takes 12.5 s of silence, because no third member", prose(ash, "info"))

        birch.agent.send_signal(signal.SIGSTOP)
        self.stack.callback(birch.agent.send_signal, signal.SIGCONT)
        began = time.monotonic()
        wait_until(lambda: "member birch: dead" in ash.log.read_text(), "the death", 30)

        self.assertAlmostEqual(time.monotonic() - began, 13, delta=1.5)
        self.assertEqual(ash.ask("info")["phi"]["silence_max_s"], 6)

    def test_why_names_a_threshold_and_the_time_gained_after_a_wrong_death(self) -> None:
        ash, birch, cedar = nodes = self.start(3)
        time.sleep(SETTLE_S)

        birch.agent.send_signal(signal.SIGSTOP)
        wait_until(lambda: all("member birch: dead" in node.log.read_text() for node in (ash, cedar)), "the death")
        birch.agent.send_signal(signal.SIGCONT)
        wait_until(lambda: all_alive(nodes), "the return")

        for node in ash, birch:
            why = prose(node, "why", "birch")
            self.assertRegex(why, r"more time from . observers?: 6.0 s .* because it came back from a silence")
            self.assertRegex(why, r"phi_threshold = \d\d on every member would have tolerated")

    def test_a_rolling_change_of_the_threshold_causes_no_death(self) -> None:
        nodes = self.start(3)
        for node in nodes:
            node.stop_agent(signal.SIGUSR1)
            node.command += ["--phi-threshold", "32"]
            node.start_agent()
            wait_until(lambda: all_alive(nodes), "the agent is back")
            self.assertIn("threshold 32", prose(node, "info"))
            if node is nodes[0]:
                named = "observer birch has a lower threshold"
                wait_until(lambda: named in prose(nodes[0], "why", "cedar"), "why names the observer")
        self.assertNotIn("lower threshold", prose(nodes[0], "why", "cedar"))
        for node in nodes:
            self.assertNotIn(": dead", node.log.read_text())

    def test_a_threshold_outside_its_range_is_refused(self) -> None:
        for value in "7.9", "33", "nan", "high", "":
            command = [MEMBERD, "--check-config", "--phi-threshold", value]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 2)
            self.assertIn(f'phi_threshold must be a number from 8 to 32, not "{value}"', done.stderr)


if __name__ == "__main__":
    unittest.main()
