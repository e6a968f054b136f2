"""Runs the probes of chaos/probes, and reads what they have printed."""

from __future__ import annotations

import contextlib
import itertools
import os
import pathlib
import subprocess
import sys
import time
from typing import IO

from cluster import ROOT

from .history import HELD_SERVICE, PROBED_SERVICE, Line

CONNECT_S = 3600  # A plan may remove an agent for good before its probes have connected.
MOMENT_S = 0.2


def probe_commands(cpp: pathlib.Path, go: pathlib.Path) -> dict[str, list[str]]:
    python = [sys.executable, "-B", str(ROOT / "chaos/probes/probe.py")]
    return {"C++": [str(cpp)], "threads": [*python, "threads"], "asyncio": [*python, "asyncio"], "Go": [str(go)]}


class Probes:
    """One library on one machine. One probe is the instance of PROBED_SERVICE, and another follows HELD_SERVICE."""

    def __init__(self, machine: str, library: str, command: list[str], logs: pathlib.Path) -> None:
        self.machine, self.library, self.command = machine, library, command
        self.outputs = {service: logs / f"{machine}-{service}.out" for service in (PROBED_SERVICE, HELD_SERVICE)}
        self.commands: IO[bytes] | None = None  # of the probe that is the instance
        self.loads = itertools.count(1)

    def start(self, runtime_dir: pathlib.Path) -> list[subprocess.Popen[bytes]]:
        environment = {**os.environ, "MEMBERD_RUNTIME_DIR": str(runtime_dir), "PYTHONPATH": f"{ROOT}/membership/python"}
        processes = []
        for service, path in self.outputs.items():
            with path.open("ab") as output, path.with_suffix(".log").open("ab") as log:
                command = [*self.command, service, str(CONNECT_S)]
                processes.append(
                    subprocess.Popen(command, 0, stdin=subprocess.PIPE, stdout=output, stderr=log, env=environment)
                )
        self.commands = processes[0].stdin
        self._tell("serve")
        return processes

    def change_load(self) -> None:
        """Gives the instance's tag `load` a value that it has never had."""
        self._tell(f"load={next(self.loads)}")

    def _tell(self, command: str) -> None:
        if self.commands and not self.commands.closed:
            with contextlib.suppress(BrokenPipeError):  # The machine notes a probe that has ended by itself.
                self.commands.write(f"{command}\n".encode())

    def lines(self) -> list[Line]:
        """A probe prints a line for each range of keys. Those of one moment become one, to keep a timeline short."""
        offset = time.time() - time.monotonic()
        lines: list[Line] = []
        for service, path in self.outputs.items():
            for at, kind, *words in map(str.split, path.read_text().split("\n")[:-1]):
                line = Line(float(at) - offset, self.machine, self.library, service, kind, words)
                if kind in ("came", "left") and lines[-1].kind == kind and line.at < lines[-1].at + MOMENT_S:
                    lines[-1].words.extend(words)
                else:
                    lines.append(line)
        return lines
