#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What followers cost beside gets that wait, and what it costs to catch up with a growing bucket.

CPU time is that of all nodes. Idle followers are measured against a cluster without clients."""
import argparse
import itertools
import pathlib
import random
import selectors
import statistics
import sys
import time
from typing import Any

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from cpu_time import cpu_s, cpu_s_when_idle  # noqa: E402
from harness.changes import command  # noqa: E402
from harness.cluster import Node, temporary_cluster, wait_until  # noqa: E402

IDLE_S = 20
Request = tuple[Any, ...]


def catch_up(node: Node, prefix: str, cursor: bytes | None) -> tuple[bytes, int]:
    """The new cursor, and the number of entries."""
    entries = 0
    while True:
        page = node.call('follow', 'b', {'prefix': prefix, 'cursor': cursor})
        cursor, entries = page['cursor'], entries + len(page['entries'])
        if page['caught_up']:
            return page['cursor'], entries


def watch(_: Node, group: str) -> Request:
    return 'get', 'b', group + 'k', {'wait_ms': 60000}


def follower(node: Node, group: str) -> Request:
    cursor, _ = catch_up(node, group, None)
    return 'follow', 'b', {'prefix': group, 'cursor': cursor, 'return_body': True, 'wait_ms': 60000}


def compare_latency(nodes: list[Node], changes: int) -> None:
    clients = [node.connect() for node in nodes]
    times: list[list[float]] = [[], []]
    for number in range(2 * changes):
        client, group = random.choice(clients), f'woken{number}/'
        client.send(*(watch, follower)[number % 2](nodes[0], group))
        client.call('get', 'b', 'last', {'wait_ms': 2})
        begun = time.perf_counter()
        random.choice(nodes).call('put', 'b', group + 'k', bytes(100))
        assert client.receive()[1][('values', 'entries')[number % 2]]
        times[number % 2].append((time.perf_counter() - begun) * 1e6)
    watched, followed = (statistics.median(each) for each in times)
    print(f'from a put to its follower: {followed:.0f} us, {followed / watched:.2f} times that of a watch')


def idle_cpu_s(nodes: list[Node], requests: list[Request]) -> float:
    pids, clients = [node.pid for node in nodes], [node.connect() for node in nodes * 10]
    for client, request in zip(itertools.cycle(clients), requests):
        client.send(*request)
    with selectors.DefaultSelector() as answers:
        for client in clients:  # A node begins its reads in order.
            client.call('get', 'b', 'last', {'wait_ms': 0})
            answers.register(client.socket, selectors.EVENT_READ)
        before = cpu_s(pids)
        assert not answers.select(IDLE_S), 'a request has stopped waiting'
        spent = cpu_s(pids) - before
    for client in clients:
        client.close()
    return spent


def compare_idling(nodes: list[Node], count: int) -> None:
    nobody = idle_cpu_s(nodes, [])
    watched, followed = (idle_cpu_s(nodes, [kind(nodes[0], f'idle{i}/') for i in range(count)]) - nobody
                         for kind in (watch, follower))
    print(f'{count:,} idle followers: {followed / IDLE_S:.1%} of a core, '
          f'{followed / watched:.2f} times that of watches')


def put_keys(node: Node, numbers: list[int]) -> None:
    for at in range(0, len(numbers), 1000):
        node.call('put_many', 'b', [[str(number), 'v'] for number in numbers[at:at + 1000]])


def measure_catching_up(node: Node, sizes: list[int]) -> None:
    cursor = None
    for former, size in zip([0, *sizes], sizes):
        for at in range(former, size, 1000):
            put_keys(node, list(range(at, min(at + 1000, size))))
        cursor, _ = catch_up(node, '', cursor)
        for changes in 1, 100, 10000:
            put_keys(node, random.sample(range(size), changes))
            cpu_s_when_idle([node.pid])
            before, repeats = cpu_s([node.pid]), min(200, 100000 // changes)
            for _ in range(repeats):
                after, entries = catch_up(node, '', cursor)
                assert entries == changes
            spent_ms, cursor = (cpu_s([node.pid]) - before) / repeats * 1000, after
            print(f'catching up with {changes:,} of {size:,} keys: {spent_ms:.2f} ms of CPU time', flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--followers', type=int, default=10000)
    parser.add_argument('--keys', type=int, default=10_000_000, help='in the bucket, on one node')
    arguments = parser.parse_args()
    with temporary_cluster() as cluster:
        nodes = cluster.start('abc', loops=1, segment_bytes=None)
        command(nodes[0], 'group b /')
        compare_latency(nodes, 1000)
        compare_idling(nodes, arguments.followers)
    with temporary_cluster() as cluster:
        node, = cluster.start('a', loops=1, segment_bytes=None, memory_max='2 GiB')
        wait_until('followers work', lambda: 'follow' in node.call('hello')['features'])
        measure_catching_up(node, [100_000, max(arguments.keys, 100_000)])


if __name__ == '__main__':
    main()
