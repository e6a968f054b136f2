"""What `tradeoff` records in a round, and the figures and the table that follow from the rounds."""

from __future__ import annotations

import dataclasses
import math
import statistics
from typing import NamedTuple

from views import AVOIDED, DEAD, Change, Period, shown_since, wrong_periods

LIMIT_S = 75  # for the detection of the power loss


class Stop(NamedTuple):
    """A pause of a member, as it was planned."""

    member: str
    begin: float
    end: float


@dataclasses.dataclass
class Round:
    """Times are seconds since the packet loss began."""

    members: list[str]
    victim: str
    is_victim_erratic: bool
    pause_count: int
    pauses_begin: float
    power_loss: float
    end: float
    lateness: float  # the most by which a pause has begun or ended after its time
    changes: list[Change]
    stops: list[Stop]

    def __post_init__(self) -> None:
        self.changes = [Change(*change) for change in self.changes]  # JSON has lists.
        self.stops = [Stop(*stop) for stop in self.stops]

    def was_running(self, member: str, at: float) -> bool:
        return not any(one.member == member and one.begin <= at <= one.end + self.lateness for one in self.stops)

    def seconds_until(self, states: tuple[str, ...]) -> float:
        """From the power loss until the last survivor shows the victim so. Infinite if one never does."""
        survivors = [member for member in self.members if member != self.victim]
        return max(0, shown_since(states, self.changes, survivors, [self.victim]) - self.power_loss)

    def wrongly(self, states: tuple[str, ...]) -> list[Period]:
        return wrong_periods(states, self.changes, self.victim, self.power_loss)


@dataclasses.dataclass
class Point:
    """The figures of one system, over all its rounds."""

    name: str
    detections: list[float]
    detections_of_erratic: list[float]
    avoidances: list[float]
    deaths_in_pauses: int
    deaths_in_loss: int
    dead_seconds: float  # of all wrong deaths. A system that delays returns has fewer deaths, but longer ones.
    wrong_avoidances: int  # that began while the member was running. It is the price of a short time in `avoidances`.

    @property
    def deaths(self) -> int:
        return self.deaths_in_pauses + self.deaths_in_loss


def point_of(name: str, rounds: list[Round]) -> Point:
    deaths = [(one, death) for one in rounds for death in one.wrongly(DEAD)]
    in_loss = sum(death.begin < one.pauses_begin for one, death in deaths)
    return Point(
        name,
        detections=[one.seconds_until(DEAD) for one in rounds],
        detections_of_erratic=[one.seconds_until(DEAD) for one in rounds if one.is_victim_erratic],
        avoidances=[one.seconds_until(AVOIDED) for one in rounds],
        deaths_in_pauses=len(deaths) - in_loss,
        deaths_in_loss=in_loss,
        dead_seconds=sum(min(death.end, one.end) - death.begin for one, death in deaths),
        wrong_avoidances=sum(
            one.was_running(period.member, period.begin) for one in rounds for period in one.wrongly(AVOIDED)
        ),
    )


def seconds_text(seconds: float) -> str:
    return f"over {LIMIT_S}" if seconds == math.inf else f"{seconds:.1f}"


def mean_text(times: list[float]) -> str:
    """A median would hide the rounds in which a detector's patience costs time."""
    if math.inf in times:
        return f"{times.count(math.inf)} of {len(times)} over {LIMIT_S} s"
    return f"{statistics.mean(times):.1f} s" if times else ""


def table_of(points: list[Point]) -> str:
    titles = [
        "system",
        "detect a power loss",
        "only of the erratic member",
        "false positives in pauses",
        "under packet loss",
        "their total length",
        "requests avoid the victim",
        "wrong avoidances",
    ]
    rows = [
        [
            point.name,
            f"{mean_text(point.detections)} "
            f"({seconds_text(min(point.detections))} to {seconds_text(max(point.detections))})",
            mean_text(point.detections_of_erratic),
            f"{point.deaths_in_pauses:,}",
            f"{point.deaths_in_loss:,}",
            f"{point.dead_seconds:,.0f} s",
            mean_text(point.avoidances),
            f"{point.wrong_avoidances:,}",
        ]
        for point in points
    ]
    head, *body = (f"| {' | '.join(cells)} |" for cells in (titles, *rows))
    return "\n".join([head, "|---" * len(titles) + "|", *body])
