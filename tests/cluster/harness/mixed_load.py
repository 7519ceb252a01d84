# SPDX-License-Identifier: Apache-2.0
"""The same steady mix of requests through each library and the gateway, all at once, each with one client
and with thirty. Thirty matter, because each of them must find out by itself that a node ails.

This file decides on the requests and judges them. A program in callers/ makes them, with the library's
default settings. It reads lines `NUMBER CLIENT CALL LEVEL BUCKET KEY`, filled with spaces to 64 bytes. It
answers each with `NUMBER OUTCOME`, in any order. A write stores the value `new`. The outcome is `ok`, the
code of an error, or `stale` for a get that does not show that value."""
import collections
import contextlib
import dataclasses
import itertools
import math
import os
import pathlib
import random
import select
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import SLOW_S, Cluster, Node, environment, free_port, wait_until
from harness.gateway import Gateway
from harness.go_client import driver

CALLERS = pathlib.Path(__file__).with_name('callers')
WAYS = 'Python', 'Node.js', 'Go', 'libshoal', 'gateway'
CROWDS = {1: range(1), 30: range(1, 31)}  # the numbers of their clients
CLIENTS = sum(CROWDS)
MIX = ('put default', 'get one', 'add default', 'put one', 'get default', 'register default', 'get one',
       'put quorum', 'get quorum', 'scan default')
RATE = 20  # turns a second
PER_TURN = {1: 1, 30: 4}  # requests of each way, by crowd
STALE_S = 2  # a get must show a write that was acknowledged so long before
OLD_KEYS = 200  # for each stream. Every second put goes to such a key, and the others make new keys.
BUSY_KEYS = 30  # counters and registers
LINE_SIZE = 64


@dataclasses.dataclass
class Request:
    way: str
    crowd: int
    kind: str  # as in MIX
    key: str
    began: float
    seconds: float = 0
    outcome: str = ''


class Stream:
    """The requests of one way and crowd, which has keys of its own."""

    def __init__(self, way: str, crowd: int) -> None:
        self.way, self.crowd, self.bucket = way, crowd, f'{way}-{crowd}'
        self.chance = random.Random(self.bucket)
        self.kinds = itertools.cycle(MIX)
        self.clients = itertools.chain(CROWDS[crowd], iter(lambda: self.chance.choice(CROWDS[crowd]), None))
        self.puts = itertools.count()
        self.old_keys = [f'old{number}' for number in range(OLD_KEYS)]
        self.stored: collections.deque[tuple[float, str]] = collections.deque()  # too lately to be read
        self.readable: collections.deque[str] = collections.deque(maxlen=6 * PER_TURN[crowd])

    def next_request(self, now: float, uses_old_keys: bool) -> Request:
        while self.stored and self.stored[0][0] < now - STALE_S:
            self.readable.append(self.stored.popleft()[1])
        kind = next(self.kinds)
        if kind.startswith('get') and not self.readable:
            kind = 'put default'
        if kind.startswith('put'):
            number = next(self.puts)
            key = self.old_keys.pop() if uses_old_keys and number % 2 and self.old_keys else f'new{number}'
        elif kind.startswith('get'):
            key = self.chance.choice(self.readable)
        else:
            key = f'busy{self.chance.randrange(BUSY_KEYS)}'
        return Request(self.way, self.crowd, kind, key, now)


class Load:
    def __init__(self, callers: dict[str, subprocess.Popen[bytes]]) -> None:
        self.callers = callers
        self.streams = {(way, crowd): Stream(way, crowd) for way in WAYS for crowd in CROWDS}
        self.requests: list[Request] = []
        self.unanswered = 0
        self.uses_old_keys = False
        self.ends = math.inf
        self._partial = dict.fromkeys(callers.values(), b'')

    def send(self, stream: Stream) -> None:
        request = stream.next_request(time.monotonic(), self.uses_old_keys)
        line = f'{len(self.requests)} {next(stream.clients)} {request.kind} {stream.bucket} {request.key}'
        self.requests.append(request)
        self.unanswered += 1
        self.callers[stream.way].stdin.write(f'{line:{LINE_SIZE - 1}}\n'.encode())

    def receive(self, seconds: float) -> None:
        callers = {caller.stdout: caller for caller in self.callers.values()}
        for pipe in select.select(callers, [], [], max(seconds, 0))[0]:
            caller, data, now = callers[pipe], pipe.read(1 << 16), time.monotonic()
            assert data, f'{caller.args} has ended'
            *lines, self._partial[caller] = (self._partial[caller] + data).split(b'\n')
            for number, outcome in (line.decode().split() for line in lines):
                request = self.requests[int(number)]
                request.seconds, request.outcome = now - request.began, outcome
                self.unanswered -= 1
                if request.kind.startswith('put') and outcome == 'ok':
                    self.streams[request.way, request.crowd].stored.append((now, request.key))

    def drain(self) -> None:
        end = time.monotonic() + SLOW_S
        while self.unanswered:
            assert time.monotonic() < end, [request for request in self.requests if not request.outcome]
            self.receive(1)

    def warm_up(self, node: Node) -> None:
        """Stores the old keys, and lets each client connect."""
        with node.connect() as client:
            for stream in self.streams.values():
                puts = [('put', stream.bucket, key, 'old', {'w': 'all'}) for key in stream.old_keys]
                assert all(isinstance(answer, dict) for answer in client.pipeline(puts))
        for _ in range(2 * CLIENTS // len(MIX)):
            for stream in [*self.streams.values()] * len(MIX):
                self.send(stream)
            self.drain()

    def run(self) -> None:
        """Keeps its pace however late the answers are. After a pause of its own it does not catch up."""
        due = time.monotonic()
        while due < self.ends:
            for stream in self.streams.values():
                for _ in range(PER_TURN[stream.crowd]):
                    self.send(stream)
            due = max(due + 1 / RATE, time.monotonic())
            while time.monotonic() < due:
                self.receive(due - time.monotonic())
        self.drain()


def start_gateways(cluster: Cluster, addresses: list[str]) -> list[str]:
    """Each is one client of the cluster. Returns their ports, as caller.py takes them."""
    gateways = {Gateway(cluster, [], '--redis', f'127.0.0.1:{port}'): port
                for port in (free_port() for _ in range(CLIENTS))}
    for gateway in gateways:
        gateway.variables = {'SHOAL_NODES': ','.join(addresses)}
        gateway.start(ready=False)
    for gateway in gateways:
        wait_until('the gateway listens', lambda: gateway.dial().close() or True)
    return [f'{gateway.port}:{redis_port}' for gateway, redis_port in gateways.items()]


@contextlib.contextmanager
def running(cluster: Cluster, nodes: list[Node]) -> Iterator[Load]:
    """The load goes on until its time `ends`, which the block must set. Afterwards all is answered."""
    addresses = [node.settings['advertise_client'] for node in nodes]
    python = sys.executable, '-B', CALLERS / 'caller.py'
    commands = {'Python': [*python, 'python', CLIENTS, *addresses],
                'Node.js': ['node', CALLERS / 'caller.mjs', CLIENTS, *addresses],
                'Go': [driver(race=False), 'load', CLIENTS, *addresses],
                'libshoal': [f'{os.environ["BUILD"]}/tests/cluster/caller', CLIENTS, *addresses],
                'gateway': [*python, 'gateway', *start_gateways(cluster, addresses)]}
    with contextlib.ExitStack() as stack:
        callers = {}
        for way, command in commands.items():
            callers[way] = stack.enter_context(subprocess.Popen(
                list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
                env=environment()))
            stack.callback(callers[way].kill)
        load = Load(callers)
        load.warm_up(nodes[0])
        sending = stack.enter_context(ThreadPoolExecutor(1)).submit(load.run)
        try:
            yield load
        except BaseException:
            load.ends = 0
            raise
        sending.result()
