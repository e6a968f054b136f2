"""Which deaths does chaos/live/compare count as false? Plays faults and logs to it, without agents."""

import importlib.machinery
import importlib.util
import sys
import types
import unittest

from tests.support import SOURCES

sys.dont_write_bytecode = True
LIVE = SOURCES / "chaos/live"
sys.path.insert(0, str(LIVE))
loader = importlib.machinery.SourceFileLoader("compare", str(LIVE / "compare"))
compare = importlib.util.module_from_spec(importlib.util.spec_from_loader("compare", loader))
loader.exec_module(compare)


class FakeCluster:
    """Four agents. `logs` has the deaths that they declare during each wait, as "OBSERVER MEMBER"."""

    def __init__(self, *logs):
        self.agents = [
            types.SimpleNamespace(name=name, alive=set(), deaths=[], signal=lambda number: None) for name in "abcd"
        ]
        self.logs = list(logs)

    def follow(self, *_):
        for observer, member in map(str.split, self.logs.pop(0) if self.logs else []):
            next(agent for agent in self.agents if agent.name == observer).deaths.append((0.0, member))
        return True

    def is_whole(self):
        return True


def trial(*logs):
    network = types.SimpleNamespace(cut=lambda side: None, heal=lambda: None)
    return compare.Trial(
        FakeCluster(*logs), network, types.SimpleNamespace(seed=1, kills=2, freezes=2, cut_s=1, limit_s=30)
    )


class FalseDeaths(unittest.TestCase):
    def test_a_death_before_the_cut_is_false(self):
        run = trial(["a b"])
        run.cluster.follow()
        run.cut()
        self.assertEqual(run.false_deaths, {"before the cut": [("a", "b")], "since then": []})

    def test_the_cut_explains_one_death_between_the_sides_and_none_on_one_side(self):
        run = trial(["a b", "b a", "a c"], ["a b"])  # a and c are on one side.
        run.cut()
        self.assertEqual(run.false_deaths["since then"], [("a", "c"), ("a", "b")])

    def test_a_frozen_member_may_be_declared_dead_late_but_only_once(self):
        run = trial(["a c"], [], ["a d", "b c"], ["a c"])  # c is frozen, then d. b hears of c late.
        run.freeze(run.cluster.agents[2])
        run.freeze(run.cluster.agents[3])
        run.judge("since then")
        self.assertEqual(run.false_deaths["since then"], [("a", "c")])


if __name__ == "__main__":
    unittest.main()
