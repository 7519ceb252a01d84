#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Copies a store of ten times its memory from a slow disk: run by `tests/bench/run large`.

One node is filled with values of 1 kB, and reorders its log. A copy of that store is then backed up,
refills a second owner, and gives half of its keys to a new node. The node's reads are limited like
those of an ordinary cloud disk. A log that is not reordered needs one read for each key, and this
program exits with 1 if any of the three needs more than a tenth of that. It needs root, and 6 GB in
TMPDIR."""
import argparse
import contextlib
import pathlib
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[2] / 'cluster'))
from harness.admin import metrics, with_admin  # noqa: E402
from harness.changes import command  # noqa: E402
from harness.cluster import TOOL, Cluster, Node, temporary_cluster, wait_until  # noqa: E402
from harness.large_stores import RECORD_SIZE, Disk, confined, insert, wait_reordered  # noqa: E402

READS_PER_S, BYTES_PER_S = 3000, 125_000_000
PATIENCE_S = 1800
READS_PER_KEY_MAX = 0.1


class Figures(NamedTuple):
    keys_per_s: float
    reads_per_key: float
    bytes_per_key: float


class Run:
    """The measurements, each of which leaves the node's store as it was."""

    def __init__(self, cluster: Cluster, node: Node, memory: int) -> None:
        self.cluster, self.node, self.memory = cluster, node, memory

    @contextlib.contextmanager
    def on_copy(self) -> Iterator[Disk]:
        """Runs the node, and afterwards puts its store back."""
        kept = self.cluster.directory / 'kept'
        shutil.copytree(self.node.data, kept)
        try:
            with confined(self.node, self.memory) as disk:
                yield disk
        finally:
            shutil.rmtree(self.node.data)
            kept.rename(self.node.data)

    def measure(self, disk: Disk, begin: Callable[[], object], done: Callable[[], bool]) -> Figures:
        def records() -> float:
            return sum(value for name, value in metrics(self.node).items()
                       if name.startswith('shoal_disk_reads_total'))
        disk.limit(READS_PER_S, BYTES_PER_S)
        begun, first, before = time.monotonic(), records(), disk.read()
        begin()
        wait_until('all keys are copied', done, PATIENCE_S)
        keys, after = records() - first, disk.read()
        rate = keys / (time.monotonic() - begun)
        disk.lift_limit()
        return Figures(rate, (after[0] - before[0]) / keys, (after[1] - before[1]) / keys)

    def newcomer(self) -> Node:
        other = self.cluster.add('b', seed=f'127.0.0.1:{self.node.node_port}', n_max=2, segment_bytes=None)
        other.start()
        wait_until('a knows b', lambda: 'b' in (each['name'] for each in self.node.status()['members']))
        return other

    def has_moved(self) -> bool:
        return not self.node.status()['epoch']['changing']

    def backup(self) -> Figures:
        target = self.cluster.directory / 'backups'
        with confined(self.node, self.memory) as disk, subprocess.Popen(
                [*TOOL, 'backup', target, '--node', self.node.address], stdout=subprocess.DEVNULL) as tool:
            figures = self.measure(disk, lambda: None, lambda: tool.poll() is not None)
            assert not tool.returncode
        shutil.rmtree(target)
        return figures

    def join(self) -> Figures:
        """The new node takes half of the partitions, so the old one must skip the others."""
        with self.on_copy() as disk:
            command(self.node, 'replicas 1 --wait')
            other = self.newcomer()
            figures = self.measure(disk, lambda: command(self.node, 'add b'), self.has_moved)
            other.kill()
        other.wipe()
        return figures

    def refill(self) -> Figures:
        """The second owner joins while the store is in the cache, and then loses its disk."""
        kept = self.cluster.directory / 'kept'
        shutil.copytree(self.node.data, kept)
        self.node.start()
        wait_until('a serves', self.node.serves, PATIENCE_S)
        keys, other = self.node.status()['keys'], self.newcomer()
        command(self.node, 'add b --wait', seconds=PATIENCE_S)
        other.kill()
        other.wipe()
        self.node.stop()
        with confined(self.node, self.memory) as disk:
            figures = self.measure(disk, lambda: wait_until('b serves', other.start().serves),
                                   lambda: other.status()['keys'] == keys)
            other.kill()
        other.wipe()
        shutil.rmtree(self.node.data)
        kept.rename(self.node.data)
        return figures

    def rows(self, names: list[str]) -> dict[str, Figures]:
        found = {}
        for name in names:
            found[name] = each = getattr(self, name)()
            print(f'  {name:7} {each.keys_per_s:8,.0f} keys/s {each.reads_per_key:7.3f} reads and '
                  f'{each.bytes_per_key / 1000:.1f} kB a key', flush=True)
        return found


def reorder(node: Node, memory: int) -> None:
    with confined(node, memory) as disk:
        disk.limit(READS_PER_S, BYTES_PER_S)
        begun = time.monotonic()
        wait_reordered(node, PATIENCE_S)
        now = metrics(node)
        print(f'after the node has reordered {now["shoal_store_reordered_bytes_total"] / 1e6:,.0f} MB '
              f'in {time.monotonic() - begun:.0f} s', flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument('rows', nargs='*', default=['backup', 'join', 'refill'], help='backup, join, refill')
    parser.add_argument('--memory-mib', type=int, default=128, help='of the node (128)')
    parser.add_argument('--times', type=float, default=10, help='the size of the store over that (10)')
    arguments = parser.parse_args()
    memory = arguments.memory_mib << 20
    keys = int(arguments.times * memory / RECORD_SIZE)
    with temporary_cluster() as cluster:
        # The index alone takes half of the memory, which the default of memory_max does not allow here.
        node, = with_admin(cluster, 'a', n_max=2, segment_bytes=None, memory_max=memory,
                           reorder_log='false')
        node.start()
        wait_until('a serves', node.serves)
        insert(node, keys, seconds=PATIENCE_S)
        node.stop()
        print(f'{keys:,} keys in {keys * RECORD_SIZE / 1e6:,.0f} MB', flush=True)
        node.settings['reorder_log'] = 'true'
        reorder(node, memory)
        found = Run(cluster, node, memory).rows(arguments.rows)
    return int(any(each.reads_per_key > READS_PER_KEY_MAX for each in found.values()))


if __name__ == '__main__':
    sys.exit(main())
