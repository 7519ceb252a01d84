# SPDX-License-Identifier: Apache-2.0
"""Backups that are taken while nodes die and members change, or whose tool is killed, restore right."""
import contextlib
import dataclasses
import itertools
import math
import random
import subprocess
import time

import pytest

from harness.changes import command, newcomers, repeating
from harness.cluster import SLOW_S, TOOL, Refused, environment, wait_until, wait_whole
from harness.restoring import HOUR_MS, LATER, content, each_kind, restored, send, started, tool, versions

BACKUPS, KEPT, SHORT_MS = 20, 10, 200
READ = {'pr': 'quorum', 'timeout_ms': 1000}
WRITE = {'pw': 'quorum', 'timeout_ms': 1000}
KINDS = 'plain', 'lww', 'counter', 'set', 'map', 'register'


@dataclasses.dataclass
class State:
    """What a key may have had between two times. `value` is None if it is absent, or expires soon."""
    value: object
    first: float = -math.inf
    last: float = math.inf
    version: int = 0


class Key:
    """Only one writer changes it. After a failure it rests, with both outcomes possible."""
    numbers = itertools.count(1)

    def __init__(self):
        self.kind, self.bucket = random.choice(KINDS), random.choice('xy')
        self.name = f'{self.kind}{next(self.numbers)}'
        self.states = [State(None)]

    def plan(self, client):
        """The next value, and the method, parameters and options that write it."""
        old, number = self.states[-1].value, next(self.numbers)
        text, deletes = str(number).encode(), random.random() < .2
        if self.kind == 'register':
            return (None, 'register_delete', {}) if deletes else (text, 'register_put', text, {})
        if self.kind == 'lww':
            options = {'lww': True, **WRITE}
            return (None, 'delete', options) if deletes else ({(text, False, True)}, 'put', text, options)
        seen = {'context': client.call('get', self.bucket, self.name, READ)['context'], **WRITE}
        if deletes:
            return None, 'delete', seen
        if self.kind == 'plain':
            ttl_ms = random.choice([0, 0, HOUR_MS, SHORT_MS])
            new = set() if ttl_ms == SHORT_MS else {(text, ttl_ms > 0, False)}
            if random.random() < .3:
                return (old or set()) | new or None, 'put', text, {'ttl_ms': ttl_ms, **WRITE}
            return new or None, 'put', text, {'ttl_ms': ttl_ms, **seen}
        expiry, items = random.choice([0, LATER]), dict(old or {})
        if self.kind == 'counter':
            items[None, expiry] = items.get((None, expiry), 0) + number
            return items, 'change', 'counter', {'add': number}, {'expires_ms': expiry, **WRITE}
        if self.kind == 'set':
            gone = random.sample(list(items), len(items) // 3)
            items = {item: None for item in items if item not in gone} | {(text, expiry): None}
            change = {'add': [text], 'remove': [name for name, _ in gone]}
            return items, 'change', 'set', change, {'expires_ms': expiry, **seen}
        items = {item: value for item, value in items.items() if item[0] != b'f'}
        items |= {(b'f', expiry): text, (b'n', expiry): items.get((b'n', expiry), 0) + 1}
        return items, 'change', 'map', {'set': {'f': text}, 'add': {'n': 1}}, {'expires_ms': expiry, **WRITE}

    def change(self, client):
        value, method, *parameters = self.plan(client)
        self.states.append(State(value, time.monotonic()))
        self.states[-1].version = client.call(method, self.bucket, self.name, *parameters).get('version', 0)
        self.states[-2].last = time.monotonic()

    def value_in(self, found):
        entry = found.pop((self.bucket, self.name, self.kind == 'register'), None)
        if entry is None or self.kind == 'register':
            return entry and entry[0]
        if 'items' in entry:
            return {(item.get('element', item.get('field')), item.get('expires_ms', 0)):
                    item.get('value', item.get('count')) for item in entry['items']}
        values = {(each['value'], 'expires_ms' in each, 'lww' in each) for each in entry['values']}
        assert len(values) == len(entry['values']), entry
        return values


class Writer:
    def __init__(self, nodes):
        self.nodes, self.client, self.changes = nodes, None, 0
        self.active = [Key() for _ in range(60)]
        self.keys = list(self.active)

    def step(self):
        index = random.randrange(len(self.active))
        try:
            self.client = self.client or random.choice(self.nodes).connect()
            self.active[index].change(self.client)
            self.changes += 1
        except (OSError, Refused):
            if self.client:
                self.client.close()
            self.client, self.active[index] = None, Key()
            self.keys.append(self.active[index])


def troubles(cluster, nodes):
    """Takes a step before each backup. Node a always runs."""
    def kill_and_start(victim):
        victim.kill()
        yield from range(2)
        victim.start()
        yield
        wait_whole([nodes[0], victim])

    yield from range(2)
    yield from kill_and_start(random.choice(nodes[1:]))
    nodes += newcomers(cluster, nodes[0], 'd')
    command(nodes[0], 'add d')
    yield from range(2)
    yield from kill_and_start(random.choice(nodes[1:]))
    command(nodes[0], 'status --wait')
    command(nodes[0], 'remove b')
    yield from range(2)
    yield from kill_and_start(nodes[2])
    yield from itertools.repeat(None)


def check_restore(cluster, directory, number, during, keys):
    new = started(cluster, [f'n{number}-{i}' for i in range(1 + number % 2)], partitions=16 << number % 3)
    assert restored(new[0], directory, '--at', number)['added'] > 0
    found, raised = content(new[0]), versions(new[0])
    for key in keys:
        value = key.value_in(found)
        possible = [state for state in key.states if state.first <= during[1] and state.last >= during[0]]
        matches = [state for state in possible if state.value == value]
        assert matches, f'backup {number}: {key.name} is {value}, not one of {possible}'
        if key.kind == 'register' and value:
            assert raised[key.bucket, key.name] > matches[0].version
    assert not found, found
    for node in new:
        node.stop()


@pytest.mark.nightly
def test_every_key_has_a_value_that_it_had_during_its_backup(cluster):
    nodes, directory, runs = started(cluster, 'abc'), cluster.directory / 'backups', {}
    writers = [Writer(nodes) for _ in range(3)]
    with repeating(*(writer.step for writer in writers), pace_s=.002):
        for _ in itertools.islice(troubles(cluster, nodes), BACKUPS):
            before = sum(writer.changes for writer in writers)
            wait_until('keys change', lambda: sum(writer.changes for writer in writers) > before + 40)
            begun = time.monotonic()
            number = tool(nodes[0], 'backup', directory)['number']
            runs[number] = begun, time.monotonic()
    expired = time.monotonic() + SHORT_MS / 1000
    for node in nodes:
        if node.running():
            node.stop()
    left = [each['number'] for each in tool(nodes[0], 'backups', directory, '--keep', KEPT)['backups']]
    assert len(runs) == BACKUPS and left == sorted(runs)[-KEPT:]
    wait_until('the short-lived values have expired', lambda: time.monotonic() > expired)
    for number in left:
        check_restore(cluster, directory, number, runs[number],
                      [key for writer in writers for key in writer.keys])


class Killer:
    """Kills each command at random moments of the time that it takes, until one run has finished."""

    def __init__(self):
        self.seconds, self.kills = {}, {}

    def run(self, node, name, *words, after_kill):
        for attempt in itertools.count():
            limit, begun = self.seconds.get(name, .01 * 3 ** attempt), time.monotonic()
            with subprocess.Popen([*TOOL, '--node', node.address, name, *map(str, words)], env=environment(),
                                  stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(random.uniform(0, limit) if attempt < 5 else SLOW_S)
                process.kill()
                assert process.wait() in (0, -9), process.stderr.read()
            if process.returncode == 0:
                self.seconds[name] = time.monotonic() - begun
                return
            self.kills[name] = self.kills.get(name, 0) + 1
            after_kill()


@pytest.mark.nightly
def test_the_tool_is_killed_during_backups_thinning_and_restores(cluster):
    old, = started(cluster, 'a')
    new, _ = started(cluster, 'xy', partitions=32)
    directory, killer, saved = cluster.directory / 'backups', Killer(), {}

    def verified():
        if not list(directory.glob('manifests/*')) and not saved:
            return []
        return [each['number'] for each in tool(old, 'backups', directory, '--verify')['backups']]

    def check_finished():
        numbers = verified()
        assert set(saved) <= set(numbers)
        saved.update({number: present for number in numbers if number not in saved})

    for round_ in range(6):
        old.call('drop', 'b', {'prefix': f'{round_}'})
        send(old, [request for name in random.sample(range(300), 150 if round_ else 300)
                   for request in each_kind('b', f'{name}-', round_)])
        present = content(old)
        killer.run(old, 'backup', directory, after_kill=check_finished)
        check_finished()
    for count in 5, 4, 3:
        def check_kept(count=count):
            assert verified()[-count:] == sorted(saved)[-count:]
        killer.run(old, 'backups', directory, '--keep', count, after_kill=check_kept)
    assert len(verified()) == 3

    def check_no_key_is_in_part():
        for name, entry in content(new).items():
            assert entry in (before.get(name), saved[number].get(name)), name

    for number, flags in zip(verified(), ([], ['--exact'], ['--exact'])):
        before, earlier = content(new), versions(new)
        killer.run(new, 'restore', directory, '--at', number, *flags, after_kill=check_no_key_is_in_part)
        assert content(new) == saved[number]
        now = versions(new)
        assert all(now[name] >= version for name, version in earlier.items())
    assert set(killer.kills) == {'backup', 'backups', 'restore'}, killer.kills
