#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Runs a command with conda-forge's newest compiler, CMake and libraries, which stand for Fedora or Arch.

    with_toolchain.py cmake --preset toolchain

They are installed into build/toolchain, once for each version of memberd. Needs micromamba, and libsystemd's headers.
"""

import os
import pathlib
import re
import shutil
import sys

from tests.support import SOURCES
from tests.support.conda import install_from_conda_forge

BUILD = SOURCES / "build/toolchain"
# The sysroot's glibc may not be newer than this machine's, on which the programs run.
PACKAGES = """gxx cmake ninja pkg-config sysroot_linux-64=2.34 zeromq>=4.3.5 cppzmq msgpack-cxx fmt spdlog>=1.15
    tomlplusplus xxhash openssl libevent libcurl zlib libsystemd0 libhiredis lz4-c
    cli11 nlohmann_json gtest gmock""".split()


def add_systemd_headers(prefix: pathlib.Path) -> None:
    """The package libsystemd0 has only the library."""
    description = prefix / "lib/pkgconfig/libsystemd.pc"
    if not description.exists():
        shutil.copytree("/usr/include/systemd", prefix / "include/systemd", dirs_exist_ok=True)
        description.write_text(f"Name: systemd\nDescription: -\nVersion: 0\nLibs: -L{prefix}/lib -l:libsystemd.so.0\n")


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    version = re.findall(r"project\(memberd VERSION (\S+)", (SOURCES / "CMakeLists.txt").read_text())[0]
    prefix = BUILD / f"conda-{version}"
    if not prefix.exists():
        shutil.rmtree(BUILD, ignore_errors=True)  # CMake's cache names the previous compiler.
    programs = install_from_conda_forge(prefix, *PACKAGES)
    add_systemd_headers(prefix)
    os.environ.update(
        PATH=f"{programs}:{os.environ['PATH']}",
        CXX=str(programs / "g++"),
        CMAKE_PREFIX_PATH=str(prefix),
        PKG_CONFIG_LIBDIR=f"{prefix}/lib/pkgconfig:{prefix}/share/pkgconfig",
    )
    os.execvp(sys.argv[1], sys.argv[1:])


if __name__ == "__main__":
    main()
