# SPDX-License-Identifier: Apache-2.0
"""Five nodes, some of which are killed at any moment while writers go on.

Half of the writes are values of their own keys, sent again with `retry` when they fail, and some
are deleted. The others add an element to a shared key, the way an application would: get, merge the
siblings, add, put with the context; so whoever loses a sibling, or hides one that nobody has read,
loses an element."""
import os
import random
import threading
import time

from harness.cluster import QUICK, Refused, run, slow, wait_delivered, wait_until, wait_whole

WRITERS = 4
ROUNDS = 4 if QUICK else 8
ACKS_PER_ROUND = 250
SHARED_KEYS = 24
TIMEOUT_MS = 2000
RETRIES = 2
GRACE_S = 1.  # beyond its timeout, until a request must have been answered or failed
BUCKET = 'kill'
PADDING = 150 * '.'  # so that small segments fill up, and are compacted
WRITE = {'w': 2, 'timeout_ms': TIMEOUT_MS}
HONEST = {'unavailable', 'timeout', 'unknown', 'not_ready', 'overloaded', 'incomplete'}


class Writer(threading.Thread):
    def __init__(self, nodes, number):
        super().__init__(daemon=True)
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
                self.client = self.random.choice(self.nodes).connect(TIMEOUT_MS / 1000 + GRACE_S)
            return self.client.call(*request)
        except Refused as error:
            assert error.code in HONEST, error
            assert request[0] == 'get' or 'may_apply' in error.details, error
            self.errors[error.code] = self.errors.get(error.code, 0) + 1
            if error.code == 'not_ready':
                self.hang_up()  # "another node, or later"
        except TimeoutError as error:
            raise AssertionError(f'{request[:3]} got no answer in time') from error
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
            assert acks['owners'] + acks['fallbacks'] >= 2 and acks['owners'] >= 1, answer
            assert acks['durable'] >= options.get('dw', 0), answer
        return answer

    def write_own(self):
        key, value = f'{self.number}-{self.count}', f'{self.number}.{self.count}{PADDING}'.encode()
        options = {**WRITE, 'request_id': os.urandom(16)}
        answer = self.put(key, value, options)
        for _ in range(RETRIES):
            answer = answer or self.put(key, value, {**options, 'retry': True})
        if not answer:
            return
        self.acked[key] = value
        if answer['context'] and self.random.random() < 0.2:
            del self.acked[key]  # from here on until it is acknowledged, it may be there or not
            if self.call('delete', BUCKET, key, {**WRITE, 'context': answer['context']}):
                self.acked[key] = None

    def add_element(self):
        key = f'shared-{self.random.randrange(SHARED_KEYS)}'
        element = f'{self.number}.{self.count}{PADDING}'
        seen = self.call('get', BUCKET, key, {'notfound_ok': True, 'timeout_ms': TIMEOUT_MS})
        if seen is None:
            return
        merged = {element.encode()}.union(*(value.split() for value in seen['values']))
        options = {**WRITE, 'context': seen['context']}
        if self.put(key, b' '.join(sorted(merged)), options):
            self.elements.setdefault(key, set()).add(element.encode())

    def run(self):
        try:
            while not self.over:
                self.count += 1
                (self.write_own if self.random.random() < 0.5 else self.add_element)()
        except Exception as error:  # pylint: disable=broad-except
            self.fault = error


def pass_rounds(nodes, writers):
    def acks():
        for writer in writers:
            assert writer.fault is None, writer.fault
        return sum(len(writer.acked) for writer in writers)

    for number in range(ROUNDS):
        goal = acks() + ACKS_PER_ROUND
        # One or two at a time; once, all of them.
        victims = nodes if number == 2 else random.sample(nodes, random.choice([1, 1, 2]))
        for victim in victims:
            at = acks() + random.randrange(60)
            wait_until('writes are acknowledged', lambda at=at: acks() >= at or not serving(nodes))
            victim.kill()
        if len(victims) < 3:
            wait_until('writes go on without the killed', lambda goal=goal: acks() >= goal)
        for victim in victims:
            victim.start()
        if random.random() < 0.7:
            wait_until('they serve again', lambda victims=victims: all(v.serves() for v in victims))


def restart_each(nodes, writers):
    """In good order, as an upgrade would: nobody is told a lie, and little fails."""
    for node in nodes:
        before = sum(len(writer.acked) for writer in writers)
        node.stop()
        wait_until('writes go on without it', lambda before=before: any(
            writer.fault for writer in writers) or before + ACKS_PER_ROUND / 5 <
            sum(len(writer.acked) for writer in writers))
        node.start()
        wait_whole(nodes)


def serving(nodes):
    return sum(node.running() for node in nodes) >= 3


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


def check_writers(cluster, disturb):
    nodes = cluster.start('vwxyz', zones='abcab', segment_bytes='1 MiB')
    writers = [Writer(nodes, number) for number in range(WRITERS)]
    for writer in writers:
        writer.start()
    try:
        disturb(nodes, writers)
    finally:
        for writer in writers:
            writer.over = True
        for writer in writers:
            writer.join()
    for writer in writers:
        assert writer.fault is None, writer.fault
        assert writer.slowest <= TIMEOUT_MS / 1000 + GRACE_S, writer.slowest
    wait_whole(nodes)
    check_present(nodes, writers, {'r': 'all'})
    wait_delivered(nodes)
    count = check_present(nodes, writers, {'r': 'quorum'})
    errors = {}
    for writer in writers:
        for code, times in writer.errors.items():
            errors[code] = errors.get(code, 0) + times
    slowest = max(writer.slowest for writer in writers)
    print(f'# {count} acknowledged writes, slowest request {slowest:.2f} s, errors {errors}')


def test_killing_any_node_at_any_moment_loses_nothing_acknowledged(cluster):
    check_writers(cluster, pass_rounds)


@slow
def test_restarting_each_node_in_turn_loses_nothing_acknowledged(cluster):
    check_writers(cluster, restart_each)


if __name__ == '__main__':
    run(globals())
