# SPDX-License-Identifier: Apache-2.0
"""The callers of interfaces.py. Each is a program with these arguments:

    ADDRESS NAME KEYS VALUE_BYTES CALLERS

It uses TLS if SHOAL_CA_FILE is set. NAME begins the keys that only it writes, and KEYS is the number of keys
user:00000000 and so on. For each line OPERATION SIZE FIRST COUNT, it makes the calls with the numbers from
FIRST on, of which each of its CALLERS takes every so-manyth. It then prints `ok`, an error, or `none` if its
interface lacks the operation."""
import argparse
import contextlib
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Callable, Iterator

from harness import go_client
from harness.cluster import SHOAL, free_port, wait_until
from harness.redis_port import Server
from stores import Meter, Stores

HERE = pathlib.Path(__file__).resolve().parent
TREE = HERE.parents[2]
YARDSTICKS = {'python': 'redis-py', 'asyncio': 'redis-asyncio', 'node': 'ioredis', 'go': 'redigo'}
Program = list[str | pathlib.Path]


class Way:
    """`pid` is the process whose CPU time counts."""

    def __init__(self, name: str, process: subprocess.Popen[str], meter: Meter, pid: int | None) -> None:
        self.name, self.meter, self.pid = name, meter, pid or process.pid
        self.failed = False
        self._process, self._next = process, 0

    def run(self, operation: str, size: int, calls: int, advance: bool = True) -> bool:
        """Without `advance`, the next calls get the same numbers."""
        assert self._process.stdin and self._process.stdout
        print(operation, size, self._next, calls, file=self._process.stdin, flush=True)
        self._next += calls if advance else 0
        if not (answer := self._process.stdout.readline().strip()):
            sys.exit(f'The caller for {self.name} has ended.')
        if answer not in ('ok', 'none'):
            print(f'{self.name}, {operation} {size}: {answer}', file=sys.stderr)
            self.failed = True
        return answer == 'ok'


def python(file: str, *words: str) -> Program:
    return [sys.executable, HERE / file, *words]


def build_go(stores: Stores, tree: pathlib.Path | None) -> Program:
    """Without a tree, it uses the redigo that Debian installs."""
    program = stores.directory / f'go{len(list(stores.directory.iterdir()))}'
    if tree:
        module, text = program.with_suffix('.mod'), (HERE / 'go/go.mod').read_text()
        module.write_text(text.replace('../../../..', str(tree)))
        go_client.go(HERE / 'go', 'build', '-modfile', module, '-o', program, '.')
    else:
        go_client.go(HERE / 'go', 'build', '-tags', 'redigo', '-o', program, '.',
                     GO111MODULE='off', GOPATH='/usr/share/gocode')
    return [program]


def start_gateway(stores: Stores, tool: str) -> tuple[Server, int]:
    """Returns its process, whose `port` speaks the Redis protocol, and its port for HTTP."""
    gateway, http_port = Server(stores.cluster, 'gateway'), free_port()
    gateway.program, gateway.variables = tool, stores.variables
    gateway.words = ['shoal', 'gateway', '--redis', f'127.0.0.1:{gateway.port}',
                     '--http', f'127.0.0.1:{http_port}', '--timeout-ms', 30000]
    if stores.certificate:
        gateway.words += ['--serve-certificate-file', stores.certificate.file,
                          '--serve-key-file', stores.certificate.key]
    connect, context = gateway.connect, stores.authority and stores.authority.context()
    gateway.connect = lambda: connect(context)
    gateway.start()
    wait_until('the gateway serves', lambda: gateway.connect()('get', 'absent') is None)
    return gateway, http_port


class Starter:
    def __init__(self, stores: Stores, flags: argparse.Namespace, stack: contextlib.ExitStack) -> None:
        self.stores, self.flags, self.stack = stores, flags, stack
        self.ways: list[Way] = []

    def wants(self, name: str) -> bool:
        return bool(re.fullmatch(self.flags.ways, name))

    def start(self, name: str, program: Program, address: str, meter: Meter, pid: int | None = None,
              tree: pathlib.Path = TREE) -> None:
        flags = self.flags
        arguments = address, name.replace(' ', '-'), len(self.stores.keys), flags.value_bytes, flags.callers
        variables = {'SHOAL_TREE': str(tree), 'PYTHONPATH': str(tree / 'proto/client/python'),
                     'PYTHONDONTWRITEBYTECODE': '1', 'NODE_PATH': str(TREE / 'build/npm/node_modules')}
        process = self.stack.enter_context(subprocess.Popen(
            [*map(str, (*program, *arguments))], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            env={**os.environ, **self.stores.variables, **variables}))
        self.ways.append(Way(name, process, meter, pid))

    def start_libraries(self) -> None:
        stores, beside = self.stores, self.flags.beside
        programs: dict[str, Callable[[pathlib.Path | None], Program]] = {
            'python': lambda tree: python('shoal_caller.py' if tree else 'redis_caller.py', 'blocking'),
            'asyncio': lambda tree: python('shoal_caller.py' if tree else 'redis_caller.py', 'asyncio'),
            'node': lambda tree: ['node', HERE / ('shoal_caller.mjs' if tree else 'redis_caller.mjs')],
            'go': lambda tree: build_go(stores, tree)}
        if self.wants('libshoal'):
            self.start('libshoal', [go_client.BUILD / 'tests/bench/interfaces_caller'], stores.address,
                       stores.nodes)
        for name in filter(self.wants, programs):
            self.start(name, programs[name](TREE), stores.address, stores.nodes)
            if beside:
                self.start(f'{name} beside', programs[name](beside.resolve()), stores.address, stores.nodes,
                           tree=beside.resolve())
            self.start(YARDSTICKS[name], programs[name](None), stores.valkey_address, stores.valkey)

    def start_gateway_callers(self, tool: str, suffix: str) -> None:
        if not self.wants('http') and not self.wants('redis-port'):
            return
        stores = self.stores
        gateway, http_port = start_gateway(stores, tool)
        if self.wants('http'):
            self.start(f'http{suffix}', python('http_caller.py', 'blocking'), f'127.0.0.1:{http_port}',
                       stores.nodes, gateway.process.pid)
        if self.wants('redis-port'):
            stores.fill_redis(gateway.connect(), [])
            self.start(f'redis-port{suffix}', python('redis_caller.py', 'gateway'),
                       f'127.0.0.1:{gateway.port}', stores.nodes, gateway.process.pid)


@contextlib.contextmanager
def open_ways(stores: Stores, flags: argparse.Namespace) -> Iterator[list[Way]]:
    """The callers end with their input."""
    with contextlib.ExitStack() as stack:
        starter = Starter(stores, flags, stack)
        starter.start_libraries()
        starter.start_gateway_callers(SHOAL, '')
        if flags.beside_tool:
            starter.start_gateway_callers(os.path.abspath(flags.beside_tool), ' beside')
        yield starter.ways
