# SPDX-License-Identifier: Apache-2.0
"""The delaying relay delays, limits, cuts and counts, between plain sockets."""
import contextlib
import os
import select
import socket
import threading
import time

from harness.cluster import SLOW_S, free_port, run
from harness.regions import delaying

DELAY_S = 0.1


class End:
    """What a node has: a TCP and a UDP socket at one address."""

    def __init__(self, wan, region):
        self.front = ('127.0.0.1', free_port())
        self.back = (wan.route(region, self.front[1]), self.front[1])
        self.listener = socket.create_server(self.back)
        self.udp = socket.socket(type=socket.SOCK_DGRAM)
        self.udp.bind(self.back)
        self.udp.settimeout(SLOW_S)

    def dial(self, other):
        dialled = socket.create_connection(other.front, SLOW_S, (self.back[0], 0))
        accepted = other.listener.accept()[0]
        accepted.settimeout(SLOW_S)
        return dialled, accepted


@contextlib.contextmanager
def taking_at_least(seconds):
    begun = time.monotonic()
    yield
    assert time.monotonic() - begun >= seconds


def carry(sender, receiver, data):
    """Sends it, and closes that direction."""
    thread = threading.Thread(target=lambda: (sender.sendall(data), sender.shutdown(socket.SHUT_WR)))
    thread.start()
    assert receiver.makefile('rb').read() == data
    thread.join()


def test_bytes_between_regions_are_delayed_limited_and_counted(cluster):
    with delaying(cluster, int(DELAY_S * 1000)) as wan:
        eu, us = End(wan, 'eu'), End(wan, 'us')
        with taking_at_least(DELAY_S):
            eu.udp.sendto(b'ping', us.front)
            assert us.udp.recvfrom(100) == (b'ping', eu.front)
        here, there = eu.dial(us)
        with taking_at_least(DELAY_S):
            carry(here, there, os.urandom(5_000_000))
        wan.tell('rate', 1_000_000)
        with taking_at_least(0.3 + DELAY_S):
            carry(there, here, os.urandom(300_000))
        assert (wan.bytes_between('eu', 'us'), wan.bytes_between('us', 'eu')) == (5_000_004, 300_000)


def test_a_cut_loses_datagrams_and_stalls_streams_between_regions_only(cluster):
    with delaying(cluster, 0) as wan:
        eu, us, neighbour = End(wan, 'eu'), End(wan, 'us'), End(wan, 'us')
        here, there = eu.dial(us)
        wan.tell('cut', 'us')
        eu.udp.sendto(b'lost', us.front)
        here.sendall(b'held')
        here.close()
        carry(*neighbour.dial(us), b'near')
        assert select.select([there, us.udp], [], [], 0.1)[0] == []
        wan.tell('heal')
        assert there.makefile('rb').read() == b'held'
        eu.udp.sendto(b'healed', us.front)
        assert us.udp.recv(100) == b'healed'


def test_commands_that_do_not_fit_are_refused(cluster):
    with delaying(cluster, 0) as wan, socket.create_server(('127.0.0.1', free_port())) as taken:
        address = f'127.0.0.1:{taken.getsockname()[1]}'
        for words, message in (('cut eu', 'no route'), ('delay 1s', "not '1s'"), ('heal eu', 'usage'),
                               (f'route eu {address} localhost:1', 'on loopback'),
                               (f'route eu {address} {address}', 'in use'), ('serve', 'in use')):
            done = wan.run(*words.split())
            assert done.returncode == 1 and message in done.stderr, done


if __name__ == '__main__':
    run(globals())
