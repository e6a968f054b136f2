"""Builds a release from the repository's history, once for all tests that need it."""

import fcntl
import pathlib

from tests.support import CACHE
from tests.support.commands import must
from tests.support.releases import RELEASES, extract

RELEASE = list(RELEASES)[-1]


def build_release(release: str = RELEASE) -> pathlib.Path:
    """Returns the release's build folder.

    It gets Debian's libstdc++, as its packages had. Without optimisation and with clang, the build takes less than half
    the time.
    """
    folder = CACHE / "releases" / RELEASES[release]
    build = folder / "build/release"
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder.with_name(f"{release}.lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (build / "build.ninja").exists():
            extract(release, folder)
            gcc = pathlib.Path(must("/usr/bin/g++", "-print-libgcc-file-name")).parent
            flags = f"-DCMAKE_CXX_FLAGS=--gcc-install-dir={gcc}", "-DCMAKE_CXX_FLAGS_RELEASE=-DNDEBUG -w"
            options = "-DCMAKE_CXX_COMPILER=clang++-22", *flags
            must("cmake", "--preset", "release", *options, cwd=folder)
        if not (build / "complete").exists():
            quickly = "nice", "env", "GLIBC_TUNABLES=glibc.malloc.hugetlb=1"  # See the build preset `whole`.
            must(*quickly, "cmake", "--build", build, "--target", "memberd", "memberctl")
            (build / "complete").touch()
    return build


if __name__ == "__main__":
    build_release()
