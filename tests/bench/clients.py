#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The CPU time that a client spends on a get, a put and an overwrite, beside redis-py and ioredis:
`tests/bench/run clients`. For Redis, both kinds of write are a SET.

A second table has the memory that a large batch of overwrites holds for each key that is not sent yet.
A third has the time for batches of registers (register_batches.py).

The clients of a row take turns in one process, and the row shows the medians of its rounds. Exits with 1 if
a figure is above its limit."""
import argparse
import asyncio
import importlib.util
import itertools
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time
import tracemalloc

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
BATCH_KEYS = 50_000
BATCH_BYTES_MAX = {'Python': 300, 'Node.js': 800}  # for each key
NEW_KEYS = (f'new{number:013}' for number in itertools.count())  # a put to an old key would add a sibling


class Libraries:
    """The Python and Node.js clients of this tree, or of a commit."""

    def __init__(self, commit=None):
        self.python, self.node = shoal, pathlib.Path(os.environ['BUILD']) / 'bench-clients'
        if not commit:
            shutil.copytree(CLIENTS / 'node', self.node, dirs_exist_ok=True,
                            ignore=shutil.ignore_patterns('node_modules'))
            shutil.copy(HERE / 'clients.mjs', self.node)
            if not (self.node / 'node_modules/ioredis').exists():
                subprocess.run(['npm', 'install', '--omit=dev', '--no-save', '--prefer-offline', '--no-audit',
                                '--no-fund', '--ignore-scripts', IOREDIS], cwd=self.node, check=True,
                               stdout=sys.stderr)
            return
        shutil.rmtree(folder := self.node / 'earlier', ignore_errors=True)
        folder.mkdir()
        archive = subprocess.check_output(['git', 'archive', commit, 'python', 'node'], cwd=CLIENTS)
        subprocess.run(['tar', '-x', '-C', folder], input=archive, check=True)
        spec = importlib.util.spec_from_file_location('earlier', folder / 'python/shoal/__init__.py')
        self.python = sys.modules['earlier'] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(self.python)
        self.node = folder / 'node'


def call_of(kind, client):
    """A function that takes a key. `client` is one of Shoal or of Redis."""
    if not hasattr(client, 'put'):
        return client.get if kind == 'get' else lambda key: client.set(key, VALUE)
    return {'get': lambda key: client.get('b', key), 'put': lambda key: client.put('b', key, VALUE),
            'overwrite': lambda key: client.put('b', key, VALUE, overwrite=True)}[kind]


def check(result):
    """Writes fail with an exception, but a get might find nothing."""
    assert result is not None and getattr(result, 'values', None) != []


def take_turns(kind, rounds, run, clients):
    """Returns a row for each client, with its CPU microseconds per call in each round but the warm-up."""
    def measure(client):
        keys = list(itertools.islice(NEW_KEYS, len(KEYS))) if kind == 'put' else KEYS
        begun = time.process_time()
        run(call_of(kind, client), keys)
        return (time.process_time() - begun) / len(KEYS) * 1e6
    return list(zip(*[[measure(client) for client in clients] for _ in range(rounds + 1)][1:]))


def in_sequence(kind, libraries, address, port, rounds):
    def run(call, keys):
        for key in keys:
            result = call(key)
        check(result)

    clients = [redis.Redis('127.0.0.1', port), *(each.python.Client(address) for each in libraries)]
    times = take_turns(kind, rounds, run, clients)
    for client in clients:
        client.close()
    return times


def in_tasks(kind, libraries, address, port, rounds):
    async def task(call, keys):
        for key in keys:
            result = await call(key)
        check(result)

    async def together(call, keys):
        await asyncio.gather(*(task(call, keys[first::AT_ONCE]) for first in range(AT_ONCE)))

    clients = [redis.asyncio.Redis(host='127.0.0.1', port=port),
               *(each.python.AsyncClient(address) for each in libraries)]
    with asyncio.Runner() as runner:
        times = take_turns(kind, rounds, lambda *given: runner.run(together(*given)), clients)
        for client in clients:
            runner.run(client.close())
    return times


def in_node(kind, libraries, address, port, rounds):
    given = json.dumps([kind, [str(each.node) for each in libraries], address, port, rounds, AT_ONCE, KEYS,
                        VALUE.decode(), BATCH_KEYS])
    return json.loads(subprocess.check_output(['node', '--expose-gc', libraries[0].node / 'clients.mjs'],
                                              input=given, text=True))


async def batch_bytes(package, address):
    """The batch is cancelled when it has begun."""
    rows = [(f'row{number}', VALUE) for number in range(BATCH_KEYS)]
    async with package.AsyncClient(address) as db:
        await db.ping()
        tracemalloc.start()
        batch = asyncio.create_task(db.put_many('batch', rows, overwrite=True))
        await asyncio.sleep(0)
        held = tracemalloc.get_traced_memory()[0]
        tracemalloc.stop()
        batch.cancel()
        await asyncio.wait([batch])
    return held / BATCH_KEYS


# The limits are ratios to the time of the Redis client. Writes in sequence have none, because a busy machine
# can almost double their ratios. Compare those with an earlier release, by --beside.
ROWS = [('Python, in sequence', in_sequence, {'get': 2, 'put': None, 'overwrite': None}),
        (f'Python, {AT_ONCE} asyncio tasks', in_tasks, {'get': 1.5, 'put': 1.5, 'overwrite': 2.5}),
        (f'Node.js, {AT_ONCE} at once', in_node, {'get': 1.2, 'put': 2.2, 'overwrite': 4.5})]


def print_row(*cells):
    print('|', ' | '.join(map(str, cells)), '|', flush=True)


def print_head(*cells):
    print()
    print_row(*cells)
    print('|---' * len(cells) + '|')


def compare_calls(libraries, address, port, arguments):
    within = True
    print_head('CPU a call', 'call', 'Shoal, us', 'redis, us', 'ratio', 'limit',
               *(f'ratio of {commit}' for commit in arguments.beside))
    for name, run, limits in ROWS:
        for kind, limit in limits.items():
            theirs, ours, *earlier = map(statistics.median,
                                         run(kind, libraries, address, port, arguments.rounds))
            print_row(name, kind, f'{ours:.1f}', f'{theirs:.1f}', f'{ours / theirs:.2f}', limit or '-',
                      *(f'{each / theirs:.2f}' for each in earlier))
            within &= limit is None or ours / theirs <= limit
    return within


def compare_memory(libraries, address, port, arguments):
    held = {'Python': [asyncio.run(batch_bytes(each.python, address)) for each in libraries],
            'Node.js': in_node('memory', libraries, address, port, 0)}
    print_head(f'a batch of {BATCH_KEYS:,} keys', 'limit', 'bytes a key', *arguments.beside)
    for name, limit in BATCH_BYTES_MAX.items():
        print_row(name, limit, *map(round, held[name]))
    print()
    return all(held[name][0] <= limit for name, limit in BATCH_BYTES_MAX.items())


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
          f'{IOREDIS}')
    within = True
    if not arguments.only_batches:
        libraries = [Libraries(), *map(Libraries, arguments.beside)]
        within = compare_calls(libraries, node.address, port, arguments)
        within &= compare_memory(libraries, node.address, port, arguments)
    with shoal.Client(node.address) as db:
        return register_batches.compare(db.registers, port, KEYS, VALUE, arguments.rounds) and within


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--nodes', type=int, default=3, choices=range(1, 7))
    parser.add_argument('--rounds', type=int, default=5)
    parser.add_argument('--beside', nargs=1, default=[], metavar='COMMIT',
                        help='also measure the clients of this commit, such as those of an earlier release')
    parser.add_argument('--only-batches', action='store_true', help='measure only the batches of registers')
    arguments = parser.parse_args()
    with temporary_cluster() as cluster:
        server = start_original(cluster, '--appendonly', 'yes')
        within = compare(cluster, server.port, arguments)
    sys.exit(int(not within))


if __name__ == '__main__':
    main()
