"""The Python of .python-version, from conda-forge, with the libraries of latest_python.txt, from PyPI."""

import fcntl
import pathlib
import shutil

from tests.support import SOURCES
from tests.support.commands import must
from tests.support.conda import install_from_conda_forge

VERSION = (SOURCES / ".python-version").read_text().strip()
LIBRARIES = SOURCES / "tests/support/latest_python.txt"


def install_latest_python(folder: pathlib.Path) -> pathlib.Path:
    """Returns the interpreter. Several tests share the folder, and may start at once."""
    wanted, done, python = f"{VERSION}\n{LIBRARIES.read_text()}", folder / "installed.txt", folder / "bin/python"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (done.exists() and done.read_text() == wanted):
            base = install_from_conda_forge(folder.with_name(f"python-{VERSION}"), f"python={VERSION}")
            shutil.rmtree(folder, ignore_errors=True)
            must(base / "python", "-m", "venv", folder)
            must(python, "-m", "pip", "install", "--no-deps", "--only-binary", ":all:", "--requirement", LIBRARIES)
            done.write_text(wanted)
    return python
