# SPDX-License-Identifier: Apache-2.0
"""Ten times the load that a cluster can take: an open loop sends at its own pace, whatever comes
back. The nodes go on doing about as much as they can, fail requests only with `overloaded`, and do
not grow. They refuse nothing that can wait in its timeout, so fast nodes only stop reading.

Goodput is the requests answered in time for each second of processor time that the nodes spent, while
ten times the peak is offered, over the same at the peak: the machine is shared, also with whoever
makes the load. So that this takes little, requests are cut from a block that was encoded before, all
of one moment under one id, and answers are counted, not decoded. Latencies begin when the client
queues a request; what does not fit into the sockets is given up, and counts as offered, not as
sent."""
import collections
import os
import random
import re
import selectors
import socket
import struct
import time

import msgpack
import pytest

from harness.cluster import QUICK, wait_until

pytestmark = pytest.mark.soak

BUCKET = 'overload'
KEYS = 1 << 14         # many more than are under way: else requests wait for each other's keys
CONNECTIONS = 24
DEPTH = 20             # of each connection, to find the peak
ROUNDS, PEAK_S, OVERLOAD_S = 5, 0.5 if QUICK else 2., 1. if QUICK else 4.
TIMEOUT_MS = 5000      # the default
TIMES = 10
TICK_S = 0.005
UNSENT_MAX = 8 << 10   # what one connection's client is ready to queue: more is given up
MIB = 1 << 20
GOODPUT_MIN = 0.5      # of the peak, for each second of processor
SOME_ID = 0xffffffff   # in the block; what is sent has the moment in its place
SOME_DEADLINE = 0x000f_1234_5678_9abc  # likewise
FIRST_ID = 1 << 31     # an id takes as many bytes as any other
TIMES_GIVEN = {'timeout_ms': TIMEOUT_MS, 'deadline_ms': SOME_DEADLINE}
# An answer begins with this, its id, and no error, or one with its code.
HEAD, HEAD_MAX = b'\x94\x01\xce', 40
ANSWER = re.compile(HEAD + rb'([\x80-\xff]...)(?:\xc0|\x93.(\w+)\W)', re.DOTALL)


def cpu_seconds(nodes):
    total = 0.
    for node in nodes:
        with open(f'/proc/{node.pid}/stat', encoding='ascii') as file:
            fields = file.read().rpartition(')')[2].split()
        total += int(fields[11]) + int(fields[12])
    return total / os.sysconf('SC_CLK_TCK')


def put_of(key):
    return 'put', BUCKET, f'k{key:05}', b'v' * 100, {'lww': True, **TIMES_GIVEN}


def encode_pairs():
    """For each key a put, and a get of another; all pairs have one size."""
    keys = random.Random(8).sample(range(KEYS), KEYS)
    return b''.join(msgpack.packb([0, SOME_ID, method, params]) for key, other in enumerate(keys)
                    for method, *params in (put_of(key), (
                        'get', BUCKET, f'k{other:05}', TIMES_GIVEN)))


class Tally:
    def __init__(self):
        self.done, self.late, self.codes = 0, 0, collections.Counter()
        self.latencies = collections.Counter()  # by milliseconds

    def count(self, answers, now_ms):
        for (sent, code), count in collections.Counter(answers).items():
            latency = now_ms - struct.unpack('>I', sent)[0]
            if code:
                self.codes[code.decode()] += count
            elif latency > TIMEOUT_MS:
                self.late += count
            else:
                self.done += count
                self.latencies[latency] += count

    def add(self, other):
        self.done += other.done
        self.late += other.late
        self.codes += other.codes
        self.latencies += other.latencies

    def at(self, part):
        """Milliseconds within which this part of all was done."""
        left = self.done * part
        for latency, count in sorted(self.latencies.items()):
            left -= count
            if left <= 0:
                return latency
        return 0


class Phase:
    """What was done in all rounds of one kind, and what the nodes spent on it."""

    def __init__(self):
        self.tally, self.seconds, self.spent, self.last = Tally(), 0., 0., 0

    def run(self, nodes, seconds, load):
        before = cpu_seconds(nodes)
        tally = load()
        self.spent += cpu_seconds(nodes) - before
        self.seconds += seconds
        self.last = tally.done
        self.tally.add(tally)

    def per_cpu_second(self):
        return self.tally.done / self.spent

    def __str__(self):
        return (f'{self.tally.done / self.seconds:.0f} a second, {self.per_cpu_second():.0f} a second '
                f'of processor time, late {self.tally.late}, p50 {self.tally.at(.5)} ms, p99 '
                f'{self.tally.at(.99)} ms')


class Load:
    """Connections that all send from one thread."""

    def __init__(self, nodes):
        self.block = encode_pairs()
        self.size = len(self.block) // KEYS
        self.noise = random.Random(8)
        self.begun = time.monotonic()
        self.selector = selectors.DefaultSelector()
        self.connections = []
        for number in range(CONNECTIONS):
            client = nodes[number % len(nodes)].connect()
            client.clock_ahead_ms = client.call('hello')['clock_ms'] - self.now_ms()
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, UNSENT_MAX)
            client.socket.setblocking(False)
            client.unsent, client.tail, client.under_way = b'', b'', 0
            self.selector.register(client.socket, selectors.EVENT_READ, client)
            self.connections.append(client)
        self.tally = Tally()
        self.offered, self.sent = 0, 0  # by the open loop

    def now_ms(self):
        return FIRST_ID + int((time.monotonic() - self.begun) * 1000)

    def send(self, client, pairs):
        at = self.noise.randrange(KEYS - pairs) * self.size
        deadline_ms = self.now_ms() + client.clock_ahead_ms + TIMEOUT_MS
        requests = self.block[at:at + pairs * self.size].replace(
            struct.pack('>I', SOME_ID), struct.pack('>I', self.now_ms()))
        client.unsent += requests.replace(struct.pack('>Q', SOME_DEADLINE), struct.pack('>Q', deadline_ms))
        client.under_way += 2 * pairs

    def flush(self):
        for client in self.connections:
            try:
                if client.unsent:
                    client.unsent = client.unsent[client.socket.send(client.unsent):]
            except BlockingIOError:
                pass

    def receive(self, seconds):
        for key, _ in self.selector.select(seconds):
            client = key.data
            data = client.tail + client.socket.recv(1 << 18)
            answers = ANSWER.findall(data)
            self.tally.count(answers, self.now_ms())
            client.under_way -= len(answers)
            # What was counted is not looked at again, and what is cut off not lost.
            last = ANSWER.match(data, max(0, data.rfind(HEAD)))
            client.tail = data[max(last.end() if last else 0, len(data) - HEAD_MAX):]

    def closed(self, seconds, depth):
        """Each connection has so many under way: what the cluster can do."""
        self.tally, end = Tally(), time.monotonic() + seconds
        while time.monotonic() < end:
            for client in self.connections:
                if client.under_way < depth - 1:
                    self.send(client, (depth - client.under_way) // 2)
            self.flush()
            self.receive(0.01)
        return self.tally

    def open(self, seconds, per_s):
        """So many a second, come what may. What does not fit into the sockets is given up."""
        self.tally, begun, offered = Tally(), time.monotonic(), 0
        while (passed := time.monotonic() - begun) < seconds:
            pairs = min(int(passed * per_s - offered) // (2 * CONNECTIONS), KEYS // 2)
            for client in self.connections if pairs else []:
                offered += 2 * pairs
                if len(client.unsent) <= UNSENT_MAX:
                    self.send(client, pairs)
                    self.sent += 2 * pairs
            self.flush()
            self.receive(TICK_S)
        self.offered += offered
        return self.tally

    def drain(self):
        """Waits for the remaining answers, and returns how many never come."""
        self.tally, end = Tally(), time.monotonic() + 10
        while any(client.under_way for client in self.connections) and time.monotonic() < end:
            self.flush()
            self.receive(0.05)
        return sum(client.under_way for client in self.connections)

    def close(self):
        for client in self.connections:
            client.close()


def test_ten_times_too_much_costs_neither_goodput_nor_memory(cluster):
    nodes = cluster.start('abc')
    with nodes[0].connect() as client:
        for first in range(0, KEYS, 512):
            client.pipeline([put_of(key) for key in range(first, first + 512)])
    load = Load(nodes)
    sizes = []  # after the first round: then all that is kept for reuse is there
    peaks, overs = Phase(), Phase()
    for _ in range(ROUNDS):  # in turns, so that both see the same machine
        peaks.run(nodes, PEAK_S, lambda: load.closed(PEAK_S, DEPTH))
        load.drain()
        overs.run(nodes, OVERLOAD_S, lambda: load.open(OVERLOAD_S, TIMES * peaks.last / PEAK_S))
        assert load.drain() == 0
        overs.tally.late += load.tally.late  # A round is shorter than the timeout, so they come only now.
        sizes = sizes or [node.rss() for node in nodes]
    load.close()
    grown = max(node.rss() - size for node, size in zip(nodes, sizes))
    goodput = overs.per_cpu_second() / peaks.per_cpu_second()
    print(f'# peak {peaks}')
    refused = overs.tally.codes['overloaded']
    print(f'# offered {load.offered / overs.seconds:.0f} a second, sent '
          f'{load.sent / overs.seconds:.0f}, refused {refused / overs.seconds:.0f}')
    print(f'# done {overs}; grew by {grown / MIB:.0f} MiB')
    print(f'# goodput {goodput:.2f} of the peak for each second of the nodes\' processor time')
    assert peaks.tally.done > 0 and not peaks.tally.late and not peaks.tally.codes, peaks
    assert set(overs.tally.codes) <= {'overloaded'}, overs.tally.codes
    assert goodput > GOODPUT_MIN, goodput
    assert overs.tally.late < overs.tally.done / 10, (overs.tally.late, overs.tally.done)
    assert grown < 128 * MIB, grown >> 20
    wait_until('it is as before', lambda: nodes[0].call('put', BUCKET, 'after', b'v')['siblings'])
