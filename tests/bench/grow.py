#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What a change of members costs: run by `tests/bench/run grow`.

Prints a table. Exits with 1 if a figure misses its required bound."""
import argparse
import collections
import contextlib
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from repair import PATIENCE_S, TREE_BYTES, insert, start, total, wait_copies
from steady_load import Load, median

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from harness.changes import (check_members, command, filled, grow_and_shrink,  # noqa: E402
                             newcomers, plain_load)
from harness.cluster import Cluster, free_port, wait_until  # noqa: E402

LINK_BYTES = 'shoal_peer_bytes_total{direction="sent"}'
RECORD_BYTES = 'shoal_repair_record_bytes_total'
Figure = collections.namedtuple('Figure', 'what value unit required target note', defaults=[None, None, ''])


def with_fourth(cluster, keys, partitions=None, **settings):
    """Three members with the keys, and a node that waits to be added."""
    nodes, port = start(cluster, 'abc', partitions=partitions), free_port()
    insert(nodes, keys, '--w all')
    new, = newcomers(cluster, nodes[0], 'd', listen_admin=f'127.0.0.1:{port}', segment_bytes=None, **settings)
    new.admin_port = port
    return [*nodes, new]


def row_shrink(cluster, arguments):
    nodes, count = start(cluster, 'abc'), arguments.busy_keys // 4
    insert(nodes, count, '--w all')
    keys = filled(nodes[0], 2000)
    with contextlib.closing(Load(nodes[0], f'--keys {count} --depth 8')) as load:
        with load.running(), plain_load(nodes[:2], keys, pace_s=0.002) as checked:
            members = grow_and_shrink(cluster, nodes)
    check_members(members, keys, other_keys=count)
    errors = dict(load.errors) or 'nothing lost or revived'
    yield Figure('3 to 6 to 4 nodes under load, one killed: failed requests', load.errors.total(), '', 0,
                 note=f'of {load.requests + 2 * sum(checked):,}; {errors}')


def row_fourth(cluster, arguments):
    nodes = first, *_, new = with_fourth(cluster, arguments.keys)
    sent, begun = total(nodes, LINK_BYTES), time.monotonic()
    plan = command(first, 'add d --json')
    wait_until('reads ask the new owners', lambda: not first.status()['epoch']['changing'], PATIENCE_S)
    copied = time.monotonic()
    command(first, 'status --wait', seconds=PATIENCE_S)
    ended, sent = time.monotonic(), total(nodes, LINK_BYTES) - sent
    wait_copies(nodes, arguments.keys)
    share = new.status()
    yield Figure(f'a fourth node receives its share of {arguments.keys:,} keys', copied - begun, ' s', 60, 20,
                 f'planned: {plan["seconds"]} s; old copies erased after {ended - begun:.0f} s')
    yield Figure('all bytes on links over the minimum, idle', sent / share['bytes'], '', 1.2, 1.1,
                 f'{sent / share["keys"]:.0f} B a record, of which '
                 f'{total(nodes, RECORD_BYTES) / share["keys"]:.0f} B are key and object')


def row_writes(cluster, arguments):
    """The load replaces a few keys all the time, so the change must move the others. Few partitions
    make each about as large as in a store of a million keys."""
    count = arguments.busy_keys
    nodes = first, *_, new = with_fourth(cluster, count, partitions=16)
    load = Load(first, f'--keys {count * arguments.hot // 100} --gets 0 --depth 64')
    with contextlib.closing(load), load.running():
        wait_until('the load has begun', lambda: load.requests > count // 2)
        tree, records = total(nodes, TREE_BYTES), total(nodes, RECORD_BYTES)
        begun, before = time.monotonic(), load.requests
        plan = command(first, 'add d --wait --json', seconds=PATIENCE_S)
        seconds, requests = time.monotonic() - begun, load.requests - before
        tree = total(nodes, TREE_BYTES) - tree
        moved = tree + total(nodes, RECORD_BYTES) - records
    assert not load.errors, load.errors
    wait_copies(nodes, count)
    yield Figure(f'a fourth node joins {count:,} keys under full write load', seconds, ' s',
                 note=f'planned: {plan["seconds"]} s; '
                      f'{requests / seconds:,.0f} puts/s to {arguments.hot} % of the keys')
    yield Figure('bytes of repair and handover over the minimum, meanwhile', moved / new.status()['bytes'],
                 '', 1.2, 1.1, f'{tree / moved:.0%} of them are questions and hashes')


def seconds_to_copy(first, new):
    """Gives the member its share. Returns the time that this took, and the planned time."""
    plan = command(first, f'weight {new.name}=100 --json')
    begun = time.monotonic()
    wait_until('reads ask the new owners', lambda: not first.status()['epoch']['changing'], PATIENCE_S)
    return time.monotonic() - begun, plan['seconds']


def row_beside(cluster, arguments):
    """The fourth member copies its share twice: in an idle cluster, and beside a light load."""
    nodes = start(cluster, 'abc')
    first = nodes[0]
    insert(nodes, arguments.moved_keys, '--w all --value-size 2000')
    new, = newcomers(cluster, first, 'd', segment_bytes=None, weight=0)
    command(first, 'add d --wait')
    idle, planned_idle = seconds_to_copy(first, new)
    command(first, 'status --wait', seconds=PATIENCE_S)
    command(first, 'weight d=0 --wait', seconds=PATIENCE_S)
    with contextlib.closing(Load(first, '--bucket load --keys 1000 --rate 4000')) as load:
        usual = load.run('--seconds 3')
        with load.running('--seconds 1') as results:
            loaded, planned = seconds_to_copy(first, new)
    assert not load.errors - collections.Counter(not_found=load.requests), load.errors
    yield Figure('a fourth node beside 4,000 requests a second, over the idle rate', idle / loaded, '', 0.25,
                 0.5, f'{loaded:.1f} s (planned: {planned} s); idle {idle:.1f} s (planned: {planned_idle} s)')
    yield Figure('p99 of those requests', median(results, 'p99_us') / 1000, ' ms', 15, 5,
                 f'usually {usual["p99_us"] / 1000:.2f} ms')


def row_agree(_cluster, arguments):
    done = subprocess.run([os.environ['BENCH_AGREE'], str(arguments.nodes)], capture_output=True, text=True)
    rows = re.findall(r'(\d+ %) of datagrams lost: (\d+) ms', done.stdout)
    assert rows, done
    yield Figure(f'{arguments.nodes} simulated nodes agree', max(int(ms) for _, ms in rows) / 1000,
                 ' s', 5, 1, 'by datagrams lost: ' + ', '.join(f'{lost} {ms} ms' for lost, ms in rows))


ROWS = {row.__name__.removeprefix('row_'): row for row in (
    row_shrink, row_fourth, row_writes, row_beside, row_agree)}


def show(row, figure):
    """Returns whether the figure meets its required bound."""
    sign = -1 if figure.target is not None and figure.target > figure.required else 1
    met = figure.required is None or sign * figure.value <= sign * figure.required
    value, required, target = ('' if number is None else f'{number:.3g}{figure.unit}'
                               for number in (figure.value, figure.required, figure.target))
    value += '' if met else ' MISSED'
    print(f'| `{row}` | {figure.what} | {value} | {required} | {target} | {figure.note} |', flush=True)
    return met


def main():
    parser = argparse.ArgumentParser(prog='tests/bench/run grow', description=__doc__)
    parser.add_argument('rows', nargs='*', metavar='ROW', help=f'of {", ".join(ROWS)} (all)')
    parser.add_argument('--keys', type=int, default=5000000, help='fourth (%(default)s)')
    parser.add_argument('--busy-keys', type=int, default=20000, help='writes, shrink (%(default)s)')
    parser.add_argument('--hot', type=int, default=1, help='writes: percent of keys replaced (%(default)s)')
    parser.add_argument('--moved-keys', type=int, default=400000, help='beside (%(default)s)')
    parser.add_argument('--nodes', type=int, default=256, help='agree (%(default)s)')
    arguments = parser.parse_args()
    for name in set(arguments.rows) - set(ROWS):
        parser.error(f'there is no row "{name}"; choose from {", ".join(ROWS)}')
    print('| row | what | measured | required | target | |\n|---|---|---|---|---|---|')
    met = []
    for name in arguments.rows or ROWS:
        with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
            cluster = Cluster(directory)
            try:
                met += [show(name, figure) for figure in ROWS[name](cluster, arguments)]
            finally:
                faults = cluster.end()
            assert not faults, faults
    sys.exit(0 if all(met) else 1)


if __name__ == '__main__':
    main()
