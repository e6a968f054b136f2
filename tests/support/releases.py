"""The released versions, and their files in this repository's history."""

import pathlib
import subprocess
import sys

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
}
GIT = ["git", "-C", SOURCES, "-c", "safe.directory=*"]


def is_in_history(release):
    return (
        subprocess.run(
            [*GIT, "cat-file", "-e", f"{RELEASES[release]}^{{commit}}"], stderr=subprocess.DEVNULL, check=False
        ).returncode
        == 0
    )


def extract(release, folder, *paths):
    """Writes these paths of the release into the folder; without paths, all its files."""
    if not is_in_history(release):
        sys.exit(
            f"FAILED: this copy of the repository lacks {release} ({RELEASES[release]}). "
            "Fetch the history: git fetch --unshallow"
        )
    pathlib.Path(folder).mkdir(parents=True, exist_ok=True)
    archive = subprocess.run([*GIT, "archive", RELEASES[release], *paths], stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(["tar", "x", "--no-same-owner", "-C", folder], input=archive, check=True)
