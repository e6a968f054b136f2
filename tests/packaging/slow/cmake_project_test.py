"""Other projects build the client library as a part of themselves, with FetchContent or add_subdirectory. So do
programs that are members.

cmake_project_test.py CMAKE COMPILER
"""

import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from tests.support import SOURCES
from tests.support.commands import expect, must, run
from tests.support.repository import make_repository

CMAKE, COMPILER = sys.argv[1:]
# The client library must not need what only the agent and the tests need.
FOREIGN = ["cppzmq", "msgpack", "msgpackc-cxx", "spdlog", "fmt", "CLI11", "tomlplusplus", "OpenSSL", "GTest", "Python3"]


def configure(folder, way, repository):
    """In a folder that has nothing but the two files of the project."""
    project = folder / way
    shutil.copytree(SOURCES / "tests/packaging/programs/parent_project", project)
    must(
        CMAKE,
        "-G",
        "Ninja",
        "-B",
        "build",
        f"-DCMAKE_CXX_COMPILER={COMPILER}",
        f"-DWAY={way}",
        f"-DMEMBERD={repository}",
        *(f"-DCMAKE_DISABLE_FIND_PACKAGE_{name}=ON" for name in FOREIGN),
        cwd=project,
    )
    tests = must("ctest", "--test-dir", "build", "--show-only", cwd=project)
    expect("Total Tests: 1\n" in tests, f"the only test is that of the parent:\n{tests}")
    expect(not list(project.glob("build/CPack*")), "the parent packs nothing")
    return project


def build_member(folder, repository):
    """What MEMBER.md and CPP.md show, outside of the repository: the project, and the two programs."""
    text = (SOURCES / "docs/MEMBER.md").read_text() + (SOURCES / "docs/reference/CPP.md").read_text()
    projects, programs = (re.findall(f"```{language}\n(.*?)```", text, re.DOTALL) for language in ("cmake", "cpp"))
    folder.mkdir()
    (folder / "CMakeLists.txt").write_text(
        projects[0].replace("URL", f"file://{repository}")
        + """
add_executable(driven driven.cpp)
target_link_libraries(driven PRIVATE memberd::member)
"""
    )
    (folder / "main.cpp").write_text(programs[0])
    (folder / "driven.cpp").write_text(next(code for code in programs if ".driven = true" in code))
    must(CMAKE, "-G", "Ninja", "-B", "build", f"-DCMAKE_CXX_COMPILER={COMPILER}", cwd=folder)
    must(CMAKE, "--build", "build", "--target", "cache", "driven", cwd=folder)
    with subprocess.Popen([folder / "build/driven"], stdout=subprocess.PIPE, text=True) as driven:
        expect(driven.stdout.readline() == "ash/cache/1 runs\n", "the loop of a program drives its member")
        driven.kill()


def configure_without_static_libzmq(build):
    command = "cmake", "-G", "Ninja", "-S", SOURCES, "-B", build, "-DMEMBERD_ZMQ_ARCHIVE=OFF"
    said = must(*command)
    expect("Leaving out memberd::member" in said and "libzmq.a" in said, f"CMake says what it leaves out:\n{said}")
    code, said = run(*command, "-DMEMBERD_MEMBER=ON")
    expect(code != 0 and "libzmq.a" in said, f"CMake refuses to leave out what the user has asked for:\n{said}")


def main():
    with tempfile.TemporaryDirectory(prefix="memberd-cmake-") as name:
        folder = pathlib.Path(name)
        configure_without_static_libzmq(folder / "without-archive")
        make_repository(folder / "memberd")
        # Both ways lead to the same build, so one of them is enough.
        configure(folder, "subdirectory", folder / "memberd")
        project = configure(folder, "fetch", f"file://{folder}/memberd")
        must(CMAKE, "--build", "build", cwd=project)
        said = must("build/parent", cwd=project)
        expect(said == "members: 0\n", f"the program runs:\n{said}")
        must(CMAKE, "--install", "build", "--prefix", folder / "prefix", cwd=project)
        installed = [
            str(path.relative_to(folder / "prefix")) for path in (folder / "prefix").rglob("*") if path.is_file()
        ]
        expect(installed == ["bin/parent"], f"only the parent's program is installed: {installed}")
        build_member(folder / "member", folder / "memberd")


if __name__ == "__main__":
    main()
