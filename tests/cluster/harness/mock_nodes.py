# SPDX-License-Identifier: Apache-2.0
"""Four mock nodes for client_choices.txt, client_queues.txt and client_silence.txt, which describe their
layout and their states. They run in the caller's thread, while it calls `serve`."""
import contextlib
import heapq
import itertools
import selectors
import socket
import time

import msgpack

ZONES = {'a': 'x', 'b': 'y', 'c': 'z', 'd': 'x'}
UPKEEP = 'hello', 'ping', 'layout'
METHODS = [*UPKEEP, 'get', 'put', 'change', 'scan', 'register_put', 'register_commit', 'get_many', 'put_many']
UNFIT = {'unfit': 'disk_full', 'cut_off': 'cut_off', 'broken_link': 'broken_link', 'stranded': 'cut_off',
         'full': 'disk_full'}
STATES = {'well', 'slow', 'stuttering', 'busy', 'far', 'sleepy', 'refusing', 'down', 'narrow',
          'overloaded', 'silent', 'sluggish', 'starting', 'stalled', *UNFIT}
REFUSALS = {'refusing': 'unavailable', 'full': 'disk_full', 'overloaded': 'overloaded',
            'starting': 'not_ready'}
AWAITED_SYNCS = ['timeout', 'as the case says', {'may_apply': True, 'reason': 'syncs'}]
STEP_S = 0.004
NARROW_BYTES_PER_S = 500_000


def clock_ms():
    return int(time.monotonic() * 1000)


def delay_s(state, method, options):
    if state == 'stuttering':
        return max(0.4 - time.monotonic() % 0.5, 0)
    if state == 'sluggish' or state == 'stalled' and method not in UPKEEP:
        return 0.4
    if state == 'slow' or state == 'busy' and method not in UPKEEP:
        return 0.15
    if state == 'far' or state == 'sleepy' and method == 'hello':
        return 0.06
    return 0.2 if options.get('wait_ms') and options.get('version') else 0


class MockNodes:
    def __init__(self):
        self.states = dict.fromkeys(ZONES, 'well')
        self.greeted = set()
        self.requests = []  # the names of the nodes that got them, with ! for a retry
        self.unanswered = []  # the same for those that came to a silent node, or over a dropped connection
        self.left = {}  # by the name of the node: when the client first closed a connection to it
        self._dropped = set()
        self.written = []  # the key and the first bytes of the value of each put
        self.hold_s = 0  # answers are held until no request has come for so long
        self._held, self._held_until = [], 0
        self.options = {}  # of the last request
        self.token = None  # that they ask for
        self.on_request = None
        self.spread = False  # half of the keys belong to d, c and b
        self._selector = selectors.DefaultSelector()
        self._answers = []  # a heap, by the time at which they are due
        self._serials = itertools.count(1)
        self._reads_at = 0  # the next time at which a narrow node reads
        self.addresses = {}
        for name in ZONES:
            listener = socket.create_server(('127.0.0.1', 0), backlog=1024)
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
            self.addresses[name] = f'127.0.0.1:{listener.getsockname()[1]}'
            self._selector.register(listener, selectors.EVENT_READ, (name, None))

    def close(self):
        for key in list(self._selector.get_map().values()):
            key.fileobj.close()
        self._selector.close()

    def serve(self, pipe=None):
        """Takes one short step. Returns whether the pipe is readable."""
        if pipe:
            self._selector.register(pipe, selectors.EVENT_READ)
        ready = self._selector.select(STEP_S)
        if pipe:
            self._selector.unregister(pipe)
        for key, _ in ready:
            if key.data:
                self._read(key.fileobj, *key.data)
        now = time.monotonic()
        if self._held and now >= self._held_until:
            self.release()
        while self._answers and self._answers[0][0] <= now:
            _, _, connection, packed = heapq.heappop(self._answers)
            with contextlib.suppress(OSError):
                connection.sendall(packed)
        return any(key.fileobj is pipe for key, _ in ready)

    def release(self):
        """Ends a hold."""
        self._answers = sorted(self._answers + self._held)
        self._held, self.hold_s = [], 0

    def owe_answers(self):
        return bool(self._answers)

    def set_state(self, name, state):
        assert state in STATES
        self.states[name] = state
        for key in list(self._selector.get_map().values()):
            if state == 'down' and key.data[0] == name and key.data[1]:
                self._hang_up(key.fileobj)

    def drop_connections(self):
        """Nothing is answered on the connections that are open now, as if a firewall had forgotten them."""
        self._dropped = {key.fileobj for key in self._selector.get_map().values()}

    def _hang_up(self, connection):
        self._selector.unregister(connection)
        connection.close()

    def _read(self, connection, name, unpacker):
        if not unpacker:
            accepted = connection.accept()[0]
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._selector.register(accepted, selectors.EVENT_READ, (name, msgpack.Unpacker()))
            return
        if self.states[name] == 'narrow' and time.monotonic() < self._reads_at:
            time.sleep(STEP_S)
            return
        data = b''
        with contextlib.suppress(OSError):
            data = connection.recv(1 << 16)
        self._reads_at = time.monotonic() + len(data) / NARROW_BYTES_PER_S
        if not data:
            self.left.setdefault(name, time.monotonic())
        if not data or self.states[name] == 'down':
            self._hang_up(connection)
            return
        unpacker.feed(data)
        for _, msgid, method, params in unpacker:
            if self.states[name] != 'silent' and connection not in self._dropped:
                self._take(connection, name, msgid, method, params)
            elif method not in UPKEEP:
                self.unanswered.append(name)

    def _take(self, connection, name, msgid, method, params):
        state = self.states[name]
        options = params[-1] if params and isinstance(params[-1], dict) else {}
        unfit = {'unfit': UNFIT[state]} if state in UNFIT else {}
        error, result = None, self._result(name, method, params) | unfit
        if method == 'hello' and self.token and options.get('token') not in (self.token, self.token.encode()):
            error, result = ['unauthorized', 'a token is needed', {'cluster_id': result['cluster_id']}], None
        elif method == 'hello':
            self.greeted.add(name)
        elif method not in UPKEEP:
            self.options = options
            of_key = params[1][0][-1] if method == 'put_many' else {}
            self.requests.append(name + '!' * bool(options.get('retry') or of_key.get('retry')))
            if self.on_request:
                self.on_request()
            if method in ('put', 'put_many'):
                rows = [params[1:]] if method == 'put' else params[1]
                self.written += [(bytes(key), bytes(value[:8])) for key, value, *_ in rows]
            if state in REFUSALS:
                error, result = [REFUSALS[state], 'as the case says', {'may_apply': False, **unfit}], None
            elif state == 'stalled' and method == 'put_many':
                result['results'][-1] = {'error': AWAITED_SYNCS}
            elif state == 'stalled':
                error, result = AWAITED_SYNCS, None
        due = time.monotonic() + delay_s(state, method, options)
        packed = msgpack.packb([1, msgid, error, result])
        held = self.hold_s and method not in UPKEEP
        if held:
            self._held_until = time.monotonic() + self.hold_s
        heapq.heappush(self._held if held else self._answers, (due, next(self._serials), connection, packed))

    def _result(self, name, method, params):
        digest = 2 if self.states[name] == 'stranded' else 1
        if method == 'hello':
            return {'cluster_id': '1' * 16, 'region': 'default', 'regions': ['default'], 'methods': METHODS,
                    'limits': {'wait_ms': 60000}, 'defaults': {'buckets': {}}, 'clock_ms': clock_ms()}
        if method == 'layout':
            members, owners = (name, b'\0\0') if digest == 2 else (ZONES, b'\0\0\0\1\0\2')
            return {'region': 'default', 'version': 1, 'digest': digest, 'seed': bytes(16),
                    'partitions': 1 + self.spread, 'owner_count': len(owners) // 2,
                    'owners': owners + b'\0\3\0\2\0\1' * self.spread,
                    'members': [{'address': self.addresses[each], 'zone': ZONES[each]} for each in members]}
        if method.endswith('_many'):
            return {'results': [self._result(name, method.removesuffix('_many'), ())] * len(params[1])}
        if method == 'get' and params and isinstance(params[-1], dict) and params[-1].get('head'):
            return {'sizes': [1], 'context': b'c', 'layout': digest}
        serial = next(self._serials)
        return {'ping': {'clock_ms': clock_ms()}, 'scan': {'entries': [], 'cursor': None},
                'register_put': {'version': 1},
                'get': {'values': [b'%d' % serial], 'context': b'c', 'version': serial},
                'put': {'siblings': 1, 'context': b'c'},
                'change': {'type': 'counter', 'value': 1}}[method] | {'layout': digest}
