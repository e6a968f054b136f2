"""The report at the end of several rounds: a table of the rounds, their times, other deaths, the seed and the count."""

from __future__ import annotations

import argparse
import collections
import contextlib
import json
import math
import statistics
import sys
import textwrap
from collections.abc import Iterator
from typing import NamedTuple

from .local_api import Document, ask
from .report import Report, listed, printable
from .system import Failed, now

EXIT_CODES = {"planned": 0, "done": 0, "survived": 0, "not_tried": 1, "not_survived": 3}
WORDS = {"done": "done", "survived": "survived", "not_survived": "didn't survive", "not_tried": "couldn't be tried"}
COLUMNS, ROWS_MAX = 80, 20
HEADINGS = "round", "victims", "death known", "keys moved", "as before", "verdict"


class Round(NamedTuple):
    number: int
    victims: list[str]
    death_known_s: float | None  # the time until the last death of a victim
    keys_moved: float | None
    as_before_s: float | None
    verdict: str | None  # None if a signal or a closed output has interrupted the round

    def badness(self) -> tuple[int, float, float]:
        return EXIT_CODES[self.verdict or "not_tried"], self.death_known_s or 0, self.as_before_s or 0


def seconds_text(seconds: float | None) -> str:
    return "-" if seconds is None else f"{seconds:.1f} s"


def names_text(names: list[str], width: int) -> str:
    """As many names as fit, such as "birch, cedar +3"."""
    for shown in range(len(names), 0, -1):
        rest = f" +{len(names) - shown}" if shown < len(names) else ""
        if len(text := ", ".join(names[:shown]) + rest) <= width:
            return text
    return f"{names[0][: width - len(rest) - 3]}...{rest}" if names else "-"


def table(rounds: list[Round]) -> Iterator[str]:
    rows = [list(HEADINGS)]
    for one in rounds:
        keys = "-" if one.keys_moved is None else f"{one.keys_moved * 100:.{int(0 < one.keys_moved < 0.01) * 2}f} %"
        verdict = WORDS[one.verdict] if one.verdict else "interrupted"
        rows.append(
            [str(one.number), "", seconds_text(one.death_known_s), keys, seconds_text(one.as_before_s), verdict]
        )
    room = COLUMNS - sum(max(map(len, column)) + 2 for column in zip(*(row[:1] + row[2:] for row in rows)))
    for row, one in zip(rows[1:], rounds):
        row[1] = names_text(one.victims, room)
    widths = [max(map(len, column)) for column in zip(*rows)]
    for row in rows:
        yield "  ".join(f"{cell:{side}{width}}" for cell, side, width in zip(row, "><>>><", widths)).rstrip()


def median_and_worst(times_s: list[float | None]) -> Document | None:
    known = [seconds for seconds in times_s if seconds is not None]
    return {"median": round(statistics.median(known), 2), "worst": max(known)} if known else None


class Summary:
    def __init__(self, options: argparse.Namespace) -> None:
        self._options = options
        self.rounds: list[Round] = []
        self._outage_s = 0
        self._new_warnings: dict[str, None] = {}  # an ordered set
        self._prevented_count = 0
        self._other_deaths: set[str] = set()
        self._latest_victims: list[str] = []
        self._watched_until = now()

    def add(self, report: Report) -> None:
        document, events = report.document, report.document["timeline"]
        verdict = None if report.is_interrupted else document["verdict"]
        if not verdict and not events:
            return
        victims = [victim["name"] for victim in document["victims"]]
        deaths: dict[str, float] = {}
        for event in events:
            if event["type"] == "member" and event["state"] == "dead":
                deaths.setdefault(event["member"], event["time_s"])
        death_known_s = max((deaths[name] for name in victims if name in deaths), default=None)
        as_before_s = next((event["time_s"] for event in events if event.get("as_before")), None)
        number = len(self.rounds) + 1
        self.rounds.append(Round(number, victims, death_known_s, document["keys_moved"], as_before_s, verdict))
        self._other_deaths |= deaths.keys() - victims
        self._outage_s = max(self._outage_s, document["outage_s"] or 0)
        self._new_warnings.update(dict.fromkeys(document["new_warnings"]))
        self._prevented_count += bool(document["new_warnings"])
        if events:
            self._latest_victims, self._watched_until = victims, now()

    def note_deaths_between_rounds(self) -> None:
        """No timeline covers a pause, so this asks the agent's history."""
        with contextlib.suppress(Failed):
            began = now()
            events = ask(self._options.runtime_dir, "history", since_s=math.ceil(began - self._watched_until))
            dead = {event["member"]["name"] for event in events if event["type"] == "dead"}
            self._other_deaths |= dead.difference(self._latest_victims)
            self._watched_until = began

    def exit_code(self) -> int:
        return max(EXIT_CODES[one.verdict] for one in self.rounds if one.verdict)

    def document(self) -> Document:
        counts = collections.Counter(one.verdict for one in self.rounds if one.verdict)
        return {
            "verdict": max(counts, key=EXIT_CODES.__getitem__, default="not_tried"),
            "text": self._sentence(counts),
            "rounds": counts,
            "outage_s": self._outage_s,
            "new_warnings": list(self._new_warnings),
            "death_known_s": median_and_worst([one.death_known_s for one in self.rounds]),
            "as_before_s": median_and_worst([one.as_before_s for one in self.rounds]),
            "other_deaths": sorted(self._other_deaths),
            "seed": self._options.seed,
        }

    def _sentence(self, counts: collections.Counter[str]) -> str:
        total, prevented = sum(counts.values()), self._prevented_count
        results = ", ".join(f"{counts[verdict]} {words}" for verdict, words in WORDS.items() if counts[verdict])
        text = f"{total} round{'s' * (total != 1)}: {results or 'the first one was interrupted'}."
        text += f" The longest outage took {self._outage_s:.1f} s." if self._outage_s else ""
        if prevented:
            warnings = "; ".join(self._new_warnings)
            text += f" A new kind of warning prevented {prevented} round{'s' * (prevented > 1)}: {warnings}."
        return text

    def lines(self) -> Iterator[str]:
        """The count of rounds stays one line, and the last one, because scripts read it."""
        document = self.document()
        if len(self.rounds) <= ROWS_MAX:
            yield from table(self.rounds)
        else:
            yield from table(sorted(self.rounds, key=Round.badness, reverse=True)[:ROWS_MAX])
            yield f"These are the {ROWS_MAX} worst rounds; {len(self.rounds) - ROWS_MAX} more aren't shown."
        for key, title in ("death_known_s", "the death was known"), ("as_before_s", "all was as before"):
            if times := document[key]:
                yield f"Until {title}: median {seconds_text(times['median'])}, worst {seconds_text(times['worst'])}."
        deaths = f"Deaths of members that weren't victims: {listed(self._other_deaths) or 'none'}."
        yield from textwrap.wrap(deaths, COLUMNS, break_on_hyphens=False)
        yield f"--seed {self._options.seed} repeats this run."
        yield document["text"]

    def show(self) -> None:
        stream = sys.stderr if self._options.json else sys.stdout
        text = "\n".join(["", *map(printable, self.lines())])
        try:
            print(text, file=stream, flush=True)
        except BrokenPipeError:  # Ctrl-C also ends the reader of a pipe, such as tee.
            print(text, file=sys.stderr)
            raise
        if self._options.json:
            print(json.dumps(self.document()), flush=True)
