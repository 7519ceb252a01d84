# SPDX-License-Identifier: Apache-2.0
"""Runs the load generator compare/load.c against the servers of one store."""
import json
import os
import pathlib
import subprocess
import sys
from collections.abc import Sequence

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
import page_cache  # noqa: E402
from cpu_time import cpu_s, cpu_s_when_idle  # noqa: E402
from harness.cluster import Node, wait_until  # noqa: E402
from rounds import Figures  # noqa: E402

CLIENTS, KEY_SIZE = 51, 16  # as in load.h
FILL_DEPTH, FILL_BYTES = 16, 64 << 10  # of a pipeline


class GeneratorEnded(SystemExit):
    """Ends the benchmark with a message, unless it is caught."""

    def __init__(self, server: Node) -> None:
        super().__init__('The load generator has ended. The log of its first server ends with:\n'
                         f'{server.log_end()}')
        self.server = server


class Generator:
    """`driver` is one of those that load.c lists. Stores with a primary or a leader have it first."""

    def __init__(self, driver: str, servers: Sequence[Node], records: int, size: int) -> None:
        self.servers, self.pids = servers, [server.pid for server in servers]
        self.is_shoal, self.records, self.size = driver.startswith('shoal'), records, size
        ports = [server.client_port for server in (servers if self.is_shoal else servers[:1])]
        self.process = subprocess.Popen(
            [pathlib.Path(os.environ['BUILD'], 'tests/bench/compare_load'), driver,
             *map(str, (records, size, *ports))], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def ask(self, workload: str) -> Figures:
        assert self.process.stdout
        print(workload, file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        if not line:
            raise GeneratorEnded(self.servers[0])
        for server in self.servers:  # libshoal goes on without a dead node, and the figures would be wrong.
            if not server.running():
                sys.exit(f'The server {server.name} has ended. Its log ends with:\n{server.log_end()}')
        result: Figures = json.loads(line)
        return result

    def run(self, workload: str) -> Figures:
        """Latencies, and CPU times for one request, are in microseconds."""
        before, own = cpu_s(self.pids), cpu_s([self.process.pid])
        result = self.ask(workload)
        count = result['requests']
        return {'requests': count, 'rate': count / result['us'] * 1e6,
                'conflicts': result['conflicts'] / count,
                'cpu': (cpu_s(self.pids) - before) / count * 1e6,
                'generator': (cpu_s([self.process.pid]) - own) / count * 1e6,
                **{key: result[f'{key}_us'] for key in ('p50', 'p99', 'p999')}}

    def fill(self, conditional: bool = False) -> None:
        """Writes each record, in pipelines, because etcd would take twelve minutes for a million single
        writes. A get with r=1 may ask any node of Shoal, so all of them must get the plain keys."""
        depth = max(1, min(FILL_DEPTH, FILL_BYTES // self.size))
        self.run(f'{"fill-conditional" if conditional else "fill"} {depth}')
        if self.is_shoal and not conditional:
            wait_until('all nodes have all keys',
                       lambda: all(node.status()['keys'] == self.records for node in self.servers), 300)

    def take_turn(self, workload: str) -> Figures:
        """Begins with a warm cache. The CPU time and the MB read from disk include the background work
        that follows the last request. So the next store also finds the machine quiet, and has to share the
        disk with no pages that this one has left unsynced."""
        page_cache.warm(self.servers)
        before, read = cpu_s(self.pids), page_cache.read_mb(self.pids)
        figures = self.run(workload)
        figures['cpu'] = (cpu_s_when_idle(self.pids) - before) / figures['requests'] * 1e6
        figures['read'] = page_cache.read_mb(self.pids) - read
        os.sync()
        return figures

    def close(self) -> None:
        self.process.communicate()
