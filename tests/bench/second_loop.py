#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What a second loop costs: run by `tests/bench/run loops`.

Measures in turns a node with one loop, and one with two that gets twice the requests on twice the
connections, so that each loop has what the single one has. Two load generators share its cores: what
two loops reach in a second says little here, CPU microseconds per operation (as speed.py) do."""
import os
import pathlib
import statistics
import sys
import tempfile
import threading

from rounds import undisturbed

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / 'tests' / 'cluster'))
KEYS, ROUNDS, SECONDS = 1000000, 7, 2
SIZES = f'--keys {KEYS} --value-size 100'


def start(directory, count):
    """A node with keys, and its generators. They open a connection to each loop for each of theirs."""
    place = directory / str(count)
    place.mkdir()
    group = cluster.Cluster(place)
    node, = speed.start_nodes(add_with_loops(group, [count]), cluster)
    generators = [speed.System([node.pid], os.environ['SHOAL'], [node.client_port], [])
                  for _ in range(2)]
    generators[0].run(f'--mode insert --requests {KEYS} --depth 16 {SIZES}')
    return group, generators


def measure(generators, line):
    """CPU us/op and operations per second, while all of them are at work."""
    results = [None] * len(generators)

    def run(place):
        results[place] = generators[place].run(line)

    threads = [threading.Thread(target=run, args=[place]) for place in range(len(generators))]
    before = speed.cpu_s(generators[0].pids)
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    rate = sum(result['rate'] for result in results)
    return (speed.cpu_s(generators[0].pids) - before) / (rate * SECONDS) * 1e6, rate


def main():
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as path:
        started = {count: start(pathlib.Path(path), count) for count in (1, 2)}
        for mode in ('get', 'update'):
            for depth in (1, 16):
                line = f'--mode {mode} --seconds {SECONDS} {SIZES}'
                rounds, note = undisturbed(
                    lambda: {count: measure(generators, f'{line} --depth {depth * count}')
                             for count, (_, generators) in started.items()}, ROUNDS, 3 * ROUNDS)
                rows = {count: [each[count] for each in rounds] for count in started}
                cpu = {count: statistics.median(each[0] for each in row)
                       for count, row in rows.items()}
                print(f'{mode:7} depth {depth:2}', *(
                    f'  {count} loops: {cpu[count]:5.2f} us/op '
                    f'{statistics.median(each[1] for each in row):7,.0f}/s'
                    for count, row in rows.items()), f'  ratio {cpu[2] / cpu[1]:.2f}{note}',
                    flush=True)
        for group, generators in started.values():
            for generator in generators:
                generator.end()
            group.end()


if __name__ == '__main__':
    from harness import cluster
    from harness.loops import add_with_loops
    import speed
    main()
