"""The last release and this version share locks and jobs, without an overlap, a repetition or a skip.

shared_jobs_test.py MEMBERCTL
"""

import re
import time

from tests.compat.system.release_build import build_release
from tests.support.run_case import LIMIT_S, MEMBERCTL, StoreCase, run_tests, wait_until
from tests.support.safety import expect_safe

OLD, NEW = str(build_release() / "bin/memberctl"), MEMBERCTL
WORK = 'echo begin >>"$0"; sleep 0.1; echo end >>"$0"; exit "$1"'


class SharedJobs(StoreCase):
    def work(self, programs, name, *words, code=0):
        """Starts the programs at once. Returns their exit codes, and how often the work has been done so far."""
        log = self.path(name)
        command = "lock", name, *words, "--", "sh", "-c", WORK, log, str(code)
        codes = [one.wait(LIMIT_S) for one in [self.start(*command, program=(each,)) for each in programs]]
        lines = log.read_text().split()
        expect_safe(lines == ["begin", "end"] * (len(lines) // 2), f"never two at once: {lines}")
        return codes, len(lines) // 2

    def test_a_lock_has_one_holder_also_if_its_name_is_new(self):
        for name in "in-a-new-store", "in-an-old-store":
            self.assertEqual(self.work([OLD, NEW] * 3, name), ([0] * 6, 6))

    def test_a_job_runs_once_in_each_period(self):
        self.free_slot("nightly")
        for night, programs in enumerate(([OLD, NEW], [NEW, OLD], [OLD], [NEW], [OLD, NEW] * 2), 1):
            self.etcd.put("memberd/failover/nightly/job", f"done {int(time.time()) - 4000}")
            self.assertEqual(self.work(programs, "nightly", "--once", "1h"), ([0] * len(programs), night))
            self.assertEqual(self.work([OLD, NEW], "nightly", "--once", "1h"), ([0, 0], night))

    def test_neither_repeats_a_failed_job_and_either_ends_the_failure(self):
        for name, first, second in ("old-fails", OLD, NEW), ("new-fails", NEW, OLD):
            job = name, "--once", "1h"
            self.free_slot(name)
            self.assertEqual(self.work([first], *job, code=3), ([3], 1))
            self.assertEqual(self.work([OLD, NEW], *job), ([125, 125], 1))
            self.assertEqual(self.start("lock", name, "--retry", program=(second,)).wait(LIMIT_S), 0)
            self.assertEqual(self.work([first], *job), ([0], 2))
            self.assertEqual(self.work([OLD, NEW], *job), ([0, 0], 2))

    def test_both_end_the_name_of_a_run_alike(self):
        """`memberctl units end` of either version computes the run of a killed supervisor, to release its lease."""

        def end_of_run(name, program):
            self.free_slot(name)
            self.start("lock", name, "--", "sleep", "60", program=(program,))
            key = f"memberd/failover/{name}/slot/000"
            return wait_until(lambda: re.search(r"@\S+", self.etcd.text(key)), "the lock is held")[0]

        self.assertEqual(end_of_run("new-run", NEW), end_of_run("old-run", OLD))

    def test_each_finishes_a_job_in_which_the_other_was_stopped(self):
        for name, first, second in ("old-first", OLD, NEW), ("new-first", NEW, OLD):
            self.free_slot(name)
            begun = self.path(f"{name}.begun")
            command = "sh", "-c", f"touch {begun}; exec sleep 60"
            stopped = self.start("lock", name, "--once", "1h", "--", *command, program=(first,))
            wait_until(begun.exists, "the job runs")
            stopped.terminate()
            self.assertEqual(self.work([second, second], name, "--once", "1h"), ([0, 0], 1))


if __name__ == "__main__":
    run_tests(SharedJobs)
