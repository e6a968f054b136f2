"""Beside released agents, the status reports a split if there is one, and only then.

agreement_test.py MEMBERD MEMBERCTL
"""

import itertools
import pathlib
import sys
import time
import unittest

from tests.compat.system.release_build import build_release
from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.malformed import allow_malformed_messages
from tests.support.service_events import request_change
from tests.support.waits import wait_until

NEW, MEMBERCTL = (pathlib.Path(sys.argv.pop(1)).resolve() for _ in range(2))
LATEST = build_release() / "bin/memberd"
# The last release that sends malformed messages for service tags of certain sizes.
SPLITTING = build_release("0.10.0") / "bin/memberd"
CHURN_S = 75  # A fault needs a minute of failing syncs.
LIMIT_S = 120


class Agreement(unittest.TestCase):
    def start(self, name, program, port, seed_port):
        command = agent_command(program, self.root, name, port, seed_port)
        return Node(name, f"{self.root}/{name}", command, MEMBERCTL, f"{self.root}/{name}.log")

    def expect_no_fault_under_churn(self, old):
        """Returns the four members, which still run. birch and elm run the program `old`."""
        self.root = self.enterContext(agent_folder())
        ports, programs = free_ports(4), {"ash": NEW, "birch": old, "cedar": NEW, "elm": old}
        nodes = [self.enterContext(self.start(*one, port, ports[0])) for one, port in zip(programs.items(), ports)]
        ash, _, cedar, elm = nodes
        wait_until(
            lambda: all("All is well: 4" in one.ctl().stdout for one in (ash, cedar)), "all have joined", LIMIT_S
        )

        end = time.monotonic() + CHURN_S
        for number in itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(1)):
            for node in nodes:
                request_change(node.runtime_dir, op="serve", service="web", number=1, tags={"load": str(number)})
            if number % 20 == 0:
                elm.stop_agent()
                elm.agent.stdout.close()
                elm.start_agent()
            time.sleep(0.5)
        for node in ash, cedar:
            wait_until(lambda node=node: "All is well: 4" in node.ctl().stdout, node.ctl, 30)
            self.assertNotRegex(node.log.read_text(), "anti-entropy fails|discards malformed")
        return nodes

    def test_changes_and_restarts_raise_no_fault_beside_the_latest_release(self):
        self.expect_no_fault_under_churn(LATEST)

    def test_only_a_tag_that_splits_raises_a_fault_beside_a_release_with_that_bug(self):
        ash, birch, cedar, _ = self.expect_no_fault_under_churn(SPLITTING)

        allow_malformed_messages()
        for size in range(170, 186):
            request_change(birch.runtime_dir, op="serve", service="api", number=size, tags={"a": "x" * size})
        for node in ash, cedar:
            wait_until(lambda node=node: "malformed messages from birch" in node.ctl().stdout, node.ctl, LIMIT_S, 1)


unittest.main()
