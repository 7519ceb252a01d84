#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what Redis clients pay for the order of their commands, and for atomic commands with several keys.

Gateways with and without --redis-non-atomic serve the same three nodes in alternating turns, and with --old
so does the tool of another release. Each cell has the median of the calls a second, and in brackets that of
the servers' CPU time for a call. It needs the ioredis that `tests/run redis` installs."""
import argparse
import json
import pathlib
import shutil
import statistics
import subprocess
import sys
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(1, str(HERE.parent / 'cluster'))
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import Cluster, temporary_cluster, wait_voting  # noqa: E402
from harness.redis_port import Server, add_gateway  # noqa: E402

MIX = ['get', 'set', 'incr', 'eval']
CACHE = ['mget'] * 7 + ['mset'] * 2 + ['del']
CASES: dict[str, dict[str, Any]] = {
    'one caller': {'calls': MIX, 'callers': 1},
    'pipelines of 1,000 SETs': {'calls': ['pipeline'], 'callers': 1},
    'mix on one connection': {'calls': MIX},
    'mix on one connection, 100 keys': {'calls': MIX, 'keys': 100},
    '90 % GETs on one connection': {'calls': ['get'] * 9 + ['set']},
    'mix on four connections, 100 keys': {'calls': MIX, 'keys': 100, 'connections': 4},
    'mix at two gateways, 100 keys': {'calls': MIX, 'keys': 100, 'connections': 4, 'gateways': 2},
    'cache': {'calls': CACHE, 'connections': 100},
    'cache, 20 keys': {'calls': CACHE, 'keys': 20, 'connections': 100},
    'cache at two gateways, 20 keys': {'calls': CACHE, 'keys': 20, 'connections': 100, 'gateways': 2},
}


def start_gateways(cluster: Cluster, old: str | None) -> dict[str, list[Server]]:
    nodes = cluster.start('abc', loops=1)
    wait_voting(nodes)
    pairs = {'default': [add_gateway(cluster, nodes) for _ in 'ab'],
             '--redis-non-atomic': [add_gateway(cluster, nodes, '--redis-non-atomic') for _ in 'ab']}
    if old:
        pairs['old'] = [add_gateway(cluster, nodes) for _ in 'ab']
        for gateway in pairs['old']:
            gateway.program = pathlib.Path(old).resolve()
    return {name: [gateway.start() for gateway in pair] for name, pair in pairs.items()}


def measure(cluster: Cluster, gateways: list[Server], case: dict[str, Any]) -> tuple[float, float, int]:
    ports = [gateway.port for gateway in gateways[:case.get('gateways', 1)]]
    pids = [server.pid for server in cluster.nodes]
    before_s = cpu_s(pids)
    result = json.loads(subprocess.check_output(
        ['node', cluster.directory / 'redis_order.mjs',
         json.dumps({'connections': 1, 'callers': 100, 'keys': 10000, 'ports': ports, **case})]))
    return result['rate'], (cpu_s(pids) - before_s) * 1e6 / max(result['done'], 1), result['failed']


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--old', help='the program `shoal` of another release')
    parser.add_argument('--only', default='', help='run only the cases whose name has this text')
    parser.add_argument('--turns', type=int, default=5)
    parser.add_argument('--seconds', type=float, default=2)
    arguments = parser.parse_args()
    with temporary_cluster() as cluster:
        (cluster.directory / 'node_modules').symlink_to(HERE.parents[1] / 'build/npm/node_modules')
        shutil.copy(HERE / 'redis_order.mjs', cluster.directory)
        pairs = start_gateways(cluster, arguments.old)
        print('| case |', ' | '.join(pairs), '|\n|' + '---|' * (len(pairs) + 1))
        for name in (name for name in CASES if arguments.only in name):
            case = {**CASES[name], 'seconds': arguments.seconds}
            turns = [[measure(cluster, pair, case) for pair in pairs.values()]
                     for _ in range(arguments.turns)]
            cells = [f'{statistics.median(rates):,.1f} ({statistics.median(costs):,.0f} µs)'
                     + f', {sum(failed)} failed' * any(failed)
                     for rates, costs, failed in (zip(*column) for column in zip(*turns))]
            print(f'| {name} |', ' | '.join(cells), '|', flush=True)


if __name__ == '__main__':
    main()
