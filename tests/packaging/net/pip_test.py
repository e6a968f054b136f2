"""Installs the Python library with pip from a git repository, as a project that uses it would.

    pip_test.py VERSION               takes the libraries that it needs from the tests' own environment
    pip_test.py VERSION --online      takes them from PyPI, and makes a wheel too

VERSION is that of CMakeLists.txt.
"""

import pathlib
import subprocess
import sys
import sysconfig
import tempfile

from tests.support.commands import must
from tests.support.page_steps import blocks
from tests.support.repository import commit, make_repository

VERSION = sys.argv[1]
ONLINE = "--online" in sys.argv
USE = """
import importlib.metadata, memberd, memberd.aio
memberd.connect("/nonexistent", patience=0).close()
assert memberd.__file__.startswith(__import__("sys").prefix), memberd.__file__
print(importlib.metadata.version("memberd"))
"""

TYPED = """
import asyncio
import memberd, memberd.aio

def last_owner(caches: memberd.Service) -> str:
    for move in caches.moves():
        if not move.is_mine and move.contains("user:4711"):
            return move.to.address
    return caches.pick(key="user:4711").address

async def main() -> str:
    async with memberd.aio.connect() as cluster, cluster.lease("job", on_end=print) as lease:
        me = await cluster.serve("cache", 7000, tags={"role": "store"}, hold=lease.token)
        async for change in cluster.service("cache").changes():
            print(change.after == me, cluster.problem().kind)
        return me.name

asyncio.run(main())
"""
# --strict reports an `ignore` that isn't needed, so each of these lines must be wrong. With a value of type Any, none
# would be.
TYPED_SHARD = """
def time_is_up(key: str, game: memberd.Entry[dict[int, int]]) -> None:
    game.alarm = 30  # type: ignore[assignment]

async def play(cluster: memberd.Cluster, other: memberd.aio.Cluster) -> None:
    games = cluster.shard("game", 7000, database="sqlite:///games.db", type=dict[int, int], default=dict,
                          on_alarm=time_is_up)
    games.read("first")[7].upper()  # type: ignore[attr-defined]
    with games.hold("first") as game:
        game.value["7"] = 1  # type: ignore[index]
    names = await other.shard("names", 7001, database="sqlite:///games.db", type=str, default=str)
    async with names.hold("first") as name:
        name.value = 7  # type: ignore[assignment]
"""


def check_types(folder):
    """mypy knows the installed library: it accepts right programs, and refuses a wrong one."""
    manual = "".join(
        next(code for code in blocks(page, "python") if word in code)
        for page, word in (("FIRST_SUBSCRIBER.md", "changes"), ("LIBRARIES.md", "pick"), ("SHARDING.md", "Forward"))
    )
    for program, is_right in ((TYPED + TYPED_SHARD, True), (manual, True), (TYPED.replace("7000", "'7000'"), False)):
        (folder / "program.py").write_text(program, encoding="utf-8")
        said = subprocess.run(
            [sys.executable, "-m", "mypy", "--strict", "--python-executable", "env/bin/python", "program.py"],
            cwd=folder,
            capture_output=True,
            text=True,
            check=False,
        ).stdout
        if ("Success" in said) != is_right:
            sys.exit(f"FAILED: mypy accepts only right programs: {program}{said}")


def expect_version(folder, expected):
    said = must(folder / "env/bin/python", "-c", USE, cwd=folder).strip()
    if said != expected:
        sys.exit(f"FAILED: pip has installed version {said}, not {expected}")


def main():
    with tempfile.TemporaryDirectory(prefix="memberd-pip-") as name:
        folder = pathlib.Path(name)
        make_repository(folder / "memberd")
        url = f"git+file://{folder}/memberd"
        offline = [] if ONLINE else ["--no-index", "--no-build-isolation"]
        must(sys.executable, "-m", "venv", "env", cwd=folder)
        if not ONLINE:
            (next(folder.glob("env/lib/*/site-packages")) / "tests.pth").write_text(sysconfig.get_path("purelib"))
        must("env/bin/pip", "install", *offline, url, *["fastapi"] * ONLINE, cwd=folder)  # for the manual
        expect_version(folder, f"{VERSION}+20260102.30405")  # pip writes numbers without a 0 in front.
        missing = subprocess.run(
            ["env/bin/pip", "check"], cwd=folder, stdout=subprocess.PIPE, text=True, check=False
        ).stdout
        if "memberd" in missing:
            sys.exit(f"FAILED: {missing}")
        must("env/bin/memberd-chaos", "--help", cwd=folder)
        check_types(folder)

        commit(folder / "memberd", "2026-01-02T13:04:05Z")
        must("env/bin/pip", "install", "--upgrade", *offline, url, cwd=folder)
        expect_version(folder, f"{VERSION}+20260102.130405")
        if ONLINE:
            must("env/bin/pip", "wheel", "--no-deps", "--wheel-dir", "wheels", url, cwd=folder)
            must("env/bin/pip", "install", "--force-reinstall", *(folder / "wheels").glob("memberd-*.whl"), cwd=folder)
            expect_version(folder, f"{VERSION}+20260102.130405")


if __name__ == "__main__":
    main()
