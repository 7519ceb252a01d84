#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What a secondary index costs: a build, its memory, a start, and a query beside the recipe.

The recipe keeps an index by hand, as keys in a bucket with groups. The rows of queries count the
messages between all nodes and their CPU time, less what idle nodes need meanwhile. The instructions of
a put come from bench_core (tests/bench/core.c), with the phases document, same-term and new-term."""
import argparse
import json
import pathlib
import random
import sys
import time
from collections.abc import Callable, Iterable
from typing import Any

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from cpu_time import cpu_s, cpu_s_when_idle  # noqa: E402
from harness.admin import metrics, start_with_admin  # noqa: E402
from harness.changes import command  # noqa: E402
from harness.cluster import Node, patiently, temporary_cluster, wait_until  # noqa: E402

PATIENCE_S = 600
CITIES, USERS = 40, 2000  # so a city has 50 users
QUORUM = {'consistency': 'quorum', 'return_body': True}
NEWEST = {'query': json.dumps({'where': {'status': 'open'}, 'order_by': 'created'}), 'limit': 1}


def key_of(number: int) -> str:
    return f'ord-{number * 7919 % 10**8:012}'


def city_of(number: int) -> str:
    return f'city{number % CITIES:04}'


def document(number: int, city: str) -> str:
    """It has about 360 bytes."""
    items = [{'sku': f'sku-{n:05}', 'count': n + 1, 'price': 19.9 + n,
              'title': 'A fairly ordinary product name'} for n in range(2)]
    return json.dumps({'id': key_of(number), 'customer': f'cus-{number % 999:06}', 'status': 'open',
                       'created': 1767225600123 + random.randrange(10**9), 'city': city, 'total': 129.5,
                       'paid': False, 'tags': ['gift', 'express'], 'items': items})


def put_documents(node: Node, numbers: range) -> None:
    for at in range(0, len(numbers), 1000):
        pairs = [[key_of(number), document(number, city_of(number))] for number in numbers[at:at + 1000]]
        node.call('put_many', 'orders', pairs, {'lww': True})


def declare(node: Node, bucket: str, *fields: str) -> None:
    wait_until('the index is declared', lambda: node.call('declare_index', bucket, list(fields))['declared'])


def await_page(node: Node, options: dict[str, Any]) -> None:
    assert patiently(node.call, 'scan', 'orders', options, despite='unavailable timeout',
                     seconds=PATIENCE_S)['entries']


def entry_bytes(node: Node) -> float:
    index, = node.call('indexes', 'orders')['indexes']
    return float(index['bytes'] / index['entries'])


def start_cpu_s(node: Node, options: dict[str, Any], end: Callable[[], None]) -> float:
    """The CPU time of a start, until it has answered this scan."""
    cpu_s_when_idle([node.pid])
    end()
    node.start()
    wait_until('it serves', node.serves, PATIENCE_S)
    await_page(node, options)
    return cpu_s([node.pid])


def starts_cpu_s(node: Node, options: dict[str, Any], count: int) -> tuple[float, float]:
    """A start after a clean stop, and one after a crash that follows new values for a quarter of the keys."""
    clean = min(start_cpu_s(node, options, node.stop) for _ in range(3))
    put_documents(node, range(0, count, 4))
    return clean, min(start_cpu_s(node, options, node.kill) for _ in range(3))


def measure_starts(count: int) -> None:
    with temporary_cluster() as cluster:
        node, = cluster.start('a', loops=1, segment_bytes=None, memory_max='2 GiB')
        put_documents(node, range(count))
        await_page(node, {'limit': 1})
        with_keys = starts_cpu_s(node, {'limit': 1}, count)
        before = cpu_s_when_idle([node.pid])
        declare(node, 'orders', 'status', 'created')
        await_page(node, NEWEST)
        print(f'a build: {(cpu_s([node.pid]) - before) / count * 1e6:.1f} us of CPU time for each document, '
              f'and {entry_bytes(node):.0f} B for each entry', flush=True)
        with_terms = starts_cpu_s(node, NEWEST, count)
        for end, keys, terms in zip(['a clean stop', 'a crash'], with_keys, with_terms):
            print(f'a start after {end}: {keys:.2f} s of CPU time with an index of keys, and {terms:.2f} s '
                  f'with a secondary index too, which is {terms / keys:.1f} times as much', flush=True)
        print(f'after a quarter has got new terms: {entry_bytes(node):.0f} B for each entry', flush=True)


def spent_on(nodes: list[Node], work: Callable[[], object]) -> tuple[float, float, float]:
    """Messages, CPU time and real time. Calls are made one by one, so each send is one message."""
    def sends() -> float:
        time.sleep(1.2)  # A node renews its metrics once a second.
        return float(sum(metrics(node)['shoal_peer_sends_total'] for node in nodes))

    pids = [node.pid for node in nodes]
    messages, cpu, begun = sends(), cpu_s(pids), time.monotonic()
    work()
    cpu, seconds = cpu_s(pids) - cpu, time.monotonic() - begun
    return sends() - messages, cpu, seconds


def print_row(nodes: list[Node], title: str, times: int, call: Callable[[int], object]) -> None:
    busy = spent_on(nodes, lambda: [call(number) for number in range(times)])
    idle = spent_on(nodes, lambda: time.sleep(busy[2]))
    print(f'{len(nodes)} nodes, {title}: {(busy[0] - idle[0]) / times:.1f} messages, '
          f'{(busy[1] - idle[1]) / times * 1000:.1f} ms of CPU time', flush=True)


def send(node: Node, requests: Iterable[tuple[Any, ...]]) -> None:
    for request in requests:
        node.call(*request)


def measure_queries(count: int) -> None:
    def query(number: int, limit: int) -> None:
        text = json.dumps({'where': {'city': city_of(number)}})
        page = node.call('scan', 'indexed', {**QUORUM, 'query': text, 'registers': True, 'limit': limit})
        assert len(page['entries']) == limit

    def find(number: int, limit: int) -> list[bytes]:
        page = node.call('scan', 'by-city', {**QUORUM, 'prefix': city_of(number) + '/', 'limit': limit})
        assert len(page['entries']) == limit
        return [entry['values'][0]['value'] for entry in page['entries']]

    def look_up(number: int, limit: int) -> None:
        send(node, (('register_get', 'users', key) for key in find(number, limit)))

    def move_by_hand(number: int) -> None:
        key = key_of(number)
        node.call('put', 'by-city', f'moved/{key}', key, {'consistency': 'quorum'})
        version = node.call('register_get', 'users', key)['version']
        node.call('register_put', 'users', key, document(number, 'moved'), {'if_match': version})
        node.call('delete', 'by-city', f'{city_of(number)}/{key}', {'consistency': 'quorum'})

    with temporary_cluster() as cluster:
        nodes = start_with_admin(cluster, 'abcdefghijklmnop'[:count], loops=1, read_repair_chance='0 %',
                                 zones=[f'zone-{number % 3}' for number in range(count)])
        node = nodes[0]
        declare(node, 'indexed', 'city')
        command(node, 'group by-city /')
        for number in range(USERS):
            key, city = key_of(number), city_of(number)
            send(node, [('register_put', 'indexed', key, document(number, city)),
                        ('register_put', 'users', key, document(number, city)),
                        ('put', 'by-city', f'{city}/{key}', key, {'w': 3})])
        for number in range(CITIES):  # This builds the sorted index, and settles the registers.
            look_up(number, 50)
            query(number, 50)
        print_row(nodes, '50 registers by a query', 200, lambda number: query(number, 50))
        print_row(nodes, '50 by the recipe', 40, lambda number: look_up(number, 50))
        print_row(nodes, '50 by the recipe with register_get_many', 100,
                  lambda number: node.call('register_get_many', 'users', find(number, 50)))
        print_row(nodes, 'one register by a query', 300, lambda number: query(number, 1))
        print_row(nodes, 'one by the recipe', 300, lambda number: look_up(number, 1))
        print_row(nodes, 'a change of the indexed field', 200, lambda number: node.call(
            'register_put', 'indexed', key_of(number), document(number, 'moved')))
        print_row(nodes, 'the same by the recipe', 200, move_by_hand)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--documents', type=int, default=1_000_000, help='for the starts; 0 leaves them out')
    parser.add_argument('--nodes', type=int, nargs='*', default=[3, 9], choices=range(3, 17), metavar='COUNT',
                        help='the sizes of the clusters that are queried')
    arguments = parser.parse_args()
    if arguments.documents > 0:
        measure_starts(arguments.documents)
    for count in arguments.nodes:
        measure_queries(count)


if __name__ == '__main__':
    main()
