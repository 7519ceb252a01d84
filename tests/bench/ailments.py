#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What clients notice while nodes ail, beside nodes that are killed: failed, stale and slow requests.

The ailments and the load are those of the test tests/cluster/faults/test_ailments.py. They need root. Each
row takes about 15 seconds for each size of cluster. The rows for several nodes, far zones and a weak node
always have five nodes, and are also run with release 0.7 and with a kill. With --publish, the rows that are
not zero replace those of deploy/manual/reference/benchmarks.md."""
import argparse
import collections
import os
import pathlib
import re
import sys
from concurrent.futures import Executor, ProcessPoolExecutor
from multiprocessing import get_context

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(1, str(ROOT / 'tests/cluster'))
os.environ.setdefault('FAULTS', f'{os.environ.get("BUILD")}/tests/cluster/faults.so')
from harness.ailments import AILMENTS, LATE_S, WIDE_AILMENTS, Observation, compare, observe  # noqa: E402
from harness.cluster import Skipped, temporary_cluster  # noqa: E402
from harness.mixed_load import CROWDS, Request  # noqa: E402

PAGE = ROOT / 'deploy/manual/reference/benchmarks.md'
Table = list[list[str]]


def measure(name: str, size: int) -> list[Request]:
    with temporary_cluster() as cluster:
        return observe(cluster, AILMENTS[name], size).requests


def trouble_of(request: Request) -> str:
    if request.outcome == 'ok':
        return 'slow' if request.seconds >= LATE_S else ''
    return 'stale' if request.outcome == 'stale' else 'failed'


def cells(requests: list[Request]) -> list[str]:
    """Each has the figure for one client, and that for thirty."""
    counts = [collections.Counter(trouble_of(each) for each in requests if each.crowd == crowd)
              for crowd in CROWDS]
    return [*(' / '.join(str(count[trouble]) for count in counts) for trouble in ('failed', 'stale')),
            ' / '.join(f'{100 * count["slow"] / count.total():.1f}' for count in counts)]


def explain(name: str, size: int, requests: list[Request]) -> None:
    print(f'{name} on {size} nodes, {len(requests)} requests:', *cells(requests), sep='   ', file=sys.stderr)
    for trouble in 'failed', 'stale', 'slow':
        found = [each for each in requests if trouble_of(each) == trouble]
        ways = collections.Counter(f'{each.way} {each.crowd}' for each in found)
        kinds = collections.Counter(f'{each.kind}: {each.outcome}' for each in found)
        seconds = collections.Counter(int(each.began - requests[0].began) for each in found)
        if found:
            print(f'    {trouble}: {dict(ways)}\n        {dict(kinds)}\n        by second: {dict(seconds)}',
                  file=sys.stderr)


def table_of_one_node(pool: Executor, names: list[str], sizes: list[int]) -> Table:
    heads = [f'{size} nodes: {head}' if head == 'failed' else head
             for size in sizes for head in ('failed', 'stale', 'slow, %')]
    rows = [['The node', *heads], ['---'] * (1 + len(heads))]
    runs = {(name, size): pool.submit(measure, name, size) for name in names for size in sizes}
    for name in names:
        rows.append([AILMENTS[name].text])
        for size in sizes:
            explain(name, size, runs[name, size].result())
            rows[-1] += cells(runs[name, size].result())
    return rows


def measure_wide(name: str) -> list[Observation]:
    return [*compare(WIDE_AILMENTS[name]).values()]


def table_of_wide_ailments(pool: Executor, names: list[str]) -> Table:
    """Each cell has the figures of today's nodes, of release 0.7 and of a kill."""
    rows = [['Of five nodes', 'Failed or stale, %', 'Also counting slow, %', 'Busiest node: requests, %',
             'Busiest node: reads for peers, %'], ['---'] * 5]
    for name, runs in zip(names, pool.map(measure_wide, names)):
        shares = [[run.bad_share(), run.troubled_share(), *run.busiest_shares()] for run in runs]
        rows.append([WIDE_AILMENTS[name].text,
                     *(' / '.join(f'{100 * share:.0f}' for share in cell) for cell in zip(*shares))])
    return rows


def show(rows: Table, marker: str, publishes: bool) -> None:
    lines = [f'| {" | ".join(row)} |\n' for row in rows]
    print(*lines, sep='')
    if publishes:
        table = ''.join(line for line, row in zip(lines, rows) if re.search('[-1-9A-Z]', ''.join(row[1:])))
        place = f'(?s)(?<=<!-- {marker}: begin -->\n\n).*(?=\n<!-- {marker}: end -->)'
        PAGE.write_text(re.sub(place, table, PAGE.read_text()))


def main() -> None:
    known = [*AILMENTS, *WIDE_AILMENTS]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument('names', nargs='*', metavar='AILMENT', help=f'default: all of {", ".join(known)}')
    parser.add_argument('--nodes', type=int, nargs='+', choices=(3, 5), default=[3, 5])
    parser.add_argument('--jobs', type=int, default=1, help='clusters at a time; more disturb the times')
    parser.add_argument('--publish', action='store_true')
    arguments = parser.parse_args()
    if unknown := {*arguments.names} - {*known}:
        parser.error(f'there is no ailment {unknown.pop()}')
    chosen = arguments.names or known
    # A process that is spawned takes ports of its own.
    with ProcessPoolExecutor(arguments.jobs, get_context('spawn')) as pool:
        if names := [name for name in chosen if name in AILMENTS]:
            show(table_of_one_node(pool, names, arguments.nodes), 'ailments', arguments.publish)
        if names := [name for name in chosen if name in WIDE_AILMENTS]:
            show(table_of_wide_ailments(pool, names), 'wide ailments', arguments.publish)


if __name__ == '__main__':
    try:
        main()
    except Skipped as reason:
        sys.exit(str(reason))
