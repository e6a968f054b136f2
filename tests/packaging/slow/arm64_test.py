"""Builds the packages for arm64 on another machine, and runs them with qemu-user: the unit tests that depend on the
CPU, and a cluster of three agents.

    arm64_test.py BUILD_DIR

This happens in a clean Debian, which is made once and kept in BUILD_DIR/system/cross. So this machine gets no foreign
packages. Exit code 77 if root or debootstrap is missing.
"""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import time

from tests.support.commands import must, run
from tests.support.machines import enter_own_world, is_in_own_world
from tests.support.packages import add_security_updates, add_tools, inside
from tests.support.repository import make_repository

DEBIAN = pathlib.Path(sys.argv[1]).resolve() / "system/cross"
SOURCES = DEBIAN / "memberd"
INSIDE = ["unshare", "--mount", "--pid", "--fork", "--kill-child", f"--mount-proc={DEBIAN}/proc", "chroot", str(DEBIAN)]
# A common server's processor. With qemu's default, which has every extension, the tests take over ten times as long.
EMULATOR = [*INSIDE, "qemu-aarch64-static", "-cpu", "neoverse-n1"]
SKIPPED = 77
LIMIT_S = 60
# What another CPU could change: bytes of messages and files, hashes, arithmetic, and atomic variables.
TESTS = (
    "*Codec*:Wire*:PlainText*:RoundTrips*:MsgpackScan*:LocalProtocol*:Dns*:Endpoint*:Released*:StateFile*:RecordHash*:Ring*:MovedRanges*"
    ":Random*:Phi*:RequiredSilence*:Compare*:Published*:Result*:Status*"
)


def clean_debian():
    # An interrupted run may have left packages half installed.
    if not (DEBIAN / "complete").exists() or run(*INSIDE, "dpkg", "--configure", "--pending")[0] != 0:
        shutil.rmtree(DEBIAN, ignore_errors=True)
        must("debootstrap", "--variant=minbase", "bookworm", DEBIAN)
        must(*INSIDE, "dpkg", "--add-architecture", "arm64")
        add_security_updates(DEBIAN)
        (DEBIAN / "complete").touch()
    for name in ("resolv.conf", "hosts"):
        shutil.copy(f"/etc/{name}", DEBIAN / "etc")


def copy_sources():
    """Keeps the build folder, so that only what has changed is compiled again."""
    SOURCES.mkdir(exist_ok=True)
    for entry in SOURCES.iterdir():
        if entry.is_dir() and entry.name != "build":
            shutil.rmtree(entry)
    make_repository(SOURCES)


def check_packages():
    """What a build for this machine needs can be installed beside what a build for arm64 needs."""
    both = must(
        *INSIDE,
        "bash",
        "-c",
        'source /memberd/cli/packaging/packages.sh; apt-get install --simulate "${memberd_build_packages[@]}"',
    )
    removed = [line for line in both.splitlines() if line.startswith("Remv ")]
    if removed:
        sys.exit("FAILED: the next build for this machine removes packages for arm64:\n" + "\n".join(removed))


def build():
    """Makes the packages and unpacks them, then builds the unit tests."""
    shutil.rmtree(DEBIAN / "packages", ignore_errors=True)
    tools = add_tools(DEBIAN)
    must(*inside(DEBIAN, ["/memberd/cli/package", "--host-arch", "arm64", "/packages"], **tools))
    for package in (DEBIAN / "packages").glob("*_arm64.deb"):
        must("dpkg-deb", "--extract", package, DEBIAN / "packages/files")
    must(
        *INSIDE, "apt-get", "install", "-q", "-y", "--no-install-recommends", "libgtest-dev:arm64", "libgmock-dev:arm64"
    )
    in_sources = inside(DEBIAN, ["env", "--chdir=/memberd"], **tools)
    must(*in_sources, "cmake", "--preset", "arm64", "-DMEMBERD_TESTS=ON")
    must(*in_sources, "cmake", "--build", "--preset", "arm64", "--target", "unit_tests")


def run_unit_tests():
    print(
        must(
            *EMULATOR,
            "/memberd/build/arm64/bin/unit_tests",
            "--gtest_brief=1",
            f"--gtest_filter={TESTS}",
        )
    )


def emulated(program, *words):
    return [*EMULATOR, f"/packages/files/usr/bin/{program}", *words]


def states(name):
    """What an agent says of all members, or nothing if it doesn't answer."""
    asked = subprocess.run(
        emulated("memberctl", "--runtime-dir", f"/run/{name}", "--format", "json", "members"),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    return {member["name"]: member["state"] for member in json.loads(asked.stdout)} if asked.returncode == 0 else {}


def expect_states(names, expected):
    deadline = time.monotonic() + LIMIT_S
    while any(states(name) != expected for name in names):
        if time.monotonic() > deadline:
            sys.exit(f"FAILED: {names} don't all say {expected}, but {[states(name) for name in names]}")


def run_cluster():
    """Three agents find each other, and two notice that the third is killed."""
    agents = {}
    for number, name in enumerate(["ash", "birch", "cedar"], 1):
        agents[name] = subprocess.Popen(
            emulated(
                "memberd",
                "--name",
                name,
                "--cluster",
                "arm",
                "--insecure",
                "--bind",
                f"127.0.0.{number}:7747",
                "--join",
                "127.0.0.1:7747",
                "--runtime-dir",
                f"/run/{name}",
            ),
            stdin=subprocess.DEVNULL,
        )
    expect_states(agents, {"ash": "alive", "birch": "alive", "cedar": "alive"})
    agents["cedar"].kill()
    expect_states(["ash", "birch"], {"ash": "alive", "birch": "alive", "cedar": "dead"})
    print("A cluster of three finds its members, and notices a death.")


def main():
    if os.geteuid() != 0 or not shutil.which("debootstrap"):
        print("Needs root and debootstrap.")
        sys.exit(SKIPPED)
    if is_in_own_world():
        run_cluster()
        return
    clean_debian()
    copy_sources()
    build()
    check_packages()
    run_unit_tests()
    enter_own_world()


if __name__ == "__main__":
    main()
