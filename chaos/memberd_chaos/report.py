"""What a trial tells the user: lines as things happen, and the same as one JSON document."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from typing import Any, TextIO

from .local_api import Document
from .system import now

NAMES_MAX = 6


def listed(names: Iterable[str]) -> str:
    """Such as "ash, birch and elm"."""
    words = sorted(set(names))
    if len(words) > NAMES_MAX:
        words[NAMES_MAX - 1 :] = [f"{len(words) - NAMES_MAX + 1} more"]
    return " and ".join(filter(None, [", ".join(words[:-1]), *words[-1:]]))


def share_text(share: float, ring: str) -> str:
    return f"{share * 100:.{0 if share >= 0.01 else 2}f} % of {ring or 'the keys'}"


def printable(text: str) -> str:
    return "".join(letter if letter.isprintable() else "?" for letter in text)


class Report:
    def __init__(self, stream: TextIO, **facts: Any) -> None:
        self._stream = stream
        self.began = now()
        self.is_interrupted = False  # The run has ended before this round had a verdict.
        self.document: Document = {
            "verdict": None,
            "text": "",
            **facts,
            "outage_s": None,
            "noticed": None,
            "keys_moved": None,
            "services_down_s": {},
            "victims": [],
            "warnings": [],
            "new_warnings": [],
            "timeline": [],
        }

    def say(self, text: str, end: str = "\n") -> None:
        print(printable(text), end=end, file=self._stream, flush=True)

    def warn(self, text: str) -> None:
        self.document["warnings"].append(text)
        self.say(f"Warning: {text}.")

    def event(self, kind: str, text: str, at: float | None = None, **facts: Any) -> None:
        time_s = round(max(0, (now() if at is None else at) - self.began), 2)
        self.document["timeline"].append({"time_s": time_s, "type": kind, "text": text, **facts})
        self.document["timeline"].sort(key=lambda entry: entry["time_s"])
        self.say(f"{time_s:6.1f} s  {text}")

    def error(self, text: str) -> None:
        print(f"memberd-chaos: {printable(text)}", file=sys.stderr)

    def conclude(self, verdict: str, text: str) -> None:
        self.document.update(verdict=verdict, text=text)
        if verdict == "not_tried":
            self.error(text)
        elif text:
            self.say(text)
