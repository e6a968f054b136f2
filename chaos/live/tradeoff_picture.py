"""Draws the points of `tradeoff` as an SVG: the time to detect a power loss against the false positives.

The picture is narrow enough for a phone, and has a background of its own, so that it suits light and dark pages.
The labels stand in a column beside the plot, where they can't overlap each other or a point.
"""

from __future__ import annotations

import dataclasses
import itertools
import math
import statistics
from collections.abc import Iterator

from tradeoff_results import LIMIT_S, Point, mean_text

WIDTH, HEIGHT = 400, 430
LEFT, RIGHT, TOP, BOTTOM = 44, 214, 62, 382  # of the plot
INSET = 10  # keeps the points with no deaths off the axis
LABELS_LEFT, LABEL_HEIGHT = 236, 38
SECONDS_TICKS = (0.5, 1, 2, 5, 10, 20, 50, 100)
MEMBERD_COLOUR, MEMBERLIST_COLOUR = "#0b5cad", "#a34700"


@dataclasses.dataclass
class Axes:
    """Deaths are linear, because they can be 0. Times are logarithmic, because they differ twentyfold."""

    deaths: list[int]
    seconds: list[float]

    def x(self, deaths: int) -> float:
        return LEFT + INSET + (RIGHT - LEFT - INSET) * deaths / self.deaths[-1]

    def y(self, seconds: float) -> float:
        share = math.log(seconds / self.seconds[0]) / math.log(self.seconds[-1] / self.seconds[0])
        return BOTTOM - (BOTTOM - TOP) * share


def drawn_times(point: Point) -> list[float]:
    return [min(max(seconds, SECONDS_TICKS[0]), LIMIT_S) for seconds in point.detections]


def axes_of(points: list[Point]) -> Axes:
    most = max(1, *(point.deaths for point in points))
    steps = (digit * 10**power for power in itertools.count() for digit in (1, 2, 5))
    step = next(step for step in steps if 4 * step >= most)
    times = [seconds for point in points for seconds in drawn_times(point)]
    low = max(tick for tick in SECONDS_TICKS if tick <= min(times))
    high = min(tick for tick in SECONDS_TICKS if tick > max(times))
    return Axes(list(range(0, most + step, step)), [tick for tick in SECONDS_TICKS if low <= tick <= high])


def spread(wanted: list[float]) -> list[float]:
    """Moves ascending heights apart, so that each label has its room within the height of the plot."""
    places: list[float] = []
    for height in wanted:
        places.append(max(height, places[-1] + LABEL_HEIGHT if places else TOP))
    return [min(place, BOTTOM - LABEL_HEIGHT * (len(places) - 1 - index)) for index, place in enumerate(places)]


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" {attributes}>{content}</text>'


def draw_axes(axes: Axes, title: str) -> Iterator[str]:
    yield text(8, 22, f"{title}: lower left is better", 'font-weight="bold"')
    yield text(8, TOP - 16, "time to detect a power loss")
    for seconds in axes.seconds:
        yield f'<path d="M{LEFT} {axes.y(seconds):.1f}H{RIGHT}" stroke="#e4e7eb"/>'
        yield text(LEFT - 5, axes.y(seconds) + 4, f"{seconds:g} s", 'text-anchor="end"')
    for deaths in axes.deaths:
        yield f'<path d="M{axes.x(deaths):.1f} {BOTTOM}v4" stroke="#59636e"/>'
        yield text(axes.x(deaths), BOTTOM + 18, str(deaths), 'text-anchor="middle"')
    yield f'<path d="M{LEFT} {TOP}V{BOTTOM}H{RIGHT}" stroke="#59636e" fill="none"/>'
    yield text(LEFT, BOTTOM + 38, "false positives, in pauses + under packet loss")


def draw_point(point: Point, axes: Axes, label_y: float) -> Iterator[str]:
    """A disc for memberd, and an open square for memberlist, so that both show if they coincide."""
    times = drawn_times(point)
    x, y = axes.x(point.deaths), axes.y(statistics.mean(times))
    is_memberd = point.name.startswith("memberd")
    colour = MEMBERD_COLOUR if is_memberd else MEMBERLIST_COLOUR
    leader = f"M{x:.1f} {y:.1f}H{RIGHT}L{LABELS_LEFT - 3} {label_y - 4:.1f}"
    yield f'<path d="{leader}" stroke="{colour}" stroke-width="0.7" stroke-dasharray="2 2" fill="none"/>'
    yield f'<path d="M{x:.1f} {axes.y(min(times)):.1f}V{axes.y(max(times)):.1f}" stroke="{colour}" stroke-width="1.5"/>'
    if is_memberd:
        yield f'<circle cx="{x:.1f}" cy="{y:.1f}" r="4" fill="{colour}"/>'
    else:
        yield f'<path d="M{x - 4.5:.1f} {y - 4.5:.1f}h9v9h-9z" stroke="{colour}" stroke-width="2" fill="none"/>'
    yield text(LABELS_LEFT, label_y, point.name, f'font-weight="bold" style="fill: {colour}"')
    figures = f"{mean_text(point.detections)}, {point.deaths_in_pauses} + {point.deaths_in_loss}"
    yield text(LABELS_LEFT, label_y + 15, figures)


def picture_of(points: list[Point], title: str) -> str:
    axes = axes_of(points)
    points = sorted(points, key=lambda point: -statistics.mean(drawn_times(point)))
    label_heights = spread([axes.y(statistics.mean(drawn_times(point))) + 4 for point in points])
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{HEIGHT}" viewBox="0 0 {WIDTH} {HEIGHT}">',
        "<title>The time to detect a power loss against the false positives, for memberd and memberlist</title>",
        "<style>text { font-size: 13px; font-family: Arial, Helvetica, sans-serif; fill: #1f2328 }</style>",
        f'<rect width="{WIDTH}" height="{HEIGHT}" fill="white"/>',
        *draw_axes(axes, title),
        *(line for point, label_y in zip(points, label_heights) for line in draw_point(point, axes, label_y)),
        "</svg>",
    ]
    return "\n".join(lines) + "\n"
