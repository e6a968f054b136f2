"""The results of one part of the release check, on disk, so that an interrupted check can be resumed.

Each attempt is a file of its own beside its log, and none is ever replaced: a later pass can't hide a failure.
"""

import dataclasses
import enum
import json
import os
import pathlib
import urllib.parse
from collections.abc import Sequence


class Outcome(enum.StrEnum):
    PASSED = "passed"
    SKIPPED = "skipped"  # wholly or in part
    FAILED = "failed"  # An overloaded machine could be the cause.
    FAULT = "found a fault"  # No repeat can excuse it.
    PENDING = "not run"


@dataclasses.dataclass(frozen=True)
class Attempt:
    outcome: Outcome
    commit: str
    seconds: float = 0


def write_whole(path: pathlib.Path, value: object) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_suffix(f".{os.getpid()}")
    draft.write_text(json.dumps(value))
    draft.replace(path)


class Ledger:
    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder

    def steps(self) -> list[str]:
        """Empty until the part has been built, because only the build knows its tests."""
        path = self.folder / "steps.json"
        return json.loads(path.read_text()) if path.exists() else []

    def set_steps(self, names: Sequence[str]) -> None:
        write_whole(self.folder / "steps.json", names)

    def folder_of(self, step: str) -> pathlib.Path:
        return self.folder / urllib.parse.quote(step, safe=":")

    def attempts(self, step: str) -> list[Attempt]:
        files = sorted(self.folder_of(step).glob("[0-9]*.json"), key=lambda path: int(path.stem))
        saved = [json.loads(path.read_text()) for path in files]
        return [Attempt(Outcome(one["outcome"]), one["commit"], one["seconds"]) for one in saved]

    def latest(self, step: str) -> Attempt:
        return (self.attempts(step) or [Attempt(Outcome.PENDING, "")])[-1]

    def log(self, step: str, attempt: int) -> pathlib.Path:
        return self.folder_of(step) / f"{attempt}.log"

    def next_log(self, step: str) -> pathlib.Path:
        return self.log(step, len(self.attempts(step)) + 1)

    def add(self, step: str, attempt: Attempt) -> None:
        write_whole(self.next_log(step).with_suffix(".json"), dataclasses.asdict(attempt))

    def reopen(self, step: str) -> None:
        if self.latest(step).outcome != Outcome.PENDING:
            self.add(step, Attempt(Outcome.PENDING, ""))

    def is_due(self, step: str, commit: str) -> bool:
        """A fault waits for other sources: a race would probably pass a mere repeat."""
        latest = self.latest(step)
        return latest.commit != commit if latest.outcome == Outcome.FAULT else latest.outcome != Outcome.PASSED

    def summary(self) -> list[str]:
        """A line for the part, and one for each attempt that hasn't passed."""
        latest = [self.latest(step) for step in self.steps()]
        outcomes = [attempt.outcome for attempt in latest]
        counts = ", ".join(f"{outcomes.count(one)} {one}" for one in Outcome if one in outcomes) or Outcome.PENDING
        commits = " ".join(dict.fromkeys(attempt.commit for attempt in latest if attempt.commit))
        lines = [f"{self.folder.name:<18} {counts}" + (f", at {commits}" if commits else "")]
        for step in self.steps():
            attempts = self.attempts(step)
            later = ", and passed later" if attempts and attempts[-1].outcome == Outcome.PASSED else ""
            lines += [
                f"  {step} {attempt.outcome} at {attempt.commit}{later}: {os.path.relpath(self.log(step, number))}"
                for number, attempt in enumerate(attempts, 1)
                if attempt.outcome not in (Outcome.PASSED, Outcome.PENDING)
            ]
        return lines
