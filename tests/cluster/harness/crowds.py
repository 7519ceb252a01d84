# SPDX-License-Identifier: Apache-2.0
"""Many or misbehaving connections to a node, and a watch that ordinary clients are still served."""
import socket
import threading
import time

from harness.cluster import ANSWER_S, SLOW_S, patiently

BUCKET = 'hostile'
MIB = 1 << 20
REQUIRED_FEATURES = 0xfffb1  # MESSAGE_FEATURES_REQUIRED; a node refuses a peer that lacks one
GROWTH_MAX = 256 * MIB
HUNG_UP_S = SLOW_S / 4  # less than the 30 s after which a node closes any connection that has stalled


def dialled(port):
    return socket.create_connection(('127.0.0.1', port), HUNG_UP_S)


class Watch:
    """Around an attack: all nodes go on serving others meanwhile, and none grows. With `timed`, others
    must be served within the default timeout and a second, as promised."""

    def __init__(self, nodes, timed=False):
        self.nodes = nodes
        self.seconds, self.options = (6., {'timeout_ms': 5000}) if timed else (ANSWER_S, {})
        self.over = False
        self.fault = None
        self.slowest = 0.
        self.peak = 0
        self.thread = threading.Thread(target=self._watch, daemon=True)

    def _watch(self):
        try:
            clients = [node.connect(self.seconds) for node in self.nodes]
            while not self.over:
                for number, client in enumerate(clients):
                    begun = time.monotonic()
                    patiently(client.call, 'put', BUCKET, f'watch{number}', b'v',
                              {'overwrite': True, **self.options}, seconds=self.seconds)
                    patiently(client.call, 'get', BUCKET, f'watch{number}', self.options,
                              seconds=self.seconds)
                    self.slowest = max(self.slowest, time.monotonic() - begun)
                self.peak = max([self.peak] + [now - then for now, then in zip(
                    (node.rss() for node in self.nodes), self.before)])
                time.sleep(0.02)
        except Exception as error:  # pylint: disable=broad-except
            self.fault = error

    def __enter__(self):
        self.before = [node.rss() for node in self.nodes]
        self.thread.start()
        return self

    def __exit__(self, kind, *_):
        self.over = True
        self.thread.join()
        if kind is None:
            self.check()

    def check(self):
        assert self.fault is None, repr(self.fault)
        assert self.peak < GROWTH_MAX, f'a node grew by {self.peak >> 20} MiB'
        print(f'# grew by {self.peak / MIB:.0f} MiB at most; others waited {self.slowest:.3f} s')


def hello_of(link, changes=None):
    return {0: 1, 15: 1, 16: 1, 17: REQUIRED_FEATURES, 18: link.node_id, 19: 5, 21: 'stranger', 22: 'shoal',
            23: 1024, 24: 3, 7: 9, **(changes or {})}


def deaf(port):
    """A connection that has little room for what it does not read."""
    other = socket.socket()
    other.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    other.connect(('127.0.0.1', port))
    return other


def send_all(other, data):
    """As much as the node takes; how much that was."""
    other.setblocking(False)
    sent = 0
    try:
        while sent < len(data):
            sent += other.send(data[sent:])
    except OSError:  # full, or closed already
        pass
    return sent
