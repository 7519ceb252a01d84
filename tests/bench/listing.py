#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Time and memory of list, export, import and drop: run by `tests/bench/run listing`.

Exits with 1 if the tool needs 1 MiB more for some number of keys than for the first."""
import argparse
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import SHOAL, Cluster, environment  # noqa: E402


def mebibytes(pid, field):
    found = re.search(rf'{field}:\s+(\d+) kB', pathlib.Path(f'/proc/{pid}/status').read_text())
    return int(found[1]) / 1024 if found else 0


def heap(nodes):
    """Without the mapped log."""
    return sum(mebibytes(node.pid, 'RssAnon') for node in nodes)


def measure(nodes, keys, output, *command):
    """Prints a row, and returns the tool's peak memory."""
    pids = [node.pid for node in nodes]
    begun, nodes_s, tool_s = time.monotonic(), cpu_s(pids), sum(os.times()[2:4])
    before, growth, peak = heap(nodes), 0, 0
    with open(output, 'wb') as file, subprocess.Popen(
            [SHOAL, '--node', nodes[0].address, *command], stdout=file, stderr=subprocess.PIPE,
            env=environment()) as tool:
        while tool.poll() is None:
            peak, growth = max(peak, mebibytes(tool.pid, 'VmHWM')), max(growth, heap(nodes) - before)
            time.sleep(0.05)
        assert tool.returncode == 0, tool.stderr.read()
    print(f'{keys:10,} keys  {command[0]:6} {time.monotonic() - begun:6.1f} s  CPU a key: '
          f'tool {(sum(os.times()[2:4]) - tool_s) / keys * 1e6:4.1f} us, '
          f'nodes {(cpu_s(pids) - nodes_s) / keys * 1e6:4.1f} us  '
          f'memory: tool {peak:.1f} MiB, nodes +{growth:.1f} MiB', flush=True)
    return peak


def run(cluster, keys, names):
    nodes = cluster.start(names, segment_bytes=None, loops=1)
    path, said = cluster.directory / 'export', cluster.directory / 'said'
    with open(path, 'w') as file:
        file.write('{"shoal_export":1}\n')
        file.writelines(f'{{"bucket":"b","key":"key{i}","values":[{{"value":"{i:0100}"}}]}}\n'
                        for i in range(keys))
        file.write('{"end":true}\n')
    peaks = []
    for command in ('import', path), ('list', 'b', '--count'), ('export',), ('drop', 'b'):
        peaks.append(measure(nodes, keys, said, *command))
        path.unlink(missing_ok=True)
        with open(said) as file:
            count = sum(1 for _ in file) - 2 if command[0] == 'export' else int(file.read().split()[0])
        assert count == keys, (command, count)
    return max(peaks)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('keys', type=int, nargs='*', default=[100_000, 1_000_000])
    parser.add_argument('--nodes', type=int, default=3, choices=range(1, 7))
    arguments = parser.parse_args()
    peaks = []
    for keys in arguments.keys:
        with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
            cluster = Cluster(directory)
            try:
                peaks.append(run(cluster, keys, 'abcdef'[:arguments.nodes]))
            finally:
                faults = cluster.end()
            assert not faults, faults
    sys.exit(int(max(peaks) >= peaks[0] + 1))


if __name__ == '__main__':
    main()
