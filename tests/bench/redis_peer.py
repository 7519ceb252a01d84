# SPDX-License-Identifier: Apache-2.0
"""Debian's redis with two replicas on loopback, for `tests/bench/run --peers`. It writes no log."""
import json
import pathlib
import subprocess
import types

# redis-server is a link to this program, which acts by the name it is called with. The package with
# the link is not installed, because it would start a service.
PROGRAM = '/usr/bin/redis-check-rdb'


class Redis:
    def __init__(self, generator: pathlib.Path, keys: int, value_size: int) -> None:
        self.generator, self.keys, self.value_size = generator, keys, value_size
        self.processes: list[subprocess.Popen[bytes]] = []
        self.port = 0

    def start(self, directory: pathlib.Path, cluster: types.ModuleType) -> None:
        """Returns when both replicas have all keys."""
        self.port = cluster.free_port()
        for port in self.port, cluster.free_port(), cluster.free_port():
            role = [] if port == self.port else ['--replicaof', '127.0.0.1', str(self.port)]
            self.processes.append(subprocess.Popen(
                ['redis-server', '--bind', '127.0.0.1', '--port', str(port), '--save', '',
                 '--dbfilename', f'{port}.rdb', '--repl-diskless-sync-delay', '0', *role],
                executable=PROGRAM, cwd=directory, stdout=subprocess.DEVNULL))
        cluster.wait_until('redis has two replicas',
                           lambda: self.ask('info', 'replication').count('state=online') == 2)
        value = 'v' * self.value_size
        fill = ''.join(f'*3\r\n$3\r\nSET\r\n$16\r\nkey{key:013}\r\n${len(value)}\r\n{value}\r\n'
                       for key in range(self.keys))
        answer = self.ask('--pipe', commands=fill + 'WAIT 2 0\r\n')
        assert 'errors: 0' in answer, answer

    def ask(self, *words: str, commands: str = '') -> str:
        return subprocess.run(['redis-cli', '-h', '127.0.0.1', '-p', str(self.port), *words],
                              input=commands, capture_output=True, text=True).stdout

    def put(self, connections: int, depth: int, seconds: int) -> dict[str, int]:
        numbers = self.port, connections, depth, self.keys, self.value_size, seconds
        return json.loads(subprocess.check_output([self.generator, *map(str, numbers)]))

    def get(self, connections: int, depth: int, seconds: int) -> dict[str, int]:
        words = self.port, connections, depth, self.keys, self.value_size, seconds, 'get'
        return json.loads(subprocess.check_output([self.generator, *map(str, words)]))

    def increment(self, connections: int, depth: int, keys: int, seconds: int) -> dict[str, int]:
        numbers = self.port, connections, depth, keys, 0, seconds
        return json.loads(subprocess.check_output([self.generator, *map(str, numbers)]))

    def end(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
