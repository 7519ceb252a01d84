#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The CPU time that a client spends on a get, beside redis-py and ioredis: `tests/bench/run clients`.

A second table has the time for batches of registers (register_batches.py).

Each pair takes turns in one process, and a row shows the medians of its rounds. Exits with 1 if a
ratio is above its limit."""
import argparse
import asyncio
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time

import redis
import redis.asyncio

import register_batches

HERE = pathlib.Path(__file__).resolve().parent
CLIENTS = HERE.parents[1] / 'proto/client'
sys.path[:0] = [str(HERE.parent / 'cluster'), str(CLIENTS / 'python')]
import shoal  # noqa: E402
from harness.cluster import temporary_cluster, wait_until  # noqa: E402
from harness.redis_port import start_original  # noqa: E402

IOREDIS = 'ioredis@5.4.1'
KEYS = [f'key{number:013}' for number in range(6400)]  # more than the Python client remembers
VALUE = b'v' * 100
AT_ONCE = 64


def take_turns(rounds, *runs):
    """For each run, the microseconds a get of each round. A first round warms up."""
    def measure(run):
        begun = time.process_time()
        run()
        return (time.process_time() - begun) / len(KEYS) * 1e6
    return list(zip(*[[measure(run) for run in runs] for _ in range(rounds + 1)][1:]))


def in_sequence(address, port, rounds):
    def ours():
        for key in KEYS:
            assert db.get('b', key).values[0] == VALUE

    def theirs():
        for key in KEYS:
            assert peer.get(key) == VALUE

    with shoal.Client(address) as db, redis.Redis('127.0.0.1', port) as peer:
        return take_turns(rounds, ours, theirs)


def in_tasks(address, port, rounds):
    async def ours(keys):
        for key in keys:
            assert (await db.get('b', key)).values[0] == VALUE

    async def theirs(keys):
        for key in keys:
            assert await peer.get(key) == VALUE

    async def together(task):
        await asyncio.gather(*(task(KEYS[first::AT_ONCE]) for first in range(AT_ONCE)))

    db, peer = shoal.AsyncClient(address), redis.asyncio.Redis(host='127.0.0.1', port=port)
    with asyncio.Runner() as runner:
        times = take_turns(rounds, lambda: runner.run(together(ours)), lambda: runner.run(together(theirs)))
        runner.run(db.close())
        runner.run(peer.close())
    return times


def in_node(address, port, rounds):
    package = pathlib.Path(os.environ['BUILD']) / 'bench-clients'
    shutil.copytree(CLIENTS / 'node', package, dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns('node_modules'))
    shutil.copy(HERE / 'clients.mjs', package)
    if not (package / 'node_modules/ioredis').exists():
        subprocess.run(['npm', 'install', '--omit=dev', '--no-save', '--prefer-offline', '--no-audit',
                        '--no-fund', '--ignore-scripts', IOREDIS], cwd=package, check=True, stdout=sys.stderr)
    given = json.dumps([address, port, rounds, AT_ONCE, KEYS, VALUE.decode()])
    return json.loads(subprocess.check_output(['node', package / 'clients.mjs'], input=given, text=True))


ROWS = [('Python, in sequence', in_sequence, 2), (f'Python, {AT_ONCE} asyncio tasks', in_tasks, 1.5),
        (f'Node.js, {AT_ONCE} at once', in_node, 1.2)]


def fill(node, port):
    with node.connect() as client:
        for first in range(0, len(KEYS), 100):
            client.pipeline([('put', 'b', key, VALUE, {'w': 'all'}) for key in KEYS[first:first + 100]])

    def filled():
        try:
            return redis.Redis('127.0.0.1', port).mset(dict.fromkeys(KEYS, VALUE))
        except redis.ConnectionError:
            return False
    wait_until('redis has the keys', filled)


def compare(cluster, port, arguments):
    node = cluster.start('abcdef'[:arguments.nodes], loops=1)[0]
    fill(node, port)
    print(f'redis-py {redis.__version__} {"with" if redis.utils.HIREDIS_AVAILABLE else "without"} hiredis, '
          f'{IOREDIS}\n\n| CPU a get | Shoal, us | redis, us | ratio | limit |\n|---|---|---|---|---|')
    within = True
    for name, run, limit in () if arguments.only_batches else ROWS:
        ours, theirs = map(statistics.median, run(node.address, port, arguments.rounds))
        print(f'| {name} | {ours:.1f} | {theirs:.1f} | {ours / theirs:.2f} | {limit} |', flush=True)
        within &= ours / theirs <= limit
    with shoal.Client(node.address) as db:
        return register_batches.compare(db.registers, port, KEYS, VALUE, arguments.rounds) and within


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--nodes', type=int, default=3, choices=range(1, 7))
    parser.add_argument('--rounds', type=int, default=5)
    parser.add_argument('--only-batches', action='store_true', help='measure only the batches of registers')
    arguments = parser.parse_args()
    with temporary_cluster() as cluster:
        server = start_original(cluster, '--appendonly', 'yes')
        within = compare(cluster, server.port, arguments)
    sys.exit(int(not within))


if __name__ == '__main__':
    main()
