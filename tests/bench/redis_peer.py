# SPDX-License-Identifier: Apache-2.0
"""Starts the stores that speak the Redis protocol, each as a primary with two replicas on loopback, and
puts them under load. The cluster that they are given ends them."""
import json
import os
import pathlib
import random
import shutil
import string
import subprocess
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import Cluster, Skipped, wait_until  # noqa: E402
from harness.redis_port import Error, Server, start_original  # noqa: E402
from rounds import Figures  # noqa: E402

FILL_BYTES = 1 << 20  # of values in one pipeline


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
    """Each has one worker thread, as Valkey has, and as a node of Shoal has one event loop."""
    program = shutil.which('kvrocks')
    if not program:
        raise Skipped('there is no kvrocks on the PATH')
    servers = [Server(cluster, 'Kvrocks') for _ in range(3)]
    for server in servers:
        role = [] if server is servers[0] else ['--slaveof', f'127.0.0.1 {servers[0].port}']
        server.program = program
        server.words = ['kvrocks', '--bind', '127.0.0.1', '--port', server.port, '--dir', server.directory,
                        '--workers', 1, *role]
        server.start()
    wait_replicated(servers)
    return servers


class Peer:
    """Servers that have all keys, under the load of redis_load.c. With values of size 0 it sends INCR."""

    def __init__(self, servers: list[Server], keys: int, size: int) -> None:
        self.keys, self.size = keys, size
        self.name, self.port, self.pids = servers[0].name, servers[0].port, [each.pid for each in servers]
        client = servers[0].connect()
        value, step = ''.join(random.choices(string.ascii_letters, k=size)), FILL_BYTES // max(size, 1000)
        for first in range(0, keys if size else 0, step):
            answers = client.pipeline(*(['set', f'key{key:013}', value]
                                        for key in range(first, min(first + step, keys))))
            assert set(answers) == {'OK'}, answers
        client.close()
        wait_replicated(servers)

    def run(self, connections: int, depth: int, seconds: int, *words: str, keys: int = 0) -> Figures:
        """The word "get" makes it read. `keys` limits it to the first keys."""
        numbers = self.port, connections, depth, keys or self.keys, self.size, seconds
        before, own = cpu_s(self.pids), sum(os.times()[2:4])
        result = json.loads(subprocess.check_output(
            [pathlib.Path(os.environ['BUILD'], 'tests/bench/redis_load'), *map(str, numbers), *words]))
        count = result['requests']
        return {'cpu': (cpu_s(self.pids) - before) / count * 1e6, 'requests': count,
                'generator': (sum(os.times()[2:4]) - own) / count * 1e6, 'rate': result['per_second'],
                **{key: result[f'{key}_us'] for key in ('p50', 'p99', 'p999')}}
