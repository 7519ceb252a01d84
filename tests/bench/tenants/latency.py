#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""One token's latency on three nodes while another sends ten times its rate, and ignores the refusals.
`tests/bench/run tenants` builds and starts this."""
import argparse
import contextlib
import json
import multiprocessing
import pathlib
import select
import signal
import statistics
import sys
import tempfile
import time

import msgpack

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'cluster'))
from harness.tokens import Tokens  # noqa: E402
from harness.cluster import Cluster, Node, shoal, wait_whole  # noqa: E402

TIMES = 10
STEP_S = 0.002
RATIO_MAX = 2


def flood(nodes: list[Node], tokens: Tokens, per_s: int) -> None:
    """Sends so many puts a second to each node, and discards the answers."""
    sockets = [tokens.connect(node, 'noisy').socket for node in nodes]
    puts = [msgpack.packb([0, i, 'put', ['noisy', f'k{i}', bytes(100), {'lww': True}]]) for i in range(997)]
    begun, sent = time.monotonic(), 0
    while True:
        due = int((time.monotonic() - begun) * per_s)
        burst, sent = b''.join(puts[i % len(puts)] for i in range(sent, due)), due
        for each in sockets:
            each.sendall(burst)
        for each in select.select(sockets, [], [], 0)[0]:
            each.recv(1 << 20)
        time.sleep(STEP_S)


def p99_ms(node: Node, tokens: Tokens, arguments: argparse.Namespace) -> float:
    said = shoal('bench', '--json', '--node', node.address, '--token-file', tokens.file('quiet'), '--bucket',
                 'quiet', '--keys', 1000, '--rate', arguments.quiet_rate, '--seconds', arguments.seconds)
    result = json.loads(said.stdout)['all']
    assert not result['errors'], result
    return result['p99_us'] / 1000


def measure(cluster: Cluster, arguments: argparse.Namespace) -> bool:
    tokens = Tokens(cluster)
    tokens.make('quiet', 'write', exact_bucket='quiet')
    tokens.make('noisy', 'write', exact_bucket='noisy', requests_per_s=arguments.rate)
    nodes = cluster.add_group('abc', client_auth_file=tokens.path, loops=1)
    for node in nodes:
        node.token = tokens.tokens['quiet']
        node.start()
    wait_whole(nodes)
    rows = {'alone': 0, 'beside a token at its rate': 1, 'beside a token at ten times its rate': TIMES}
    figures: dict[int, list[float]] = {times: [] for times in rows.values()}
    for _ in range(arguments.rounds):
        for times in figures:
            sender = multiprocessing.Process(target=flood, args=(nodes, tokens, times * arguments.rate),
                                             daemon=True)
            with contextlib.ExitStack() as stack:
                if times:
                    sender.start()
                    stack.callback(sender.join)
                    stack.callback(sender.kill)
                    time.sleep(0.3)  # the first second's burst is not steady load
                figures[times].append(p99_ms(nodes[0], tokens, arguments))
                assert not times or sender.is_alive()
    for name, times in rows.items():
        print(f'  p99 in ms, {name:<40}{statistics.median(figures[times]):8.2f}  of {figures[times]}')
    return statistics.median(figures[TIMES]) <= RATIO_MAX * statistics.median(figures[0])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--rate', type=int, default=1000, help='of the limited token, on each node')
    parser.add_argument('--quiet-rate', type=int, default=1000, help='requests a second of the other one')
    parser.add_argument('--seconds', type=int, default=2, help='of each measurement')
    parser.add_argument('--rounds', type=int, default=3)
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(pathlib.Path(directory))
        try:
            return 0 if measure(cluster, arguments) else 1
        finally:
            cluster.end()


if __name__ == '__main__':
    sys.exit(main())
