#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""How long many nodes on one machine take to form a cluster, and to return after all were killed:
run by `tests/bench/run nodes`. Exits with 1 if either takes more than a minute."""
import argparse
import collections
import pathlib
import re
import sys
import tempfile
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import Cluster, Node, Refused  # noqa: E402

REQUIRED_S = 60


def works(node: Node, count: int) -> bool:
    """It has a link to every member, and all owners take its put."""
    try:
        status = node.status()
        usable = [it for it in status['members'] if it['state'] == 'alive' and not it['routed_around']]
        return status['state'] == 'serving' and len(usable) == count and bool(
            node.call('put', 'b', node.name, 'v', {'w': 'all', 'pw': 'all', 'lww': True}))
    except (OSError, Refused):
        return False


def start_all(what: str, nodes: list[Node], seconds: float) -> bool:
    for node in nodes:
        node.log_path.unlink(missing_ok=True)
        node.start().pause()  # so that all begin at the same moment
    begun, waiting = time.monotonic(), list(nodes)
    for node in nodes:
        node.resume()
    while waiting and time.monotonic() < begun + seconds:
        if works(waiting[-1], len(nodes)):
            waiting.pop()
        else:
            time.sleep(0.25)
    took = time.monotonic() - begun
    events = collections.Counter(event for node in nodes for event in re.findall(
        r' link-(up|lost) ', node.log()))
    print(f'| {len(nodes)} nodes {what} | {"not within " if waiting else ""}{took:.1f} s; '
          f'CPU {cpu_s(node.pid for node in nodes):.0f} s; '
          f'{events["up"]:,} links made, {events["lost"]:,} lost |')
    return not waiting and took <= REQUIRED_S


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--nodes', type=int, default=120)
    parser.add_argument('--seconds', type=float, default=2 * REQUIRED_S, help='the longest wait')
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
        cluster = Cluster(directory)
        names = [f'n{i}' for i in range(arguments.nodes)]
        nodes = cluster.add_group(names, [f'z{i % 3}' for i in range(len(names))], segment_bytes='1 MiB',
                                  loops=1)
        try:
            formed = start_all('form a cluster', nodes, arguments.seconds)
            for node in nodes:
                node.process.kill()
            for node in nodes:
                node.kill()
            return 0 if formed and start_all('return after `kill -9`', nodes, arguments.seconds) else 1
        finally:
            for node in nodes:
                if node.running():
                    node.kill()


if __name__ == '__main__':
    sys.exit(main())
