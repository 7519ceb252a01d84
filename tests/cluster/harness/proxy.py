# SPDX-License-Identifier: Apache-2.0
"""A proxy before a node's client port. It records requests, and can refuse or withhold them."""
import contextlib
import socket
import threading

import msgpack

WITHHOLD = object()  # the node does not get the request, and the connection breaks


def messages(connection):
    unpacker = msgpack.Unpacker()
    while data := connection.recv(1 << 16):
        unpacker.feed(data)
        yield from unpacker


def spawn(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Proxy:
    def __init__(self, node, host='127.0.0.1', port=0):
        self.node = node
        self.requests = []  # (method, params)
        self.faults = {}  # by method: WITHHOLD, an error, or bytes to send back
        self.hidden = ()  # keys that are removed from results
        self.drops = 0  # increase it, and the connections that are open fall silent
        self.swallowed = []  # the methods that they got since
        self.listener = socket.create_server((host, port))
        self.address = f'{host}:{self.listener.getsockname()[1]}'
        spawn(self._accept)

    def heard(self, method):
        return [params for name, params in self.requests if name == method]

    def _accept(self):
        while True:
            spawn(self._requests, self.listener.accept()[0])

    def _requests(self, client):
        with contextlib.suppress(OSError), client, \
                socket.create_connection(('127.0.0.1', self.node.client_port)) as server:
            spawn(self._answers, server, client)
            drops = self.drops
            for _, msgid, method, params in messages(client):
                if drops != self.drops:
                    self.swallowed.append(method)
                    continue
                self.requests.append((method, params))
                fault = self.faults.get(method)
                if fault is WITHHOLD:
                    break
                if isinstance(fault, bytes):
                    client.sendall(fault)
                elif fault:
                    client.sendall(msgpack.packb([1, msgid, fault, None]))
                else:
                    server.sendall(msgpack.packb([0, msgid, method, params]))
            server.shutdown(socket.SHUT_RDWR)

    def _answers(self, server, client):
        with contextlib.suppress(OSError):
            for answer in messages(server):
                for key in self.hidden if answer[3] else ():
                    answer[3].pop(key, None)
                client.sendall(msgpack.packb(answer))
            client.shutdown(socket.SHUT_RDWR)
