"""A git repository with the files of the source tree as they are now, committed or not."""

import os
import shutil

from tests import layers
from tests.support import SOURCES
from tests.support.commands import must


def commit(repository, time):
    """Commits all files. The time is like 2026-12-21T12:00:00Z."""
    git = ["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    must(*git, "add", "--all")
    must(*git, "commit", "--quiet", "--allow-empty", "--message=test", env={**os.environ, "GIT_COMMITTER_DATE": time})


def copy_sources(folder):
    """Only the files, as a source archive has them."""
    for name in layers.files(SOURCES):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(SOURCES / name, folder / name, follow_symlinks=False)


def make_repository(folder):
    """Makes it in a new folder, with the branch main."""
    copy_sources(folder)
    must("git", "init", "--quiet", "--initial-branch=main", folder)
    commit(folder, "2026-01-02T03:04:05Z")
