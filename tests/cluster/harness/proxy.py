# SPDX-License-Identifier: Apache-2.0
"""A proxy before a node's client port. It records requests, and can refuse or withhold them."""
import contextlib
import itertools
import socket
import threading

import msgpack

from harness.cluster import hide_slowness

WITHHOLD = object()  # the node does not get the request, and the connection breaks
# The error of an import's put with `whole` if the key has other values.
DIFFERS = ['conflict', 'the key differs', {'reason': 'differs', 'may_apply': False}]


def messages(connection):
    unpacker = msgpack.Unpacker()
    while data := connection.recv(1 << 16):
        unpacker.feed(data)
        yield from unpacker


def spawn(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Splitter:
    """Stands for a client's socket. Makes single requests of its batches, and joins their answers."""

    def __init__(self, client):
        self.client, self.lock = client, threading.Lock()
        self.msgids = itertools.count(1 << 30)
        self.places = {}  # by the msgid of a single request: that of its batch, the results, its index

    def requests(self):
        for kind, msgid, method, params in messages(self.client):
            if not method.endswith('_many'):
                yield kind, msgid, method, params
                continue
            bucket, elements, *shared = params
            results = [None] * len(elements)
            for index, element in enumerate(elements):
                *names, options = element if isinstance(element, list) else [element, {}]
                self.places[single := next(self.msgids)] = msgid, results, index
                yield kind, single, method.removesuffix('_many'), [bucket, *names, dict(*shared, **options)]

    def sendall(self, packed):
        _, msgid, error, result = msgpack.unpackb(packed)
        with self.lock:
            if msgid not in self.places:
                return self.client.sendall(packed)
            msgid, results, index = self.places.pop(msgid)
            results[index] = {'error': error} if error else result
            if None not in results:
                self.client.sendall(msgpack.packb([1, msgid, None, {'results': results}]))

    def shutdown(self, how):
        self.client.shutdown(how)


class Proxy:
    def __init__(self, node, host='127.0.0.1', port=0, splits=False):
        self.node = node
        self.splits = splits  # each key of a batch is heard, and gets its fault, as a single request
        self.requests = []  # (method, params)
        self.faults = {}  # by method: WITHHOLD, an error, a result (a dict), or bytes to send back
        self.hidden = ()  # keys that are removed from results
        self.edit = None  # a function that may change each result
        self.unlisted = ()  # methods that are removed from the answer to hello
        self.failing = {}  # by key: the error that takes the place of its next result in a batch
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
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            client = Splitter(client) if self.splits else client
            batches = {}  # their keys, by msgid
            spawn(self._answers, server, client, batches)
            drops = self.drops
            for _, msgid, method, params in client.requests() if self.splits else messages(client):
                if drops != self.drops:
                    self.swallowed.append(method)
                    continue
                self.requests.append((method, params))
                fault = self.faults.get(method)
                if method.endswith('_many') and not fault:  # the client may use its msgid again
                    batches[msgid] = [each[0] if isinstance(each, list) else each for each in params[1]]
                if fault is WITHHOLD:
                    break
                if isinstance(fault, bytes):
                    client.sendall(fault)
                elif isinstance(fault, dict):
                    client.sendall(msgpack.packb([1, msgid, None, fault]))
                elif fault:
                    client.sendall(msgpack.packb([1, msgid, fault, None]))
                else:
                    server.sendall(msgpack.packb([0, msgid, method, params]))
            server.shutdown(socket.SHUT_RDWR)

    def _answers(self, server, client, batches):
        with contextlib.suppress(OSError):
            for answer in messages(server):
                hide_slowness(*answer[2:])
                for key in self.hidden if answer[3] else ():
                    answer[3].pop(key, None)
                if self.edit and answer[3]:
                    self.edit(answer[3])
                if self.unlisted and 'methods' in (answer[3] or ()):
                    answer[3]['methods'] = [it for it in answer[3]['methods'] if it not in self.unlisted]
                for index, key in enumerate(batches.pop(answer[1], ())):
                    if answer[3] and key in self.failing:
                        answer[3]['results'][index] = {'error': self.failing.pop(key)}
                client.sendall(msgpack.packb(answer))
            client.shutdown(socket.SHUT_RDWR)
