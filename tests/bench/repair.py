#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""How fast replicas converge, and what it costs: run by `tests/bench/run repair`.

Prints each figure beside its bounds. Exits with 1 if one misses the required bound."""
import argparse
import contextlib
import json
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

from steady_load import Load, median

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from harness.admin import metrics, start_with_admin  # noqa: E402
from harness.cluster import Cluster, shoal, wait_delivered, wait_until  # noqa: E402

PATIENCE_S = 300
TREE_BYTES, RECORDS = 'shoal_repair_tree_bytes_total', 'shoal_repair_records_total'
LIGHT_LOAD = '--bucket load --keys 1000 --rate 3000'


def figure(name, value, unit, required, target, note=''):
    """Prints a row. Returns whether the value meets the required bound."""
    sign = -1 if target > required else 1
    met = sign * value <= sign * required
    shown = f'{value:,.0f}' if value >= 20 else f'{value:.3f}'
    print(f'{name:42} {shown:>8} {unit:5} required {required:<8,} target {target:<8,}',
          'ok    ' if met else 'MISSED', note, flush=True)
    return met


def start(cluster, names, **settings):
    nodes = start_with_admin(cluster, names, segment_bytes=None, **settings)
    wait_copies(nodes, 0)
    return nodes


def bench(nodes, flags):
    done = shoal('bench', '--json', f'--node={nodes[0].address}', *flags.split(), timeout=PATIENCE_S)
    assert done.stdout, done.stderr
    return json.loads(done.stdout)['all']


def insert(nodes, count, flags=''):
    result = bench(nodes, f'--mode insert --requests {count} --keys {count} --depth 128 {flags}')
    assert result['requests'] == count and not result['errors'], result


def total(nodes, series):
    return sum(metrics(node)[series] for node in nodes)


def wait_copies(nodes, keys):
    """Until every key has three copies, and every node votes."""
    def complete():
        statuses = [node.status() for node in nodes]
        return sum(each['keys'] for each in statuses) == 3 * keys and not any(
            each['catching_up'] for each in statuses)
    wait_until(f'{keys} keys have all their copies', complete, PATIENCE_S)


def seconds_to_recover(nodes, keys):
    """From the start of the last node's process."""
    begun = time.monotonic()
    nodes[-1].start()
    wait_copies(nodes, keys)
    return time.monotonic() - begun


def row_return(cluster, _arguments):
    nodes = start(cluster, 'abc')
    nodes[-1].kill()
    insert(nodes, 20000)
    yield figure('return after 20,000 missed writes', seconds_to_recover(nodes, 20000), 's', 5, 2)


def row_wipe(cluster, arguments):
    nodes = start(cluster, 'abc')
    insert(nodes, arguments.keys, '--w all')
    nodes[-1].kill()
    nodes[-1].wipe()
    yield figure(f'wiped node, {arguments.keys:,} keys', seconds_to_recover(nodes, arguments.keys),
                 's', 30, 15)


def hints_per_second(nodes, keys, size):
    """From the first hint that is delivered to the last."""
    keepers = nodes[:-1]
    nodes[-1].stop()
    insert(nodes, keys, f'--value-size {size} --bucket of{size} --w all')

    def pending():
        return sum(node.status()['hints_pending'] for node in keepers)
    kept = pending()
    nodes[-1].start()
    wait_until('the first hint is delivered', lambda: pending() < kept, PATIENCE_S)
    begun, left = time.monotonic(), pending()
    wait_delivered(keepers, PATIENCE_S)
    return left / (time.monotonic() - begun)


def row_hints(cluster, arguments):
    nodes = start(cluster, 'abcd')
    yield figure('hints of 100 B', hints_per_second(nodes, arguments.keys // 2, 100), '/s', 60000, 150000)
    yield figure('hints of 1 KiB', hints_per_second(nodes, arguments.keys // 4, 1024) * 1024 / 1e6,
                 'MB/s', 50, 70)


def row_differences(cluster, arguments):
    """Keys get a sibling while one owner is stopped, so both sides have a record of each."""
    nodes = start(cluster, 'abc')
    *others, away = nodes
    insert(nodes, arguments.keys, '--w all')
    for count, required, target in (1, 2000, 1000), (1000, 150000, 60000):
        away.stop()
        insert(nodes, count)
        before = total(others, TREE_BYTES)
        away.start()
        wait_until('all are found', lambda count=count: total([away], RECORDS) == count, PATIENCE_S)
        yield figure(f'finding {count:,} of {arguments.keys:,} keys', total([away], TREE_BYTES), 'B',
                     required, target, f'other nodes meanwhile: {total(others, TREE_BYTES) - before:,.0f} B')


def row_idle(cluster, _arguments):
    nodes = start(cluster, 'ab')
    insert(nodes, 10000)
    time.sleep(1)
    begun, before = time.monotonic(), total(nodes, TREE_BYTES)
    time.sleep(12)
    sent = total(nodes, TREE_BYTES) - before
    assert sent > 0, 'the nodes did not compare'
    yield figure('two equal nodes, both directions', sent / (time.monotonic() - begun), 'B/s', 200, 50)


def instructions(bench_core, method):
    done = subprocess.run(['valgrind', '--tool=callgrind', '--callgrind-out-file=/dev/null',
                           '--toggle-collect=counted_turn', bench_core, '10000', '10000', '48', '100',
                           method], capture_output=True, text=True, check=True)
    return int(re.search(r'Collected : (\d+)', done.stderr)[1]) / 10000


def row_instructions(_cluster, arguments):
    if not shutil.which('valgrind'):
        sys.exit('the row "instructions" needs valgrind: apt-get install valgrind')
    for method in 'put', 'get':
        name, now = f'instructions per {method}', instructions(os.environ['BENCH_CORE'], method)
        if arguments.before:
            before = instructions(arguments.before, method)
            yield figure(name, now / before, 'times', 1.05, 1., f'{now:,.0f}, before {before:,.0f}')
        else:
            print(f'{name:42} {now:8,.0f}       for a ratio, give --before', flush=True)


def wiped(node):
    node.kill()
    node.wipe()
    os.sync()  # else the file system frees the space later, and stalls all nodes of this machine
    node.start()
    wait_until(f'{node.name} fetches', lambda: node.status()['keys'] > 0)
    return node


def wait_refilled(node):
    wait_until(f'{node.name} votes', lambda: not node.status()['catching_up'], PATIENCE_S)


def keys_per_second(node):
    """From the first keys that the wiped node has, until it votes."""
    begun, before = time.monotonic(), node.status()['keys']
    wait_refilled(node)
    return (node.status()['keys'] - before) / (time.monotonic() - begun)


def row_refill(cluster, arguments):
    for size, keys in (100, arguments.keys), (1000, arguments.keys // 2), (64000, arguments.keys // 64):
        nodes = first, _, last = start(cluster, 'abc')
        insert(nodes, keys, f'--w all --value-size {size} --depth 16')
        idle = keys_per_second(wiped(last))
        with contextlib.closing(Load(first, LIGHT_LOAD)) as load:
            usual = load.run('--seconds 2')
            with load.running('--seconds 1') as results:
                loaded = keys_per_second(wiped(last))
        yield figure(f'refill of {size:,} B beside 3,000/s, over idle', loaded / idle, 'times', 0.25, 0.5,
                     f'{loaded:,.0f} of {idle:,.0f} keys/s')
        yield figure('  p99 of those requests', median(results, 'p99_us') / 1000, 'ms', 15, 5,
                     f'worst second {max(each["p99_us"] for each in results):,} us, '
                     f'usually {usual["p99_us"]:,} us')
        for node in nodes:
            node.kill()
            node.wipe()


def pairs_of_windows(nodes, flags, pairs, seconds):
    """Yields the load's result without and with a refill, and the keys a second of that refill."""
    first, _, last = nodes
    with contextlib.closing(Load(first, flags)) as load:
        for _ in range(pairs):
            load.run('--seconds 1')
            quiet = load.run(f'--seconds {seconds}')
            with load.running():  # an idle node would be done at once
                wiped(last)
            load.run('--seconds 1')
            before = last.status()['keys']
            busy = load.run(f'--seconds {seconds}')
            status = last.status()
            assert status['catching_up'], 'the refill ended before the window did: give more --keys'
            yield quiet, busy, (status['keys'] - before) / seconds
            wait_refilled(last)


def figure_of_pairs(name, pairs, field, required, target):
    ratios = [busy[field] / quiet[field] for quiet, busy, _ in pairs]
    return figure(name, statistics.median(ratios), 'times', required, target,
                  f'{min(ratios):.2f} to {max(ratios):.2f} of '
                  f'{median([quiet for quiet, *_ in pairs], field):,.0f} {field}; '
                  f'{statistics.median(rate for *_, rate in pairs):,.0f} keys/s')


def row_gentle(cluster, arguments):
    nodes = start(cluster, 'abc')
    insert(nodes, arguments.keys // 10, '--w all --value-size 1000')
    assert shoal('repair', '--pace', 'gentle', '--node', nodes[0].address).returncode == 0
    pairs = list(pairs_of_windows(nodes, LIGHT_LOAD, arguments.pairs, 5))
    yield figure_of_pairs('p99 beside a gentle refill, over usual', pairs, 'p99_us', 1.5, 1.2)


def row_saturated(cluster, arguments):
    nodes = start(cluster, 'abc')
    insert(nodes, arguments.keys // 2, '--w all')
    for depth in 16, 64:
        flags = f'--bucket load --keys 1000 --depth {depth}'
        pairs = list(pairs_of_windows(nodes, flags, arguments.pairs, 2))
        yield figure_of_pairs(f'throughput beside a refill, depth {depth}', pairs, 'per_second', 0.8, 0.88)


def is_behind(node):
    status = node.status()
    report, = (each['repair'] for each in status['members'] if each['id'] == status['id'])
    return not report or report['behind'] > 0


def row_catch_up(cluster, arguments):
    """New keys arrive all the time. The node is back when it has compared all its partitions."""
    first, _, last = start(cluster, 'abc')
    with contextlib.closing(Load(first, '--mode insert --depth 64')) as load:
        peak = load.run('--seconds 4')['per_second']
        for percent, required, target in (10, 0.3, 0.1), (60, 1., 0.5):
            with load.running(f'--seconds 1 --rate {peak * percent // 100:.0f}') as results:
                last.stop()
                begun, seconds = time.monotonic(), len(results) + arguments.away
                wait_until('it was away', lambda: len(results) > seconds, PATIENCE_S)
                returned = time.monotonic()
                last.start()
                wait_until('it has caught up', lambda: not is_behind(last), PATIENCE_S)
                took = time.monotonic() - returned
            yield figure(f'catching up over time away, {percent} % of peak', took / (returned - begun),
                         'times', required, target,
                         f'{took:.1f} s; {median(results, "per_second"):,.0f} of {peak:,.0f} puts/s')


ROWS = {row.__name__.removeprefix('row_'): row for row in (
    row_return, row_wipe, row_hints, row_differences, row_idle, row_refill, row_gentle, row_catch_up,
    row_saturated, row_instructions)}


def main():
    parser = argparse.ArgumentParser(prog='tests/bench/run repair', description=__doc__)
    parser.add_argument('rows', nargs='*', metavar='ROW', help=f'of {", ".join(ROWS)} (all)')
    parser.add_argument('--keys', type=int, default=1000000, help='in the large stores (%(default)s)')
    parser.add_argument('--pairs', type=int, default=5, help='gentle, saturated: pairs (%(default)s)')
    parser.add_argument('--away', type=int, default=10, help='catch_up: seconds away (%(default)s)')
    parser.add_argument('--before', metavar='PATH', help='instructions: a bench_core to compare with')
    arguments = parser.parse_args()
    for name in set(arguments.rows) - set(ROWS):
        parser.error(f'there is no row "{name}"; choose from {", ".join(ROWS)}')
    met = []
    for name in arguments.rows or ROWS:
        with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
            cluster = Cluster(directory)
            try:
                met += ROWS[name](cluster, arguments)
            finally:
                faults = cluster.end()
            assert not faults, faults
    sys.exit(0 if all(met) else 1)


if __name__ == '__main__':
    main()
