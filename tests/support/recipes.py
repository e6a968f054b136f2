"""Follows a recipe of the manual. The first line of each code block says where it goes, or where it runs."""

import pathlib
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from tests.support import SOURCES

DOCS = SOURCES / "docs"
PAGES = ("DATABASES.md", "MAINTENANCE.md", "FAILOVER.md")
RELEASED_PAGES = ("DATABASES.md", "reference/REDIS_DRIVER.md", "MAINTENANCE.md", "FAILOVER.md")  # of the last release


def blocks(heading: str, replaced: Mapping[str, str], docs: pathlib.Path = DOCS) -> list[str]:
    """The code blocks up to the next heading. `replaced` has the test's addresses, devices and passwords."""
    text = "".join((docs / page).read_text(encoding="utf-8") for page in (PAGES if docs == DOCS else RELEASED_PAGES))
    section = re.split(r"(?m)^##+ ", re.split(rf"(?m)^##+ {heading}\n", text)[1])[0]
    if replaced:
        section = re.sub("|".join(map(re.escape, replaced)), lambda found: replaced[found[0]], section)
    return re.findall(r"(?ms)^```\w*\n(.*?)^```", section)


def reboot_database_machine(machine: Any, wait_for_replication: Callable[[], object]) -> None:
    before, after = blocks("Reboot a database machine", {})[0].splitlines()
    machine.must("sh", "-c", before.removesuffix("&& reboot"))
    machine.run("systemctl", "poweroff")  # A container can't reboot by itself.
    machine.container.wait(180)
    machine.power_off()
    machine.boot()
    machine.wait_for_boot()
    wait_for_replication()
    machine.must("sh", "-c", after)


def follow(heading: str, machines: Sequence[Any], replaced: Mapping[str, str], docs: pathlib.Path = DOCS) -> None:
    """The first of the machines has the data."""
    for block in blocks(heading, replaced, docs):
        place = block.splitlines()[0].removeprefix("# ")
        chosen = {"on the machine that has the data": machines[:1], "on the other machines": machines[1:]}
        for machine in chosen.get(place, machines):
            if place.startswith("on "):
                machine.must("sh", "-ec", block)
                continue
            file = machine.root / place.removeprefix("at the end of ").lstrip("/")
            file.parent.mkdir(exist_ok=True)
            with file.open("w" if place.startswith("/") else "a", encoding="utf-8") as stream:
                stream.write(block)
