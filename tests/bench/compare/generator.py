# SPDX-License-Identifier: Apache-2.0
"""Runs the load generator of this folder, compare_load, against the three servers of one store."""
import json
import os
import pathlib
import subprocess
import sys

from cpu_time import cpu_s, cpu_s_when_idle
from harness.cluster import Node
from rounds import Figures

CLIENTS, VALUE_SIZE, KEY_SIZE = 51, 1000, 16  # as in load.h


class Generator:
    """`driver` is one of those that load.c lists. Stores with a primary or a leader have it first."""

    def __init__(self, driver: str, servers: list[Node], records: int) -> None:
        self.servers, self.pids = servers, [server.pid for server in servers]
        ports = [server.client_port for server in (servers if driver.startswith('shoal') else servers[:1])]
        self.process = subprocess.Popen(
            [pathlib.Path(os.environ['BUILD'], 'tests/bench/compare_load'), driver, str(records),
             *map(str, ports)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, workload: str) -> Figures:
        """The CPU time includes the background work that follows the last request. So the next store
        also finds the machine quiet."""
        assert self.process.stdout
        before = cpu_s(self.pids)
        print(workload, file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        if not line:
            sys.exit(f'The load generator has ended. The log of its first server ends with:\n'
                     f'{self.servers[0].log_end()}')
        result = json.loads(line)
        return {'rate': result['requests'] / result['us'] * 1e6,
                'p50': result['p50_us'] / 1000, 'p99': result['p99_us'] / 1000,
                'cpu': (cpu_s_when_idle(self.pids) - before) / result['requests'] * 1e6}

    def close(self) -> None:
        self.process.communicate()
