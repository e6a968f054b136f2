"""tests/results.sh judges the real ctest on a project with one test, which is a shell script."""

import json
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import unittest

from tests.support import SOURCES

RESULTS = SOURCES / "tests/results.sh"
PRESETS = {
    "version": 3,
    "configurePresets": [{"name": "toy", "binaryDir": "build/toy"}],
    "testPresets": [{"name": "toy", "configurePreset": "toy"}],
}
RUN = """set -euo pipefail
say() { :; }; fail() { echo "$*"; exit 1; }; contained() { "$@"; }
source "$0"; may_skip=$1; trap summarise_results EXIT
forget_results toy; status=0; ctest --preset toy || status=$?; judge_results toy "$status"
"""
UNSAFE = (
    1,
    "a safety check failed in net:one, which no repeat can excuse. build/toy/Testing/Temporary/LastTest.log has "
    "the output.",
)
REPEATED = 0, "  net:one (toy), first log: LOG"
FIRST_LOG = re.compile(r"build/toy/first-logs/\S+")
UNITTEST = """import unittest
class Lease(unittest.TestCase):
    def test_fails(self): self.fail()
    def test_passes(self): pass
    def test_raises(self): raise OSError
class Store(unittest.TestCase):
    @classmethod
    def setUpClass(cls): raise OSError
    def test_never_runs(self): pass
unittest.main(verbosity=2)"""


def at_first(command):
    return f"test -e again && exit 0; touch again; {command}"


class Results(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.build = self.folder / "build/toy"
        self.build.mkdir(parents=True)
        (self.folder / "CMakePresets.json").write_text(json.dumps(PRESETS))
        (self.build / "CTestTestfile.cmake").write_text(
            "add_test(net:one /bin/sh one)\nset_tests_properties(net:one PROPERTIES SKIP_RETURN_CODE 77)\n"
        )

    def judge(self, script, may_skip="no"):
        """The exit code and the last line. Also sets the list of repeats, and the first logs that it names."""
        (self.build / "one").write_text(script)
        done = subprocess.run(
            ["bash", "-c", RUN, RESULTS, may_skip],
            cwd=self.folder,
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
        )
        repeats = done.stdout.partition("Passed only when repeated:\n")[2]
        self.repeats = FIRST_LOG.sub("LOG", repeats).splitlines()
        self.first_logs = [self.folder / path for path in FIRST_LOG.findall(repeats)]
        return done.returncode, FIRST_LOG.sub("LOG", done.stdout.splitlines()[-1])

    def add_second_test(self, script):
        (self.build / "two").write_text(script)
        with (self.build / "CTestTestfile.cmake").open("a") as tests:
            tests.write("add_test(net:one-more /bin/sh two)\n")

    def python(self, code):
        """A command that runs the code from a file, so that tracebacks quote it."""
        (self.build / "check.py").write_text(f"from tests.support.safety import expect_safe\n{code}\n")
        return shlex.join(["env", f"PYTHONPATH={SOURCES}", sys.executable, "-B", "check.py"])

    def test_a_test_may_fail_once_and_is_then_named(self):
        self.assertEqual(self.judge("false")[0], 1)
        self.assertEqual(self.judge("true")[0], 0)
        self.assertEqual(self.judge(at_first("false")), REPEATED)

    def test_each_case_that_passed_only_when_repeated_is_named(self):
        googletest = (
            "[       OK ] Agent.Starts (1 ms)\n[  FAILED  ] Agent.Stops (12 ms)\n"
            "[  FAILED  ] Sizes/Ring.Moves/2, where GetParam() = 3 (1 ms)\n"
            "[  FAILED  ] 2 tests, listed below:\n[  FAILED  ] Agent.Stops"
        )
        for command, cases in (
            (f"echo '{googletest}'", ["Agent.Stops", "Sizes/Ring.Moves/2"]),
            (
                "echo '[ RUN      ] Agent.Starts\n[       OK ] Agent.Starts (1 ms)\n[ RUN      ] Agent.Hangs'",
                ["Agent.Hangs (crashed or timed out)"],
            ),
            ("echo '[ RUN      ] Agent.Stops\n[  FAILED  ] Agent.Stops (1 ms)'", ["Agent.Stops"]),
            (self.python(UNITTEST), ["Lease.test_fails", "Lease.test_raises", "Store.setUpClass"]),
            ("echo '--- FAIL: TestPick (0.01s)'", ["TestPick"]),
            ("echo '--- ok: trial_freeze\n--- FAILED: trial_kill'", ["trial_kill"]),
            ("echo 'ok: test_joins, 1 s\nFAILED: test_leaves\nFAILED restarts'", ["restarts", "test_leaves"]),
        ):
            (self.build / "again").unlink(missing_ok=True)
            self.assertEqual(self.judge(at_first(f"{command}; false"))[0], 0)
            self.assertEqual(self.repeats, [REPEATED[1], *(f"    {case}" for case in cases)])

    def test_the_first_log_has_the_whole_output_of_that_test_alone_and_outlasts_the_next_run(self):
        self.add_second_test("echo FAILED: on purpose")
        self.assertEqual(self.judge(at_first("seq 200000; false")), REPEATED)
        (log,) = self.first_logs

        self.judge("true")

        self.assertEqual(self.repeats, [])
        self.assertEqual(re.findall(r"(?m)^\d+$", log.read_text()), [str(line + 1) for line in range(200000)])
        self.assertNotIn("on purpose", log.read_text())

    def test_a_repeat_is_named_though_another_test_fails_twice(self):
        self.add_second_test("echo FAILED: test_always; false")
        self.assertEqual(self.judge(at_first("echo FAILED: test_once; false"))[0], 1)
        self.assertEqual(self.repeats, [REPEATED[1], "    test_once"])

    def test_a_repeat_whose_ctest_is_killed_has_not_passed(self):
        self.assertEqual(self.judge("test -e again && kill -KILL $PPID; touch again; false")[0], 1)
        self.assertEqual(self.repeats, [])

    def test_a_failed_unit_or_sim_test_is_not_repeated(self):
        for name in "unit:one", "sim:one":
            (self.build / "CTestTestfile.cmake").write_text(f"add_test({name} /bin/sh one)\n")
            (self.build / "again").unlink(missing_ok=True)
            said = f"{name} failed. A unit or sim test is deterministic, so it isn't repeated."
            self.assertEqual(self.judge(at_first("false")), (1, said))

    def test_a_failed_safety_check_is_not_repeated(self):
        self.assertEqual(self.judge(at_first(self.python("expect_safe(False, 'one holder')"))), UNSAFE)

    def test_a_failed_safety_check_is_found_in_the_middle_of_a_long_output(self):
        noise = r"seq 200000; printf 'no text: \377'"
        self.assertEqual(
            self.judge(at_first(f"{noise}; {self.python('expect_safe(False, 1)')}; {noise}; false")), UNSAFE
        )

    def test_a_failed_safety_check_counts_though_the_test_is_killed_before_its_report(self):
        command = self.python("import os\ntry: expect_safe(False, 'one holder')\nfinally: os.kill(os.getpid(), 9)")
        self.assertEqual(self.judge(at_first(f"exec {command}")), UNSAFE)

    def test_a_traceback_that_only_quotes_a_safety_check_is_repeated(self):
        self.assertEqual(self.judge(at_first(self.python("expect_safe(1 / 0, 'one holder')"))), REPEATED)

    def test_a_test_that_passes_may_violate_safety_on_purpose(self):
        (self.build / "broken").write_text(self.python("expect_safe(False, 'one holder')") + "; true")
        with (self.build / "CTestTestfile.cmake").open("a") as tests:
            tests.write("add_test(net:one-broken /bin/sh broken)\n")
        self.assertEqual(self.judge("test -e again && exec sh broken; touch again; false"), REPEATED)

    def test_a_killed_ctest_is_not_repeated_with_the_list_of_an_earlier_run(self):
        self.judge("false")
        self.assertEqual(self.judge(at_first("kill -KILL $PPID"))[0], 1)

    def test_a_report_of_a_sanitizer_fails_a_test_that_passes(self):
        self.assertEqual(self.judge('echo "SUMMARY: AddressSanitizer" >"${ASAN_OPTIONS#log_path=}.1"')[0], 1)

    def test_each_kind_of_skip_is_named_and_fails_the_ci(self):
        for script in (
            "exit 77",
            "echo '[  SKIPPED ] 1 test.'",
            "echo 'OK (skipped=1)'",
            "echo '[  PASSED  ] 0 tests.'",
        ):
            for may_skip, code in ("yes", 0), ("no", 1):
                self.assertEqual(self.judge(script, may_skip), (code, "Skipped, wholly or in part: net:one"), script)


if __name__ == "__main__":
    unittest.main()
