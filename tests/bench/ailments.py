#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What clients notice while nodes ail, beside nodes that are killed: failed, stale and slow requests.

The ailments and the load are those of the test tests/cluster/faults/test_ailments.py. They need root. Each
row takes about 15 seconds for each size of cluster. The rows for several nodes, far zones and a weak node
always have five nodes, and are also run with a kill. With --publish, a chart and a summary replace those
of deploy/manual/reference/benchmarks.md."""
import argparse
import collections
import os
import pathlib
import sys
from concurrent.futures import Executor, ProcessPoolExecutor
from multiprocessing import get_context

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[1:1] = [str(ROOT / 'tests/bench/compare'), str(ROOT / 'tests/cluster')]
os.environ.setdefault('FAULTS', f'{os.environ.get("BUILD")}/tests/cluster/faults.so')
from ailment_report import Trouble, chart, summary  # noqa: E402
from harness.ailments import AILMENTS, LATE_S, WIDE_AILMENTS, Observation, compare, observe  # noqa: E402
from harness.cluster import Skipped, temporary_cluster  # noqa: E402
from harness.mixed_load import CROWDS, Request  # noqa: E402
from manual_page import PAGE, markdown, publish  # noqa: E402


def measure(name: str, size: int) -> list[Request]:
    with temporary_cluster() as cluster:
        return observe(cluster, AILMENTS[name], size, {}).requests


def trouble_of(request: Request) -> str:
    if request.outcome == 'ok':
        return 'slow' if request.seconds >= LATE_S else ''
    return 'stale' if request.outcome == 'stale' else 'failed'


def shares_of(requests: list[Request]) -> Trouble:
    counts = collections.Counter(map(trouble_of, requests))
    return Trouble(*(100 * counts[name] / len(requests) for name in Trouble._fields))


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


def measure_one_node(pool: Executor, names: list[str], sizes: list[int]) -> dict[str, Trouble]:
    """Prints the table, and returns each ailment's trouble over all sizes of cluster."""
    heads = [f'{size} nodes: {head}' if head == 'failed' else head
             for size in sizes for head in ('failed', 'stale', 'slow, %')]
    rows, found = [['The node', *heads]], {}
    runs = {(name, size): pool.submit(measure, name, size) for name in names for size in sizes}
    for name in names:
        rows.append([AILMENTS[name].text])
        for size in sizes:
            explain(name, size, runs[name, size].result())
            rows[-1] += cells(runs[name, size].result())
        if name != 'killed':  # That row is only the yardstick.
            found[AILMENTS[name].text] = shares_of(
                [each for size in sizes for each in runs[name, size].result()])
    print(markdown(rows))
    return found


def beside_kill(name: str) -> list[Observation]:
    return [*compare(WIDE_AILMENTS[name], with_last=False).values()]


def measure_wide(pool: Executor, names: list[str]) -> dict[str, tuple[Trouble, Trouble]]:
    """Each cell of the printed table has the figure of the ailment, and that of a kill."""
    rows = [['Of five nodes', 'Failed, %', 'Stale, %', 'Slow, %', 'Busiest node: requests, %',
             'Busiest node: reads for peers, %']]
    found = {}
    for name, (ailing, killed) in zip(names, pool.map(beside_kill, names)):
        percents = [[*shares_of(run.requests), *(100 * share for share in run.busiest_shares())]
                    for run in (ailing, killed)]
        rows.append([WIDE_AILMENTS[name].text, *(f'{a:.0f} / {b:.0f}' for a, b in zip(*percents))])
        found[WIDE_AILMENTS[name].text] = shares_of(ailing.requests), shares_of(killed.requests)
    print(markdown(rows))
    return found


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
    if arguments.publish and arguments.names:
        parser.error('--publish needs all ailments, so name none')
    chosen = arguments.names or known
    # A process that is spawned takes ports of its own.
    with ProcessPoolExecutor(arguments.jobs, get_context('spawn')) as pool:
        of_one_node = measure_one_node(pool, [name for name in chosen if name in AILMENTS], arguments.nodes)
        wide = measure_wide(pool, [name for name in chosen if name in WIDE_AILMENTS])
    path = (PAGE.parent if arguments.publish else ROOT / 'build') / 'ailments.svg'
    path.write_text(chart(of_one_node, wide), encoding='utf-8')
    print(f'The chart is {os.path.relpath(path)}.')
    if arguments.publish:
        publish('ailments', summary(of_one_node))


if __name__ == '__main__':
    try:
        main()
    except Skipped as reason:
        sys.exit(str(reason))
