"""The build finds a container's memory limit, and Make runs no more compilers than fit.

build_memory_test.py CMAKE
"""

import pathlib
import select
import subprocess
import sys
import tempfile
import unittest

from tests.support import SOURCES
from tests.support.commands import must, run

CMAKE = sys.argv.pop(1)
SCRIPTS = SOURCES / "cli/packaging/cmake"
GIB = 2**30
HOST_MIB = 64000
NO_LIMIT_IN_VERSION_1 = 9223372036854771712


def memory_mib(groups, limits):
    with tempfile.TemporaryDirectory() as root:
        files = {f"sys/fs/cgroup/{name}": value for name, value in limits.items()}
        files["proc/self/cgroup"] = groups
        files["ask.cmake"] = f"""cmake_minimum_required(VERSION 3.22)
            include("{SCRIPTS}/memory_limit.cmake")
            set(mib {HOST_MIB})
            memberd_apply_memory_limit(mib "{root}")
            message(${{mib}})"""
        for name, value in files.items():
            pathlib.Path(root, name).parent.mkdir(parents=True, exist_ok=True)
            pathlib.Path(root, name).write_text(f"{value}\n")
        return int(must(CMAKE, "-P", f"{root}/ask.cmake"))


class MemoryLimit(unittest.TestCase):
    def test_the_limit_of_a_container_counts(self):
        self.assertEqual(memory_mib("0::/", {"memory.max": 4 * GIB}), 4096)
        self.assertEqual(memory_mib("4:memory:/docker/1f\n0::/", {"memory/memory.limit_in_bytes": 2 * GIB}), 2048)

    def test_the_lowest_limit_among_the_parents_counts(self):
        limits = {"ci.slice/memory.high": 3 * GIB, "ci.slice/job/memory.max": 8 * GIB, "other/memory.max": GIB}
        self.assertEqual(memory_mib("0::/ci.slice/job", limits), 3072)

    def test_a_unit_may_have_an_escaped_name(self):
        self.assertEqual(memory_mib(r"0::/my\x2dide.scope", {r"my\x2dide.scope/memory.max": GIB}), 1024)

    def test_without_a_lower_limit_the_host_counts(self):
        self.assertEqual(memory_mib("", {}), HOST_MIB)
        self.assertEqual(memory_mib("0::/", {"memory.max": "max", "memory.high": 100 * GIB}), HOST_MIB)
        self.assertEqual(memory_mib("4:memory:/", {"memory/memory.limit_in_bytes": NO_LIMIT_IN_VERSION_1}), HOST_MIB)


class JobPool(unittest.TestCase):
    def setUp(self):
        self.pool = ["sh", SCRIPTS / "job_pool.sh", self.enterContext(tempfile.TemporaryDirectory()), "2"]

    def start(self):
        """A job that says when it begins, and ends with its input."""
        job = subprocess.Popen([*self.pool, "sh", "-c", "echo; cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(self.enterContext(job).kill)
        return job

    def begins(self, job, within_s):
        return bool(select.select([job.stdout], [], [], within_s)[0])

    def test_a_job_waits_until_another_has_ended_or_was_killed(self):
        first, second = self.start(), self.start()
        self.assertTrue(self.begins(first, 60) and self.begins(second, 60))
        for end in second.stdin.close, first.kill:
            waiting = self.start()
            self.assertFalse(self.begins(waiting, 0.5))
            end()
            self.assertTrue(self.begins(waiting, 60))

    def test_a_job_keeps_its_arguments_and_its_exit_code(self):
        self.assertEqual(run(*self.pool, "sh", "-c", 'echo "$0"; exit 3', "a  *"), (3, "a  *\n"))


if __name__ == "__main__":
    unittest.main()
