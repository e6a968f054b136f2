"""`memberctl run --each` shares its work items with that of the last release, in an upgrade and on the way back.

run_each_mix_test.py FOLDER_OF_PROGRAMS [TEST]...
"""

import sys
import unittest

from tests.compat.system.release_build import build_release
from tests.support.agents import agent_command, free_ports
from tests.support.work_items import WorkItemsCase

NEW = sys.argv[1]


class Mix(WorkItemsCase):
    def test_each_item_runs_once_after_each_step_of_an_upgrade_and_back(self):
        old, names = build_release() / "bin", ("ash", "birch", "cedar")
        ports = free_ports(len(names))
        nodes = [
            self.add_node(
                name, agent_command(f"{old}/memberd", str(self.root), name, port, ports[0]), f"{old}/memberctl"
            )
            for name, port in zip(names, ports)
        ]
        self.await_cluster(nodes)
        runners = {node: self.share(node) for node in nodes}
        self.await_shared(*names)

        for node, folder in [*((node, NEW) for node in nodes), (nodes[0], old)]:
            node.stop_agent()
            node.command[0], node.memberctl = f"{folder}/memberd", f"{folder}/memberctl"
            self.start_again(node)
            self.await_cluster(nodes)
            self.await_shared(*names)
            runners[node].terminate()
            runners[node].wait(60)
            self.await_shared(*(name for name in names if name != node.name))
            runners[node] = self.share(node)
            self.await_shared(*names)
            for each in nodes:
                self.assertNotIn("work items", each.ctl().stdout)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:])
