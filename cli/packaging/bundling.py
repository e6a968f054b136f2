"""Makes programs that were built on Debian run on other systems, for the wheel and the tar file.

The programs get copies of the shared libraries that a manylinux system need not have (PEP 600). Built on Debian 12,
they then need only glibc 2.34 and the libstdc++ of GCC 11, as RHEL 9 has them, or bundle() fails: see OLDER_VERSIONS.
auditwheel can't choose older symbol versions, and makes no tar file.

Needs Debian with the programs' libraries, binutils for their architecture, and patchelf.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
from typing import Any, NoReturn

import third_party

PROCESSORS = {62: "x86_64", 183: "aarch64"}  # by e_machine of the ELF header
SYSTEM_LIBRARY = re.compile(r"(lib(c|m|dl|rt|pthread|resolv|gcc_s|stdc\+\+)|ld-linux-[\w-]+)\.so\.\d+")
# For each M, the newest symbol versions of GCC's libraries that manylinux_2_M promises.
MANYLINUX: dict[int, dict[str, tuple[int, ...]]] = {
    34: {"GLIBCXX": (3, 4, 29), "CXXABI": (1, 3, 13), "GCC": (11, 0)},
    35: {"GLIBCXX": (3, 4, 30), "CXXABI": (1, 3, 13), "GCC": (12, 0, 0)},
    39: {"GLIBCXX": (3, 4, 33), "CXXABI": (1, 3, 15), "GCC": (14, 0, 0)},
}
WANTED_GLIBC, DEBIAN_12_GLIBC = 34, 36
# All that Debian 12's files need beyond manylinux_2_34: a symbol version, the older one that replaces it, and the
# symbols for which that is right.
OLDER_VERSIONS = {
    # condition_variable::wait(). The older one differs only in that pthread_cancel() can't unwind it, and memberd
    # cancels no thread.
    "GLIBCXX_3.4.30": ("GLIBCXX_3.4.11", {"_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"}),
    "GLIBC_2.36": ("GLIBC_2.34", {"arc4random", "arc4random_buf"}),  # for libevent
}
# These lose their version. Where glibc lacks them, the loader then finds them in libbsd, which is bundled for libzmq.
IN_LIBBSD = OLDER_VERSIONS["GLIBC_2.36"][1]
NOTICE = """\
This archive contains the following third-party software, as Debian distributes it. The folder of each package has its copyright file, and
common-licenses has the texts that those refer to as /usr/share/common-licenses. These licences don't apply to memberd's own code.

The files in {folder} are shared libraries, and you may replace them with other builds. Their code is unchanged, but they may ask for older
versions of the symbols arc4random, arc4random_buf and std::condition_variable::wait than Debian's do. Some are under the LGPL or the MPL.
If you pass this archive on, you must make their source available too: `apt-get source SOURCE=VERSION` fetches it, and so does
https://snapshot.debian.org/package/SOURCE/VERSION/.

PACKAGE SOURCE VERSION: FILES
"""  # noqa: E501


def fail(reason: str) -> NoReturn:
    sys.exit(f"{pathlib.Path(sys.argv[0]).name}: {reason}")


def run(*command: Any) -> str:
    try:
        done = subprocess.run(
            [str(word) for word in command],
            capture_output=True,
            text=True,
            env={**os.environ, "LC_ALL": "C"},
            check=False,
        )
    except FileNotFoundError:
        fail(f"{command[0]} is missing: install the packages binutils and patchelf")
    if done.returncode != 0:
        fail(f"{command[0]} has failed: {done.stderr.strip()}")
    return done.stdout


def processor_of(program: pathlib.Path) -> str:
    if not program.is_file():
        fail(f"there is no {program}: build it first")
    with program.open("rb") as file:
        header = file.read(20)
    processor = PROCESSORS.get(int.from_bytes(header[18:], "little")) if header.startswith(b"\x7fELF\x02") else None
    return processor or fail(f"{program} is no program for {' or '.join(PROCESSORS.values())}")


def libraries_of(program: pathlib.Path, triplet: str) -> dict[str, pathlib.Path]:
    """Those to bundle, by the name that the loader looks for. ldd would work only for this machine's processor."""
    found: dict[str, pathlib.Path] = {}
    unread = [program]
    while unread:
        for name in re.findall(r"\(NEEDED\).*\[(.*)\]", run("readelf", "--dynamic", unread.pop())):
            if name not in found and not SYSTEM_LIBRARY.fullmatch(name):
                paths = [
                    path.resolve()
                    for base in ("/usr/lib", "/lib")
                    if (path := pathlib.Path(base, triplet, name)).exists()
                ]
                found[name] = (
                    paths[0] if paths else fail(f"{program.name} needs {name}, which isn't in /usr/lib/{triplet}")
                )
                unread.append(found[name])
    return found


def needed_versions(file: pathlib.Path) -> dict[str, int]:
    """The symbol versions that the file needs, such as GLIBC_2.34, each with the file offset of its Elf64_Vernaux."""
    section = run("readelf", "--version-info", file).partition("Version needs section")[2]
    entries = re.findall(r"(0x\w+): +Name: (\S+)", section)
    return {name: int(re.findall(r"Offset: (\w+)", section)[0], 16) + int(offset, 16) for offset, name in entries}


def symbols_of(file: pathlib.Path, version: str) -> set[str]:
    return set(re.findall(rf"(\S+)@{re.escape(version)} \(", run("readelf", "--dyn-syms", "--wide", file)))


def elf_hash(name: str) -> bytes:
    """The hash function of the System V ABI."""
    value = 0
    for byte in name.encode():
        value = (value << 4) + byte
        value = (value ^ (value >> 24 & 0xF0)) & 0x0FFFFFFF
    return value.to_bytes(4, "little")


def ask_for_older_versions(file: pathlib.Path, has_libbsd: bool) -> None:
    """patchelf can clear a symbol's version, but the loader would still demand the version itself. So this renames it,
    in the same length."""
    for version, (older, allowed) in OLDER_VERSIONS.items():
        if (offset := needed_versions(file).get(version)) is None:
            continue
        symbols, data = symbols_of(file, version), file.read_bytes()
        if not symbols <= allowed or (symbols & IN_LIBBSD and not has_libbsd):
            continue
        data = data[:offset] + elf_hash(older) + data[offset + 4 :]
        file.write_bytes(data.replace(f"{version}\0".encode(), f"{older}\0".encode()))
        for symbol in sorted(symbols & IN_LIBBSD):
            run("patchelf", "--clear-symbol-version", symbol, file)


def manylinux_of(version: str) -> int:
    """The M of the oldest manylinux_2_M that has a symbol version. 0 for a version of a bundled library."""
    family, _, number = version.partition("_")
    if version == "GLIBC_ABI_DT_RELR":
        return 36
    if family not in ("GLIBC", *MANYLINUX[WANTED_GLIBC]) or not re.fullmatch(r"[\d.]+", number):
        return 0
    parts = tuple(map(int, number.split(".")))
    if family == "GLIBC":
        return parts[1]
    promises = [glibc for glibc, newest in MANYLINUX.items() if parts <= newest[family]]
    return min(promises) if promises else fail(f"no known manylinux has {version}: build on Debian 12 or 13")


def refuse_newer_symbols(files: list[pathlib.Path]) -> None:
    faults = [
        f"\n  {file.name} needs {version} for {', '.join(sorted(symbols_of(file, version))) or 'its format'}"
        for file in files
        for version in needed_versions(file)
        if manylinux_of(version) > WANTED_GLIBC
    ]
    if faults:
        fail(
            f"it wouldn't run with glibc 2.{WANTED_GLIBC} and GCC 11's libstdc++. Avoid these symbols, "
            "or add them to OLDER_VERSIONS in cli/packaging/bundling.py if an older version does the same:"
            f"{''.join(faults)}"
        )


def licence_files(
    libraries: dict[str, pathlib.Path], triplet: str, folder: str, built_in: dict[str, str]
) -> dict[str, bytes]:
    """The notices of the libraries in `folder`, and of the packages in `built_in`, which says where their code is."""
    owners = run("dpkg-query", "--search", *(f"*/{triplet}/{path.name}" for path in libraries.values()))
    packages = {package: [f"part of {files}"] for package, files in built_in.items()}
    for name, path in libraries.items():
        packages.setdefault(
            re.findall(rf"(?m)^(\S+): .*/{re.escape(path.name)}$", owners)[0].partition(":")[0], []
        ).append(name)
    listed = "".join(
        f"{package} {' '.join(third_party.source_of(package))}: {', '.join(packages[package])}\n"
        for package in sorted(packages)
    )
    files = {f"{package}/copyright": third_party.notice_of(package) for package in packages}
    for path in third_party.common_licences_in(b"\n".join(files.values())):
        files[f"common-licenses/{path.name}"] = path.read_bytes()
    files["README"] = (NOTICE.format(folder=folder) + listed).encode()
    return files


def bundle(programs: list[pathlib.Path], folder: pathlib.Path, triplet: str) -> dict[str, pathlib.Path]:
    """Copies the programs' libraries into the folder, and changes the programs to load those. Returns the originals."""
    versions = run("readelf", "--version-info", f"/lib/{triplet}/libc.so.6")
    glibc = max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", versions)))
    folder.mkdir(parents=True)
    libraries: dict[str, pathlib.Path] = {}
    for program in programs:
        run(f"{triplet}-strip", program)
        needed = libraries_of(program, triplet)
        files = [program, *(shutil.copyfile(needed[name], folder / name) for name in needed if name not in libraries)]
        libraries |= needed
        if glibc <= DEBIAN_12_GLIBC:  # Debian 13's libraries need far more.
            for file in files:
                ask_for_older_versions(file, "libbsd.so.0" in needed)
            refuse_newer_symbols(files)
        # Unlike RUNPATH, an RPATH also applies to the libraries' own dependencies, and comes before LD_LIBRARY_PATH.
        run("patchelf", "--force-rpath", "--set-rpath", f"$ORIGIN/{os.path.relpath(folder, program.parent)}", program)
    return libraries
