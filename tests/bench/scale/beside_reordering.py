#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the delay of requests beside reordering with that beside compaction.

One node has a store of six times its memory, on a disk whose reads are limited like those of an ordinary
cloud disk. It takes gets and overwrites of a few keys at a fixed rate: first without work in the
background, then while it reorders its log, and at last while it compacts segments that are mostly dead.
A latency counts from the time at which its request was due. It needs root, and 2 GB in TMPDIR."""
import argparse
import json
import pathlib
import statistics
import sys
from typing import Any

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[2] / 'cluster'))
from harness.admin import with_admin  # noqa: E402
from harness.changes import reload_all  # noqa: E402
from harness.cluster import Node, shoal, temporary_cluster, wait_until  # noqa: E402
from harness.large_stores import RECORD_SIZE, VALUE_SIZE, Disk, confined, insert  # noqa: E402
from large_store import BYTES_PER_S, PATIENCE_S, READS_PER_S  # noqa: E402

MEMORY = 128 << 20
KEYS = 6 * MEMORY // RECORD_SIZE
ROUNDS, ROUND_S = 7, 2
BUSY_BYTES_PER_S = 2_000_000  # far more than the scrub reads under load


def bench(node: Node, *flags: object) -> dict[str, Any]:
    done = shoal('bench', '--node', node.address, '--json', *flags, timeout=PATIENCE_S)
    assert done.returncode == 0, done
    figures: dict[str, Any] = json.loads(done.stdout)['all']
    return figures


def measure(title: str, node: Node, disk: Disk, load: list[object], busy: bool = True) -> float:
    """Returns the median p99 in ms. Unless the node should be calm, only those rounds count in which it
    has read for its work in the background, because reordering pauses when it cannot keep ahead."""
    print(title)
    tails = []
    for _ in range(ROUNDS):
        before = disk.read()[1]
        figures = bench(node, *load, '--seconds', ROUND_S)
        read = (disk.read()[1] - before) / ROUND_S
        print(f'  p50 {figures["p50_us"] / 1000:5.2f} ms, p99 {figures["p99_us"] / 1000:6.2f} ms, '
              f'{sum(figures["errors"].values())} errors, {read / 1e6:5.1f} MB/s read', flush=True)
        if not busy or read >= BUSY_BYTES_PER_S:
            tails.append(figures['p99_us'] / 1000)
    if not tails:
        sys.exit('the node did no work in the background; lower --rate, or raise --gets')
    print(f'  median p99 of {len(tails)} rounds: {statistics.median(tails):.2f} ms')
    return float(statistics.median(tails))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument('--rate', type=int, default=2000, help='requests a second (2,000)')
    parser.add_argument('--gets', type=int, default=90, help='their percentage of the requests (90)')
    arguments = parser.parse_args()
    load = ['--bucket', 'hot', '--keys', 1000, '--value-size', VALUE_SIZE, '--rate', arguments.rate,
            '--gets', arguments.gets]
    with temporary_cluster() as cluster:
        node, = with_admin(cluster, 'a', n_max=1, segment_bytes=None, memory_max=MEMORY, reorder_log='false')
        node.start()
        wait_until('a serves', node.serves)
        insert(node, KEYS, seconds=PATIENCE_S)
        node.stop()
        with confined(node, MEMORY) as disk:
            disk.limit(READS_PER_S, BYTES_PER_S)
            measure('calm', node, disk, load, busy=False)
            reload_all([node], reorder_log='true')
            reordering = measure('beside reordering', node, disk, load)
            reload_all([node], reorder_log='false')
        node.start()
        wait_until('a serves', node.serves)
        # Random overwrites make all segments two thirds dead at about the same time.
        bench(node, '--gets', 0, '--value-size', 1, '--keys', KEYS, '--requests', KEYS * 5 // 4,
              '--batch', 50, '--depth', 200)
        node.stop()
        with confined(node, MEMORY) as disk:
            disk.limit(READS_PER_S, BYTES_PER_S)
            compaction = measure('beside compaction', node, disk, load)
    print(f'p99 beside reordering over that beside compaction: {reordering / compaction:.2f}')


if __name__ == '__main__':
    main()
