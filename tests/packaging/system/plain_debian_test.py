"""The packages, the tar file and the wheel run on a plain Debian, whose libstdc++ is older than the compiler's.

    plain_debian_test.py BUILD_DIR RELEASE [--quickstart]

RELEASE is bookworm or trixie. An application that is built there, with Debian's g++ and CMake, links each archive of
memberd-dev. With --quickstart, cli/install-tools and the quickstart run there too. All agents use loopback.
"""

import contextlib
import pathlib
import re
import shutil
import sys
import tempfile

from tests.support import SOURCES
from tests.support.agents import Node, free_ports
from tests.support.commands import expect, must, run
from tests.support.machines import until
from tests.support.packages import add_tools, inside, make_debian, pack
from tests.support.page_steps import blocks
from tests.support.repository import copy_sources

BUILD, RELEASE = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2]
USERS_PACKAGES = ["g++", "cmake", "ninja-build"]
NAMES = ["ash", "birch", "cedar"]


class InstalledNode(Node):
    """An agent of the package that is installed in `root`."""

    def __init__(self, root, name, port, seed_port):
        self.root = root
        (root / "run" / name / "data").mkdir(mode=0o750, parents=True)
        command = [
            "chroot",
            root,
            "memberd",
            "--name",
            name,
            "--bind",
            f"127.0.0.1:{port}",
            "--join",
            f"127.0.0.1:{seed_port}",
            "--runtime-dir",
            f"/run/{name}",
            "--data-dir",
            f"/run/{name}/data",
        ]
        super().__init__(name, f"/run/{name}", command, "memberctl")

    def ctl_command(self, *words):
        return ["chroot", self.root, *super().ctl_command(*words)]

    def wait_for_members(self, **wanted):
        def states():
            return {member["name"]: member["state"] for member in self.ask("members") or ()}

        until(lambda: states() == wanted, lambda: f"{self.name} sees {wanted}, not {states()}", 20)


def kill_a_member(root):
    ports = free_ports(len(NAMES))
    with contextlib.ExitStack() as stack:
        ash, birch, cedar = (
            stack.enter_context(InstalledNode(root, name, port, ports[0])) for name, port in zip(NAMES, ports)
        )
        for node in ash, birch, cedar:
            node.wait_for_members(ash="alive", birch="alive", cedar="alive")
        cedar.agent.kill()
        for node in ash, birch:
            node.wait_for_members(ash="alive", birch="alive", cedar="dead")


def check_programs(root):
    """The loader of the machine that has built them would hide a missing symbol."""
    tar_file = must("flock", BUILD, SOURCES / "cli/packaging/tar_file", BUILD, root / "root", "--level=0").strip()
    must("tar", "-xf", tar_file, "-C", root / "opt")
    wheel = must(SOURCES / "cli/packaging/wheel", BUILD / "bin", root / "root").strip()
    expect("-manylinux_2_34_" in wheel, f"the wheel's tag is manylinux_2_34: {wheel}")
    must(sys.executable, "-m", "zipfile", "-e", wheel, root / "opt/wheel")
    (root / "opt/wheel/memberd/bin/memberd").chmod(0o755)
    names = "memberd", "memberctl", "memberctl-job", "memberd-driver-redis"
    programs = [f"{folder}/bin/{name}" for folder in ("/usr", "/opt/memberd") for name in names]
    for program in *programs, "/opt/wheel/memberd/bin/memberd":
        said = run(*inside(root, [program, "--help"], LD_BIND_NOW=1))[1]
        expect(f"usage: {program.rpartition('/')[2]}" in said.lower(), f"{program} finds all its symbols: {said}")
        paths = re.findall(r"R(?:UN)?PATH.*[\[:]/.*", must("readelf", "--dynamic", f"{root}{program}"))
        expect(not paths, f"{program} names no folder of this machine: {paths}")


def build_applications(root):
    shutil.copytree(SOURCES / "tests/compat/programs/find_package_example", root / "root/example")
    (root / "root/main.cpp").write_text(blocks("LIBRARIES.md", "cpp")[0])
    script = """cd /root; examples=$(dirname "$(find /usr/share/doc -path '*examples/join')")
        cmake -G Ninja -S example -B built -DMEMBERD_EXAMPLES="$examples"; cmake --build built
        export LD_BIND_NOW=1; built/example; built/world
        g++ -std=c++20 main.cpp $(pkg-config --cflags --libs memberd)"""
    must(*inside(root, ["bash", "-ec", script]))


def main():
    with tempfile.TemporaryDirectory(prefix="plain-debian-", dir=BUILD) as folder:
        packages = pack(BUILD, folder)
        [library] = (package for package in packages if "-dev_" in package.name)
        needs = [must("dpkg-deb", "--field", package, "Depends") for package in packages]
        needs.append(must("dpkg-deb", "--field", library, "Recommends"))
        clean, root = BUILD / f"system/plain-{RELEASE}", pathlib.Path(folder, "root")
        make_debian(clean, RELEASE, USERS_PACKAGES, ", ".join(map(str.strip, needs)))
        must("cp", "--archive", "--reflink=auto", clean, root)
        for package in packages:
            shutil.copy(package, root / "root")
        must(*inside(root, ["sh", "-c", "dpkg --install /root/*.deb"]))
        kill_a_member(root)
        check_programs(root)
        build_applications(root)
        if "--quickstart" in sys.argv:
            copy_sources(root / "root/memberd")
            must(*inside(root, ["/root/memberd/cli/quickstart"], **add_tools(root)))


if __name__ == "__main__":
    main()
