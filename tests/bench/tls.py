#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What TLS costs: run by `tests/bench/run tls`.

Three nodes with `tls = optional` serve a plain load generator and one with TLS in turns. It prints the
CPU microseconds of all nodes for an operation (as speed.py), and fails if TLS passes RATIO_MAX."""
import os
import pathlib
import statistics
import sys
import tempfile
from typing import Any

from rounds import undisturbed

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / 'tests' / 'cluster'))
KEYS, ROUNDS, SECONDS = 100000, 7, 2
SIZES = f'--keys {KEYS} --value-size 100'
RATIO_MAX = 1.25


def measure(generator: Any, line: str) -> float:
    before = speed.cpu_s(generator.pids)
    rate = generator.run(line)['rate']
    return float((speed.cpu_s(generator.pids) - before) / (rate * SECONDS) * 1e6)


def warm_up(generator: Any, nodes: list[Any]) -> None:
    """A generator opens its connections one by one. Their handshakes are no cost of a request."""
    before, now = -1, 0
    while now > before:
        generator.run(f'--mode get --depth 1 --seconds {SECONDS} {SIZES}')
        counts = [node.status()['tls'] for node in nodes]
        before, now = now, sum(each['connections'] + each['plain_connections'] for each in counts)


def compare(generators: list[Any], mode: str, depth: int) -> float:
    line = f'--mode {mode} --depth {depth} --seconds {SECONDS} {SIZES}'
    rounds, note = undisturbed(lambda: [measure(each, line) for each in generators], ROUNDS, 3 * ROUNDS)
    plain, tls = (statistics.median(column) for column in zip(*rounds))
    ratio: float = statistics.median(each[1] / each[0] for each in rounds)
    print(f'{mode:7} depth {depth:2}  plain {plain:5.1f} us/op  TLS {tls:5.1f} us/op',
          f' ratio {ratio:.2f}{note}', flush=True)
    return ratio


def main() -> None:
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as path:
        group = cluster.Cluster(path)
        authority = certificates.Authority(group.directory)
        nodes = group.add_group('abc', tls='optional', **authority.issue().settings)
        speed.start_nodes(nodes, cluster)
        generators = [speed.System([node.pid for node in nodes], os.environ['SHOAL'],
                                   [node.client_port for node in nodes], flags)
                      for flags in ([], ['--ca-file', str(authority.file)])]
        try:
            generators[0].run(f'--mode insert --requests {KEYS} --depth 16 {SIZES}')
            for generator in generators:
                warm_up(generator, nodes)
            worst = max(compare(generators, mode, depth) for mode in ('get', 'update') for depth in (1, 16))
        finally:
            for generator in generators:
                generator.end()
            group.end()
    if worst > RATIO_MAX:
        sys.exit(f'TLS takes {worst:.2f} times the CPU of plain text; {RATIO_MAX} is allowed')


if __name__ == '__main__':
    from harness import certificates, cluster
    import speed
    main()
