#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""How many reads see a write, by the time since its acknowledgement, for four pairs of consistency levels.

Three nodes run behind the packet relay, which needs root. Two are close to each other, and the third is
further away. The benchmark first runs `shoal consistency`, and then draws a chart from probes of its own.
With --publish, it replaces the chart, and the tool's output in deploy/manual/reference/tool.md."""
import argparse
import itertools
import os
import pathlib
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[1:1] = [str(ROOT / 'tests/bench/compare'), str(ROOT / 'tests/cluster')]
from harness.cluster import Node, Skipped, shoal, temporary_cluster  # noqa: E402
from harness.regions import delaying, found  # noqa: E402
from report import FAINT_INK, INK, MARGIN, WIDTH, picture, text  # noqa: E402

PAGE = ROOT / 'deploy/manual/reference/tool.md'
CHART = ROOT / 'deploy/manual/use/freshness.svg'
NEAR_MS, FAR_MS = 20, 80  # one way; long enough that waits for a processor hardly matter
DELAYS_MS = range(0, 101, 5)
# The write level, the read level, and how the line is drawn.
PAIRS = {('quorum', 'quorum'): 'stroke="#0b6bcb"',
         ('one', 'quorum'): 'stroke="#9a3fa8" stroke-dasharray="7 4"',
         ('quorum', 'one'): 'stroke="#14733f" stroke-dasharray="2 4"',
         ('one', 'one'): 'stroke="#cf222e"'}
Pair = tuple[str, str]
Curves = dict[Pair, list[float]]  # the share of fresh reads for each of DELAYS_MS


def probe(writer: Node, reader: Node, pair: Pair, rounds: int) -> list[int]:
    """Returns the delay of each fresh read. Each write is read only once, so no read has repaired it."""
    fresh = []
    with writer.connect() as writes, reader.connect() as reads:
        for number, delay_ms in enumerate([*DELAYS_MS] * rounds):
            key = f'{writer.name} {reader.name} {pair} {number}'
            writes.call('put', 'freshness', key, 'v', {'consistency': pair[0]})
            if delay_ms:
                time.sleep(delay_ms / 1000)
            if reads.call('get', 'freshness', key, {'consistency': pair[1]})['values']:
                fresh.append(delay_ms)
    return fresh


def measure(nodes: list[Node], rounds: int) -> Curves:
    routes = list(itertools.permutations(nodes, 2))
    with ThreadPoolExecutor(len(routes) * len(PAIRS)) as pool:
        probes = {pair: [pool.submit(probe, writer, reader, pair, rounds) for writer, reader in routes]
                  for pair in PAIRS}
    return {pair: [sum(each.result().count(ms) for each in probes[pair]) / rounds / len(routes)
                   for ms in DELAYS_MS] for pair in PAIRS}


def chart(curves: Curves, samples: int) -> str:
    left, top, width, height = MARGIN + 44, 48, WIDTH - 2 * MARGIN - 44 - 230, 200
    bottom, scale = top + height, width / DELAYS_MS[-1]
    parts = [text(MARGIN, 26, 'Reads that see a write, by the time since its acknowledgement',
                  'font-weight="bold"')]
    for percent in range(0, 101, 25):
        y = bottom - percent / 100 * height
        parts += [f'<path d="M{left} {y:.0f}h{width}" stroke="{"#d1d9e0" if percent else INK}"/>',
                  text(left - 8, y + 4, f'{percent} %', f'text-anchor="end" fill="{FAINT_INK}"')]
    parts += [text(left + ms * scale, bottom + 18, f'{ms} ms', 'text-anchor="middle"')
              for ms in DELAYS_MS[::4]]
    for row, ((write, read), shares) in enumerate(curves.items()):
        points = 'L'.join(f'{left + ms * scale:.1f} {bottom - share * height:.1f}'
                          for ms, share in zip(DELAYS_MS, shares))
        style = f'fill="none" stroke-width="2.5" stroke-linejoin="round" {PAIRS[write, read]}'
        parts += [f'<path d="M{points}" {style}/>',
                  f'<path d="M{left + width + 24} {top + 24 * row}h32" {style}/>',
                  text(left + width + 64, top + 24 * row + 4, f'write {write}, read {read}')]
    caption = (f'Two nodes are {NEAR_MS} ms apart, and the third is {FAR_MS} ms from both. Each point is '
               f'{samples} writes, each read once through another node.')
    parts.append(text(MARGIN, bottom + 44, caption, f'font-size="11" fill="{FAINT_INK}"'))
    return picture('The share of fresh reads by the time since the write', parts, bottom + 44)


def publish(output: str) -> None:
    between = '(?s)(?<=<!-- freshness: begin -->\n).*(?=<!-- freshness: end -->)'
    block = f'\n```text\n$ shoal consistency\n{output}```\n\n'
    page, count = re.subn(between, lambda _: block, PAGE.read_text(encoding='utf-8'))
    if count != 1:
        sys.exit(f'{PAGE} lacks the two comments between which the output belongs')
    PAGE.write_text(page, encoding='utf-8')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--rounds', type=int, default=5,
                        help='each adds six samples to every point (default: %(default)s)')
    parser.add_argument('--publish', action='store_true', help="replace the manual's output and chart")
    arguments = parser.parse_args()
    with temporary_cluster() as cluster, delaying(cluster, FAR_MS) as wan:
        nodes = [wan.add('default', name, site=name, loops=1) for name in 'abc']
        wan.delay_between('a', 'b', NEAR_MS)
        found([nodes])
        tool = shoal('consistency', '--node', nodes[0].address)
        if tool.returncode:
            sys.exit(tool.stderr)
        print(tool.stdout, flush=True)
        curves = measure(nodes, arguments.rounds)
    print(f'{"Fresh reads in % after ms":26}', *(f'{ms:3}' for ms in DELAYS_MS))
    for (write, read), shares in curves.items():
        print(f'{f"write {write}, read {read}":26}', *(f'{100 * share:3.0f}' for share in shares))
    path = CHART if arguments.publish else ROOT / 'build/freshness.svg'
    path.write_text(chart(curves, 6 * arguments.rounds), encoding='utf-8')
    print(f'The chart is {os.path.relpath(path)}.')
    if arguments.publish:
        publish(tool.stdout)


if __name__ == '__main__':
    try:
        main()
    except Skipped as reason:
        sys.exit(str(reason))
