# SPDX-License-Identifier: Apache-2.0
"""Judges the results of overload.py, and turns them into a Markdown table and an SVG chart."""
import statistics
from typing import NamedTuple

from report import COLOURS, FAINT_INK, MARGIN, OTHER_COLOUR, WIDTH, picture, text

LOADS = [0.5, 1, 2, 5, 10]  # times the capacity
GOODPUT_MIN = {2: 0.8, 5: 0.8, 10: 0.6}
MODEST_LOSS_MAX = 0.01
PEERS = {'valkey': 'Valkey', 'etcd': 'etcd'}
CHART_TOP = 1.5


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


def misses(row: Row) -> bool:
    return bool(any(goodput < GOODPUT_MIN.get(load, 0) for load, goodput in zip(LOADS, row.goodput))
                or row.failed_at_half or row.failed_afterwards or row.false_alarms
                or (row.modest_loss or 0) > MODEST_LOSS_MAX)


def table(rows: list[Row]) -> str:
    lines = [['Limit', 'Way', 'Keys', 'Clients', 'Capacity', *(f'{load:g}×' for load in LOADS),
              'Highest load', 'Failed at 0.5×', 'Failed afterwards', 'False alarms', 'Modest client loses']]
    lines.append(['---'] * len(lines[0]))
    for row in rows:
        lines.append([*map(str, row.case), f'{row.capacity:,.0f}',
                      *(f'{100 * each:.0f}' for each in row.goodput),
                      f'{row.highest_load:.1f}×', str(row.failed_at_half), str(row.failed_afterwards),
                      str(row.false_alarms),
                      '' if row.modest_loss is None else f'{100 * row.modest_loss:.1f} %'])
    return '\n'.join(f'| {" | ".join(line)} |' for line in lines)


def summary(rows: list[Row]) -> str:
    """Gives Shoal's typical and worst goodput beyond capacity, beside that of the other stores."""
    ours = list(zip(*(row.goodput for row in rows if row.case.way not in PEERS)))
    curves = [('Shoal, the median case', [*map(statistics.median, ours)]),
              ('Shoal, the worst case', [*map(min, ours)]),
              *((PEERS[row.case.way], row.goodput) for row in rows if row.case.way in PEERS)]
    lines = [['Goodput', *(f'at {load:g} times' for load in LOADS if load > 1)]]
    lines.append(['---'] * len(lines[0]))
    for name, goodput in curves:
        lines.append([name, *(f'{100 * each:.0f} %' for load, each in zip(LOADS, goodput) if load > 1)])
    return '\n'.join(f'| {" | ".join(line)} |' for line in lines)


def chart(rows: list[Row]) -> str:
    """Draws a curve for each store, from the rows whose servers are short of processor time."""
    left, top, bottom, right = MARGIN + 44, 44, 264, WIDTH - 230

    def x(load: float) -> float:
        return left + (right - left) * load / LOADS[-1]

    def y(goodput: float) -> float:
        return bottom - (bottom - top) * min(goodput, CHART_TOP) / CHART_TOP

    rows = [row for row in rows if row.case.limit == 'processor']
    ours = [row.goodput for row in rows if row.case.way not in PEERS]
    curves = [('Shoal, the median row', [*map(statistics.median, zip(*ours))], COLOURS['Shoal'], 'none'),
              ('Shoal, the worst at each load', [*map(min, zip(*ours))], COLOURS['Shoal'], '4'),
              *((PEERS[row.case.way], row.goodput, FAINT_INK, 'none' if row.case.way == 'valkey' else '4')
                for row in rows if row.case.way in PEERS)]
    parts = [text(MARGIN, 24, 'Writes that succeed within a second, as a share of the capacity',
                  'font-weight="bold"'),
             *(text(x(load), bottom + 18, f'{load:g}×', 'text-anchor="middle"') for load in LOADS),
             text(left, bottom + 38, 'The load that is offered, as a multiple of the capacity',
                  f'fill="{FAINT_INK}"')]
    for share in 0, 0.5, 1, CHART_TOP:
        parts += [text(left - 6, y(share) + 4, f'{100 * share:.0f} %', 'text-anchor="end"'),
                  f'<path d="M{left} {y(share):.0f}H{right}" stroke="{OTHER_COLOUR}" stroke-width="0.5"/>']
    for place, (name, curve, colour, dashes) in enumerate(curves):
        style = f'fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"'
        points = ' '.join(f'{x(load):.0f},{y(goodput):.0f}' for load, goodput in zip(LOADS, curve))
        parts += [f'<polyline points="{points}" {style}/>',
                  f'<path d="M{right + 16} {top + 22 * place}h24" {style}/>',
                  text(right + 46, top + 22 * place + 4, name)]
    return picture('Goodput beyond capacity, for Shoal, Valkey and etcd', parts, bottom + 38)
