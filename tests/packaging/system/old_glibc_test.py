"""The wheel and the tar file in a root that has only what RHEL 9 and Amazon Linux 2023 have: glibc 2.34, the libraries
of GCC 11, and a Python, which has the version of .python-version.

    old_glibc_test.py BUILD_DIR

The root is from conda-forge, and the wheel's dependencies are from PyPI. Needs root and micromamba.
"""

import pathlib
import shutil
import sys
import tempfile

from tests.support import SOURCES
from tests.support.commands import expect, must, run
from tests.support.machines import enter_own_world
from tests.support.postgres import Postgres

VERSION = (SOURCES / ".python-version").read_text().strip()
MAKE_WHEEL = SOURCES / "cli/packaging/wheel"
APPLICATION = """
import asyncio, os, sys, memberd, memberd.aio
assert os.confstr("CS_GNU_LIBC_VERSION") == "glibc 2.34"
options = dict(cluster="chat", seeds=["127.0.0.1:7748"], keys="keys")

async def say(url):
    async with memberd.aio.join(**options, name="elm", listen="127.0.0.1:7749") as cluster:
        assert sorted(cluster.members()) == ["ash", "elm"], cluster.problem
        rooms = await cluster.shard("chat", 0, database=url, default=list)
        async with rooms.hold("lobby", wait=60) as room:
            room.value.append("hello")

with memberd.join(**options, name="ash", listen="127.0.0.1:7748") as cluster:
    for url in sys.argv[1:]:
        asyncio.run(say(url))
        rooms = cluster.shard("chat", 0, database=url)
        assert rooms.read("lobby", wait=60) == ["hello"]
        rooms.stop()
"""


def check_that_newer_symbols_are_refused(folder):
    (folder / "new.cpp").write_text(
        "#include <math.h>\nint main(int count, char**) { return hypot(count, count) > 2; }\n"
    )
    must("g++", "-o", folder / "memberd", folder / "new.cpp")
    code, said = run(MAKE_WHEEL, folder, folder)
    expect(
        code == 1 and "memberd needs GLIBC_2.35 for hypot" in said,
        f"the wheel is refused, with the symbol's name: {said}",
    )


def make_root(folder):
    expect(shutil.which("micromamba"), "micromamba is installed")
    root, parts = folder / "root", folder / "parts"
    create = "micromamba", "create", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix"
    must(*create, parts, "sysroot_linux-64=2.34", "libstdcxx-ng=11", "libgcc-ng=11")
    must(*create, root / "python", f"python={VERSION}", "pip")
    shutil.copytree(parts / "x86_64-conda-linux-gnu/sysroot/lib64", root / "lib64")
    for library in "libstdc++.so.6", "libgcc_s.so.1":
        shutil.copy(parts / "lib" / library, root / "lib64")
    for name in "proc", "dev", "opt", "tmp":
        (root / name).mkdir()
    return root


def run_inside(root):
    def python(*words):
        must("env", "-i", shutil.which("chroot"), root, "/python/bin/python", *words)

    must("mount", "-t", "proc", "proc", root / "proc")
    must("mount", "--rbind", "/dev", root / "dev")
    for program in "memberd", "memberctl", "memberd-driver-redis":
        said = run("env", "LD_BIND_NOW=1", "chroot", root, f"/opt/memberd/bin/{program}", "--help")[1]
        expect(f"usage: {program}" in said.lower(), f"the tar file's {program} finds all its symbols: {said}")
    python("-m", "pip", "install", "--no-index", "--find-links", "/wheels", "memberd[postgresql]")
    python("-m", "memberd", "keys", "keys")
    with Postgres(5432) as server:
        python("-c", APPLICATION, "sqlite:///chat.db", server.url)


def main():
    if sys.argv[1] == "--inside":
        enter_own_world()
        return run_inside(pathlib.Path(sys.argv[2]))
    with tempfile.TemporaryDirectory(prefix="memberd-glibc-") as temporary:
        check_that_newer_symbols_are_refused(pathlib.Path(temporary))
        root = make_root(pathlib.Path(temporary))
        build = pathlib.Path(sys.argv[1])
        archive = must("flock", build, SOURCES / "cli/packaging/tar_file", build, temporary, "--level=0").strip()
        must("tar", "-xf", archive, "-C", root / "opt")
        wheel = must(MAKE_WHEEL, build / "bin", root / "wheels").strip()
        expect(wheel.endswith("manylinux_2_34_x86_64.whl"), f"the wheel's tag is manylinux_2_34: {wheel}")
        must(
            root / "python/bin/python",
            "-m",
            "pip",
            "download",
            "--only-binary=:all:",
            "--dest",
            root / "wheels",
            f"{wheel}[postgresql]",
        )
        must(sys.executable, __file__, "--inside", root)
    print("OK")


if __name__ == "__main__":
    main()
