"""Does what the README says, in its order, and compares what is printed: first in a clean Debian, then on two machines
of a new cluster.

    readme_test.py BUILD_DIR

Builds what is committed. The machines are containers with systemd, above the Debian in which the quickstart has built.
Needs root, mmdebstrap, micromamba and systemd-container.
"""

import os
import pathlib
import re
import shutil
import sys
import tempfile
import time

from tests.packaging.system import package_test as machines
from tests.support import SOURCES
from tests.support.commands import expect, must, run
from tests.support.machines import enter_own_world, is_in_own_world
from tests.support.packages import add_micromamba, add_security_updates, inside, make_debian
from tests.support.page_steps import blocks

BUILD = pathlib.Path(sys.argv[1]).resolve()
README = (SOURCES / "README.md").read_text()
CLONES = BUILD / "readme"  # where the commands run
DEBIAN = BUILD / "readme-debian"


def block(begin):
    """The code block that begins so."""
    found = re.search(rf"```\n({re.escape(begin)}.*?)```", README, re.DOTALL)
    expect(found, f"the README has a block that begins with {begin}")
    return found[1]


def in_debian(command):
    """Runs a command in the clean Debian. It finds its folder and the sources where they are outside."""
    code, common = run("git", "-C", SOURCES, "rev-parse", "--path-format=absolute", "--git-common-dir")
    shared = [
        str(SOURCES),
        str(CLONES),
        *([common.strip()] if code == 0 and not common.startswith(str(SOURCES)) else []),
    ]
    return must(*inside(DEBIAN, ["env", f"--chdir={CLONES}", "bash", "-ec", command], shared, **add_micromamba(DEBIAN)))


def try_it():
    """The quickstart installs, builds and runs. system:first-half-hour checks what it prints."""
    begin = time.monotonic()
    clone, quickstart, _ = block("git clone").replace("URL", str(SOURCES)).splitlines()
    tools = re.findall(r"`(eval .*?install-tools.*?)`", README)[0]
    said = in_debian(f"{clone}\n{tools}\n{quickstart}")
    print(f"the quickstart took {(time.monotonic() - begin) / 60:.0f} minutes", flush=True)
    expect("cedar has been dead" in said, f"the quickstart ends with the reason for the death:\n{said}")
    expect(not (CLONES / "memberd/build/release").exists(), "the quickstart builds only the preset dev")
    in_debian(f"cd memberd; {tools}; cli/quickstart --release; test -x build/release/bin/memberd")
    in_debian(f"cd memberd; {tools}; cli/package; tar -tf build/packages/memberd-*.tar.gz memberd/install")
    needs = ", ".join(must("dpkg-deb", "--field", package, "Depends").strip() for package in packages())
    in_debian(f"apt-get satisfy -q -y --no-install-recommends '{needs}, g++'")  # The machines have no mirror.


def packages():
    return sorted((CLONES / "memberd/build/packages").glob("*.deb"))


def install(first, other):
    """Runs each line where its comment says, and returns what the last one prints on both."""
    said = ""
    for line in block("apt install").splitlines():
        command, _, where = (part.strip() for part in line.partition("#"))
        for machine in (first, other):
            if machine is other and "Run the printed command" in where:
                command = said  # of the first machine
            elif machine is other and where:
                continue
            said = machine.must("sh", "-c", f"cd /root && {command}")
            print(f"{machine.name}: {command}\n{said}", end="", flush=True)
            expect(
                command != "memberctl members" or "All is well: 2 members" in said or machine is first,
                f"{machine.name} sees both:\n{said}",
            )
    page = "import urllib.request; print(urllib.request.urlopen('http://127.0.0.1:7780/').status)"
    expect("http://127.0.0.1:7780/" in README and other.must("python3", "-c", page) == "200\n", "the page is there")


def build_programs(machine):
    machine.must("sh", "-c", "apt install /root/memberd-dev_*.deb /root/python3-memberd_*.deb")
    (machine.root / "root/subscribe.py").write_text(blocks("FIRST_SUBSCRIBER.md", "python")[0])
    said = machine.must("sh", "-c", "timeout 10 python3 -u /root/subscribe.py; test $? = 124")
    expect(said.count(" is alive\n") == 2, f"the subscriber prints both members:\n{said}")

    for name, language in ("main.cpp", "cpp"), ("main.py", "python"):
        (machine.root / "root" / name).write_text(
            next(code for code in blocks("LIBRARIES.md", language) if ".pick()" in code)
        )
    compile_it = re.search(r"`(g\+\+ .*?)`", (SOURCES / "docs/LIBRARIES.md").read_text())[1]
    for command in (f"{compile_it} && ./a.out", "python3 main.py"):
        said = machine.must("sh", "-c", f"cd /root && {command}")
        expect(said.startswith("user:4711 is kept by me\n"), f"{command} prints:\n{said}")


def on_machines(folder):
    machines.DEBIAN = DEBIAN
    must("ip", "link", "add", "memberd-test", "type", "bridge")
    must("ip", "link", "set", "memberd-test", "up")
    both = [machines.Machine(folder, number) for number in (1, 2)]
    try:
        for machine in both:
            machine.connect()
            machines.copy(machine, packages())
            (machine.root / "etc/apt/apt.conf.d/99yes").write_text('APT::Get::Assume-Yes "true";\n')
        install(*both)
        build_programs(both[0])
    finally:
        for machine in both:
            machine.power_off()
            run("umount", "--lazy", machine.root)


def main():
    if os.geteuid() != 0 or not shutil.which("systemd-nspawn") or not shutil.which("mmdebstrap"):
        print("Needs root, mmdebstrap and systemd-container.")
        sys.exit(machines.SKIPPED)
    if is_in_own_world():
        on_machines(sys.argv[2])
        return
    clean = BUILD / "system/readme"
    make_debian(clean, "bookworm", ["git", "ca-certificates", "systemd-sysv", "dbus", "iproute2"])
    for folder in (CLONES, DEBIAN):
        shutil.rmtree(folder, ignore_errors=True)
    CLONES.mkdir()
    must("cp", "--archive", "--reflink=auto", clean, DEBIAN)
    add_security_updates(DEBIAN)
    try:
        try_it()
        with tempfile.TemporaryDirectory(prefix="readme-test-", dir=BUILD) as folder:
            enter_own_world(folder)
    finally:
        for folder in (CLONES, DEBIAN):
            shutil.rmtree(folder)


if __name__ == "__main__":
    main()
