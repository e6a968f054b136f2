"""The packages of Debian 12 work on a clean Debian 13. So do the quickstart, and applications that use the installed
library.

    debian13_test.py BUILD_DIR

All agents use loopback. `tests/run --preset debian13` runs the unit tests there.
"""

import contextlib
import os
import pathlib
import shutil
import sys
import tempfile
import time

from tests.support import SOURCES
from tests.support.agents import Node, free_ports
from tests.support.commands import must
from tests.support.machines import until
from tests.support.packages import clean_debian, inside, pack

BUILD = pathlib.Path(sys.argv[1]).resolve()
SKIPPED = 77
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


def main():
    if os.geteuid() != 0 or not shutil.which("mmdebstrap"):
        print("Needs root and mmdebstrap.")
        sys.exit(SKIPPED)
    with tempfile.TemporaryDirectory(prefix="debian13-test-", dir=BUILD) as folder:
        packages = pack(BUILD, folder)
        clean = clean_debian(BUILD, "trixie", packages)
        root = pathlib.Path(folder) / "root"
        must("cp", "--archive", "--reflink=auto", clean, root)
        for package in packages:
            shutil.copy(package, root / "root")
        must("chroot", root, "sh", "-c", "dpkg --install /root/*.deb")
        kill_a_member(root)

        must("git", "clone", "--quiet", SOURCES, root / "root/memberd")
        begin = time.monotonic()
        must(*inside(root, ["bash", "-c", "cd /root && memberd/cli/quickstart"]))
        print(f"the quickstart took {time.monotonic() - begin:.0f} s, with the installation of packages", flush=True)
        # An application that uses the installed library.
        shutil.copytree(SOURCES / "tests/compat/programs/find_package_example", root / "root/example")
        for command in (
            "cmake -G Ninja -S example -B built "
            """-DMEMBERD_EXAMPLES=$(dirname $(find /usr/share/doc -path '*examples/join')) &&
                               cmake --build built && built/example && built/world""",
            r"""sed -n '/^```cpp/,/^```$/{/^```$/q;/^```/!p}' memberd/docs/LIBRARIES.md >main.cpp &&
                            g++ -std=c++20 main.cpp $(pkg-config --cflags --libs memberd)""",
        ):
            must(*inside(root, ["bash", "-c", f"cd /root && {command}"]))


if __name__ == "__main__":
    main()
