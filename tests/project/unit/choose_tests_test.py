"""Which tests `tests/run --changed` chooses, with the real tables of tests/README.md and made-up tests."""

import math
import unittest

from tests.choose_tests import choose, invariant_tests, subjects_of
from tests.support import SOURCES
from tests.support.declared_tests import DeclaredTest, Load

SCRIPT = "tests/packaging/system/first_cluster_test.py"  # It runs docs/FIRST_CLUSTER.md.
UNIT = "membership/addons/failover/units/disks.cpp"


def declare(name, subject, seconds=60, load=Load.WAITS, labels=("system",), **more):
    return DeclaredTest(name, load, labels, subject, seconds, **more)


ALWAYS = [declare("short", "ring", labels=("net", "short")), *(declare(name, "ring") for name in invariant_tests())]
FAILOVER = [declare(f"failover-{number}", "failover") for number in range(20)]


def chosen(tests, changed, budget_s=math.inf, order="a"):
    """The names of the tests that the change adds, and of those left out."""
    names, left_out = choose({test.name: test for test in ALWAYS + tests}, set(changed), order, budget_s)
    assert names >= {test.name for test in ALWAYS}
    return names - {test.name for test in ALWAYS}, set(left_out)


class Subjects(unittest.TestCase):
    def test_the_longest_folder_decides(self):
        self.assertEqual(subjects_of(UNIT), {"failover"})
        self.assertEqual(subjects_of("membership/client/handoff/handoff.cpp"), {"sharding"})
        self.assertEqual(subjects_of("detector/phi.hpp"), {"detector", "gossip", "project"})
        self.assertIn("failover", subjects_of("cli/commands/lock.cpp") & subjects_of("chaos/model/failover.cpp"))
        self.assertEqual(subjects_of("membership/addons/services/systemd/systemd.cpp"), {"services", "failover"})
        self.assertEqual(subjects_of("tests/status/data/file"), {"status"})

    def test_shared_code_concerns_all_subjects(self):
        every = {
            folder.parent.name for label in ("unit", "net", "system") for folder in SOURCES.glob(f"tests/*/{label}")
        }
        for path in "CMakeLists.txt", "tests/support/machines.py", "membership/base/thread.cpp":
            self.assertEqual(subjects_of(path), every - {"support"}, path)

    def test_the_manual_concerns_the_site_and_a_map_no_subject(self):
        for path in "docs/FAILOVER.md", "docs/images/phi.svg":
            self.assertEqual(subjects_of(path), {"project"}, path)
        self.assertEqual(subjects_of("membership/addons/failover/README.md"), set())


class Budget(unittest.TestCase):
    def test_without_a_limit_all_tests_of_the_changed_subject_run_and_no_others(self):
        tests = [*FAILOVER, declare("other", "servers"), declare("slow", "failover", labels=("slow",))]
        self.assertEqual(chosen(tests, [UNIT]), ({test.name for test in FAILOVER}, set()))

    def test_the_budget_is_filled_and_the_rest_is_named(self):
        names, left_out = chosen(FAILOVER, [UNIT], 55)  # Six of these wait side by side, so each costs 10 s.
        self.assertEqual((len(names), names | left_out), (5, {test.name for test in FAILOVER}))

    def test_a_test_that_computes_or_runs_alone_costs_more(self):
        for load, cost_s in (Load.COMPUTES, 30), (Load.ALONE, 60):
            tests = [declare("one", "failover", load=load)]
            self.assertEqual(chosen(tests, [UNIT], cost_s), ({"one"}, set()))
            self.assertEqual(chosen(tests, [UNIT], cost_s - 1), (set(), {"one"}))

    def test_the_commit_gives_the_order(self):
        self.assertEqual(chosen(FAILOVER, [UNIT], 50), chosen(FAILOVER[::-1], [UNIT], 50))
        self.assertEqual(len(set().union(*(chosen(FAILOVER, [UNIT], 50, str(one))[0] for one in range(40)))), 20)

    def test_a_changed_test_or_a_page_that_it_runs_comes_first(self):
        tests = [*FAILOVER, declare("guide", "packaging", files=(SCRIPT,))]
        for path in SCRIPT, "docs/FIRST_CLUSTER.md":
            for order in "abcde":
                self.assertEqual(chosen(tests, [UNIT, path], 10, order)[0], {"guide"})
        self.assertEqual(chosen(tests, ["docs/GLOSSARY.md"]), (set(), set()))

    def test_a_page_meets_the_test_that_runs_it_through_an_imported_module(self):
        tests = [declare("postgres", "failover", files=("tests/failover/system/postgres_test.py",))]
        self.assertEqual(chosen(tests, ["docs/DATABASES.md"]), ({"postgres"}, set()))

    def test_a_fixture_is_paid_once(self):
        tests = [declare("build", "compat", 100, Load.ALONE)]
        tests += [declare(name, "failover", fixtures=("build",)) for name in "ab"]
        self.assertEqual(chosen(tests, [UNIT], 120), ({"build", "a", "b"}, set()))
        self.assertEqual(chosen(tests, [UNIT], 100), (set(), {"a", "b"}))

    def test_an_invariant_without_its_test_is_an_error(self):
        self.assertIn("system:run-active", invariant_tests())
        with self.assertRaisesRegex(SystemExit, "system:run-active"):
            choose({}, set(), "a", 0)


unittest.main()
