# SPDX-License-Identifier: Apache-2.0
"""What the gateway does with the requests that wait in its queue, while a node has no room for more."""
import socket
import time

from harness.cluster import free_port, wait_until
from harness.gateway import Gateway
from harness.proxy import Proxy
from harness.redis_port import Connection

WINDOW = 512  # libshoal sends a node so many requests at a time
HALF_CLOSE_S = 0.25  # a client that closes later than this has given up, and has not merely half-closed
PUT = b'PUT /v1/keys/b/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv'


class Blocked:
    """A gateway whose only node answers pings, but owes it a whole window of gets."""

    def __init__(self, cluster, timeout_ms):
        self.node, = cluster.start('a')
        self.proxy, self.redis_port = Proxy(self.node), free_port()
        self.proxy.faults['layout'] = ['not_ready', 'it would lead past the proxy', {}]
        self.gateway = Gateway(cluster, [self.proxy], '--redis', f'127.0.0.1:{self.redis_port}',
                               '--timeout-ms', timeout_ms).start()
        self.lease = self.gateway.http()(200, 'POST', '/v1/locks/b/job?ttl_ms=600000').json['lease']
        self.proxy.faults['get'] = b''
        self.batch = self.gateway.http().send('POST', '/v1/batch/b?timeout_ms=60000',
                                              {'get': [{'key': str(key)} for key in range(WINDOW)]})
        wait_until('the window is full', lambda: len(self.proxy.heard('get')) == WINDOW)

    def wait_queued(self):
        """The gateway has one thread, so it has queued what it has read when it answers a later request."""
        wait_until('all is read', lambda: not self.gateway.unread() + self.gateway.unread(self.redis_port))
        assert Connection(self.redis_port)('ping') == 'PONG'

    def unblock(self):
        del self.proxy.faults['get']
        self.proxy.drops += 1
        self.batch.receive(200)


def test_it_refuses_what_has_waited_for_its_timeout_but_renews_locks(cluster):
    blocked = Blocked(cluster, 1500)
    redis = Connection(blocked.redis_port)
    redis.send(['set', 'k', 'v'])
    with blocked.gateway.dial() as http:  # It does not half-close, because a late close counts as giving up.
        http.sendall(PUT.replace(b'\r\n\r\n', b'\r\nConnection: close\r\n\r\n'))
        answer = http.makefile('rb').read()
    assert answer.startswith(b'HTTP/1.1 503') and b'Retry-After: 1' in answer, answer
    assert b'"overloaded"' in answer and b'"may_apply":false' in answer and b' 1500 ms' in answer, answer
    assert redis.receive().code == 'UNAVAILABLE'
    blocked.gateway.http()(200, 'POST', f'/v1/locks/b/job?lease={blocked.lease}')
    blocked.unblock()
    assert not blocked.proxy.heard('put') and redis('get', 'k') is None


def test_it_drops_what_a_client_has_given_up_except_a_redis_write(cluster):
    blocked = Blocked(cluster, 60000)
    reader, writer = Connection(blocked.redis_port), Connection(blocked.redis_port)
    with blocked.gateway.dial() as http:
        http.sendall(PUT)
        reader.send(['get', 'other'])
        blocked.wait_queued()  # Otherwise, the get and the set could share a request.
        writer.send(['set', 'k', 'v'])
        blocked.wait_queued()
        queued = time.monotonic()
        wait_until('a close counts as giving up', lambda: time.monotonic() > queued + HALF_CLOSE_S + 0.01)
        for each in http, reader.socket, writer.socket:
            each.shutdown(socket.SHUT_WR)
        assert http.recv(100).startswith(b'HTTP/1.1 503') and reader.receive().code == 'UNAVAILABLE'
    blocked.unblock()
    assert writer.receive() == 'OK' and not blocked.proxy.heard('put')
