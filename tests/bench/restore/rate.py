#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The rate and memory of a restore, beside plain inserts: run by `tests/bench/run restore`.

Each goes into three empty nodes. Exits with 1 if a figure misses its bound."""
import argparse
import contextlib
import pathlib
import sys
import tempfile
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import data_set  # noqa: E402
from backups import Bench, Run  # noqa: E402
from harness.cluster import Cluster  # noqa: E402


@contextlib.contextmanager
def empty_cluster(keys: int, directory: pathlib.Path) -> Iterator[Bench]:
    with tempfile.TemporaryDirectory(dir=directory) as own:
        cluster = Cluster(own)
        try:
            yield Bench(cluster.start(data_set.NAMES, **data_set.SETTINGS), keys, directory, [])
        finally:
            faults = cluster.end()
        assert not faults, faults


def show(what: str, keys: int, run: Run) -> None:
    print(f'{what:32} {run.seconds:6.2f} s  {keys / run.seconds:10,.0f} keys/s  {run.mebibytes:5.1f} MiB',
          flush=True)


def measure(keys: int, directory: pathlib.Path) -> bool:
    with empty_cluster(keys, directory) as bench:
        inserts = bench.tool('bench', '--mode=insert', f'--keys={keys}', f'--requests={keys}', '--depth=128',
                             '--json')
        show('plain inserts', keys, inserts)
        bench.backup('backup')
    with empty_cluster(keys, directory) as bench:
        restore = bench.tool('restore', str(directory / 'backups'), '--json')
        assert restore.result['added'] == keys, restore
        show('restore', keys, restore)
        bench.bound("its rate over the inserts'", inserts.seconds / restore.seconds, low=0.6)
        exact = bench.tool('restore', str(directory / 'backups'), '--exact', '--json')
        assert exact.result['unchanged'] == keys and exact.result['deleted'] == 0, exact
        show('restore --exact, after no change', keys, exact)
        bench.bound('MiB of the tool', bench.mebibytes, high=128)
        return bench.missed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--keys', type=int, default=10_000_000)
    keys = parser.parse_args().keys
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
        missed = measure(keys, pathlib.Path(directory))
    sys.exit(int(missed))


if __name__ == '__main__':
    main()
