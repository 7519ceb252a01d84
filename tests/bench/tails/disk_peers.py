# SPDX-License-Identifier: Apache-2.0
"""Other stores that keep three copies on disk, for tails.py: a primary and two replicas on loopback."""
import contextlib
import json
import os
import pathlib
import random
import shutil
import string
import subprocess

from speed import cpu_s  # first, because it adds the folder of the harness to the path
from harness.cluster import Cluster, Skipped, wait_until
from harness.redis_port import Error, Server, start_original
from rounds import Figures

FILL_BYTES = 1 << 20  # of values in one pipeline


def start_valkey(cluster: Cluster, appendfsync: str) -> list[Server]:
    """Debian's Redis stands in for a missing Valkey."""
    flags = '--appendonly', 'yes', '--appendfsync', appendfsync, '--repl-diskless-sync-delay', '0', \
        '--client-output-buffer-limit', 'replica 0 0 0'
    primary = start_original(cluster, *flags)
    return [primary, *(start_original(cluster, *flags, '--replicaof', '127.0.0.1', primary.port)
                       for _ in range(2))]


def start_kvrocks(cluster: Cluster) -> list[Server]:
    program = shutil.which('kvrocks')
    if not program:
        raise Skipped('there is no kvrocks on the PATH')
    servers = [Server(cluster, 'kvrocks') for _ in range(3)]
    for server in servers:
        role = [] if server is servers[0] else ['--slaveof', f'127.0.0.1 {servers[0].port}']
        server.program = program
        server.words = ['kvrocks', '--bind', '127.0.0.1', '--port', server.port, '--dir', server.directory,
                        '--workers', 1, *role]
        server.start()
    return servers


def children_cpu_s(pid: int) -> float:
    """Valkey rewrites its log in child processes. This counts the running and the ended ones."""
    running = 0.0
    with contextlib.suppress(OSError):  # the child has just ended
        running = cpu_s(pathlib.Path(f'/proc/{pid}/task/{pid}/children').read_text().split())
    fields = pathlib.Path(f'/proc/{pid}/stat').read_text().rpartition(')')[2].split()
    return running + (int(fields[13]) + int(fields[14])) / os.sysconf('SC_CLK_TCK')


class Peer:
    """Servers that have all keys, under the load of redis_load.c."""

    def __init__(self, servers: list[Server], keys: int, size: int) -> None:
        self.servers, self.keys, self.size = servers, keys, size
        client = servers[0].connect()
        wait_until('there are two replicas',
                   lambda: b'connected_slaves:2' in client('info', 'replication'))
        value, step = ''.join(random.choices(string.ascii_letters, k=size)), FILL_BYTES // max(size, 1000)
        for first in range(0, keys, step):
            answers = client.pipeline(*(['set', f'key{key:013}', value]
                                        for key in range(first, min(first + step, keys))))
            assert set(answers) == {'OK'}, answers
        if isinstance(answer := client('wait', 2, 0), Error):
            raise Skipped(f'{servers[0].name} has no WAIT: {answer}')
        client.close()

    def cpu_s(self) -> float:
        pids = [server.pid for server in self.servers]
        return float(cpu_s(pids)) + sum(map(children_cpu_s, pids))

    def run(self, connections: int, depth: int, seconds: int, *words: str) -> Figures:
        numbers = self.servers[0].port, connections, depth, self.keys, self.size, seconds
        before = self.cpu_s()
        result = json.loads(subprocess.check_output(
            [pathlib.Path(os.environ['BUILD'], 'tests/bench/redis_load'), *map(str, numbers), *words]))
        return {'cpu': (self.cpu_s() - before) / result['requests'] * 1e6, 'rate': result['per_second'],
                **{key: result[f'{key}_us'] for key in ('p50', 'p99', 'p999')}}
