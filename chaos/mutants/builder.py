"""Builds a test program with a mutant in it, from a copy of the sources in build/mutants.

The libraries and tests are compiled once, unchanged. A mutant is one more object, which has the mutated sources and
precedes the libraries in the link (mutant.cmake). So a mutant must not change the layout of a type.
"""

import functools
import os
import pathlib
import re
import shutil
import subprocess
from collections.abc import Iterable, Mapping

ROOT = pathlib.Path(__file__).resolve().parents[2]
WORK = ROOT / "build" / "mutants"
SOURCE = WORK / "source"
BUILD = WORK / "programs"
MUTATED = WORK / "mutated"


class BuildError(Exception):
    """Has the output of cmake or of the compiler."""


def call(*command: str | pathlib.Path, **variables: str) -> None:
    done = subprocess.run(command, capture_output=True, errors="replace", cwd=SOURCE, env=os.environ | variables)
    if done.returncode != 0:
        raise BuildError(done.stdout + done.stderr)


def mirror(folder: pathlib.Path, files: Mapping[str, bytes]) -> None:
    """Leaves exactly these files in the folder. Writes only those that differ, so that ninja has little to build."""
    for name, content in files.items():
        path = folder / name
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
    for path in folder.rglob("*"):
        if path.is_file() and str(path.relative_to(folder)) not in files:
            path.unlink()


def prepare(programs: Iterable[str], mutated_files: Iterable[str]) -> None:
    """Copies the sources, and configures their build."""
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "-z"]
    listed = subprocess.check_output(command, cwd=ROOT, text=True).split("\0")
    names = [name for name in listed if (ROOT / name).is_file()]
    mirror(SOURCE, {name: (ROOT / name).read_bytes() for name in names})
    for name in names:
        shutil.copymode(ROOT / name, SOURCE / name)
    write_mutant({})
    hook = WORK / "hook.cmake"
    hook.write_text("cmake_language(DEFER CALL include chaos/mutants/mutant.cmake)\n")
    settings = {
        "CMAKE_PROJECT_INCLUDE": hook,
        "CMAKE_CXX_FLAGS": "-w",
        "CMAKE_CXX_COMPILER_LAUNCHER": "",  # ccache would rule out the precompiled header.
        "MUTANT_FOLDER": MUTATED,
        "MUTANT_PROGRAMS": ";".join(sorted(programs)),
        "MUTANT_SOURCES": ";".join(sorted({source for name in mutated_files for source in sources_with(name)})),
    }
    has_clang = "CXX" not in os.environ and shutil.which("clang++-22") and shutil.which("ld.lld-22")
    compiler = {"CXX": "clang++-22", "LDFLAGS": "-fuse-ld=lld-22"} if has_clang else {}
    call("cmake", "--preset", "dev", "-B", BUILD, *(f"-D{key}={value}" for key, value in settings.items()), **compiler)
    call("bash", "-c", 'source cli/packaging/presets.sh && remove_stale_precompiled_header "$1"', "bash", BUILD)


@functools.cache
def included_by(name: str) -> frozenset[str]:
    """The file itself, and each header of the project that it includes, also through others."""
    direct = re.findall(r'^#include "(.+)"', (SOURCE / name).read_text(), re.MULTILINE)
    return frozenset({name}).union(*map(included_by, direct))


def sources_with(name: str) -> list[str]:
    """The sources to compile for a mutated file. For a header, these are its users within its top folder."""
    if name.endswith(".cpp"):
        return [name]
    sources = (str(path.relative_to(SOURCE)) for path in (SOURCE / name.partition("/")[0]).rglob("*.cpp"))
    return [source for source in sources if name in included_by(source)]


def write_mutant(texts: Mapping[str, str]) -> None:
    sources = sorted({source for name in texts for source in sources_with(name)})
    headers = [name for name in texts if name not in sources]  # Perhaps no source of its folder uses one.
    # The comment makes ninja compile again if another header is mutated, which the same sources use.
    unit = f"// {' '.join(texts)}\n" + "".join(f'#include "{name}"\n' for name in sources + headers)
    mirror(MUTATED, {name: text.encode() for name, text in {**texts, "mutant.cpp": unit}.items()})


def build(program: str, texts: Mapping[str, str]) -> pathlib.Path:
    """Builds the program with these texts in place of the files that they name."""
    write_mutant(texts)
    call("ninja", "-C", BUILD, f"-j{os.cpu_count()}", program, GLIBC_TUNABLES="glibc.malloc.hugetlb=1")
    return BUILD / "bin" / program
