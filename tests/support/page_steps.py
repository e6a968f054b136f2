"""Reads the steps of a page of the manual: its code blocks of shell commands, each with the output that the page shows
for it."""

import re
from typing import NamedTuple

from tests.support import SOURCES

DOCS = SOURCES / "docs"


class Step(NamedTuple):
    commands: str
    output: str  # empty if the page shows none


def blocks(page: str, language: str) -> list[str]:
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", (DOCS / page).read_text())


def steps(page: str) -> list[Step]:
    found = re.findall(r"(?m)^```sh\n([^`]*)^```\n(?:```text\n([^`]*)^```)?", (DOCS / page).read_text())
    return [Step(commands, output) for commands, output in found]
