#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Time, bytes and memory of backups, and what they cost requests: run by `tests/bench/run backup`.

Exits with 1 if a figure misses its bound. The bounds are for ten million keys."""
import argparse
import base64
import dataclasses
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
from typing import Any

import data_set
from steady_load import Load

from harness.cluster import SHOAL, Cluster, Node, environment, shoal

ROWS = 'export', 'changes', 'load'


@dataclasses.dataclass
class Run:
    seconds: float
    mebibytes: float
    result: dict[str, Any]


class Bench:
    def __init__(self, nodes: list[Node], keys: int, directory: pathlib.Path, flags: list[str]) -> None:
        self.nodes, self.keys, self.directory, self.flags = nodes, keys, directory, flags
        self.missed = False
        self.mebibytes = 0.0

    def tool(self, *command: str, quiet: bool = False) -> Run:
        """GNU time forks from a small process, so the peak memory is the tool's own."""
        begun = time.monotonic()
        done = subprocess.run(['/usr/bin/time', '-f', '%M', SHOAL, '--node', self.nodes[0].address, *command],
                              stdout=subprocess.DEVNULL if quiet else subprocess.PIPE, stderr=subprocess.PIPE,
                              env=environment(), check=False)
        assert done.returncode == 0, done.stderr
        run = Run(time.monotonic() - begun, int(done.stderr.split()[-1]) / 1024,
                  {} if quiet else json.loads(done.stdout))
        self.mebibytes = max(self.mebibytes, run.mebibytes)
        return run

    def backup(self, what: str, name: str = 'backups') -> Run:
        run = self.tool('backup', str(self.directory / name), '--json', *self.flags)
        assert run.result['keys'] == self.keys, run
        print(f'{what:32} {run.seconds:6.2f} s  {run.result["changed"]:10,} keys changed  '
              f'{run.result["bytes_added"] / 1e6:7.2f} MB added  {run.mebibytes:5.1f} MiB', flush=True)
        return run

    def bound(self, what: str, value: float, low: float = 0, high: float = float('inf')) -> None:
        met = low <= value <= high
        self.missed |= not met
        wanted = f'at least {low:g}' if low else f'at most {high:g}'
        print(f'    {what}: {value:.3g} ({wanted}){"" if met else "  MISSED"}', flush=True)

    def change(self) -> None:
        """Overwrites a hundredth of the keys, at random."""
        done = shoal('--node', self.nodes[0].address, 'bench', '--gets=0', f'--keys={self.keys}',
                     f'--requests={self.keys // 100}', '--depth=64', '--w=3', timeout=600)
        assert done.returncode == 0, done.stderr


def measure_export(bench: Bench, full: Run) -> None:
    export = bench.tool('export', quiet=True)
    print(f'{"export to /dev/null":32} {export.seconds:6.2f} s', flush=True)
    bench.bound("full backup's rate over the export's", export.seconds / full.seconds, low=2)


def measure_changes(bench: Bench, full: Run, rounds: int) -> None:
    bench.bound('seconds', bench.backup('after no change').seconds, high=2)
    added = 0
    for number in range(rounds):
        bench.change()
        run = bench.backup('after 1 % changed')
        added += run.result['bytes_added']
        if number == 0:
            bench.bound("% of the full backup's bytes", 100 * added / full.result['bytes_added'], high=3)
            bench.bound('% of its time', 100 * run.seconds / full.seconds, high=20)
    if rounds > 1:
        bench.bound('% of its bytes, on average', 100 * added / rounds / full.result['bytes_added'], high=3)
        bench.bound('seconds', bench.backup('after no change').seconds, high=2)
    for flags in ['--verify'], ['--keep=1']:
        run = bench.tool('backups', str(bench.directory / 'backups'), '--json', *flags, *bench.flags)
        print(f'{"backups " + flags[0]:32} {run.seconds:6.2f} s  {run.mebibytes:5.1f} MiB', flush=True)


def measure_load(bench: Bench, full: Run) -> None:
    load = Load(bench.nodes[0], f'--keys {bench.keys} --gets 50 --rate 3000')
    try:
        before = load.run('--seconds 3')
        with load.running('--seconds 1') as results:
            run = bench.backup('full, beside 3,000 requests/s', 'loaded')
    finally:
        load.close()
    shutil.rmtree(bench.directory / 'loaded')
    assert not +load.errors, load.errors
    p99s = sorted(result['p99_us'] / 1000 for result in results)
    print(f'    p99 in ms: {before["p99_us"] / 1000:.2f} without a backup; '
          f'{p99s[len(p99s) // 2]:.2f} in the median second with it', flush=True)
    bench.bound('p99 in its worst second, in ms', p99s[-1], high=15)
    bench.bound('share of its idle rate', full.seconds / run.seconds, low=0.25)


def measure(cluster: Cluster, arguments: argparse.Namespace) -> bool:
    data = arguments.data or cluster.directory / 'set'
    data_set.load(data, arguments.keys)
    flags = []
    if arguments.encrypt:
        key = cluster.directory / 'backup.key'
        key.touch(0o600)
        key.write_bytes(base64.b64encode(os.urandom(32)))
        flags = ['--encryption-key-file', str(key)]
    bench = Bench(data_set.start_copy(cluster, data), arguments.keys, cluster.directory, flags)
    os.sync()
    bench.backup('full, with cold nodes', 'cold')
    shutil.rmtree(cluster.directory / 'cold')
    full = bench.backup('full')
    if 'export' in arguments.rows:
        measure_export(bench, full)
    if 'changes' in arguments.rows:
        measure_changes(bench, full, arguments.rounds)
    if 'load' in arguments.rows:
        measure_load(bench, full)
    bench.bound('MiB of the tool', bench.mebibytes, high=128)
    return bench.missed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('rows', nargs='*', metavar='ROW', help=f'some of {", ".join(ROWS)}; by default all')
    parser.add_argument('--keys', type=int, default=10_000_000)
    parser.add_argument('--data', type=pathlib.Path, help='keeps the data set here for later runs')
    parser.add_argument('--rounds', type=int, default=1, help='how often a hundredth of the keys changes')
    parser.add_argument('--encrypt', action='store_true')
    arguments = parser.parse_args()
    if set(arguments.rows) - set(ROWS):
        parser.error(f'the rows are {", ".join(ROWS)}')
    arguments.rows = arguments.rows or ROWS
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
        cluster = Cluster(directory)
        try:
            missed = measure(cluster, arguments)
        finally:
            faults = cluster.end()
        assert not faults, faults
    sys.exit(int(missed))


if __name__ == '__main__':
    main()
