#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Loads three nodes with keys of 100 B and stops them, so that benchmarks can start on copies.

The keys are those of `shoal bench --keys KEYS`, in the bucket `bench`."""
import argparse
import os
import pathlib
import shutil
import sys
from collections.abc import Iterable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from harness.cluster import Cluster, Node, shoal, wait_until, wait_whole  # noqa: E402

NAMES = 'abc'
SETTINGS = {'segment_bytes': None, 'loops': 1}


def load(directory: pathlib.Path, keys: int) -> None:
    """Does nothing if the directory has this data set already."""
    finished = directory / 'keys'
    if finished.exists():
        assert int(finished.read_text()) == keys, f'{directory} has another number of keys'
        return
    directory.mkdir(parents=True)
    cluster = Cluster(directory)
    try:
        nodes = cluster.start(NAMES, **SETTINGS)
        done = shoal('--node', nodes[0].address, 'bench', '--mode=insert', f'--keys={keys}',
                     f'--requests={keys}', '--depth=128', '--w=3', '--timeout-ms=60000', timeout=3600)
        assert done.returncode == 0, done.stderr
        wait_until('all nodes have all keys', lambda: all(node.status()['keys'] == keys for node in nodes))
    finally:
        faults = cluster.end()
    assert not faults, faults
    finished.write_text(f'{keys}\n')


def start_copy(cluster: Cluster, directory: pathlib.Path, **settings: object) -> list[Node]:
    """Starts three nodes on a copy of the data set, with ports and a cluster key of their own."""
    nodes: list[Node] = cluster.add_group(NAMES, **{**SETTINGS, **settings})
    for number, node in enumerate(nodes):
        shutil.copytree(directory / f'{number}-{node.name}/data', node.data)
    for node in nodes:
        node.start()
    wait_whole(nodes, 300)
    return nodes


def evict(nodes: Iterable[Node]) -> None:
    """Takes the nodes' files out of the page cache, except for pages that a running node has mapped."""
    for path in (path for node in nodes for path in node.data.rglob('*')):
        try:
            with open(path, 'rb') as file:
                os.fdatasync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        except (IsADirectoryError, FileNotFoundError):
            continue


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('directory', type=pathlib.Path)
    parser.add_argument('--keys', type=int, default=10_000_000)
    arguments = parser.parse_args()
    load(arguments.directory, arguments.keys)
