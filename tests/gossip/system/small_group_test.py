"""Three real agents are cut off from 60 played members: rule 5 of docs/GUARANTEES.md.

The simulator checks the times of that rule, since this machine may be busy.

small_group_test.py PROGRAMS [unittest's options]
"""

import json
import pathlib
import sys
import unittest

from tests.support import SOURCES

sys.path.append(str(SOURCES / "chaos/size"))
from large_cluster import LargeCluster, enter_namespaces, wait_for  # noqa: E402

PLAYED = 60


class Rack(unittest.TestCase):
    def test_a_rack_shows_the_others_as_dead_and_again_as_alive(self):
        with LargeCluster(programs, PLAYED, instance_count=2) as cluster:
            rack = [cluster.agent, cluster.start_agent("birch"), cluster.start_agent("cedar")]

            def all_show(alive, dead):
                return all((agent.count("alive"), agent.count("dead")) == (alive, dead) for agent in rack)

            wait_for(lambda: all_show(PLAYED + 3, 0), "the rack shows all as alive")
            cluster.feeder.cut_off_agents()

            wait_for(lambda: all_show(3, PLAYED), "the rack shows the others as dead")
            for agent in rack:
                self.assertIn(f"reaches 2 of {PLAYED + 2} others", agent.ctl("status").stdout)
                self.assertIn("only 2 of the other members answer", agent.log.read_text())
                members = json.loads(agent.ctl("--json", "members").stdout)
                alive = {member["name"] for member in members if member["state"] != "dead"}
                self.assertEqual(alive, {each.name for each in rack})

            cluster.feeder.heal()
            wait_for(lambda: all_show(PLAYED + 3, 0), "the rack shows all as alive")


if __name__ == "__main__":
    programs = pathlib.Path(sys.argv[1]).resolve()
    enter_namespaces()
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
