#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Runs a command in a clean Debian 13, in the same folder: a build there finds and leaves everything where it is
outside.

    inside_debian13.py --make PACKAGE...   makes this Debian with these packages, and keeps it for a day
    inside_debian13.py COMMAND...          runs the command

It is in build/debian13/system. Needs root and mmdebstrap. If there is ccache, the command uses the same cache.
"""

import os
import pathlib
import re
import shutil
import sys
import tempfile

from tests.support import SOURCES
from tests.support.commands import expect, must, run
from tests.support.packages import APART, inside, make_debian

ROOT = SOURCES / "build/debian13/system/trixie"


def has_compiler_cache() -> bool:
    return bool(shutil.which("ccache") and os.environ.get("CMAKE_CXX_COMPILER_LAUNCHER", "ccache"))


def share_compiler_cache() -> str:
    """Debian 13's ccache gets the settings of this machine's. With others, such as a lower limit, it would empty the
    cache."""
    folder = must("ccache", "--get-config", "cache_dir").strip()
    changed = re.findall(r"^\((?!default\))[^)]*\) (.*)$", must("ccache", "--show-config"), re.MULTILINE)
    (ROOT / "etc/ccache.conf").write_text("\n".join([*changed, f"cache_dir = {folder}", ""]))
    pathlib.Path(folder).mkdir(parents=True, exist_ok=True)
    return folder


def make(packages: list[str]) -> None:
    expect(os.geteuid() == 0, "only root can make a Debian 13 to build in. Run this as root.")
    code, said = run(*APART, "true")
    expect(
        code == 0,
        "a build in Debian 13 needs the right to mount, which this container lacks. Start it with --privileged.\n"
        f"{said.strip()}",
    )
    make_debian(ROOT, "trixie", [*packages, *(["ccache"] if has_compiler_cache() else [])])


def main() -> None:
    if sys.argv[1] == "--make":
        make(sys.argv[2:])
        return
    shared = [tempfile.gettempdir(), str(SOURCES)]
    code, repository = run("git", "-C", SOURCES, "rev-parse", "--path-format=absolute", "--git-common-dir")
    if code == 0:
        shared.append(repository.strip())  # In a worktree, it is elsewhere.
    variables = {}
    if has_compiler_cache():
        shared.append(share_compiler_cache())
        variables["CMAKE_CXX_COMPILER_LAUNCHER"] = "ccache"
    words = inside(ROOT, ["env", f"--chdir={os.getcwd()}", *sys.argv[1:]], shared, **variables)
    os.execvp(words[0], words)


if __name__ == "__main__":
    main()
