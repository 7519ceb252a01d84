# SPDX-License-Identifier: Apache-2.0
"""A light, steady load through the four libraries, a gateway and the tool, with a record of each call."""
import contextlib
import dataclasses
import itertools
import select
import threading
import time

from harness.calling import Caller, Tree, gateway_command, library_command
from harness.cluster import REQUEST_TIMEOUT_MS, wait_until
from harness.last_release import TOOL

LIBRARIES = 'libshoal', 'Python', 'Node.js', 'Go'
BUCKET, KNOWN_KEY, VALUE = 'b', 'known', b'new'
TIMEOUT_MS = 3000  # A library needs half of this to give up a silent node.
ROUND_S = 0.4
NEW_CLIENTS, NEW_CLIENT_ROUNDS = 4, 11  # so many for each library, and one in so many rounds
TOOL_ROUNDS = 3
# A caller, as calling.py describes them, that runs the tool for each get or put.
TOOL_CALLER = '''
export SHOAL_NODES="$1"
while read -r number _ call level bucket key timeout _; do
    [ "$call" = put ] && value=new || value=
    { "$0" --timeout-ms "$timeout" "$call" --consistency "$level" "$bucket" "$key" $value >/dev/null 2>&1 &&
        echo "$number ok" || echo "$number exit_$?"; } &
done'''


@dataclasses.dataclass
class Call:
    way: str
    is_first: bool  # of its client, which therefore has no connection yet
    method: str
    level: str
    key: str
    timeout_ms: int
    began: float
    ended: float | None = None
    outcome: str | None = None

    @property
    def seconds(self) -> float:
        return (self.ended or time.monotonic()) - self.began


class Traffic(threading.Thread):
    """It is a thread, so that the calls are timed truly while the test waits for something else."""

    def __init__(self, tree: Tree, addresses: list[str], http_port: int,
                 cleanup: contextlib.ExitStack) -> None:
        super().__init__(daemon=True)
        commands = {way: library_command(way, tree, 1 + NEW_CLIENTS, addresses) for way in LIBRARIES}
        commands['gateway'] = gateway_command([f'{http_port}:'])
        commands['tool'] = ['sh', '-c', TOOL_CALLER, tree.build / TOOL, ','.join(addresses)]
        self.callers = {way: cleanup.enter_context(contextlib.closing(Caller(command)))
                        for way, command in commands.items()}
        self.calls: list[Call] = []
        self.flowing, self._closing, self._lock = False, False, threading.Lock()
        self.start()
        cleanup.callback(self._close)

    def send(self, way: str, method: str, level: str, client: int = 0, timeout_ms: int = TIMEOUT_MS) -> Call:
        """Each put has a key of its own, so that no later one can hide its loss."""
        with self._lock:
            number = len(self.calls)
            key = f'k{number}' if method == 'put' else KNOWN_KEY
            call = Call(way, client > 0 or way == 'tool', method, level, key, timeout_ms, time.monotonic())
            self.calls.append(call)
            self.callers[way].send(number, client, method, level, BUCKET, key, timeout_ms)
        return call

    def wait_for(self, calls: list[Call]) -> None:
        for call in calls:
            wait_until(f'a call through {call.way} ends', lambda: call.outcome or not self.is_alive())
        assert self.is_alive(), 'a client program has ended'

    def failures_at_all(self, puts: int, timeout_ms: int = TIMEOUT_MS) -> dict[str, str]:
        """Makes so many puts at the level `all` through each way."""
        calls = [self.send(way, 'put', 'all', timeout_ms=timeout_ms)
                 for way in self.callers for _ in range(1 if way == 'tool' else puts)]
        self.wait_for(calls)
        return {call.way: call.outcome for call in calls if call.outcome != 'ok'}

    def connect(self) -> None:
        """The first put fetches the layout. The others have enough keys to go to each node."""
        for puts in 1, 24:
            wait_until('all clients write', lambda: not self.failures_at_all(puts, REQUEST_TIMEOUT_MS))

    def _send_round(self, number: int) -> None:
        for way in *LIBRARIES, 'gateway':
            self.send(way, 'put' if number % 3 else 'get', 'quorum')
        if number % TOOL_ROUNDS == 0:
            self.send('tool', 'get', 'one')
        if number % NEW_CLIENT_ROUNDS == 0 and (client := number // NEW_CLIENT_ROUNDS) <= NEW_CLIENTS:
            for way in LIBRARIES:
                self.send(way, 'get', 'one', client)

    def run(self) -> None:
        rounds = itertools.count(1)
        while not self._closing:
            if self.flowing:
                self._send_round(next(rounds))
            end = time.monotonic() + ROUND_S
            while (left := end - time.monotonic()) > 0:
                for caller in select.select(self.callers.values(), [], [], left)[0]:
                    for number, outcome in caller.receive():
                        self.calls[number].ended, self.calls[number].outcome = time.monotonic(), outcome

    def _close(self) -> None:
        self._closing = True
        self.join()
