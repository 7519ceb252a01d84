#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what compression saves and costs, with Debian's package descriptions as JSON documents.

Two nodes, each a cluster of its own, store the same values, and one of them compresses. For each
kind of value, the benchmark prints:

    disk        the log, the checkpoint and the dictionaries, over the size of the values. The unused
                end of the open segment and the spare files are left out: they do not grow with the data
    background  the CPU that the node used after the last put, for each record
    get         the CPU of a get from the page cache; the median of the rounds

The descriptions come from `apt-cache dumpavail`, so `apt-get update` must have run."""
import argparse
import json
import os
import pathlib
import statistics
import subprocess
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import SHOAL, Node, temporary_cluster, wait_until  # noqa: E402
from harness.soak_faults import in_bursts  # noqa: E402
from speed import System  # noqa: E402

IDLE_S = 13  # a store is idle after ten seconds without a put


def package_descriptions() -> list[bytes]:
    text = subprocess.run(['apt-cache', 'dumpavail'], capture_output=True, text=True, check=True).stdout
    documents = []
    for paragraph in filter(None, text.split('\n\n')):
        lines = paragraph.replace('\n ', ' ').splitlines()
        documents.append(json.dumps(dict(line.partition(': ')[::2] for line in lines)).encode())
    if not documents:
        sys.exit('apt knows no packages: run apt-get update')
    return documents


def load(node: Node, values: list[bytes]) -> None:
    """Under the keys that `shoal bench` reads."""
    puts = [('put', 'bench', f'key{number:013}', value) for number, value in enumerate(values)]
    assert all(isinstance(answer, dict) for answer in in_bursts(node, puts))


def wait_quiet(node: Node) -> None:
    def is_quiet() -> bool:
        before = cpu_s([node.pid])
        time.sleep(2)
        return bool(cpu_s([node.pid]) - before < 0.02)

    wait_until('compaction has ended', is_quiet, 300)


def disk_bytes(node: Node) -> int:
    """Stops the node, so that it has a checkpoint."""
    log_bytes: int = node.status()['log_bytes']
    node.stop()
    return log_bytes + sum(path.stat().st_size for path in node.data.rglob('*')
                           if path.suffix in ('.index', '.dict'))


def measure(title: str, values: list[bytes], arguments: argparse.Namespace) -> None:
    size = sum(map(len, values))
    print(f'{len(values):,} {title} of {size / len(values):.0f} B', flush=True)
    with temporary_cluster() as cluster:
        nodes = {name: cluster.start([name], compression=setting, segment_bytes=None, loops=1, n_max=1)[0]
                 for name, setting in (('off', 'false'), ('on', 'true'))}
        loaded = {}
        for name, node in nodes.items():
            load(node, values)
            loaded[name] = cpu_s([node.pid])
        time.sleep(IDLE_S)
        wait_quiet(nodes['on'])
        background = {name: cpu_s([node.pid]) - loaded[name] for name, node in nodes.items()}
        systems = {name: System([node.pid], SHOAL, [node.client_port], []) for name, node in nodes.items()}
        flags = f'--mode get --keys {len(values)} --depth 16 --seconds {arguments.seconds}'
        rounds = [{name: system.run(flags)['cpu'] for name, system in systems.items()}
                  for _ in range(arguments.rounds)]
        for name, node in nodes.items():
            systems[name].end()
            print(f'  compression {name:<4} disk {disk_bytes(node) / size:.2f}'
                  f'  background {background[name] / len(values) * 1e6:5.1f} us'
                  f'  get {statistics.median(each[name] for each in rounds):5.1f} us')
        added = sorted(each['on'] - each['off'] for each in rounds)
        print(f'  a get takes {statistics.median(added):.1f} us more ({added[0]:.1f} to {added[-1]:.1f})')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--rounds', type=int, default=5)
    parser.add_argument('--seconds', type=int, default=1, help='of a round')
    arguments = parser.parse_args()
    documents = package_descriptions()
    measure('JSON documents', documents, arguments)
    measure('random values', [os.urandom(len(each)) for each in documents], arguments)


if __name__ == '__main__':
    main()
