# SPDX-License-Identifier: Apache-2.0
"""Clients that keep writing while nodes fail, and the check that nothing acknowledged is lost."""
import random
import threading
import time

from harness.cluster import Refused

WRITERS = 4
SHARED_KEYS = 24
TIMEOUT_MS = 2000
RETRIES = 2
BUCKET = 'kill'
PADDING = 150 * '.'  # so that small segments fill up, and are compacted
HONEST = {'unavailable', 'timeout', 'unknown', 'not_ready', 'overloaded', 'incomplete'}


class Writer(threading.Thread):
    """It names no level, unless it is `sloppy`. Then fallbacks count, and most writes wait for no sync."""

    def __init__(self, nodes, number, sloppy=False):
        super().__init__(daemon=True)
        self.sloppy = sloppy
        self.read = {'timeout_ms': TIMEOUT_MS, **({'consistency': 'sloppy_quorum'} if sloppy else {})}
        self.write = {**self.read, **({'dw': 0} if sloppy else {})}
        self.nodes, self.number = nodes, number
        self.random = random.Random(number)
        self.client = None
        self.over = False
        self.count = 0
        self.acked = {}      # key: value; None: deleted
        self.elements = {}   # shared key: elements
        self.errors = {}
        self.slowest = 0.
        self.fault = None

    def call(self, *request):
        """The answer; None: failed, as it may while nodes are killed."""
        begun = time.monotonic()
        try:
            if self.client is None:
                self.client = self.random.choice(self.nodes).connect()
            return self.client.call(*request)
        except Refused as error:
            assert error.code in HONEST, error
            assert request[0] == 'get' or 'may_apply' in error.details, error
            self.errors[error.code] = self.errors.get(error.code, 0) + 1
            if error.code == 'not_ready':
                self.hang_up()  # "another node, or later"
        except TimeoutError as error:
            raise AssertionError(f'{request[:3]} got no answer') from error
        except OSError:
            self.hang_up()
            time.sleep(0.01)
        finally:
            self.slowest = max(self.slowest, time.monotonic() - begun)
        return None

    def hang_up(self):
        if self.client:
            self.client.close()
        self.client = None

    def put(self, key, value, options):
        """The answer if it was acknowledged, else None."""
        if self.random.random() < 0.2:
            options = {**options, 'dw': 2}
        answer = self.call('put', BUCKET, key, value, options)
        if answer:
            acks = answer['acks']
            assert acks['owners'] + acks['fallbacks'] >= 2, answer
            assert acks['owners'] >= (1 if self.sloppy else 2), answer
            assert acks['durable'] >= options.get('dw', 2), answer
        return answer

    def write_own(self):
        key, value = f'{self.number}-{self.count}', f'{self.number}.{self.count}{PADDING}'.encode()
        options = {**self.write, 'request_id': random.randbytes(16)}
        answer = self.put(key, value, options)
        for _ in range(RETRIES):
            answer = answer or self.put(key, value, {**options, 'retry': True})
        if not answer:
            return
        self.acked[key] = value
        if answer['context'] and self.random.random() < 0.2:
            del self.acked[key]  # from here on until it is acknowledged, it may be there or not
            if self.call('delete', BUCKET, key, {**self.write, 'context': answer['context']}):
                self.acked[key] = None

    def add_element(self):
        key = f'shared-{self.random.randrange(SHARED_KEYS)}'
        element = f'{self.number}.{self.count}{PADDING}'
        seen = self.call('get', BUCKET, key, {**self.read, 'notfound_ok': True})
        if seen is None:
            return
        merged = {element.encode()}.union(*(value.split() for value in seen['values']))
        options = {**self.write, 'context': seen['context']}
        if self.put(key, b' '.join(sorted(merged)), options):
            self.elements.setdefault(key, set()).add(element.encode())

    def run(self):
        try:
            while not self.over:
                self.count += 1
                (self.write_own if self.random.random() < 0.5 else self.add_element)()
        except Exception as error:  # pylint: disable=broad-except
            self.fault = error


def read_all(nodes, keys, options):
    """Every (key, values)."""
    for begin in range(0, len(keys), 500):
        part = keys[begin:begin + 500]
        with random.choice(nodes).connect() as client:
            answers = client.pipeline([('get', BUCKET, key, options) for key in part])
        for key, answer in zip(part, answers):
            assert not isinstance(answer, Refused), f'{key}: {answer}'
            yield key, answer['values']


def check_present(nodes, writers, options):
    own, elements = {}, {}
    for writer in writers:
        own.update(writer.acked)
        for key, each in writer.elements.items():
            elements.setdefault(key, set()).update(each)
    for key, values in read_all(nodes, list(own), options):
        expected = [] if own[key] is None else [own[key]]
        assert values == expected, f'{key}: {values} in place of {expected}, with {options}'
    for key, values in read_all(nodes, list(elements), options):
        lost = elements[key] - set().union(*(value.split() for value in values))
        assert not lost, f'{key} lost {lost}, with {options}: {values}'
    return len(own) + sum(map(len, elements.values()))
