"""Debian's CMake and g++ accept all sources that another project compiles, with FetchContent or from memberd-dev.

    debian_compiler_test.py CMAKE COMPILER

It only checks their syntax. cmake_project_test.py builds and runs such projects.
"""

import json
import pathlib
import sys
import tempfile

from tests.support import SOURCES
from tests.support.commands import expect, must

CMAKE, COMPILER = sys.argv[1:]
PROJECT = f"""cmake_minimum_required(VERSION 3.25)
project(parent LANGUAGES CXX)
set(MEMBERD_MEMBER ON)
add_subdirectory("{SOURCES}" memberd)
"""

with tempfile.TemporaryDirectory(prefix="memberd-compiler-") as name:
    folder = pathlib.Path(name)
    (folder / "CMakeLists.txt").write_text(PROJECT)
    options = f"-DCMAKE_CXX_COMPILER={COMPILER}", "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON"
    must(CMAKE, "-G", "Ninja", "-B", "build", *options, cwd=folder)
    for entry in (entries := json.loads((folder / "build/compile_commands.json").read_text())):
        must("nice", "sh", "-c", f"{entry['command']} -fsyntax-only", cwd=entry["directory"])
    expect(any("memberd_testing" in entry["command"] for entry in entries), "the project has all libraries")
