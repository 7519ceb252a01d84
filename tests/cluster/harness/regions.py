# SPDX-License-Identifier: Apache-2.0
"""Regions behind the delaying relay (tests/cluster/wan), which is taken from the directory BUILD."""
import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator
from typing import Any

from harness.cluster import (PR_SET_PDEATHSIG, SLOW_S, Cluster, Node, _prctl, environment, free_port,
                             wait_until, wait_whole)


class Wan:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.command = [f'{os.environ["BUILD"]}/tests/cluster/shoal-wan', str(cluster.directory / 'wan')]
        self.hosts: dict[str, str] = {}  # by region

    def run(self, *words: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.command, *map(str, words)], text=True, capture_output=True,
                              timeout=SLOW_S, env=environment(), check=False)

    def tell(self, *words: object) -> str:
        done = self.run(*words)
        assert done.returncode == 0, done
        return done.stdout

    def bytes_between(self, source: str, target: str) -> int:
        return int(self.tell('status').partition(f'bytes {source} {target} ')[2].split()[0])

    def route(self, region: str, port: int) -> str:
        """Returns the host that gets what is sent to this port of 127.0.0.1."""
        host = self.hosts.setdefault(region, f'127.0.{len(self.hosts) + 1}.1')
        self.tell('route', region, f'127.0.0.1:{port}', f'{host}:{port}')
        return host

    def add(self, region: str, name: str, **settings: Any) -> Node:
        """A node that is not started yet."""
        port = free_port()
        return self.cluster.add(name, region=region, listen_node=f'{self.route(region, port)}:{port}',
                                advertise_node=f'127.0.0.1:{port}', **settings)

    def form(self, *names: str, **settings: Any) -> list[list[Node]]:
        """Starts regions of three nodes, called eu1 and so on, and waits until all vote."""
        regions = [[self.add(name, f'{name}{number}', **settings) for number in (1, 2, 3)] for name in names]
        nodes = [node for region in regions for node in region]
        for node in nodes:
            node.settings.update(expect=[each.name for each in nodes],
                                 seed=[region[0].settings['advertise_node'] for region in regions])
            node.start()
        wait_whole(nodes)
        wait_until('all vote', lambda: not any(status['catching_up'] or status['register_partitions_waiting']
                                               for status in map(Node.status, nodes)))
        return regions


@contextlib.contextmanager
def delaying(cluster: Cluster, delay_ms: int) -> Iterator[Wan]:
    """The delay is for one way."""
    wan = Wan(cluster)
    process = subprocess.Popen([*wan.command, 'serve'], env=environment(),
                               preexec_fn=lambda: _prctl(PR_SET_PDEATHSIG, signal.SIGKILL))
    try:
        wait_until('the relay answers', lambda: wan.run('delay', delay_ms).returncode == 0)
        yield wan
        wan.tell('stop')
        assert process.wait(SLOW_S) == 0
    finally:
        process.kill()
        process.wait()


def routed_around(node: Node) -> set[str]:
    return {member['name'] for member in node.status()['members'] if member['routed_around']}


def lag_ms(node: Node) -> dict[str, int]:
    return {region['name']: region['lag_ms'] for region in node.status()['regions']}
