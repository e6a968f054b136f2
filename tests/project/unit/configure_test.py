"""What a plain `cmake -S . -B build` would build and test, with the options that users give. Compiles nothing.

configure_test.py CMAKE CTEST
"""

import json
import os
import pathlib
import re
import sys
import tempfile
import unittest

from tests.support import SOURCES
from tests.support.commands import must, run

CMAKE, CTEST = sys.argv.pop(1), sys.argv.pop(1)
NO_TESTS = "-DBUILD_TESTING=OFF"
for variable in "CXXFLAGS", "CMAKE_BUILD_TYPE":
    os.environ.pop(variable, None)


class Configure(unittest.TestCase):
    def setUp(self):
        self.build = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cmake = CMAKE, "-S", SOURCES, "-B", self.build, "-G", "Ninja"

    def compilations(self, *targets):
        return {
            line for line in must("ninja", "-C", self.build, "-t", "commands", *targets).split("\n") if " -c " in line
        }

    def levels(self):
        return {re.findall(r" (-O\w)", line)[-1] for line in self.compilations("memberd", "memberctl")}

    def built(self):
        return set(re.findall(r"CMakeFiles/([\w.-]+)\.dir", " ".join(self.compilations("all"))))

    def listed(self):
        return {
            test["name"] for test in json.loads(must(CTEST, "--test-dir", self.build, "--show-only=json-v1"))["tests"]
        }

    def test_the_programs_are_those_of_the_preset_release(self):
        must(*self.cmake, NO_TESTS)
        plain = self.compilations("memberd", "memberctl")
        self.assertEqual(self.levels(), {"-O1", "-O2"})
        self.assertTrue(all("-fstack-protector-strong" in line for line in plain))
        self.assertLess(len(plain), 50)
        self.assertFalse({"unit_tests", "memberd_sim"} & self.built())
        must(*self.cmake, "--fresh", "--preset", "release")
        self.assertEqual(self.compilations("memberd", "memberctl"), plain)

    def test_the_choices_of_the_user_win(self):
        must(*self.cmake, NO_TESTS, "-DCMAKE_CXX_FLAGS_RELEASE=-O3 -DNDEBUG")
        self.assertEqual(self.levels(), {"-O3"})
        must(*self.cmake, NO_TESTS, "--fresh", env={**os.environ, "CXXFLAGS": "-Os -fstack-protector-all"})
        self.assertEqual(self.levels(), {"-Os"})
        self.assertNotIn("-fstack-protector-strong", " ".join(self.compilations("all")))
        must(*self.cmake, "-DCMAKE_BUILD_TYPE=Debug", "-DCMAKE_UNITY_BUILD=OFF")
        self.assertTrue(all(" -g " in line and "/Unity/" not in line for line in self.compilations("all")))

    def test_a_link_pool_and_a_type_in_lower_case_cost_no_protection(self):
        must(
            *self.cmake, NO_TESTS, "-DCMAKE_JOB_POOLS=one=1", "-DCMAKE_JOB_POOL_LINK=one", "-DCMAKE_BUILD_TYPE=release"
        )
        self.assertLess({"one", "compilers"}, set(re.findall("pool = (.*)", (self.build / "build.ninja").read_text())))
        self.assertTrue(all("-fstack-protector-strong" in line for line in self.compilations("memberd")))

    def test_the_other_tests_and_their_programs_come_on_request(self):
        tests, programs = {"net:kv", "net:pip", "system:invite", "system:handoff-model"}, {"handoff_model", "kv_store"}
        must(*self.cmake)
        self.assertEqual(self.listed() & {"net:boot", *tests}, {"net:boot"})
        self.assertEqual(self.built() & {"unit_tests", *programs}, {"unit_tests"})
        must(*self.cmake, "-DMEMBERD_DEVELOPER_MODE=ON")
        self.assertLess(tests, self.listed())
        self.assertLess(programs, self.built())

    def test_find_package_does_not_take_the_build_folder_for_an_installation(self):
        must(*self.cmake, NO_TESTS)
        app = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (app / "CMakeLists.txt").write_text(
            "cmake_minimum_required(VERSION 3.22)\nproject(app NONE)\nfind_package(memberd NO_CMAKE_SYSTEM_PATH)\n"
        )
        (installed := app / "prefix/lib/cmake/memberd").mkdir(parents=True)
        (installed / "memberdConfig.cmake").touch()
        path = f"{self.build}/bin:{app}/prefix/bin:{os.environ['PATH']}"
        must(CMAKE, "-S", app, "-B", app / "build", "-G", "Ninja", env={**os.environ, "PATH": path})
        self.assertIn(f"memberd_DIR:PATH={installed}\n", (app / "build/CMakeCache.txt").read_text())

    def test_older_tools_are_refused_with_the_script_that_installs_newer_ones(self):
        old = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, version in ("g++", "12.2.0"), ("cmake", "cmake version 3.25.1"), ("python3", "Python 3.9.2"):
            (old / name).write_text(f"#!/bin/sh\necho {version}\n")
            (old / name).chmod(0o755)
        for script in "cli/quickstart", "cli/package", "tests/run":
            code, said = run("env", "-u", "CXX", f"PATH={old}:{os.environ['PATH']}", SOURCES / script)
            self.assertEqual(code, 1, said)
            self.assertRegex(
                said, r"(?s)GCC 16 .*12\.2\.0.*CMake 4\.4 .*3\.25\.1.*Python 3\.15 .*3\.9\.2.*cli/install-tools"
            )
        (old / "version").write_text("#define _GLIBCXX_RELEASE 15\n")
        code, said = run(*self.cmake, f"-DCMAKE_CXX_FLAGS=-I{old}")
        self.assertEqual(code, 1, said)
        self.assertRegex(said, "(?s)needs GCC 16.*cli/install-tools")

    def test_one_error_names_all_missing_packages(self):
        hidden = "-DCMAKE_DISABLE_FIND_PACKAGE_cppzmq=ON", "-DMEMBERD_toml___toml_h=/", "-DMEMBERD_event2_event_h=/"
        code, said = run(*self.cmake, *hidden)
        self.assertEqual((code, said.count("CMake Error")), (1, 1), said)
        self.assertIn("apt-get install cppzmq-dev libtomlplusplus-dev libevent-dev\n", said)

    def test_a_package_that_only_tests_need_leaves_those_out(self):
        said = must(*self.cmake, "-DMEMBERD_gmock_gmock_h=/")
        self.assertRegex(said, "(?s)Leaving out tests .* unit:1-of-2 .*apt-get install libgmock-dev")
        self.assertEqual(self.listed() & {"unit:1-of-2", "net:boot"}, {"net:boot"})
        self.assertNotIn("unit_tests", self.built())
        said = must(*self.cmake, "-UMEMBERD_gmock_gmock_h", "-DMEMBERD_PYTHON=/nonexistent")
        self.assertRegex(said, "(?s)Leaving out tests .* net:boot .*cli/install-tools.*pip install --group test")
        self.assertEqual(self.listed() & {"unit:1-of-2", "net:boot"}, {"unit:1-of-2"})


if __name__ == "__main__":
    unittest.main()
