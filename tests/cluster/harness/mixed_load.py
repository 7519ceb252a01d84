# SPDX-License-Identifier: Apache-2.0
"""The same steady mix of requests through each library and the gateway, all at once, each with one client
and with thirty. Thirty matter, because each of them must find out by itself that a node ails.

This file decides on the requests and judges them. The programs of calling.py make them, with the
library's default settings."""
import collections
import contextlib
import dataclasses
import itertools
import math
import random
import select
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness.calling import THIS_TREE, Caller, gateway_command, library_command
from harness.cluster import SLOW_S, Cluster, Node, free_port, wait_until
from harness.gateway import Gateway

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
    def __init__(self, callers: dict[str, Caller]) -> None:
        self.callers = callers
        self.streams = {(way, crowd): Stream(way, crowd) for way in WAYS for crowd in CROWDS}
        self.requests: list[Request] = []
        self.unanswered = 0
        self.uses_old_keys = False
        self.ends = math.inf

    def send(self, stream: Stream) -> None:
        request = stream.next_request(time.monotonic(), self.uses_old_keys)
        self.callers[stream.way].send(len(self.requests), next(stream.clients), *request.kind.split(),
                                      stream.bucket, request.key)
        self.requests.append(request)
        self.unanswered += 1

    def receive(self, seconds: float) -> None:
        for caller in select.select(self.callers.values(), [], [], max(seconds, 0))[0]:
            now = time.monotonic()
            for number, outcome in caller.receive():
                request = self.requests[number]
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
    commands = {way: library_command(way, THIS_TREE, CLIENTS, addresses) for way in WAYS if way != 'gateway'}
    commands['gateway'] = gateway_command(start_gateways(cluster, addresses))
    with contextlib.ExitStack() as stack:
        callers = {way: stack.enter_context(contextlib.closing(Caller(command)))
                   for way, command in commands.items()}
        load = Load(callers)
        load.warm_up(nodes[0])
        sending = stack.enter_context(ThreadPoolExecutor(1)).submit(load.run)
        try:
            yield load
        except BaseException:
            load.ends = 0
            raise
        sending.result()
