"""What each test of a build has declared, and how long some tests take together on two cores."""

import dataclasses
import enum
import os
import pathlib
from collections.abc import Iterable
from typing import Self

from tests.support import SOURCES

CORES = 2
SIDE_BY_SIDE = 3 * CORES  # so many tests that mostly wait
SANITIZER_SLOWDOWN = 4  # of a test that computes in our programs


class Load(enum.Enum):
    """How many tests of this kind the machine runs at once."""

    WAITS = SIDE_BY_SIDE
    COMPUTES = CORES
    ALONE = 1


@dataclasses.dataclass(frozen=True)
class DeclaredTest:
    name: str
    load: Load
    labels: tuple[str, ...]  # The first is `unit`, `sim`, `net`, `fuzz`, `system`, `slow` or `model`.
    subject: str
    seconds: int
    programs: tuple[str, ...] = ()  # the targets that it needs, besides those of its build preset
    files: tuple[str, ...] = ()  # its script or source, relative to the top folder
    fixtures: tuple[str, ...] = ()  # the tests that must run before it

    def under_sanitizer(self) -> Self:
        factor = SANITIZER_SLOWDOWN if self.load == Load.COMPUTES and self.programs else 1
        return dataclasses.replace(self, seconds=self.seconds * factor)


def read_declared_tests(build: pathlib.Path) -> list[DeclaredTest]:
    """The build must be configured; selection.cmake writes the list."""
    tests = []
    for row in (build / "declared-tests.tsv").read_text().splitlines():
        name, load, labels, subject, seconds, *lists = row.split("\t")
        programs, paths, fixtures = (tuple(filter(None, one.split(";"))) for one in lists)
        files = tuple(os.path.relpath(os.path.realpath(path), SOURCES) for path in paths)
        declared = Load[load], tuple(labels.split(";")), subject, int(seconds)
        tests.append(DeclaredTest(name, *declared, programs, files, fixtures))
    return tests


def machine_seconds(tests: Iterable) -> float:
    """The time for which these tests, or steps of the release check, occupy the whole machine."""
    return sum(test.seconds / test.load.value for test in tests)
