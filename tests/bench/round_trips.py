#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The round trips of each common call through the Python library, and what an overwrite costs.

Three nodes and the client run behind the packet relay, which needs root. Each call is timed without any
delay, with a delay between the client and the nodes, and with a delay between the nodes. The time that
a delay adds, divided by that delay, is the number of round trips on those links.

With --publish, their summaries replace those of deploy/manual/reference/benchmarks.md."""
import argparse
import itertools
import pathlib
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(1, str(ROOT / 'tests/cluster'))
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import Client, Node, Skipped, free_port, temporary_cluster  # noqa: E402
from harness.python_client import shoal  # noqa: E402
from harness.regions import Wan, delaying, found  # noqa: E402
from manual_page import markdown, publish  # noqa: E402

VALUE = 'v' * 1000
BATCH_KEYS, BUCKET_KEYS, WRITTEN_KEYS, ROUNDS = 100, 2000, 100, 15
ALL, QUORUM = {'consistency': 'all'}, {'consistency': 'quorum'}
_numbers = itertools.count()


class Call(NamedTuple):
    """`prepare` and `run` get a name that is new each time. Only `run` is timed."""
    title: str
    least: str  # round trips to the coordinator, and between the nodes
    run: Callable[[str], object]
    prepare: Callable[[str], object] = str
    tries: int = 5  # more than there are nodes, because a write may have to ask each for its clock first
    rank: int = 0  # of the try that counts; 0 is the fastest, because a busy machine only adds time


def calls_for_one_key(db: Any, writer: Node, reader: Client) -> list[Call]:
    def store(key: str) -> None:
        db.put('b', key, VALUE, **ALL)

    def change_elsewhere(key: str) -> None:
        context = writer.call('put', 'b', key, 'old', ALL)['context']
        writer.call('put', 'b', key, 'new', {'consistency': 'one', 'context': context})

    def store_set(key: str) -> None:
        db.change_set('b', key, add=['e'], **ALL)

    def store_register(key: str) -> None:
        db.registers.put('b', key, VALUE)

    get, put = partial(db.get, 'b'), partial(db.put, 'b', value=VALUE)
    return [
        Call('get at `one`', '1 + 0', partial(get, consistency='one'), store),
        Call('put at `one`', '1 + 0', partial(put, consistency='one')),
        Call('get at `quorum`', '1 + 1', partial(get, **QUORUM), store),
        # The coordinator does not always ask the owners whose copies differ, so a slow try counts.
        Call('get at `quorum` through an owner that is behind', '1 + 1',
             lambda key: reader.call('get', 'b', key, QUORUM), change_elsewhere, tries=16, rank=13),
        Call('put at `quorum`', '1 + 1', partial(put, **QUORUM)),
        Call('put at `all`', '1 + 1', partial(put, **ALL)),
        Call('put with `lww`', '1 + 1', partial(put, lww=True), store),
        Call('overwrite', '2 + 2', partial(put, overwrite=True), store),
        Call('delete without a context', '2 + 2', partial(db.delete, 'b'), store),
        Call('`update`', '2 + 2', lambda key: db.update('b', key, lambda _: VALUE), store),
        Call('increment of a counter', '1 + 1', partial(db.add, 'b')),
        Call('add to a set', '1 + 1', partial(db.change_set, 'b', add=['f']), store_set),
        Call('remove from a set', '2 + 2', partial(db.change_set, 'b', remove=['e']), store_set),
        Call('first write of a register', '1 + 2', store_register),
        Call('later write of a register', '1 + 1', store_register, store_register),
        Call('get of a register', '1 + 1', partial(db.registers.get, 'b'), store_register)]


def calls_for_many_keys(db: Any, address: str) -> list[Call]:
    def fill(bucket: str, keys: int = BUCKET_KEYS, options: dict[str, str] = ALL) -> None:
        db.put_many(bucket, dict.fromkeys(map(str, range(keys)), 'v'), **options)

    def first_get(key: str) -> None:
        with shoal.Client(address) as new:
            new.get('b', key)

    fill('filled')
    list(db.scan('filled', limit=1, **ALL))  # builds the sorted indexes
    return [
        Call(f'`get_many` of {BATCH_KEYS} keys', '1 + 1',
             lambda _: db.get_many('filled', map(str, range(BATCH_KEYS)))),
        Call(f'`put_many` of {BATCH_KEYS} keys', '1 + 1', partial(fill, keys=BATCH_KEYS, options=QUORUM)),
        Call(f'`scan` of {BATCH_KEYS} keys', '1 + 1', lambda _: list(db.scan('filled', limit=BATCH_KEYS))),
        Call(f'`list` of {BUCKET_KEYS:,} keys', '2 + 2', lambda _: list(db.list('filled')), tries=3),
        Call(f'`drop` of {BUCKET_KEYS:,} keys', '2 + 4', db.drop, fill, tries=3),
        Call("a new client's first get", '2 + 1', first_get)]


def seconds_of(call: Call) -> float:
    times = []
    for name in (f'name{next(_numbers)}' for _ in range(call.tries)):
        call.prepare(name)
        begun = time.monotonic()
        call.run(name)
        times.append(time.monotonic() - begun)
    return sorted(times)[call.rank]


def count_round_trips(wan: Wan, calls: list[Call], round_trip_ms: float) -> list[list[str]]:
    columns = []
    for clients_ms, nodes_ms in (0, 0), (round_trip_ms, 0), (0, round_trip_ms):
        wan.delay(nodes_ms / 2)
        wan.delay_clients(clients_ms / 2)
        columns.append([1000 * seconds_of(call) / round_trip_ms for call in calls])
    return [['Call', 'To the coordinator', 'Between the nodes', 'Least possible'],
            *([call.title, str(round(far_client - near)), str(round(far_nodes - near)), call.least]
              for call, near, far_client, far_nodes in zip(calls, *columns))]


def compare_writes(wan: Wan, db: Any, nodes: list[Node]) -> list[list[str]]:
    """One write at a time, each of a key that has a value. The kinds take turns, so noise hits both."""
    def spent() -> tuple[float, int]:
        return (cpu_s(node.pid for node in nodes),
                sum(wan.bytes_between(*pair) for pair in itertools.permutations(wan.sites, 2)))

    wan.delay(0)
    keys = list(map(str, range(WRITTEN_KEYS)))
    titles = {'lww': 'put with `lww`', 'overwrite': 'overwrite'}
    seconds, sizes = dict.fromkeys(titles, 0.0), dict.fromkeys(titles, 0)
    for option in titles:
        db.put_many(option, dict.fromkeys(keys, VALUE), **ALL)
    for option in [*titles] * ROUNDS:
        before = spent()
        for key in keys:
            db.put(option, key, VALUE, **{option: True})
        after = spent()
        seconds[option] += after[0] - before[0]
        sizes[option] += after[1] - before[1]
    return [[f'Write of {len(VALUE):,} B', 'CPU time of the nodes, as a ratio', 'Bytes between the nodes'],
            *([title, f'{seconds[option] / seconds["lww"]:.1f}',
               f'{round(sizes[option] / ROUNDS / len(keys), -2):,.0f}'] for option, title in titles.items())]


def summary(rows: list[list[str]]) -> list[list[str]]:
    """Calls that need the same round trips share a row."""
    titles: dict[tuple[str, str], list[str]] = {}
    for title, to_coordinator, between_nodes, _ in rows:
        titles.setdefault((to_coordinator, between_nodes), []).append(title)
    return [[', '.join(calls), *trips] for trips, calls in titles.items()]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--round-trip-ms', type=float, default=200,
                        help='from 250 on, a write first asks for the clock (default: %(default)s)')
    parser.add_argument('--publish', action='store_true', help="replace the manual's tables")
    arguments = parser.parse_args()
    with temporary_cluster() as cluster, delaying(cluster, 0) as wan:
        ports = {name: free_port() for name in 'abc'}
        # The library uses the advertised addresses, and the harness reaches the nodes without a delay.
        nodes = [wan.add('default', name, site=name, loops=1, partitions=1024, client_open='true',
                         listen_client=f'0.0.0.0:{port}', advertise_client=f'{wan.host(name)}:{port}')
                 for name, port in ports.items()]
        found([nodes])
        wan.relay_clients()
        address = nodes[0].settings['advertise_client']
        with shoal.Client(address) as db, Client(ports['b'], host=wan.host('b')) as reader:
            calls = calls_for_one_key(db, nodes[0], reader) + calls_for_many_keys(db, address)
            trips = count_round_trips(wan, calls, arguments.round_trip_ms)
            writes = compare_writes(wan, db, nodes)
    print(markdown(trips), markdown(writes), sep='\n')
    if arguments.publish:
        publish('trips', markdown(summary(trips)))
        publish('overwrite', markdown(writes))


if __name__ == '__main__':
    try:
        main()
    except Skipped as reason:
        sys.exit(str(reason))
