# SPDX-License-Identifier: Apache-2.0
"""Turns the results of ../ailments.py into a summary and an SVG chart."""
import statistics
from typing import NamedTuple

from manual_page import markdown
from report import COLOURS, FAINT_INK, MARGIN, OTHER_COLOUR, ROW_HEIGHT, WIDTH, picture, text

FAILED_COLOUR = '#cf222e'
LEFT, BAR_WIDTH = MARGIN + 290, 340
SHOWN_PERCENT_MIN = 0.5


class Trouble(NamedTuple):
    """In percent of the requests. No request counts twice."""
    failed: float
    stale: float
    slow: float


def summary(of_one_node: dict[str, Trouble]) -> str:
    columns = list(zip(*of_one_node.values()))
    return markdown([['Requests', 'Failed', 'Stale', 'Slow'],
                     ['The median ailment', *(f'{statistics.median(each):.1f} %' for each in columns)],
                     ['The worst ailment', *(f'{max(each):.1f} %' for each in columns)],
                     [f'Ailments of {len(of_one_node)} with any',
                      *(str(sum(percent > 0 for percent in each)) for each in columns)]])


def box(x: float, y: float, width: float, height: int, colour: str) -> str:
    return f'<rect x="{x:.1f}" y="{y}" width="{width:.1f}" height="{height}" fill="{colour}"/>'


def bar(y: int, name: str, trouble: Trouble, scale: float) -> list[str]:
    bad = trouble.failed + trouble.stale
    return [text(MARGIN, y + 11, name), box(LEFT, y, bad * scale, 12, FAILED_COLOUR),
            box(LEFT + bad * scale, y, trouble.slow * scale, 12, COLOURS['Shoal']),
            text(WIDTH - MARGIN, y + 11, f'{bad:.1f} % failed or stale, {trouble.slow:.1f} % slow',
                 'text-anchor="end"')]


def chart(of_one_node: dict[str, Trouble], wide: dict[str, tuple[Trouble, Trouble]]) -> str:
    """`wide` has the trouble of each ailment, and that with the same nodes killed."""
    shown = {name: each for name, each in of_one_node.items() if sum(each) >= SHOWN_PERCENT_MIN}
    largest = max([SHOWN_PERCENT_MIN, *map(sum, shown.values())])
    parts, y = [text(MARGIN, 26, f'One node ails. A full bar is {largest:.1f} % of the requests.',
                     'font-weight="bold"')], 36
    for name, trouble in sorted(shown.items(), key=lambda item: -sum(item[1])):
        parts += bar(y, f'It {name}', trouble, BAR_WIDTH / largest)
        y += ROW_HEIGHT
    parts += [text(MARGIN, y + 11, f'The other {len(of_one_node) - len(shown)} ailments stay below '
                   f'{SHOWN_PERCENT_MIN} %.', f'fill="{FAINT_INK}"'),
              text(MARGIN, y + 44, 'Several of five nodes ail, or the nodes differ. A full bar is 100 %.',
                   'font-weight="bold"')]
    y += 54
    for name, (trouble, killed) in wide.items():
        parts += [*bar(y, name, trouble, BAR_WIDTH / 100),
                  box(LEFT, y + 13, sum(killed) * BAR_WIDTH / 100, 4, OTHER_COLOUR)]
        y += ROW_HEIGHT + 2
    parts.append(text(MARGIN, y + 12, 'Red: failed or stale. Blue: slow. Grey: all of these together, if '
                      'the same nodes are killed instead.', f'font-size="11" fill="{FAINT_INK}"'))
    return picture('Failed, stale and slow requests while nodes ail', parts, y + 12)
