# SPDX-License-Identifier: Apache-2.0
"""The nodes and the Valkey of interfaces.py, with the data that its callers expect."""
import argparse
import contextlib
import dataclasses
import json
import pathlib
import string
import time
from collections.abc import Iterator
from typing import Any

from cpu_time import cpu_s
from harness.certificates import Authority, use_tls
from harness.cluster import Cluster, Node, free_port, wait_voting
from harness.python_client import shoal
from harness.redis_port import start_original

IDLE_S = 1
LAST_REPLICA_S = 0.003  # it may still work when the answer has come


def segments() -> int:
    lines = pathlib.Path('/proc/net/snmp').read_text().splitlines()
    names, numbers = (line.split() for line in lines if line.startswith('Tcp:'))
    return int(numbers[names.index('OutSegs')])


@dataclasses.dataclass
class Used:
    cpu_s: float = 0
    segments: int = 0


class Meter:
    """Measures what some servers use beyond their idle work."""

    def __init__(self, servers: list[Node]) -> None:
        self._pids = [server.process.pid for server in servers]
        before = cpu_s(self._pids)
        time.sleep(IDLE_S)
        self._idle_share = (cpu_s(self._pids) - before) / IDLE_S

    @contextlib.contextmanager
    def measure(self) -> Iterator[Used]:
        used, sent, before, begun = Used(), segments(), cpu_s(self._pids), time.monotonic()
        yield used
        time.sleep(LAST_REPLICA_S)
        used.cpu_s = max(cpu_s(self._pids) - before - self._idle_share * (time.monotonic() - begun), 0)
        used.segments = segments() - sent


class Stores:
    def __init__(self, cluster: Cluster, flags: argparse.Namespace) -> None:
        self.cluster, self.directory = cluster, cluster.directory
        self.keys = [f'user:{number:08}' for number in range(max(4, flags.callers) * flags.large)]
        self.value, self._documents = b'v' * flags.value_bytes, self.keys[:2 * flags.large]
        self.authority = Authority(self.directory) if flags.tls else None
        self.certificate = self.authority and self.authority.issue()
        nodes = cluster.add_group(string.ascii_lowercase[:flags.nodes], loops=1,
                                  zones=[f'zone{number % 3}' for number in range(flags.nodes)],
                                  **self.certificate.settings if self.certificate else {})
        for node in nodes:
            node.start()
            if self.authority:
                use_tls(node, self.authority.context())
        wait_voting(nodes)
        self.address = nodes[0].address
        self.variables = {'SHOAL_NODES': self.address}
        if self.authority:
            self.variables = {'SHOAL_NODES': f'shoals://{self.address}',
                              'SHOAL_CA_FILE': str(self.authority.file)}
        self._start_valkey()
        self.nodes, self.valkey = Meter(nodes), Meter([self._valkey])

    def _start_valkey(self) -> None:
        port, flags = free_port(), ['--appendonly', 'yes', '--appendfsync', 'always']
        if self.certificate:
            flags += ['--tls-port', port, '--tls-cert-file', self.certificate.file,
                      '--tls-key-file', self.certificate.key, '--tls-auth-clients', 'no']
        self._valkey = start_original(self.cluster, *flags)
        self.valkey_address = f'127.0.0.1:{port if self.certificate else self._valkey.port}'

    def client(self) -> Any:
        return shoal.Client(self.address, ca_file=self.variables.get('SHOAL_CA_FILE'))

    def fill(self, wanted: set[tuple[str, int]]) -> None:
        """`wanted` has the operation and the size of each row."""
        self.values = {f'value:{size}': b'v' * size for operation, size in wanted if operation == 'get'}
        sizes = {size for operation, size in wanted if operation.endswith(('_set', '_map'))}
        documents = {key: json.dumps({'half': number % 2, 'text': self.value.decode()})
                     for number, key in enumerate(self._documents)}
        with self.client() as db:
            db.declare_index('documents', 'half')
            db.put_many('documents', documents)
            db.put_many('keys', dict.fromkeys(self.keys, self.value) | self.values)
            for size in sizes:
                for first in range(0, size, 1000):
                    names = self.keys[first:min(first + 1000, size)]
                    db.change_set('sets', str(size), add=names)
                    db.change_map('maps', str(size), set=dict.fromkeys(names, 'field'))
        commands = [['zadd', 'documents', 0, key] for key in documents]
        commands += [['xadd', 'changes', '*', key, text] for key, text in documents.items()]
        for size in sizes:
            commands += [['sadd', f'set:{size}', key] for key in self.keys[:size]]
            commands += [['hset', f'map:{size}', key, 'field'] for key in self.keys[:size]]
        self.fill_redis(self._valkey.connect(), commands)

    def fill_redis(self, connection: Any, more: list[list[Any]]) -> None:
        """Stores the plain keys through the Redis protocol, and sends `more` commands."""
        commands = [['set', *pair] for pair in (dict.fromkeys(self.keys, self.value) | self.values).items()]
        commands += more
        for first in range(0, len(commands), 500):
            connection.pipeline(*commands[first:first + 500])
        connection.close()
