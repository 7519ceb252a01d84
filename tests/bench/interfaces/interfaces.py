#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The CPU time of each feature through each interface, on small and large inputs. It takes a few minutes.

The first table has the caller's time for one call, in microseconds. In parentheses is its ratio to the time
that the language's usual Redis library takes for the nearest call. For HTTP and the Redis port, the time is
the gateway's. The second table has the servers' time, and for root also the TCP segments. The third is about
the tool. Shoal has its defaults, and the Redis libraries talk to one Valkey that syncs each write.

The interfaces take turns at each row. A time is the median of the rounds, and a ratio the median of the
ratios within a round. It exits with 1 if a call has failed."""
import argparse
import itertools
import json
import math
import os
import pathlib
import re
import resource
import statistics
import subprocess
import sys
from collections import defaultdict
from collections.abc import Callable
from typing import NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
sys.path[1:1] = str(HERE.parent), str(HERE.parents[1] / 'cluster')
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import SHOAL, temporary_cluster  # noqa: E402
from manual_page import markdown  # noqa: E402
from stores import Meter, Stores  # noqa: E402
from ways import YARDSTICKS, Way, open_ways  # noqa: E402

IN_NAMESPACE = 'INTERFACES_IN_NAMESPACE'
WARMING_TURNS = 10
SET_ITEMS_MAX, COMMIT_ITEMS_MAX = 4096, 100


class Row(NamedTuple):
    operation: str  # a word that the callers know
    size: int  # bytes for a single value, and otherwise keys or items
    calls: int  # in one turn

    @property
    def title(self) -> str:
        return f'{self.operation} {self.size}'


class Cost(NamedTuple):
    """Of one call."""
    caller_us: float
    servers_us: float
    segments: float


Costs = dict[tuple[Row, str], list[Cost]]  # by row and interface, for each round


def rows_of(flags: argparse.Namespace) -> list[Row]:
    small, large, value = flags.small, flags.large, flags.value_bytes
    values = [(value, 40), (flags.large_value_bytes, 3)]
    keys, items = [(small, 20), (large, 3)], [(small, 20), (min(large, SET_ITEMS_MAX), 3)]
    commits = [(2, 10), (min(large, COMMIT_ITEMS_MAX), 2)]
    sizes = {'get': values, 'put': values[:1], 'overwrite': values, 'delete': values[:1],
             'get_many': keys, 'put_many': keys, 'add': [(1, 40)],
             'change_set': items, 'read_set': items, 'change_map': items, 'read_map': items,
             'register_put': values[:1], 'register_get': values[:1], 'modify': [(1, 20)], 'lock': [(1, 10)],
             'commit': commits, 'transact': commits, 'scan': keys, 'query': keys, 'follow': [(2 * large, 2)]}
    rows = [Row(operation, size, math.ceil(calls * flags.scale / flags.callers) * flags.callers)
            for operation, each in sizes.items() for size, calls in each]
    return [row for row in rows if re.search(flags.rows, row.title)]


def time_turn(way: Way, row: Row) -> Cost | None:
    if row.operation in ('delete', 'register_get'):  # they need something to find
        way.run('put' if row.operation == 'delete' else 'register_put', row.size, row.calls, advance=False)
    before = cpu_s([way.pid])
    with way.meter.measure() as used:
        if not way.run(*row):
            return None
    return Cost((cpu_s([way.pid]) - before) * 1e6 / row.calls, used.cpu_s * 1e6 / row.calls,
                used.segments / row.calls)


def time_rows(ways: list[Way], rows: list[Row], rounds: int) -> Costs:
    """A first round is not counted, so that connections are open. Node.js gets further calls before that,
    because it compiles a function only once that has been used a lot."""
    costs: Costs = defaultdict(list)
    for way, row in itertools.product(ways, rows):
        if way.name.startswith(('node', 'ioredis')):
            time_turn(way, row._replace(calls=WARMING_TURNS * row.calls))
    for number in range(rounds + 1):
        for row in rows:
            for way in ways[::1 if number % 2 else -1]:
                if (cost := time_turn(way, row)) and number > 0:
                    costs[row, way.name].append(cost)
    return costs


def caller_cell(costs: Costs, row: Row, name: str) -> str:
    own, others = costs[row, name], costs[row, YARDSTICKS.get(name.removesuffix(' beside'), '')]
    ratios = [mine.caller_us / theirs.caller_us for mine, theirs in zip(own, others)]
    ratio = f' ({statistics.median(ratios):.1f})' if ratios else ''
    return f'{statistics.median(each.caller_us for each in own):,.0f}{ratio}'


def servers_cell(costs: Costs, row: Row, name: str) -> str:
    _, servers_us, segments = map(statistics.median, zip(*costs[row, name]))
    return f'{servers_us:,.0f}' + (f' / {segments:,.0f}' if IN_NAMESPACE in os.environ else '')


def print_table(title: str, costs: Costs, rows: list[Row], names: list[str],
                cell: Callable[[Costs, Row, str], str]) -> None:
    print(markdown([[title, *names], *(
        [row.title, *(cell(costs, row, name) if costs[row, name] else '' for name in names)]
        for row in rows)]), flush=True)


def time_tool(stores: Stores, count: int, value_bytes: int) -> None:
    def children_s() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    def tool(*words: str) -> None:
        subprocess.run([SHOAL, *words], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                       env={**os.environ, **stores.variables})

    def line(title: str, meter: Meter, work: Callable[[], object]) -> list[str]:
        before = children_s()
        with meter.measure() as used:
            work()
        own_s = children_s() - before
        return [title, f'{own_s * 1e6 / count:.1f}' if own_s else '', f'{used.cpu_s * 1e6 / count:.1f}']

    rows = {f'key{number}': json.dumps({'key': f'key{number}', 'text': 'v' * value_bytes})
            for number in range(count)}
    file, backup = (str(stores.directory / name) for name in ('rows.jsonl', 'backup'))
    pathlib.Path(file).write_text('\n'.join(rows.values()) + '\n')
    commands = [('load', 'loaded', file, '--format', 'jsonl', '--key', 'key'), ('list', 'loaded'),
                ('export', 'loaded'), ('backup', backup, 'loaded'), ('drop', 'loaded'),
                ('restore', backup, '--bucket', 'loaded', '--as', 'restored', '--yes')]
    with stores.client() as db:
        lines = [line("Python's put_many", stores.nodes, lambda: db.put_many('put', rows, overwrite=True))]
    lines += [line(f'shoal {words[0]}', stores.nodes, lambda: tool(*words)) for words in commands]
    print(markdown([[f'µs for each of {count:,} keys', 'tool', 'nodes'], *lines]))


def parse_flags() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    for flag, default, text in [
            ('nodes', 3, 'in the cluster'), ('small', 10, 'keys or items of a small input'),
            ('large', 1000, 'and of a large one'), ('value-bytes', 100, 'of most values'),
            ('large-value-bytes', 512 << 10, 'of a large value'), ('callers', 1, 'that call at once'),
            ('rounds', 5, 'that count'), ('scale', 1, 'multiplies the calls of a turn'),
            ('rows', '', 'a regular expression that is searched in their titles'),
            ('ways', '.*', 'a regular expression for the whole names of the interfaces')]:
        parser.add_argument(f'--{flag}', type=type(default), default=default, help=f'{text} (%(default)r)')
    parser.add_argument('--tls', action='store_true', help='between all callers and their servers')
    parser.add_argument('--beside', type=pathlib.Path, metavar='TREE',
                        help='adds the libraries for Python, Node.js and Go of another source tree')
    parser.add_argument('--beside-tool', metavar='SHOAL', help='adds the gateway of another build')
    return parser.parse_args()


def enter_namespace() -> None:
    """The kernel counts the segments of a whole network namespace."""
    if IN_NAMESPACE not in os.environ and subprocess.run(['unshare', '--net', 'true'],
                                                         capture_output=True).returncode == 0:
        os.execvpe('unshare', ['unshare', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh',
                               sys.executable, *sys.argv], {**os.environ, IN_NAMESPACE: '1'})


def main() -> int:
    flags = parse_flags()
    enter_namespace()
    rows = rows_of(flags)
    with temporary_cluster() as cluster:
        stores = Stores(cluster, flags)
        stores.fill({(row.operation, row.size) for row in rows})
        with open_ways(stores, flags) as ways:
            costs = time_rows(ways, rows, flags.rounds)
        own = [way.name for way in ways if way.meter is stores.nodes]
        print_table('µs of the caller', costs, rows, own, caller_cell)
        yardstick = [way.name for way in ways if way.meter is not stores.nodes][:1]
        print_table('µs of the servers', costs, rows, own + yardstick, servers_cell)
        if re.fullmatch(flags.ways, 'tool'):
            time_tool(stores, 20 * flags.large, flags.value_bytes)
    return 1 if any(way.failed for way in ways) else 0


if __name__ == '__main__':
    sys.exit(main())
