#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What the sorted index costs in a large bucket: run by `tests/bench/run sorted`.

Three nodes start on a copy of a data set (data_set.py), and their files are not in the page cache.

  first    the first scan on an idle cluster; then scans after a stop, and after kill -9
  loaded   the first scan beside 3,000 requests a second
  queue    scan(limit=1) behind 50,000 deleted keys, also while a member is away
  cpu      a scan of 20 keys over a get"""
import argparse
import json
import pathlib
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable

import data_set
from cpu_time import cpu_s

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from harness.cluster import Cluster, Node, Refused, shoal, temporary_cluster, wait_until  # noqa: E402

PATIENCE_S = 600
RATE = 3000


def start_cold(cluster: Cluster, data: pathlib.Path, keys: int) -> list[Node]:
    data_set.load(data / str(keys), keys)
    nodes = data_set.start_copy(cluster, data / str(keys))
    data_set.evict(nodes)
    return nodes


def seconds_until(what: str, condition: Callable[[], object]) -> float:
    begun = time.monotonic()
    wait_until(what, condition, PATIENCE_S)
    return time.monotonic() - begun


def scans(node: Node) -> bool:
    try:
        return bool(node.call('scan', 'bench', {'limit': 10, 'r': 3, 'timeout_ms': 100})['entries'])
    except Refused:
        return False


def bench(nodes: list[Node], *flags: str) -> dict[str, float]:
    done = shoal('bench', '--json', *flags, *(f'--node={node.address}' for node in nodes), timeout=PATIENCE_S)
    assert done.returncode == 0, done.stderr
    figures: dict[str, float] = json.loads(done.stdout)['all']
    return figures


def restart(nodes: list[Node], end: Callable[[Node], None]) -> str:
    key = nodes[0].call('list', 'bench', {'limit': 1})['entries'][0]['key']
    for node in nodes:
        end(node)
    data_set.evict(nodes)
    for node in nodes:
        node.start()
    gets = seconds_until('gets work', lambda: nodes[0].call('get', 'bench', key, {'r': 3})['values'])
    later = seconds_until('scans work', lambda: scans(nodes[0]))
    return f'gets work in {gets:.1f} s, scans {later:.1f} s later'


def row_first(data: pathlib.Path, keys: int) -> None:
    taken = []
    for count in keys // 10, keys:
        with temporary_cluster() as cluster:
            nodes = start_cold(cluster, data, count)
            taken.append(seconds_until('the first scan', lambda: scans(nodes[0])))
            print(f'first scan of {count:,} keys: {taken[-1]:.1f} s', flush=True)
            if count < keys:
                continue
            print(f'  over that of a tenth: {taken[1] / taken[0]:.1f}')
            print('after a stop:', restart(nodes, Node.stop), flush=True)
            bench(nodes, f'--keys={2 * keys}', f'--requests={keys // 50}', '--gets=0', '--depth=64')
            print(f'after {keys // 50:,} puts and kill -9:', restart(nodes, Node.kill), flush=True)


def percent_built(node: Node) -> int:
    try:
        node.call('scan', 'bench', {'limit': 1, 'r': 3, 'timeout_ms': 100})
    except Refused as error:
        return min(int(part.split()[0]) for part in error.message.split('(')[1:] if '%' in part)
    return 100


def row_loaded(data: pathlib.Path, keys: int) -> None:
    seconds = max(1, keys // 1_250_000)
    with temporary_cluster() as cluster:
        nodes = start_cold(cluster, data, keys)
        flags = f'--keys={keys}', f'--rate={RATE}', f'--seconds={seconds}'
        usual = bench(nodes, *flags)
        data_set.evict(nodes)
        begun = time.monotonic()
        scans(nodes[0])
        during = bench(nodes, *flags)
        percent, loaded_s = percent_built(nodes[0]), time.monotonic() - begun
        idle_s = seconds_until('the first scan', lambda: scans(nodes[0]))
    print(f'p99 of {RATE:,} requests a second: {during["p99_us"] / 1e3:.1f} ms beside the build, '
          f'{usual["p99_us"] / 1e3:.1f} ms without')
    if percent < 100:
        print(f"  the build's rate over its idle rate: {percent / loaded_s / ((100 - percent) / idle_s):.2f}")


def cpu_us(nodes: list[Node], job: Callable[[], object], count: int) -> float:
    pids = [node.pid for node in nodes if node.running()]
    before = cpu_s(pids)
    for _ in range(count):
        job()
    return (cpu_s(pids) - before) / count * 1e6


def row_queue(_data: pathlib.Path, _keys: int) -> None:
    jobs = [f'job/{i:012}' for i in range(50_001)]
    with temporary_cluster() as cluster:
        nodes = cluster.start(data_set.NAMES, **data_set.SETTINGS)

        def head() -> float:
            begun = time.perf_counter()
            entries = nodes[0].call('scan', 'queue', {'limit': 1})['entries']
            assert [entry['key'] for entry in entries] == [jobs[-1].encode()]
            return time.perf_counter() - begun

        with nodes[0].connect() as client:
            for at in range(0, len(jobs), 200):
                client.pipeline([('put', 'queue', job, 'x') for job in jobs[at:at + 200]])
            client.call('scan', 'queue', {'limit': 1, 'r': 3})
            for at in range(0, len(jobs) - 1, 200):
                client.pipeline([('delete', 'queue', job) for job in jobs[at:at + 200]])
        for when in 'with all members', 'while one is away':
            print(f'scan(limit=1) behind 50,000 deletes, {when}: '
                  f'{statistics.median(head() for _ in range(200)) * 1e3:.2f} ms, '
                  f'{cpu_us(nodes, head, 200) / 1e3:.2f} ms of CPU', flush=True)
            if nodes[2].running():
                nodes[2].kill()


def row_cpu(_data: pathlib.Path, _keys: int) -> None:
    """Both kinds of request come 16 at a time, so that the nodes seldom wait."""
    with temporary_cluster() as cluster:
        nodes = cluster.start(data_set.NAMES, **data_set.SETTINGS)
        bench(nodes, '--mode=insert', '--keys=100000', '--requests=100000', '--depth=128',
              '--timeout-ms=60000')
        keys = [entry['key'] for entry in nodes[0].call('list', 'bench')['entries']]
        wait_until('the first scan', lambda: scans(nodes[0]))
        with nodes[0].connect() as client:
            for depth in 1, 16:
                def gets() -> None:
                    client.pipeline([('get', 'bench', key) for key in random.sample(keys, depth)])

                def pages() -> None:
                    client.pipeline([('scan', 'bench', {'after': key, 'limit': 20, 'return_body': True})
                                     for key in random.sample(keys, depth)])

                rounds = [(cpu_us(nodes, pages, 2000 // depth), cpu_us(nodes, gets, 4000 // depth))
                          for _ in range(5)]
                scan_us, get_us = (statistics.median(each) / depth for each in zip(*rounds))
                print(f'CPU of a scan of 20 keys with values at depth {depth}: {scan_us:.0f} us, '
                      f'{scan_us / get_us:.1f} gets', flush=True)


ROWS = {'first': row_first, 'loaded': row_loaded, 'queue': row_queue, 'cpu': row_cpu}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument('rows', nargs='*', metavar='ROW')
    parser.add_argument('--keys', type=int, default=10_000_000)
    parser.add_argument('--data', type=pathlib.Path, help='keeps the data sets for later runs')
    arguments = parser.parse_args()
    if not set(arguments.rows) <= set(ROWS):
        parser.error(f'the rows are {", ".join(ROWS)}')
    with tempfile.TemporaryDirectory(prefix='shoal-data-') as directory:
        for row in arguments.rows or ROWS:
            ROWS[row](arguments.data or pathlib.Path(directory), arguments.keys)


if __name__ == '__main__':
    main()
