# SPDX-License-Identifier: Apache-2.0
"""Following registers in the libraries for Python, Node.js and Go."""
import asyncio
import dataclasses
import json

import pytest

from harness.client_rules import CLIENTS, execute
from harness.cluster import wait_voting
from harness.followers import InGo, InNodeJs, InPython, InTurns, behind_one_proxy
from harness.python_client import shoal

pytestmark = pytest.mark.quick


class Program:
    """Keeps a copy of the registers of a bucket, and checks that no version goes back."""

    def __init__(self, library, proxy, bucket):
        self.library, self.proxy, self.bucket = library, proxy, bucket
        self.copy, self.highest, self.cursor, self.stored = {}, {}, None, {}
        for key in 'abcdef':
            self.put(key)
        proxy.node.call('put', bucket, 'plain', '0')

    def put(self, key, **options):
        value = len(self.proxy.requests)
        done = self.proxy.node.call('register_put', self.bucket, key, str(value), options)
        self.stored[key] = done['version'], [value]

    def delete(self, key):
        self.proxy.node.call('register_delete', self.bucket, key)
        del self.stored[key]

    def open(self, has_known=True, **options):
        self.library.open(self.bucket, self.cursor, has_known, registers=True, limit=2, **options)

    def take_batch(self):
        batch = self.library.next(sorted(self.copy))
        for change in batch['changes']:
            key = change['key']
            if change['values'] is None:
                assert 'version' not in change
                self.copy.pop(key, None)
            else:
                assert change['version'] >= self.highest.get(key, 0)
                self.highest[key], self.copy[key] = change['version'], (change['version'], change['values'])
        self.cursor = batch['cursor']
        return batch

    def catch_up(self):
        changes = []
        while True:
            batch = self.take_batch()
            changes += batch['changes']
            if batch['caught_up']:
                return changes

    def reset_without(self, keys, everything):
        """The next page is a reset. These keys do not come again, as if this region lacked them."""
        def edit(page):
            if 'caught_up' in page:
                page['entries'] = [each for each in page['entries'] if each['key'].decode() not in keys]
                page.update(resets.pop() if resets else {})

        resets = [{'reset': sorted({self.partition(key) for key in (self.copy if everything else keys)}),
                   'reset_all': everything}]
        self.proxy.edit = edit

    def partition(self, key):
        return self.proxy.node.call('locate', self.bucket, key, {'registers': True})['partition']


def check_changes(program):
    program.open()
    program.catch_up()
    assert program.copy == program.stored
    program.put('a')
    program.put('g', ttl_ms=3600_000)
    program.delete('b')
    program.open()
    changes = {change['key']: change for change in program.catch_up()}
    assert program.copy == program.stored and changes.keys() == set('abg')
    expires_ms = program.proxy.node.call('register_get', program.bucket, 'g')['expires_ms']
    assert changes['g']['ends'] == [expires_ms]
    program.put('c', ttl_ms=1)
    while 'c' in program.copy:
        program.take_batch()

    program.library.open(program.bucket, program.cursor, True)
    assert program.library.next([]) == {'failed': 'bad_request'}


def check_doubts(program, everything):
    """Only a get of registers can tell that a is unchanged, b is newer, and c is gone. The plain keys
    suggest the opposite."""
    program.open()
    program.catch_up()
    program.put('b')
    program.delete('c')
    program.proxy.node.call('put', program.bucket, 'c', '0')
    program.reset_without('abc', everything)
    program.open()
    changes = program.catch_up()
    assert program.copy == program.stored
    assert [change['key'] for change in changes if change['values'] is None] == ['c']


def check_restarts_and_writes_during_doubts(program):
    program.open()
    program.catch_up()
    program.delete('e')
    program.reset_without('e', everything=True)
    for key in 'fafafafa':
        program.open()
        program.take_batch()
        program.put(key)
    program.open()
    program.catch_up()
    assert program.copy == program.stored


def check_a_key_that_only_a_get_has_shown(program):
    """Without `known`, only the library knows that the program has it."""
    program.open(has_known=False)
    program.catch_up()
    for is_deleted in False, True:
        if is_deleted:
            program.delete('a')
        program.reset_without('a', everything=False)
        program.put('f')
        while program.copy != program.stored:
            assert 'a' in {change['key'] for change in program.catch_up()}


def check_without_values(program):
    program.open(values=False)
    program.catch_up()
    program.reset_without('a', everything=True)
    program.open(values=False)
    program.catch_up()
    assert program.copy == {key: (version, []) for key, (version, _) in program.stored.items()}


def check_a_crash(program):
    node = program.proxy.node
    program.open()
    program.catch_up()
    program.delete('a')
    program.copy['never stored'] = 1, [1]
    node.kill()
    wait_voting([node.start()])
    program.open()
    assert program.take_batch()['reset']
    program.catch_up()
    assert program.copy == program.stored


@pytest.mark.parametrize('kind', [
    InPython, InNodeJs, pytest.param(InGo, marks=pytest.mark.slow),
    pytest.param(InTurns, marks=pytest.mark.slow)], ids=['python', 'node_js', 'go', 'in_turns'])
def test_the_copy_equals_the_registers(cluster, kind):
    proxy = behind_one_proxy(cluster, partitions=16)
    wait_voting([proxy.node])
    with kind(proxy.address) as library:
        for number, (check, *arguments) in enumerate([
                (check_doubts, True), (check_doubts, False), (check_restarts_and_writes_during_doubts,),
                (check_a_key_that_only_a_get_has_shown,), (check_without_values,), (check_changes,),
                (check_a_crash,)]):
            proxy.edit = None
            check(Program(library, proxy, f'b{number}'), *arguments)


IN_NODE_JS = """
import assert from 'node:assert/strict';
const { Client } = await import(process.argv[1]);
const db = new Client(null, { timeoutMs: 30000, consistency: 'all' });
const handle = db.bucket('b', { codec: JSON, consistency: 'all' });
async function values(batches) {
  const found = [];
  for await (const { changes } of batches) found.push(...changes);
  for (const change of found) assert.equal(change.value, change.values[0]);
  return found.flatMap((change) => change.values);
}
assert.deepEqual(await values(handle.follow({ registers: true, waitMs: 0 })), [2 ** 40 + 1]);
assert.equal((await values(db.follow('b', { registers: true, waitMs: 0 }))).length, 1);
assert.deepEqual(await values(db.follow('empty', { registers: true, waitMs: 0 })), [Buffer.alloc(0)]);
assert.deepEqual(await values(db.follow('b', { registers: true, values: false, waitMs: 0 })), []);
assert.deepEqual(await values(db.follow('b', { registers: true, fromNow: true, waitMs: 0 })), []);
assert.deepEqual(await values(handle.follow({ registers: false, consistency: 'one', waitMs: 0 })), []);
await assert.rejects(values(handle.follow({ registers: true, consistency: 'one' })), /consistency/);
await assert.rejects(values(db.follow('b', { registers: 'false' })), TypeError);
await db.close();
"""


def test_each_form_of_follow_leaves_out_the_level_for_plain_keys(cluster):
    async def awaited():
        async with shoal.AsyncClient(node.address, consistency='all') as db:
            handle = db.bucket('b', codec=json, consistency='all')
            return [[batch async for batch in batches]
                    for batches in (db.registers.follow('b', wait_ms=0), handle.registers.follow(wait_ms=0))]

    node, = cluster.start('a', partitions=16)
    number = 2 ** 40 + 1
    version = node.call('register_put', 'b', 'k', str(number))['version']
    with shoal.Client(node.address, consistency='all') as db:
        handle = db.bucket('b', codec=json, consistency='all')
        forms = [db.registers.follow('b', wait_ms=0), handle.registers.follow(wait_ms=0)]
        forms += asyncio.run(awaited())
        for batches, value in zip(forms, 2 * [b'%d' % number, number], strict=True):
            change, = (change for batch in batches for change in batch.changes)
            assert (change.key, change.values, change.version) == (b'k', [value], version)
            assert change.value == value
        assert dataclasses.astuple(change)[5] is change.deleted is False  # It has kept its place.
        for batches in (db.registers.follow('b', from_now=True, wait_ms=0),
                        db.registers.follow('b', prefix='x', wait_ms=0),
                        handle.follow(consistency='one', wait_ms=0)):
            assert not any(batch.changes for batch in batches)
        db.registers.put('empty', 'k', '')
        batches = db.registers.follow('empty', wait_ms=0)
        assert [change.value for batch in batches for change in batch.changes] == [b'']
        with pytest.raises(TypeError, match='consistency'):
            db.registers.follow('b', consistency='one')
    execute(cluster.directory, 'node', '--input-type=module', '-e', IN_NODE_JS,
            CLIENTS / 'node/lib/client.js', SHOAL_NODES=node.address)
