"""The released versions, and their files in this repository's history."""

import pathlib
import shutil
import subprocess
import sys
import unittest

from tests.support import SOURCES

# Name and commit, oldest first. Two commits were published as 0.2.0.
RELEASES = {
    "before-0.1.0": "3133862",
    "0.1.0": "a4c83b3",
    "0.2.0-early": "7af252e",
    "0.2.0": "73d7fbd",
    "0.3.0": "9b85ca02",
    "0.4.0": "61b83069",
    "0.5.0": "e220d712",
    "0.6.0": "34ac142c",
    "0.7.0": "1dc57d1d",
    "0.8.0": "8f37d28c",
    "0.9.0": "6a7d538b",
    "0.10.0": "4efea8e9",
    "0.11.0": "7ccc22f5",
    "0.12.0": "1329cf9d",
    "0.13.0": "d5c16ab4",
    "0.14.0": "624c7601",
}
GIT = ["git", "-C", SOURCES, "-c", "safe.directory=*"]


def is_in_history(release):
    return bool(shutil.which("git")) and (
        subprocess.run(
            [*GIT, "cat-file", "-e", f"{RELEASES[release]}^{{commit}}"], stderr=subprocess.DEVNULL, check=False
        ).returncode
        == 0
    )


def absence_of(release):
    return f"this needs {release} from the git history, which a source archive or a shallow clone lacks"


def needs_history(release):
    """Skips a short test in a copy without that release. The CI and the release check allow no skip."""
    return unittest.skipUnless(is_in_history(release), absence_of(release))


def extract(release, folder, *paths):
    """Writes these paths of the release into the folder; without paths, all its files."""
    if not is_in_history(release):
        sys.exit(f"FAILED: {absence_of(release)}. In a clone, run: git fetch --unshallow")
    pathlib.Path(folder).mkdir(parents=True, exist_ok=True)
    archive = subprocess.run([*GIT, "archive", RELEASES[release], *paths], stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(["tar", "x", "--no-same-owner", "-C", folder], input=archive, check=True)
