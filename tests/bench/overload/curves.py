# SPDX-License-Identifier: Apache-2.0
"""Judges the results of overload.py, and turns them into a Markdown table and an SVG chart."""
import statistics
from collections.abc import Iterable
from typing import NamedTuple

from manual_page import markdown
from report import COLOURS, FAINT_INK, MARGIN, OTHER_COLOUR, WIDTH, picture, text

LOADS = [0.5, 1, 2, 5, 10]  # times the capacity
GOODPUT_MIN = {2: 0.8, 5: 0.8, 10: 0.6}
MODEST_LOSS_MAX = 0.01
CHART_TOP = 2
STROKES = [(colour, dashes) for colour in (COLOURS['Shoal'], FAINT_INK) for dashes in ('none', '4')]


class Case(NamedTuple):
    limit: str
    way: str
    kind: str
    clients: int


class Row(NamedTuple):
    case: Case
    capacity: float  # writes a second
    goodput: list[float]  # for each of LOADS, as a share of the capacity
    highest_load: float  # A slow caller may not manage to offer the last of LOADS.
    failed_at_half: int
    failed_afterwards: int
    false_alarms: int
    modest_loss: float | None


# One easy case for each limit, and two of the hard kinds.
PUBLISHED = {Case('processor', 'libshoal', 'plain', 1): 'One client',
             Case('links', 'libshoal', 'counters', 1): 'One client, counters, slow links',
             Case('tls', 'go', 'plain', 30): '30 clients with TLS',
             Case('processor', 'libshoal', 'registers', 30): '30 clients, registers'}


def misses(row: Row) -> bool:
    return bool(any(goodput < GOODPUT_MIN.get(load, 0) for load, goodput in zip(LOADS, row.goodput))
                or row.failed_at_half or row.failed_afterwards or row.false_alarms
                or (row.modest_loss or 0) > MODEST_LOSS_MAX)


def table(rows: list[Row]) -> str:
    lines = [['Limit', 'Way', 'Keys', 'Clients', 'Capacity', *(f'{load:g}×' for load in LOADS),
              'Highest load', 'Failed at 0.5×', 'Failed afterwards', 'False alarms', 'Modest client loses']]
    for row in rows:
        lines.append([*map(str, row.case), f'{row.capacity:,.0f}',
                      *(f'{100 * each:.0f}' for each in row.goodput),
                      f'{row.highest_load:.1f}×', str(row.failed_at_half), str(row.failed_afterwards),
                      str(row.false_alarms),
                      '' if row.modest_loss is None else f'{100 * row.modest_loss:.1f} %'])
    return markdown(lines)


def mean_curve(curves: Iterable[list[float]]) -> list[float]:
    return [*map(statistics.mean, zip(*curves))]


def rounds_of(rows: list[Row], case: Case) -> list[list[float]]:
    return [row.goodput for row in rows if row.case == case]


def summary(rows: list[Row]) -> str:
    """The mean of the rounds, at each load beyond capacity and at all of them together. The last column has
    the worst round and the best too."""
    def beyond(values: list[float]) -> list[float]:
        return [value for load, value in zip(LOADS, values) if load > 1]

    cases = {name: rounds_of(rows, case) for case, name in PUBLISHED.items()}
    cases['The mean of these cases'] = [*map(mean_curve, zip(*cases.values()))]
    lines = [['Goodput', *(f'at {load:g} times' for load in beyond(LOADS)), 'Mean of the three']]
    for name, rounds in cases.items():
        means = [100 * statistics.mean(beyond(goodput)) for goodput in rounds]
        lines.append([name, *(f'{100 * each:.0f} %' for each in beyond(mean_curve(rounds))),
                      f'{statistics.mean(means):.0f} % ({min(means):.0f}–{max(means):.0f})'])
    return markdown(lines)


def chart(rows: list[Row]) -> str:
    left, top, bottom, right = MARGIN + 44, 44, 264, WIDTH - 250

    def x(load: float) -> float:
        return left + (right - left) * load / LOADS[-1]

    def y(goodput: float) -> float:
        return bottom - (bottom - top) * min(goodput, CHART_TOP) / CHART_TOP

    parts = [text(MARGIN, 24, 'Writes that succeed within a second, as a share of the capacity',
                  'font-weight="bold"'),
             *(text(x(load), bottom + 18, f'{load:g}×', 'text-anchor="middle"') for load in LOADS),
             text(left, bottom + 38, 'The load that is offered, as a multiple of the capacity',
                  f'fill="{FAINT_INK}"')]
    for share in 0, 0.5, 1, 1.5, CHART_TOP:
        parts += [text(left - 6, y(share) + 4, f'{100 * share:.0f} %', 'text-anchor="end"'),
                  f'<path d="M{left} {y(share):.0f}H{right}" stroke="{OTHER_COLOUR}" stroke-width="0.5"/>']
    for place, ((case, name), (colour, dashes)) in enumerate(zip(PUBLISHED.items(), STROKES)):
        curve = mean_curve(rounds_of(rows, case))
        style = f'fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"'
        points = ' '.join(f'{x(load):.0f},{y(goodput):.0f}' for load, goodput in zip(LOADS, curve))
        parts += [f'<polyline points="{points}" {style}/>',
                  f'<path d="M{right + 16} {top + 22 * place}h24" {style}/>',
                  text(right + 46, top + 22 * place + 4, name)]
    return picture('Goodput beyond capacity', parts, bottom + 38)
