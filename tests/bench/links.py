# SPDX-License-Identifier: Apache-2.0
"""The rows of regions.py about a link that is full, lossy or interrupted. Each starts a cluster of its own.

Bytes on the link include the headers of IP and TCP. They are compared with the bytes of values alone."""
import argparse
import contextlib
import math
import socket
import statistics
import threading
import time
from collections.abc import Iterator

from harness.changes import command
from harness.cluster import Node, Refused, wait_until
from harness.paced import Call, Paced, answered, puts, share
from harness.regions import Wan, found
from harness.soak_faults import in_bursts
from repair import PATIENCE_S, figure

MBIT = 125_000  # bytes a second
SIZE = 4000


def fill(node: Node, count: int, size: int) -> None:
    """As fast as the node takes it."""
    requests = list(map(puts(size, lww=True), range(count)))

    def is_stored() -> bool:
        answers = list(in_bursts(node, requests))
        requests[:] = [request for request, answer in zip(requests, answers) if isinstance(answer, Refused)]
        return not requests

    wait_until('all is stored', is_stored, PATIENCE_S)


def keys(nodes: list[Node]) -> int:
    """Of the node that has the fewest."""
    return min(node.status()['keys'] for node in nodes)


def wait_keys(nodes: list[Node], count: float, seconds: float) -> tuple[float, int]:
    """Gives up after so many seconds. Returns the time at its end, and the keys then."""
    end = time.monotonic() + seconds
    while (present := keys(nodes)) < count and time.monotonic() < end:
        time.sleep(0.1)  # a status costs the nodes some time
    return time.monotonic(), present


def p99_s(calls: list[Call], outcome: str = 'ok') -> float:
    """A call with another outcome counts as endless."""
    times = sorted(call.took_s if call.outcome == outcome else math.inf for call in answered(calls))
    return times[math.ceil(0.99 * len(times)) - 1] if times else math.inf


def tcp_rate(wan: Wan) -> float:
    """Of one plain connection, in the 5 s after its first 3 s."""
    def send() -> None:
        with sender, contextlib.suppress(OSError):
            while True:
                sender.sendall(bytes(1 << 20))

    def receive_for(seconds: float) -> float:
        begun, size = time.monotonic(), 0
        while time.monotonic() < begun + seconds:
            size += len(receiver.recv(1 << 20))
        return size / (time.monotonic() - begun)

    with socket.create_server((wan.host('us'), 0)) as listener:
        sender = socket.create_connection(listener.getsockname(), PATIENCE_S, (wan.host('eu'), 0))
        thread = threading.Thread(target=send)
        with listener.accept()[0] as receiver:
            thread.start()
            receive_for(3)
            rate = receive_for(5)
    thread.join()
    return rate


class Links:
    def __init__(self, wan: Wan, arguments: argparse.Namespace) -> None:
        self.wan, self.arguments, self.rate = wan, arguments, arguments.mbit * MBIT
        self.settings = {'wan_rate': arguments.wan_rate}
        wan.limit(self.rate)

    def crossed(self) -> int:
        return self.wan.bytes_between('eu', 'us')

    def row_blip(self) -> Iterator[bool]:
        """Wide writes fill half of the link, which is out for 1 s."""
        eu, _ = self.wan.form('eu', 'us', **self.settings)
        with Paced(eu, self.rate / 2 / SIZE, puts(SIZE, w='each_quorum')) as load:
            load.send_for(4)
            self.wan.cut('us')
            load.send_for(1)
            self.wan.heal()
            load.send_for(10)
            before, calls = self.crossed(), load.send_for(5)
            crossings = (self.crossed() - before) / (len(calls) * SIZE)
            answered(calls)
        yield figure('wide writes that succeed 10 s after a gap', share(calls, 'ok'), '', 0.99, 1)
        yield figure('how often each of them crosses', crossings, 'times', 1.3, 1.15)

    def row_gap(self) -> Iterator[bool]:
        """Local writes fill 80 % of the link, which is cut for 10 s. The spare rate is what they leave
        with their headers, so it is less than 20 %. The first 5 s after the cut are left out, because
        the gap still grows until the nodes have connected again."""
        def missing() -> float:
            return (keys(eu) - statistics.mean(node.status()['keys'] for node in us)) * SIZE

        eu, us = self.wan.form('eu', 'us', **self.settings)
        with Paced(eu, 0.8 * self.rate / SIZE, puts(SIZE)) as load:
            load.send_for(3)
            before, usual, calls = self.crossed(), missing(), load.send_for(12)
            per_write = (self.crossed() - before) / (len(calls) - (missing() - usual) / SIZE)
            self.wan.cut('us')
            load.send_for(10)
            self.wan.heal()
            at_heal = missing()
            load.send_for(5)
            begun, before, first, gap = time.monotonic(), self.crossed(), len(load.calls), missing()
            while (left := missing()) > 2 * usual and time.monotonic() < begun + self.arguments.gap_seconds:
                load.send_for(0.5)
            took_s, extra = time.monotonic() - begun, self.crossed() - before
            extra -= (len(load.calls) - first) * per_write
        spare, closed = self.rate - load.per_s * per_write, gap - left
        yield figure('the gap closes, over the spare rate', closed / took_s / spare, 'times', 0.5, 0.7,
                     f'{closed / 1e6:.1f} of {gap / 1e6:.1f} MB in {took_s:.0f} s; '
                     f'{at_heal / 1e6:.1f} MB when the cut ended; {spare / 1e3:.0f} kB/s spare')
        yield figure('bytes that cross for each missing byte', extra / closed if closed > 0 else math.inf,
                     'times', 1.5, 1.2)

    def row_burst(self) -> Iterator[bool]:
        """A local load that takes the link 32 s, which is 40 MB at 10 Mbit/s."""
        eu, us = self.wan.form('eu', 'us', **self.settings)
        size, count = 40_000, round(32 * self.rate / 40_000)
        with Paced(eu[:1], 4, lambda _: ('register_add', 'r', 'r', 1)) as small:
            small.send_for(2)
            idle_s = statistics.median(call.took_s for call in answered(small.send_for(3)))
            begun, first, before = time.monotonic(), len(small.calls), keys(us)
            fill(eu[0], count, size)
            ended, after = wait_keys(us, before + count, 50)
            busy_s = p99_s(small.calls[first:])
        yield figure('p99 of a register beside a load, over idle', busy_s / idle_s, 'times', 3, 2,
                     f'{idle_s * 1000:.0f} ms idle')
        yield figure("the load's share of the link", (after - before) * size / (ended - begun) / self.rate,
                     '', 0.7, 0.85, f'{after - before} of {count} keys in {ended - begun:.0f} s')

    def row_excess(self) -> Iterator[bool]:
        """Wide writes are offered at twice the rate of the link."""
        eu, _ = self.wan.form('eu', 'us', **self.settings)
        with Paced(eu, 2 * self.rate / SIZE, puts(SIZE, w='each_quorum')) as load:
            load.send_for(6)
            calls = answered(load.send_for(8))
        refused = [call for call in calls if call.outcome == 'overloaded']
        yield figure('at twice the rate: succeed or overloaded', share(calls, 'ok', 'overloaded'), '',
                     0.99, 1)
        yield figure('p99 until one is refused', p99_s(refused, 'overloaded'), 's', 1, 0.1)
        yield figure("the others' share of the link", 2 * share(calls, 'ok'), '', 0.7, 0.85)

    def row_slow(self) -> Iterator[bool]:
        """One region, with a short and slow link to one node. Puts come at twice its rate for 8 s."""
        self.wan.delay(1)
        nodes = [self.wan.add('eu', name, site=site) for name, site in zip('abc', ('eu', 'eu', 'slow'))]
        found([nodes])
        with Paced(nodes[:2], 2 * self.rate / SIZE, puts(SIZE)) as load:
            calls = answered(load.send_for(8))
        ended, arrived = wait_keys(nodes[2:], keys(nodes[:2]), 25)
        yield figure('puts that succeed beside a slow node', share(calls, 'ok'), '', 0.99, 1,
                     f'p99 {p99_s(calls) * 1000:.0f} ms')
        rate = arrived * SIZE / (ended - calls[0].sent)
        yield figure('its values, as a share of its link', rate / self.rate, '', 0.7, 0.85,
                     f'{arrived} of {keys(nodes[:2])} keys')

    def row_copy(self) -> Iterator[bool]:
        """The rate is taken from 10 % to 90 % of the keys, so it leaves out the steps of the change."""
        self.wan.limit(self.arguments.copy_mbit * MBIT)
        plain = tcp_rate(self.wan)
        count = round(12 * plain / SIZE)
        eu, = self.wan.form('eu', **self.settings)
        fill(eu[0], count, SIZE)
        us = [self.wan.add('us', f'us{number}', seed=eu[0].settings['listen_node'], **self.settings).start()
              for number in (1, 2, 3)]
        wait_until('eu knows them', lambda: sum(
            (each['state'], each['region']) == ('alive', 'us') for each in eu[0].status()['members']) == 3)
        begun, before = time.monotonic(), self.crossed()
        command(eu[0], 'region add us us1 us2 us3')
        (start, first), (end, last) = (wait_keys(us, part * count, 60) for part in (0.1, 0.9))
        command(eu[0], 'status --wait', seconds=PATIENCE_S)
        yield figure('rate of a first copy, over plain TCP', (last - first) * SIZE / (end - start) / plain,
                     'times', 0.8, 0.9, f'TCP {plain / MBIT:.0f} Mbit/s; the change took '
                     f'{time.monotonic() - begun:.0f} s for {count * SIZE / 1e6:.0f} MB')
        yield figure('bytes that cross for each copied byte', (self.crossed() - before) / (count * SIZE),
                     'times', 1.25, 1.12)

    def row_remove(self) -> Iterator[bool]:
        self.wan.limit(self.arguments.copy_mbit * MBIT)
        eu, us = self.wan.form('eu', 'us', **self.settings)
        fill(us[0], 1000, 1000)
        wait_keys(eu, 1000, PATIENCE_S)
        begun = time.monotonic()
        command(eu[0], 'region remove us --wait', seconds=PATIENCE_S)
        yield figure('time to remove a region with 1 MB', time.monotonic() - begun, 's', 15, 8)
