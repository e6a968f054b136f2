"""Beside agents of the last release, the status reports no split.

    agreement_test.py MEMBERD MEMBERCTL

tests/status/net/peer_faults_test.py shows that it reports a real one.
"""

import itertools
import pathlib
import sys
import time
import unittest

from tests.compat.system.release_build import build_release
from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.service_events import request_change
from tests.support.waits import wait_until

NEW, MEMBERCTL = (pathlib.Path(sys.argv.pop(1)).resolve() for _ in range(2))
RELEASED = build_release() / "bin/memberd"
CHURN_S = 75  # A fault needs a minute of failing syncs.
LIMIT_S = 120


class Agreement(unittest.TestCase):
    def start(self, name, program, port, seed_port):
        command = agent_command(program, self.root, name, port, seed_port)
        return Node(name, f"{self.root}/{name}", command, MEMBERCTL, f"{self.root}/{name}.log")

    def test_changes_and_restarts_raise_no_fault(self):
        self.root = self.enterContext(agent_folder())
        ports, programs = free_ports(4), {"ash": NEW, "birch": RELEASED, "cedar": NEW, "elm": RELEASED}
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


unittest.main()
