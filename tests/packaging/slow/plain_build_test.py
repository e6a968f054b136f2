"""The README's three commands work in a source archive, in a container with 4 GiB and no network, without root.

    plain_build_test.py FOLDER [--keep]      --keep resumes the build of the last run, with today's sources

The container is a bare Debian 12 in FOLDER, with the tools and packages that BUILDING.md names. The tests then run
again as root with Docker's default capabilities, and the installed agent must start. Needs root, mmdebstrap and
micromamba.
"""

import pathlib
import re
import shutil
import subprocess
import sys

from tests.support import SOURCES
from tests.support.commands import expect, must
from tests.support.container import in_container, memory_group
from tests.support.packages import add_tools, inside, make_debian
from tests.support.repository import copy_sources

FOLDER = pathlib.Path(sys.argv[1]).resolve()
DEBIAN = FOLDER / "bookworm"
ARCHIVE = DEBIAN / "memberd"
USER, ROOT = 1000, 0
# `!` alone wouldn't end the script.
CHECK_RESTRICTIONS = """if unshare --user true || unshare --mount true || test -e .git; then exit 1; fi
    test "$(ls /sys/class/net)" = lo || ! grep -q up /sys/class/net/*/operstate
    (sleep 0.2 &); sleep 2; ps -e -o state= | grep -q Z"""
INSTALL = """rm -rf /opt/memberd /run/memberd; cmake --install build --prefix /opt/memberd >/dev/null
    /opt/memberd/bin/memberd --name installed &
    timeout 60 sh -c 'until /opt/memberd/bin/memberctl members | grep installed; do sleep 1; done'"""


def main():
    commands = re.findall(r"`(cmake -S \. -B build && .*?)`", (SOURCES / "README.md").read_text())[0]
    manual = (SOURCES / "docs/BUILDING.md").read_text().replace("\\\n", "")
    make_debian(DEBIAN, "bookworm", " ".join(re.findall(r"(?m)^apt-get install (.*)", manual)).split())
    (DEBIAN / "etc/hosts").write_text("127.0.0.1 localhost\n::1 localhost\n")  # Docker provides this file.
    if "--keep" not in sys.argv[2:]:
        shutil.rmtree(ARCHIVE, ignore_errors=True)
    copy_sources(ARCHIVE)
    tools = add_tools(DEBIAN)
    python_packages = re.findall(r"(?m)^python3 -m venv .*\n.*", manual)[0]
    must(*inside(DEBIAN, ["sh", "-ec", f"cd /memberd; {python_packages}"], **tools))
    path = f"/memberd/build/python/bin:{tools['PATH']}"  # as after those lines
    must("chown", "-R", f"{USER}:{USER}", ARCHIVE)
    with memory_group(4 * 2**30) as group:
        for user, script in (
            (ROOT, CHECK_RESTRICTIONS),
            (USER, commands),
            (USER, "! grep . build/left-out-tests.txt"),
            (ROOT, commands.split(" && ")[-1]),
            (ROOT, INSTALL),
        ):
            print(f"\nAs user {user}: {script}", flush=True)
            variables = {"CTEST_PARALLEL_LEVEL": 8, "CTEST_OUTPUT_ON_FAILURE": 1, "PATH": path}
            words = in_container(DEBIAN, group, user, f"cd /memberd; {script}", **variables)
            with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as container:
                for line in container.stdout:  # Here a skip is right, so the release check must not see ctest's mark.
                    print(line.replace("***Skipped", "   Skipped"), end="", flush=True)
            expect(container.returncode == 0, f"as user {user}, this ends with {container.returncode}: {script}")


if __name__ == "__main__":
    main()
