#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Latency of scans, and of listing a small bucket beside a large one: run by `tests/bench/run scans`.

One client waits for each answer. The jobs take turns, and each figure is a median."""
import argparse
import pathlib
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from harness.cluster import Client, Cluster, Node, patiently, shoal  # noqa: E402

SMALL_KEYS = 10_000
PAGE = 20


def fill(node: Node, bucket: str, keys: int) -> None:
    done = shoal('--node', node.address, 'bench', '--mode=insert', f'--bucket={bucket}', f'--requests={keys}',
                 f'--keys={keys}', '--depth=128', timeout=600)
    assert done.returncode == 0, done.stderr


def seconds_of(job: Callable[[], object]) -> float:
    begun = time.perf_counter()
    job()
    return time.perf_counter() - begun


def all_keys(client: Client, method: str, bucket: str) -> list[bytes]:
    keys: list[bytes] = []
    cursor = b''
    while cursor is not None:
        page = client.call(method, bucket, {'cursor': cursor})
        keys += [entry['key'] for entry in page['entries']]
        cursor = page['cursor']
    return keys


def measure(client: Client, keys: dict[str, list[bytes]], rounds: int) -> dict[str, float]:
    def scan(bucket: str) -> None:
        after = keys[bucket][random.randrange(len(keys[bucket]) - PAGE)]
        page = client.call('scan', bucket, {'after': after, 'limit': PAGE, 'return_body': True})
        assert len(page['entries']) == PAGE

    def gets() -> None:
        first = random.randrange(len(keys['large']) - PAGE)
        for key in keys['large'][first:first + PAGE]:
            client.call('get', 'large', key)

    jobs: dict[str, Callable[[], object]] = {'small': lambda: scan('small'), 'large': lambda: scan('large'),
                                             'gets': gets}
    taken = [{name: seconds_of(job) for name, job in jobs.items()} for _ in range(rounds)]
    return {name: statistics.median(each[name] for each in taken) for name in jobs}


def run(cluster: Cluster, count: int, rounds: int) -> None:
    node = cluster.start('abc', segment_bytes=None, loops=1)[0]
    for bucket, keys in ('ten', 10), ('small', SMALL_KEYS), ('large', count):
        fill(node, bucket, keys)
    with node.connect(timeout=60) as client:
        assert len(all_keys(client, 'list', 'ten')) == 10
        listing = statistics.median(seconds_of(lambda: all_keys(client, 'list', 'ten')) for _ in range(9))
        print(f'list 10 keys beside {count:,} others: {listing * 1e3:.1f} ms', flush=True)
        before = node.status()['memory_bytes']
        first = seconds_of(lambda: patiently(client.call, 'scan', 'large', {'limit': 1}))
        print(f'first scan of {count:,} keys: {first:.2f} s; its index takes '
              f'{(node.status()["memory_bytes"] - before) / count:.0f} B a key', flush=True)
        taken = measure(client, {bucket: all_keys(client, 'scan', bucket) for bucket in ('small', 'large')},
                        rounds)
    print(f'scan of {PAGE} keys with values: {taken["large"] * 1e6:.0f} us in a bucket of {count:,}\n'
          f'  over the same in a bucket of {SMALL_KEYS:,}: {taken["large"] / taken["small"]:.2f}\n'
          f'  over {PAGE} single gets in sequence: {taken["large"] / taken["gets"]:.2f}')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--keys', type=int, default=1_000_000, help='in the large bucket')
    parser.add_argument('--rounds', type=int, default=1000)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
        cluster = Cluster(directory)
        try:
            run(cluster, arguments.keys, arguments.rounds)
        finally:
            faults = cluster.end()
        assert not faults, faults


if __name__ == '__main__':
    main()
