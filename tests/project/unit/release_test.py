"""tests/release, with parts whose steps are shell scripts."""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

from tests.support import SOURCES
from tests.support.commands import must
from tests.support.release_check.parts import PARTS, mutants, sweep
from tests.support.waits import wait_until

RELEASE = """
import pathlib, sys
from tests.support.declared_tests import Load
from tests.support.release_check.command import main
from tests.support.release_check.parts import Part
from tests.support.release_check.runner import Step
top = pathlib.Path.cwd()
def steps(folder):
    for path in sorted(top.glob(f"{folder.name}.*")):
        name = path.suffix[1:]
        load = Load.ALONE if name == "quiet" else Load.WAITS
        yield Step(name, ["env", f"--chdir={top}", "sh", path], {9}, load, 3000)
sys.exit(main({"one": Part(steps, 1), "two": Part(steps, 3)}, top / "results"))
"""
COMMAND = sys.executable, "-c", RELEASE, "--no-install"
REPORT_A_RACE = 'echo "SUMMARY: ThreadSanitizer: data race" >"${TSAN_OPTIONS#log_path=}.1"'


class Release(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.top / "source").touch()
        identity = "-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"
        for command in ["init"], ["add", "source"], ["commit", "-m", "first"]:
            must("git", "-C", self.top, *identity, *command)
        self.define("one.a")
        self.define("two.c")

    def define(self, step, script="true"):
        (self.top / step).write_text(f"echo {step[4:]} >>ran; {script}")

    def release(self, *words):
        """The exit code, and the steps that have run."""
        (self.top / "ran").write_text("")
        done = subprocess.run([*COMMAND, *words], cwd=self.top, capture_output=True, text=True, check=False)
        self.said = done.stdout + done.stderr
        self.assertNotIn("Traceback", self.said)
        return done.returncode, " ".join(sorted((self.top / "ran").read_text().split()))

    def start_and_hang_in_b(self, *words, first="true", hang="exec sleep 600"):
        self.define("one.b", f"{first}; echo $$ >draft; mv draft pid; {hang}")
        process = self.enterContext(subprocess.Popen([*COMMAND, *words], cwd=self.top, stdout=subprocess.DEVNULL))
        self.addCleanup(process.terminate)
        wait_until((self.top / "pid").exists, "the step runs", 120)
        return process

    def test_it_repeats_only_what_has_not_passed_and_still_names_the_failure(self):
        self.define("one.b", "echo the cause; false")
        self.assertEqual(self.release(), (1, "a b c"))
        self.define("one.b")
        self.assertEqual(self.release(), (0, "b"))
        self.assertRegex(self.said, r"b failed at \w+, and passed later: results/one/b/1.log")
        self.assertIn("the cause", (self.top / "results/one/b/1.log").read_text())
        self.assertEqual(self.release("--again", "one/a", "two"), (0, "a c"))

    def test_a_part_that_has_not_run_or_has_no_steps_is_no_success(self):
        self.assertEqual(self.release("one"), (0, "a"))
        self.assertEqual(self.release("--status"), (1, ""))
        (self.top / "two.c").unlink()
        self.assertEqual(self.release(), (1, ""))

    def test_an_interrupt_ends_the_step_and_the_next_run_resumes_there(self):
        self.release()
        process = self.start_and_hang_in_b("--again")
        process.terminate()
        self.assertEqual(process.wait(), 143)
        self.assertRaises(ProcessLookupError, os.kill, int((self.top / "pid").read_text()), 0)
        self.define("one.b")
        self.assertEqual(self.release(), (0, "b c"))

    def test_an_interrupt_keeps_the_report_of_a_sanitizer(self):
        process = self.start_and_hang_in_b("one", first=REPORT_A_RACE)
        process.terminate()
        process.wait()
        self.define("one.b")
        self.assertEqual(self.release("one"), (1, ""))
        self.assertIn("data race", (self.top / "results/one/b/1.log").read_text())

    def test_a_second_interrupt_leaves_no_process(self):
        process = self.start_and_hang_in_b(first='trap "kill $PPID" TERM', hang="sleep 60; exec sleep 60")
        process.terminate()
        process.wait()
        program = pathlib.Path("/proc", (self.top / "pid").read_text().strip(), "exe")
        wait_until(lambda: not program.exists(), "the step has ended", 20)

    def test_a_second_command_leaves_a_running_step_alone(self):
        self.start_and_hang_in_b()
        self.assertEqual(self.release(), (1, "c"))

    def test_a_fault_is_repeated_only_with_other_sources(self):
        self.define("two.c", "exit 9")
        self.define("two.d", "echo 'SAFETY VIOLATION: two holders'; false")
        self.define("two.e", REPORT_A_RACE)
        self.define("two.f", "echo '7: SUMMARY: ThreadSanitizer: in a child without TSAN_OPTIONS'")
        self.assertEqual(self.release("two"), (1, "c d e f"))
        for name in "cdef":
            self.define(f"two.{name}")
        self.assertEqual(self.release("two"), (1, ""))
        (self.top / "source").write_text("repaired")
        self.assertEqual(self.release("two"), (0, "c d e f"))

    def test_a_test_that_ctest_reports_as_skipped_is_no_success(self):
        (self.top / "CTestTestfile.cmake").write_text(
            "add_test(it /bin/sh it)\nset_tests_properties(it PROPERTIES SKIP_RETURN_CODE 77)\n"
        )
        self.define("one.a", "ctest --verbose")
        for script, code in ("exit 77", 3), ("echo 'OK (skipped=1)'", 3), ("true", 0):
            (self.top / "it").write_text(script)
            self.assertEqual(self.release("one"), (code, "a"), script)

    def test_a_step_that_needs_a_quiet_machine_runs_alone(self):
        self.define("two.z", "sleep 0.5; touch ended")
        self.define("two.quiet", "test -e ended")
        self.assertEqual(self.release("two"), (0, "c quiet z"))

    def test_a_wrong_name_is_refused(self):
        for word in "three", "one/x":
            self.assertEqual(self.release(word), (2, ""))
            self.assertIn("is none of the", self.said)

    def test_a_part_that_would_take_over_two_hours_fails_the_plan(self):
        self.define("one.b")
        self.assertEqual(self.release("--plan"), (0, ""))
        self.assertRegex(self.said, r"one +2 steps +100 minutes\n")
        self.define("one.c")
        self.assertEqual(self.release("--plan"), (1, ""))
        self.assertRegex(self.said, r"one +3 steps +150 minutes: split it\n")

    def test_each_group_of_mutants_has_a_step(self):
        with tempfile.TemporaryDirectory() as folder:
            parts = [PARTS[name] for name in PARTS if name.startswith("mutants")]
            steps = [step.name for part in parts for step in part.steps(pathlib.Path(folder))]
        groups = must(SOURCES / "chaos/mutants/run", "--groups").split()
        self.assertCountEqual([name for name in steps if not name.startswith("random-")], groups)

    def test_each_check_has_new_seeds_and_keeps_them(self):
        def seeds(part, name):
            return tuple(step.name for step in part(self.top / part.__name__ / name))

        for part in sweep, mutants("random").steps:
            self.assertEqual(seeds(part, "x"), seeds(part, "x"))
            self.assertGreater(len({seeds(part, name) for name in "xyz"}), 1)


if __name__ == "__main__":
    unittest.main()
