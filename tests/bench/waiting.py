#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""How soon one of many waiting requests learns of a put, and what waiting costs three nodes.
`tests/bench/run waiting` builds and starts this."""
import argparse
import itertools
import pathlib
import random
import signal
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'cluster'))
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import Client, Cluster, Node  # noqa: E402

CONNECTIONS = 30
WAIT_MS = 60000
VALUE = bytes(100)
IDLE_S = 5  # each node reads each key once in this time


def show(name: str, figure: float) -> None:
    print(f'  {name:<60}{figure:10.2f}', flush=True)


def park(clients: list[Client], keys: list[str]) -> None:
    """The key number i waits on the connection i modulo their number."""
    for client, key in zip(itertools.cycle(clients), keys):
        client.send('get', 'b', key, {'wait_ms': WAIT_MS})
    for client in clients:  # a node begins its reads in order
        client.call('get', 'b', 'last', {'wait_ms': 0, 'timeout_ms': WAIT_MS})


def wake_one(writer: Client, waiter: Client, key: str) -> tuple[float, float]:
    """Milliseconds until the waiter has its answer: from the put's answer, and from its request."""
    sent = time.perf_counter()
    writer.call('put', 'b', key, VALUE)
    acknowledged = time.perf_counter()
    _, answer = waiter.receive()
    woken = time.perf_counter()
    assert answer['changed'] and answer['values'] == [VALUE], answer
    waiter.send('get', 'b', key, {'wait_ms': WAIT_MS, 'version': answer['version']})
    return (woken - acknowledged) * 1000, (woken - sent) * 1000


def many_keys(nodes: list[Node], waiters: int, puts: int, seconds: float) -> None:
    clients = [node.connect() for node in nodes * (CONNECTIONS // len(nodes))]
    writers = [node.connect() for node in nodes]
    keys, pids = [f'key-{i}' for i in range(waiters)], [node.pid for node in nodes]
    memory = sum(node.rss() for node in nodes)
    park(clients, keys)
    print(f'{waiters} requests wait, each for a key of its own')
    show('bytes of memory for each, in all nodes', (sum(node.rss() for node in nodes) - memory) / waiters)
    before = cpu_s(pids)
    time.sleep(IDLE_S)
    show('% of a core while nothing changes, in all nodes', (cpu_s(pids) - before) / IDLE_S * 100)
    times = []
    for i in random.sample(range(waiters), min(puts, waiters)):
        times.append(wake_one(random.choice(writers), clients[i % len(clients)], keys[i]))
        time.sleep(seconds / puts)
    for since, column in zip(("the put's answer", "the put's request"), map(sorted, zip(*times))):
        for name, share in ('median', 0.5), ('p99', 0.99):
            show(f"ms from {since} to the waiter's answer, {name}", column[int(len(column) * share)])
    for client in clients + writers:
        client.close()


def one_key(nodes: list[Node], waiters: int) -> None:
    clients = [node.connect() for node in nodes * (CONNECTIONS // len(nodes))]
    park(clients, ['hot'] * waiters)
    nodes[0].call('put', 'b', 'hot', VALUE)
    acknowledged = time.perf_counter()
    for client in itertools.islice(itertools.cycle(clients), waiters):
        assert client.receive()[1]['changed']
    print(f'{waiters} requests wait for one key')
    show("ms from the put's answer until Python has read all answers",
         (time.perf_counter() - acknowledged) * 1000)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--waiters', type=int, default=10000)
    parser.add_argument('--puts', type=int, default=5000)
    parser.add_argument('--seconds', type=int, default=10, choices=range(1, 31), metavar='1..30',
                        help='over which the puts are spread')
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('terminated'))
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
        cluster = Cluster(directory)
        try:
            nodes = cluster.start('abc', segment_bytes=None)
            many_keys(nodes, arguments.waiters, arguments.puts, arguments.seconds)
            one_key(nodes, arguments.waiters)
        finally:
            cluster.end()


if __name__ == '__main__':
    main()
