#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The CPU time that the Go client spends on a get and a put, beside redigo: `tests/bench/run go`.

The two take turns in one process, and a row shows the medians of its rounds. Exits with 1 if a ratio is
above 1.25."""
import argparse
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'cluster'))
from harness.cluster import temporary_cluster  # noqa: E402
from harness.go_client import go  # noqa: E402
from harness.redis_port import start_original  # noqa: E402

RATIO_MAX = 1.25


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--requests', type=int, default=10000, help='in each round')
    parser.add_argument('--rounds', type=int, default=5)
    parser.add_argument('--nodes', type=int, default=3, choices=(1, 3), help='of Shoal; Valkey has one')
    given = parser.parse_args()
    with temporary_cluster() as cluster:
        node, *_ = cluster.start('abc'[:given.nodes], loops=1)
        server = start_original(cluster, '--appendonly', 'yes')
        table = go(HERE / 'go', 'run', '.', node.address, f'127.0.0.1:{server.port}', str(given.requests),
                   str(given.rounds))
    print(f'redigo has used {"Valkey" if server.is_valkey else "Redis"}.\n\n{table}', end='')
    return any(float(row.split('|')[-2]) > RATIO_MAX for row in table.splitlines()[2:])


if __name__ == '__main__':
    sys.exit(main())
