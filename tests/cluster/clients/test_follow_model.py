# SPDX-License-Identifier: Apache-2.0
"""Feeds each library random answers, resets and errors from a model of the nodes. The program meets bad
values and exceptions, crashes, and starts again from its saved cursor. Whenever a batch says that it has
caught up, its copy must equal the model's."""
import collections
import json
import random
import time

import pytest

from harness.cluster import SLOW_S
from harness.followers import InGo, InNodeJs, InPython, InTurns, behind_one_proxy

SEEDS, STEPS = 18, 60
PARTITIONS, KEYS = range(4), [f'k{number}' for number in range(24)]
BAD = 'not json'
WAIT_MS = int(2000 * SLOW_S)  # It ends a follower that would never give a batch.


def partition_of(key):
    return int(key[1:]) % len(PARTITIONS)


class Nodes:
    """Stands for the faults of a proxy, and answers `follow` and `get` as client-protocol.md says. A cursor
    names a list with a mark for each partition: its era and its next number, or None if a reset is due."""

    def __init__(self, proxy, rng):
        self.proxy, self.rng, self.errors = proxy, rng, 0.1
        self.records, self.sequence = {}, 0  # by key: the sequence number, and the value or None
        self.eras, self.cursors = [0 for _ in PARTITIONS], []
        self.right = {}  # by key: the values that it has had since the last page

    def value(self, key):
        return self.records.get(key, (0, None))[1]

    def write(self, key, value):
        self.sequence += 1
        self.records[key] = self.sequence, value
        self.right.setdefault(key, set()).add(value)

    def lose_marks(self, partitions):
        """Purges the tombstones of these partitions, and voids all marks there."""
        for partition in partitions:
            self.eras[partition] += 1
        self.records = {key: record for key, record in self.records.items()
                        if record[1] is not None or partition_of(key) not in partitions}

    def get(self, method):
        if method not in ('follow', 'get'):
            return None
        _, *key, options = self.proxy.requests[-1][1]
        if self.rng.random() < self.errors / (1 if method == 'follow' else 8):
            return [self.rng.choice(['overloaded', 'timeout', 'of_a_later_version']), 'by chance', {}]
        if method == 'follow':
            return self._page(options)
        assert options['r'] == options['pr'] == 'quorum' and not options['sloppy']
        return {'context': None, 'sizes': [1] * (self.value(key[0].decode()) is not None)}

    def _page(self, options):
        cursor = options['cursor']
        marks = list(self.cursors[int(cursor[1:])]) if cursor else [None for _ in PARTITIONS]
        room, entries, reset, is_behind = self.rng.randint(not self.errors, options['limit']), [], [], False
        for at, mark in enumerate(marks):
            if mark is None or mark[0] != self.eras[at]:
                marks[at], is_behind = None if mark else (self.eras[at], 0), True
                reset += [at] * (mark is None)
                continue
            later = sorted((number, key) for key, (number, _) in self.records.items()
                           if partition_of(key) == at and number >= mark[1])
            taken, left = later[:room - len(entries)], later[room - len(entries):]
            entries += [self._entry(key) for _, key in taken]
            is_behind |= bool(left)
            if self.rng.random() >= self.errors:  # Otherwise the same keys come again.
                marks[at] = mark[0], left[0][0] if left else self.sequence + 1
        self.cursors.append(marks)
        self.right = {key: {self.value(key)} for key in KEYS}
        return {'reset': reset, 'reset_all': len(reset) == len(PARTITIONS), 'entries': entries,
                'cursor': b'\x01%d' % (len(self.cursors) - 1), 'caught_up': not is_behind}

    def _entry(self, key):
        value = self.value(key)
        state = {'deleted': True} if value is None else {'values': [{'value': value.encode()}]}
        return {'bucket': b'b', 'key': key.encode(), 'partition': partition_of(key), **state}


class Program:
    def __init__(self, library, nodes, seen):
        self.library, self.nodes, self.seen = library, nodes, seen
        self.copy, self.cursor = {}, None

    def start(self, has_known=True):
        self.library.open('b', self.cursor, has_known, limit=4, wait_ms=WAIT_MS)

    def step(self, known_fails=False, crashes_after=None):
        """Takes one batch. Returns whether it has caught up."""
        batch = self.library.next(None if known_fails else list(self.copy))
        if 'failed' in batch:
            assert batch['failed'] in ('known has failed', 'of_a_later_version')
            self.seen[batch['failed']] += 1
            if not self.library.outlives_errors:
                self.start()
            return False
        for change in batch['changes'][:crashes_after]:
            if 'error' in change:
                assert change['key'] in change['error']
                assert len(batch['changes']) == 1 or not self.library.has_codec
                self.seen['bad values'] += 1
                self.copy[change['key']] = BAD
            elif change['values'] is None:
                self.copy.pop(change['key'], None)
            else:
                self.copy[change['key']] = json.dumps(*change['values'])
        if crashes_after is not None:
            self.start()
            return False
        self.cursor = batch['cursor']
        if batch['caught_up']:
            self.seen['compared after a reset' if batch['reset'] else 'compared'] += 1
            wrong = [key for key in KEYS if self.copy.get(key) not in self.nodes.right[key]]
            assert not wrong, (wrong, self.copy, self.nodes.right)
        return batch['caught_up']


def play(library, proxy, seed, seen):
    def write():
        nodes.write(rng.choice(KEYS), rng.choices([None, BAD, str(nodes.sequence)], [6, 1, 12])[0])

    rng = random.Random(seed)
    nodes = proxy.faults = Nodes(proxy, random.Random(seed))
    program, restarts = Program(library, nodes, seen), rng.choice([0, 0.1, 0.6])
    for _ in KEYS * 2:
        write()
    program.start(has_known=seed % 3 > 0)
    for _ in range(STEPS):
        for _ in range(rng.choice([0, 0, 1, 2])):
            write()
        if rng.random() < 0.06:
            for _ in range(4):
                nodes.write(rng.choice(KEYS), None)
            nodes.lose_marks(rng.sample(PARTITIONS, rng.choice([1, 2, 4])))
        if rng.random() < restarts:
            program.start()
        program.step(rng.random() < 0.25, rng.randrange(4) if rng.random() < restarts / 3 else None)

    # A program that takes one batch in each run finishes a reset, although the bucket keeps changing.
    nodes.errors = 0
    nodes.lose_marks(PARTITIONS)
    for key in KEYS:
        if nodes.value(key) == BAD:  # The batch before a bad value has the old cursor.
            nodes.write(key, None)
    for _ in range(100):
        nodes.write(KEYS[0], str(nodes.sequence))
        program.start()
        if program.step():
            return
    raise AssertionError('it never catches up')


@pytest.mark.nightly
@pytest.mark.parametrize('kind', [InPython, InNodeJs, InGo, InTurns],
                         ids=['python', 'node_js', 'go', 'in_turns'])
def test_the_copy_equals_the_model(cluster, kind):
    proxy, seen = behind_one_proxy(cluster), collections.Counter()
    with kind(proxy.address) as library:
        for seed in range(SEEDS):
            print('seed', seed)
            play(library, proxy, seed, seen)
        assert len(seen) == 5, seen  # Each kind of event has happened.
        check_pace(library, proxy)


def check_pace(library, proxy):
    """A purge that has overtaken a slow batch makes the pages smaller."""
    nodes = proxy.faults = Nodes(proxy, random.Random(0))
    nodes.errors, nodes.rng.randint = 0, lambda _, most: most
    for key in KEYS:
        nodes.write(key, '1')
    library.open('b', None, False, limit=12)
    while not library.next([])['changes']:
        pass
    time.sleep(1.05)  # The program's work must take more than a second.
    page = nodes._page
    nodes._page = lambda options: {**page(options), 'reset_cause': 'purge'}
    library.next([])
    nodes._page = page
    library.next([])
    assert proxy.heard('follow')[-1][-1]['limit'] in (3, 6) and 'keep_deletes' in library.log()
