# SPDX-License-Identifier: Apache-2.0
"""Starts the stores that speak the Redis protocol, each as a primary with two replicas on loopback, and
puts them under load. The cluster that they are given ends them."""
import pathlib
import shutil
import sys
from collections.abc import Callable
from typing import TypeVar

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from generator import Generator, GeneratorEnded  # noqa: E402
from harness.cluster import Cluster, Skipped, wait_until  # noqa: E402
from harness.redis_port import Error, Server, start_original  # noqa: E402
from rounds import Figures  # noqa: E402

KVROCKS_REPEATS = 2
T = TypeVar('T')


def wait_replicated(servers: list[Server]) -> None:
    """Returns when both replicas have all that the primary has."""
    def replicated() -> bool:
        client.pipeline(['set', 'replicated', 1], ['del', 'replicated'])  # WAIT knows only its own client
        if isinstance(answer := client('wait', 2, 1000), Error):
            raise Skipped(f'{servers[0].name} has no WAIT: {answer}')
        return bool(answer == 2)

    client = servers[0].connect()
    wait_until('both replicas have all keys', replicated, 300)
    client.close()


def start_valkey(cluster: Cluster, appendfsync: str | None) -> list[Server]:
    """Without `appendfsync` it writes no log. Debian's Redis stands in for a missing Valkey."""
    flags = ['--repl-diskless-sync-delay', '0', '--client-output-buffer-limit', 'replica 0 0 0',
             '--shutdown-on-sigterm', 'now force',  # even while it writes its first log
             *(['--appendonly', 'yes', '--appendfsync', appendfsync] if appendfsync else [])]
    primary = start_original(cluster, *flags)
    servers = [primary, *(start_original(cluster, *flags, '--replicaof', '127.0.0.1', primary.port)
                          for _ in range(2))]
    for server in servers:
        server.name = 'Valkey' if server.is_valkey else 'Redis'
    wait_replicated(servers)
    return servers


def start_kvrocks(cluster: Cluster) -> list[Server]:
    """Each syncs its writes. It keeps its default of eight worker threads, because only writes of different
    threads share a sync."""
    program = shutil.which('kvrocks')
    if not program:
        raise Skipped('there is no kvrocks on the PATH')
    servers = [Server(cluster, 'Kvrocks') for _ in range(3)]
    for server in servers:
        role = [] if server is servers[0] else ['--slaveof', f'127.0.0.1 {servers[0].port}']
        server.program = program
        server.words = ['kvrocks', '--bind', '127.0.0.1', '--port', server.port, '--dir', server.directory,
                        '--rocksdb.write_options.sync', 'yes', '--replication-group-sync', 'yes', *role]
        server.start()
    wait_replicated(servers)
    return servers


def repeat_if_kvrocks_fails(measure: Callable[[], T]) -> T:
    """`measure` must start its own servers. Kvrocks 2.14 sometimes leaves a WAIT unanswered. A timeout is no
    cure, because its answers can then come out of turn. Any other store's failure ends the benchmark."""
    for _ in range(KVROCKS_REPEATS):
        try:
            return measure()
        except GeneratorEnded as ended:
            if ended.server.name != 'Kvrocks':
                raise
            print(f'{ended}\nKvrocks has failed, so this part begins again with new servers.',
                  file=sys.stderr)
    return measure()


class Peer:
    """Servers that have all keys, and their load generator."""

    def __init__(self, servers: list[Server], keys: int, size: int) -> None:
        self.generator = Generator('redis', servers, keys, size)
        self.name, self.pids = servers[0].name, self.generator.pids
        self.generator.fill()
        wait_replicated(servers)

    def run(self, workload: str, depth: int, seconds: int) -> Figures:
        """The workload is "reads" or "updates"."""
        return self.generator.run(f'{workload} {depth} {1000 * seconds}')
