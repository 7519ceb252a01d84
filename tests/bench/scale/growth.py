#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What operations cost with one and with ten million keys: run by `tests/bench/run growth`.

Prints the CPU time of all nodes together. Exits with 1 if a cost grows over twice as fast as its work."""
import argparse
import contextlib
import os
import pathlib
import sys
import tempfile
import time
from collections.abc import Iterator

sys.path[1:1] = [str(pathlib.Path(__file__).resolve().parents[2] / name) for name in ('bench', 'cluster')]
import data_set  # noqa: E402
from cpu_time import cpu_s  # noqa: E402
from harness.changes import command, newcomers  # noqa: E402
from harness.cluster import Cluster, Node, wait_whole  # noqa: E402

PATIENCE_S = 3600
NOISE_S = 0.1  # the CPU time of ended processes is counted in ticks
FEW = 500
CHECKPOINTS = '*.index'
Costs = dict[tuple[str, bool], tuple[float, float]]  # by (what, its work grows with the keys): CPU, time


def spent_s(cluster: Cluster) -> float:
    """Of running nodes, and of all children that have ended. The tool's own share is small."""
    return cpu_s(node.pid for node in cluster.nodes if node.running()) + sum(os.times()[2:4])


def wait_keys(nodes: list[Node], keys: int) -> None:
    """Asks seldom, because the questions count as cost."""
    end = time.monotonic() + PATIENCE_S
    while sum(node.status()['keys'] for node in nodes) != 3 * keys:
        assert time.monotonic() < end, f'the nodes do not come to {keys} keys'
        time.sleep(0.2)


def measure(cluster: Cluster, data: pathlib.Path, keys: int, short: bool) -> Costs:
    costs: Costs = {}

    @contextlib.contextmanager
    def timed(what: str, grows: bool) -> Iterator[None]:
        cpu, begun = spent_s(cluster), time.monotonic()
        yield
        costs[what, grows] = spent_s(cluster) - cpu, time.monotonic() - begun
        print(f'{keys:,} keys: {what}: CPU %.2f s in %.1f s' % costs[what, grows], file=sys.stderr)

    def start() -> None:
        for node in nodes:
            node.start()
        wait_whole(nodes, PATIENCE_S)

    def stop() -> None:
        for node in nodes:
            node.stop()

    def put_few() -> None:
        first.connect().pipeline([('put', 'few', f'k{i}', 'v', {'w': 'all', 'lww': True})
                                  for i in range(FEW)])

    nodes = first, *_ = data_set.start_copy(cluster, data, epoch_ms=1000, purge_delay='1 s')
    put_few()
    with timed('stop', True):
        stop()
    with timed('start', True):
        start()
    put_few()
    for node in nodes:
        node.kill()
    with timed('start after `kill -9`', True):
        start()
    stop()
    for path in [path for node in nodes for path in node.data.rglob(CHECKPOINTS)]:
        path.unlink()
    with timed('reading the whole log, and writing a checkpoint', True):
        start()
        stop()
    assert all(any(node.data.rglob(CHECKPOINTS)) for node in nodes)
    start()
    command(first, 'repair --wait', seconds=PATIENCE_S)
    with timed('`repair --wait` with equal copies', False):
        command(first, 'repair --wait', seconds=PATIENCE_S)
    with timed('1,000 `status`', False):
        for _ in range(1000):
            first.status()
    with timed('`list` of a bucket with 500 keys, ten times', False):
        for _ in range(10):
            assert command(first, 'list few --count').split()[0] == str(FEW)
    with timed('`drop` and purge of those keys', False):
        command(first, 'drop few')
        wait_keys(nodes, keys)
    if short:
        return costs
    with timed('`list` of all keys', True):
        command(first, 'list bench --count', seconds=PATIENCE_S)
    nodes += newcomers(cluster, first, 'd', segment_bytes=None, epoch_ms=1000, purge_delay='1 s')
    with timed('adding a fourth node, with the handover', True):
        command(first, 'add d --wait', seconds=PATIENCE_S)
        wait_keys(nodes, keys)
    with timed('`drop` and purge of all keys', True):
        command(first, 'drop bench', seconds=PATIENCE_S)
        wait_keys(nodes, 0)
    return costs


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--keys', type=int, default=10_000_000, help='the larger size')
    parser.add_argument('--data', type=pathlib.Path, help='keeps the data sets for later runs')
    parser.add_argument('--short', action='store_true', help='does not list, move and drop all keys')
    arguments = parser.parse_args()
    results = []
    for keys in arguments.keys // 10, arguments.keys:
        with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
            data, cluster = (arguments.data or pathlib.Path(directory)) / str(keys), Cluster(directory)
            data_set.load(data, keys)
            try:
                results.append(measure(cluster, data, keys, arguments.short))
            finally:
                faults = cluster.end()
            assert not faults, faults
    print(f'| CPU s of all nodes | {arguments.keys // 10:,} keys | {arguments.keys:,} | ratio |')
    print('|---|---|---|---|')
    met = True
    for (what, grows), (small, _) in results[0].items():
        large = results[1][what, grows][0]
        met &= large <= 2 * small * (10 if grows else 1) + NOISE_S
        print(f'| {what} | {small:.2f} | {large:.2f} | {large / small:.1f} |')
    return 0 if met else 1


if __name__ == '__main__':
    sys.exit(main())
