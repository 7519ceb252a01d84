# SPDX-License-Identifier: Apache-2.0
"""Turns the results of compare.py into Markdown tables and an SVG chart."""
import html
import math
import statistics
import textwrap
from collections.abc import Sequence
from typing import NamedTuple

from manual_page import markdown
from rounds import Figures

# By workload and store, the figures of each round. A workload is "name: explanation".
Results = dict[str, dict[str, list[Figures]]]


class Column(NamedTuple):
    figure: str
    title: str
    remark: str


COLUMNS = [Column('rate', 'Operations a second', 'more is better'),
           Column('p50', 'p50 in ms', 'less is better'),
           Column('p99', 'p99 in ms', 'less is better'),
           Column('cpu', 'CPU in µs per operation', 'three servers; less is better'),
           Column('disk', 'Disk over data', 'one copy; less is better'),
           Column('read', 'MB read from disk', 'in a turn')]
CHART_COLUMNS = [column for column in COLUMNS if column.figure not in ('p50', 'read')]
PAIRS = [('Shoal', 'Valkey'), ('Shoal, r=1', 'Valkey'), ('Shoal', 'Kvrocks'), ('Shoal', 'etcd')]
COLOURS = {'Shoal': '#0b6bcb', 'Shoal, r=1': '#7db4ec'}
OTHER_COLOUR, INK, FAINT_INK = '#aab2bd', '#1f2328', '#59636e'
MARGIN, LABEL_WIDTH, COLUMN_WIDTH, BAR_WIDTH, ROW_HEIGHT = 16, 84, 190, 124, 21
WIDTH = 2 * MARGIN + LABEL_WIDTH + len(CHART_COLUMNS) * COLUMN_WIDTH


def overall_cpu(rounds: list[Figures]) -> float:
    """A median would leave out the compactions and log rewrites that fall into only a few turns."""
    return statistics.fmean([each['cpu'] for each in rounds], [each['requests'] for each in rounds])


def spread(rounds: list[Figures], figure: str) -> tuple[float, float, float]:
    """The median or the overall CPU time, the lowest and the highest."""
    values = [each[figure] for each in rounds]
    return overall_cpu(rounds) if figure == 'cpu' else statistics.median(values), min(values), max(values)


def number(value: float) -> str:
    """Has two significant digits, or three from 100 on. More would only show noise."""
    digits = (2 if value >= 100 else 1) - math.floor(math.log10(value)) if value > 0 else 0
    return f'{round(value, digits):,.{max(digits, 0)}f}'


def whole(value: float) -> str:
    return f'{value:,.0f}'


def table(results: Results, columns: Sequence[Column] = COLUMNS) -> str:
    def cell(rounds: list[Figures], figure: str) -> str:
        middle, low, high = map(whole if figure == 'read' else number, spread(rounds, figure))
        return middle if low == high else f'{middle} ({low}–{high})'

    rows = [['Workload', 'Store', *(column.title for column in columns)]]
    for workload, stores in results.items():
        rows += [[workload.partition(':')[0], store, *(cell(rounds, column.figure) for column in columns)]
                 for store, rounds in stores.items()]
    return markdown(rows)


def summary(results: Results) -> str:
    """The rate of each store's median round, and that of its worst."""
    def cell(rounds: list[Figures]) -> str:
        middle, low, _ = map(number, spread(rounds, 'rate'))
        return f'{middle} ({low})'

    names = list(dict.fromkeys(store for stores in results.values() for store in stores))
    rows = [['Operations a second', *names]]
    for workload, stores in results.items():
        rows.append([workload.partition(':')[0],
                     *(cell(stores[name]) if name in stores else '' for name in names)])
    return markdown(rows)


def ratio(ours: list[Figures], theirs: list[Figures], figure: str) -> str:
    """Divides within each round. Gives the median, or for CPU time the ratio of the means, and the range of
    the middle half of the rounds."""
    values = sorted(one[figure] / other[figure] for one, other in zip(ours, theirs))
    quarter = len(values) // 4
    middle = overall_cpu(ours) / overall_cpu(theirs) if figure == 'cpu' else statistics.median(values)
    return f'{middle:.2f} ({values[quarter]:.2f}–{values[-1 - quarter]:.2f})'


def ratios(results: Results, figure: str, title: str, pairs: Sequence[tuple[str, str]] = PAIRS) -> str:
    rows = [[title, *map(' ÷ '.join, pairs)]]
    for workload, stores in results.items():
        rows.append([workload.partition(':')[0],
                     *(ratio(stores[ours], stores[theirs], figure) if theirs in stores else ''
                       for ours, theirs in pairs)])
    return markdown(rows)


def text(x: float, y: float, words: str, style: str = '') -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}"{style and " "}{style}>{html.escape(words)}</text>'


def bars(x: float, top: float, stores: dict[str, list[Figures]], figure: str, largest: float) -> list[str]:
    """One figure of one workload. The label stands at the end of its bar, and the spread below both."""
    scale, parts = BAR_WIDTH / largest, []
    for row, (store, rounds) in enumerate(stores.items()):
        y, (middle, low, high) = top + row * ROW_HEIGHT, spread(rounds, figure)
        parts += [f'<rect x="{x}" y="{y}" width="{middle * scale:.1f}" height="13" '
                  f'fill="{COLOURS.get(store, OTHER_COLOUR)}"/>',
                  f'<path d="M{x + low * scale:.1f} {y + 14}v4m0-2H{x + high * scale:.1f}m0-2v4" '
                  f'stroke="{INK}" fill="none"/>',
                  text(x + middle * scale + 4, y + 11, number(middle))]
    return parts


def picture(title: str, parts: list[str], bottom: int) -> str:
    """It has a background of its own, so that it can be read on a dark page too."""
    size = f'width="{WIDTH}" height="{bottom + MARGIN}"'
    return '\n'.join([
        '<!-- SPDX-License-Identifier: Apache-2.0 -->',
        '<!-- Drawn by tests/bench/run. -->',
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {WIDTH} {bottom + MARGIN}" role="img" '
        f'font-family="Helvetica, Arial, sans-serif" font-size="12" fill="{INK}">',
        f'<title>{title}</title>', f'<rect {size} rx="6" fill="#fff"/>', *parts, '</svg>\n'])


def chart(results: Results, conditions: str) -> str:
    """Workloads that compare the same stores share their scales."""
    lefts = [MARGIN + LABEL_WIDTH + i * COLUMN_WIDTH for i in range(len(CHART_COLUMNS))]
    parts, y = [], 56
    for x, column in zip(lefts, CHART_COLUMNS):
        parts += [text(x, 28, column.title, 'font-weight="bold"'),
                  text(x, 44, column.remark, f'fill="{FAINT_INK}"')]
    for workload, stores in results.items():
        parts += [f'<path d="M{MARGIN} {y}H{WIDTH - MARGIN}" stroke="#d1d9e0"/>',
                  text(MARGIN, y + 19, workload, 'font-weight="bold"')]
        y += 28
        parts += [text(MARGIN, y + 11 + row * ROW_HEIGHT, store) for row, store in enumerate(stores)]
        for x, column in zip(lefts, CHART_COLUMNS):
            largest = max(spread(rounds, column.figure)[2] for alike in results.values()
                          if alike.keys() == stores.keys() for rounds in alike.values())
            parts += bars(x, y, stores, column.figure, largest)
        y += len(stores) * ROW_HEIGHT + 6
    caption = ('A bar is the median, or for CPU time the mean, and the line below it spans all rounds. '
               f'{conditions}')
    for line in textwrap.wrap(caption, 135):
        y += 15
        parts.append(text(MARGIN, y, line, f'font-size="11" fill="{FAINT_INK}"'))
    return picture('Throughput, latency, CPU time and disk space of Shoal and of other stores', parts, y)
