"""Follows who holds each lease during a trial, from what members announce, or from the lease store."""

from __future__ import annotations

import json
import signal
import subprocess
import threading
from collections.abc import Collection

from .system import call_libc
from .view import memberctl_command

PR_SET_PDEATHSIG = 1


class LeaseWatch:
    """Follows a lease in the lease store. `holders` is None until the store has answered."""

    def __init__(self, runtime_dir: str, lease: str) -> None:
        self.holders: list[str] | None = None
        self._process = subprocess.Popen(
            memberctl_command(runtime_dir, "leader", lease, "--watch"),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            preexec_fn=lambda: call_libc("prctl", PR_SET_PDEATHSIG, signal.SIGKILL),
        )
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        assert self._process.stdout
        with self._process.stdout as lines:
            for line in lines:
                self.holders = sorted(one["member"] for one in json.loads(line))

    def close(self) -> None:
        self._process.kill()
        self._process.wait()


class Holders:
    """The holders of each lease before the fault, and the latest known ones."""

    def __init__(self, first: dict[str, list[str]], victims: Collection[str]) -> None:
        self.first = {lease: set(names) for lease, names in first.items()}
        self.latest = dict(self.first)
        self._victims = set(victims)

    def without_replaced(self, lease: str, announcers: Collection[str]) -> set[str]:
        """A holder that is cut off, by the trial or by a real fault, stays listed with the tags that it had before.
        So its claim to a lease doesn't count while other members fill all places of that lease."""
        first = self.first.get(lease, set())
        for replaced in first, first & self._victims:
            if len(others := set(announcers) - replaced) >= len(first):
                return others
        return set(announcers)

    def update(self, lease: str, names: set[str]) -> set[str]:
        """Returns the new holders. A dead member may still hold its lease, so it counts until it is replaced."""
        new = names - self.latest.get(lease, set())
        if new or len(names) >= len(self.first.get(lease, ())):
            self.latest[lease] = names
        return new

    def victims_with(self, lease: str) -> set[str]:
        return self.latest.get(lease, set()) & self._victims
