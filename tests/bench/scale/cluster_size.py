#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The messages and bytes of a get, a put, a scan and an idle second, in simulated clusters of several sizes.

The nodes run in virtual time (tests/bench/many.py), so the counts do not depend on the speed of the machine.
They have the default settings."""
import argparse
import contextlib
import os
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[1:1] = [str(ROOT / 'tests/bench'), str(ROOT / 'tests/bench/compare')]
from manual_page import PAGE  # noqa: E402
from many import KEYS, Client, Cost, Many, serve  # noqa: E402
from report import (BAR_WIDTH, COLOURS, COLUMN_WIDTH, FAINT_INK, LABEL_WIDTH, MARGIN,  # noqa: E402
                    ROW_HEIGHT, WIDTH, number, picture, text)

SIZES = 6, 12, 24, 60, 128, 256
# For each stage of many.py, its heading, and whose cost it is.
STAGES = {'get': ('A get', 'all nodes together'),
          'put': ('A put', 'all nodes together'),
          'scan of 100': ('A scan of 100 keys', 'all nodes together'),
          'idle second': ('An idle second', 'each node')}
FIGURES = {'messages': 'Messages between nodes', 'kilobytes': 'kB between nodes'}
CAPTION = (f'Simulated, with one loop a node, three zones, three replicas and {KEYS:,} values of 100 B. '
           'The bytes exclude TCP/IP and encryption.')


def measure(nodes: int) -> dict[str, Cost]:
    program = os.environ['BUILD'] + '/tests/bench/bench_many'
    with contextlib.closing(Many(program, nodes)) as many:
        return dict(serve(many, Client(many)))


def bars(x: int, top: int, values: list[float]) -> list[str]:
    parts = []
    for row, value in enumerate(values):
        y, width = top + row * ROW_HEIGHT, BAR_WIDTH * value / max(values)
        parts += [f'<rect x="{x}" y="{y}" width="{width:.1f}" height="13" fill="{COLOURS["Shoal"]}"/>',
                  text(x + width + 4, y + 11, number(value))]
    return parts


def chart(costs: dict[int, dict[str, Cost]]) -> str:
    lefts = [MARGIN + LABEL_WIDTH + i * COLUMN_WIDTH for i in range(len(STAGES))]
    parts, y = [], 56
    for x, (heading, whose) in zip(lefts, STAGES.values()):
        parts += [text(x, 28, heading, 'font-weight="bold"'), text(x, 44, whose, f'fill="{FAINT_INK}"')]
    for figure, heading in FIGURES.items():
        parts += [f'<path d="M{MARGIN} {y}H{WIDTH - MARGIN}" stroke="#d1d9e0"/>',
                  text(MARGIN, y + 19, heading, 'font-weight="bold"')]
        y += 28
        parts += [text(MARGIN, y + 11 + row * ROW_HEIGHT, f'{size} nodes') for row, size in enumerate(costs)]
        for x, stage in zip(lefts, STAGES):
            parts += bars(x, y, [getattr(each[stage], figure) for each in costs.values()])
        y += len(costs) * ROW_HEIGHT + 6
    parts.append(text(MARGIN, y + 15, CAPTION, f'font-size="11" fill="{FAINT_INK}"'))
    return picture('Messages and bytes by the number of simulated nodes', parts, y + 15)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--publish', action='store_true', help="replace the manual's chart")
    path = (PAGE.parent if parser.parse_args().publish else ROOT / 'build') / 'nodes.svg'
    costs = {}
    print(f'nodes  {"stage":12}{"messages":>12}{"kB":>12}')
    for nodes in SIZES:
        costs[nodes] = measure(nodes)
        for stage in STAGES:
            cost = costs[nodes][stage]
            print(f'{nodes:5}  {stage:12}{cost.messages:12.1f}{cost.kilobytes:12.2f}', flush=True)
    path.write_text(chart(costs), encoding='utf-8')
    print(f'The chart is {os.path.relpath(path)}.')


if __name__ == '__main__':
    main()
