"""Gives the Python package the version of the Debian packages. All else about it is in pyproject.toml.

The version contains the time of the last commit, as in version.cmake. Otherwise `pip install --upgrade git+URL` would
keep an older commit of the same release.
"""

import os
import pathlib
import re
import subprocess

HERE = pathlib.Path(__file__).resolve().parent


def commit_time() -> str:
    """Such as "+20261221.085308", or nothing outside a git repository."""
    git = [
        "git",
        "-C",
        str(HERE),
        "-c",
        "safe.directory=*",
        "log",
        "-1",
        "--date=format-local:%Y%m%d.%H%M%S",
        "--format=+%cd",
    ]
    try:
        done = subprocess.run(
            git,
            env={**os.environ, "TZ": "UTC", "GIT_CEILING_DIRECTORIES": str(HERE.parent)},
            capture_output=True,
            text=True,
            check=False,
        )
    except FileNotFoundError:
        return ""
    return done.stdout.strip()


def version() -> str:
    archived = HERE / "PKG-INFO"  # A source archive for Python has this file, and no CMakeLists.txt.
    if archived.exists():
        return re.findall(r"(?m)^Version: (.+)", archived.read_text(encoding="utf-8"))[0]
    return (
        re.findall(r"project\(memberd VERSION ([0-9.]+)", (HERE / "CMakeLists.txt").read_text(encoding="utf-8"))[0]
        + commit_time()
    )


if __name__ == "__main__":  # cli/packaging/wheel only calls version().
    import setuptools

    setuptools.setup(version=version())
