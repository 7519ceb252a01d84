# SPDX-License-Identifier: Apache-2.0
"""Following in the libraries, the tool and the gateway, and the manual's recipe under kills."""
import asyncio
import contextlib
import json
import random
import sqlite3
import subprocess
import sys

import pytest

from harness.admin import metrics, start_with_admin
from harness.changes import command, repeating
from harness.client_rules import CLIENTS, execute
from harness.cluster import SHOAL, environment, wait_until, wait_whole
from harness.gateway import Gateway
from harness.python_client import shoal
from harness.soak_faults import wait_recovered

PURGING = {'partitions': 16, 'epoch_ms': 100, 'purge_delay': '200 ms'}
RECIPE = CLIENTS / 'examples/sqlite_copy.py'
KEYS = [f'k{number}' for number in range(60)]


@pytest.fixture
def node(cluster):
    node, = cluster.start('a', **PURGING)
    node.call('put_many', 'b', [[key, '1'] for key in KEYS])
    return node


def delete_and_purge(node, key):
    """No node can report this delete any more, so a follower gets a reset of its partition."""
    before = node.status()['purge']['purged']
    node.call('delete', 'b', key)
    wait_until('the key is purged', lambda: node.status()['purge']['purged'] > before)


def apply(batch, copy):
    for change in batch.changes:
        if change.deleted:
            copy.pop(change.key.decode(), None)
        else:
            copy[change.key.decode()] = change.values
    return batch


def test_the_simplest_loop_is_right_across_a_reset(node):
    with shoal.Client(node.address) as db:
        copy, batches = {}, db.bucket('b', codec=json).follow(limit=7)
        assert any(apply(batch, copy).caught_up for batch in batches)
        delete_and_purge(node, 'k0')
        db.put('b', 'brief', '1')
        db.delete('b', 'brief')
        assert any(apply(batch, copy).caught_up for batch in batches)
        assert copy == {key: [1] for key in KEYS[1:]}
        db.put('b', 'session', '2', ttl_ms=3600_000)
        assert next(change for batch in batches for change in batch.changes if change.key == b'session'
                    ).expires_ms


def test_a_follower_that_ends_during_a_reset_still_learns_of_the_delete(node):
    async def sync(db, cursor, batches=1000):
        async for batch in db.follow('b', prefix='k', cursor=cursor, known=known, wait_ms=0, limit=7):
            cursor = apply(batch, copy).cursor
            if not (batches := batches - 1):
                break
        return cursor

    async def known():
        return list(copy)

    async def main():
        async with shoal.AsyncClient(node.address) as db:
            cursor = await sync(db, None)
            delete_and_purge(node, 'k0')
            await sync(db, await sync(db, cursor, batches=2))
            with pytest.raises(TypeError, match='needs known='):
                db.follow('b', cursor=cursor)
            with pytest.raises(shoal.BadRequest, match='cursor'):
                await sync(db, cursor[:-1])

    copy = {'of another prefix': []}
    asyncio.run(main())
    assert set(copy) == {'of another prefix', *KEYS[1:]}


IN_NODE_JS = """
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
const { Client } = await import(process.argv[2]);
const db = new Client(process.env.SHOAL_NODES, { timeoutMs: 30000 });
async function catchUp(batches, copy, most = Infinity) {
  for (;;) {
    const { value: { changes, caughtUp, cursor } } = await batches.next();
    for (const { key, deleted } of changes) copy[deleted ? 'delete' : 'add'](`${key}`);
    if (caughtUp || --most === 0) return cursor;
  }
}
const live = new Set(), saved = new Set(), batches = db.bucket('b').follow({ limit: 7 });
const resume = (cursor) => db.follow('b', { cursor, known: () => saved, waitMs: 0, limit: 7 });
await catchUp(batches, live);
const cursor = await catchUp(resume(null), saved);
await db.delete('b', 'k0');
while (JSON.parse(execFileSync(process.argv[3], ['status', '--json'])).purge.purged === 0);
await catchUp(batches, live);
await catchUp(resume(await catchUp(resume(cursor), saved, 2)), saved);
assert.deepEqual([live.size, live.has('k0'), saved], [59, false, live]);
await assert.rejects(db.follow('b', { cursor }).next(), /needs 'known'/);
const waits = batches.next();
await batches.return();
await waits;
await db.close();
"""


def test_node_js_is_right_across_a_reset(cluster, node):
    (cluster.directory / 'follow.mjs').write_text(IN_NODE_JS)
    execute(cluster.directory, 'node', 'follow.mjs', CLIENTS / 'node/lib/client.js', SHOAL,
            SHOAL_NODES=node.address)


def test_the_tool_goes_on_from_its_file(cluster, node):
    words = f'follow b --values --wait-ms 0 --cursor-file {cluster.directory}/cursor'
    first, *changes, last = command(node, words).splitlines()
    assert (first, set(changes), last) == ('reset', {f'changed\t{key}\t1' for key in KEYS}, 'caught-up')
    node.call('put', 'b', 'two\nlines', 'v')
    assert command(node, words) == 'changed\ttwo\\x0alines\tv\ncaught-up\n'
    assert command(node, words + ' --json') == {'event': 'caught-up'}
    assert 'delete that file' in command(node, words + ' --prefix k', code=2)
    delete_and_purge(node, 'two\nlines')
    lines = command(node, words).splitlines()
    lines.remove(next(line for line in lines if 'keep_deletes' in line))
    assert sorted(lines) == sorted([first, *changes, last])


def test_the_gateway_waits_for_a_change(cluster):
    node, = cluster.start('a', partitions=16)
    http, path = Gateway(cluster, [node]).start().http(), '/v1/follow/b?return_body=true&wait_ms=20000'
    node.call('put', 'b', 'k', 'v')
    page = http(200, 'POST', path, {}).json
    assert sorted(page['reset']) == list(range(16)) and page['reset_all']
    page = http(200, 'POST', path, {'cursor': page['cursor']}).json
    partition = node.call('locate', 'b', 'k')['partition']
    assert page['entries'] == [{'key': 'k', 'values': ['v'], 'partition': partition}]
    with repeating(lambda: node.call('delete', 'b', 'k'), pace_s=0.2):
        while not (page := http(200, 'POST', path, {'cursor': page['cursor']}).json)['entries']:
            assert not page['reset']
    assert page['entries'][0]['deleted']
    for wrong in 7, '%', page['cursor'][4:]:
        assert 'cursor' in http(400, 'POST', path, {'cursor': wrong}).json['message']


def put_all_kinds(node):
    """Each key has a part that expires in an hour."""
    hour = {'ttl_ms': 3600_000}
    node.call('put', 'kinds', 'plain', '1')
    node.call('put', 'kinds', 'plain', '2', hour)
    for key, lasting, brief in (('counter', {'add': 5}, {'add': 2}), ('set', {'add': ['a']}, {'add': ['b']}),
                                ('map', {'set': {'city': '3'}, 'add': {'n': 4}}, {'set': {'code': '0'}})):
        node.call('change', 'kinds', key, key, lasting)
        node.call('change', 'kinds', key, key, brief, hour)
    node.call('change', 'kinds', 'cart', 'set', {'add': ['tea']}, {'key_ttl_ms': 3600_000})


ITEMS = {'plain': {('value', None, 1, False), ('value', None, 2, True)},
         'counter': {('counter', None, 5, False), ('counter', None, 2, True)},
         'set': {('element', 'a', None, False), ('element', 'b', None, True)},
         'map': {('field', 'city', 3, False), ('counter', 'n', 4, False), ('field', 'code', 0, True)},
         'cart': {('element', 'tea', None, True)}}
ALL_KINDS_IN_NODE_JS = """
import assert from 'node:assert/strict';
const { Client } = await import(process.argv[2]);
const db = new Client(process.env.SHOAL_NODES, { timeoutMs: 30000 });
const kinds = db.bucket('kinds', { codec: JSON }), found = {};
for await (const { changes } of kinds.follow({ waitMs: 0 })) {
  for (const change of changes) {
    const read = await kinds.read(change.key);
    for (const name of change.type ? ['value', 'expiry', 'others', 'keyExpiresMs'] : []) {
      assert.deepEqual(change[name], read[name]);
    }
    if (!change.type) assert.deepEqual([...change.expiry.keys()], ['2']);
    found[change.key] = change.items.map((it) => [it.kind, it.name, it.value, 'expiresMs' in it]);
  }
}
console.log(JSON.stringify(found));
"""


def test_a_change_has_all_parts_of_its_key_with_their_expiry(cluster, node):
    put_all_kinds(node)
    with shoal.Client(node.address) as db:
        kinds, found = db.bucket('kinds', codec=json), {}
        for change in (change for batch in kinds.follow(wait_ms=0) for change in batch.changes):
            read = kinds.read(change.key)
            for name in ('value', 'expiry', 'others', 'key_expires_ms') if change.type else ():
                assert getattr(change, name) == getattr(read, name)
            assert change.type or list(change.expiry) == [b'2']
            found[change.key.decode()] = {
                (it.kind, it.name and it.name.decode(), it.value, bool(it.expires_ms)) for it in change.items}
        assert found == ITEMS
    (cluster.directory / 'kinds.mjs').write_text(ALL_KINDS_IN_NODE_JS)
    found = json.loads(execute(cluster.directory, 'node', 'kinds.mjs', CLIENTS / 'node/lib/client.js',
                               SHOAL_NODES=node.address))
    assert {key: set(map(tuple, items)) for key, items in found.items()} == ITEMS

    http, path = Gateway(cluster, [node]).start().http(), '/v1/follow/kinds?return_body=true'
    entries = http(200, 'POST', path, {'cursor': http(200, 'POST', path, {}).json['cursor']}).json['entries']
    assert {entry['key']: sorted('expires_ms' in item for item in entry['items'])
            for entry in entries if entry['key'] != 'cart'} == {
        key: sorted(item[-1] for item in items) for key, items in ITEMS.items() if key != 'cart'}
    page = http(200, 'POST', path, {'cursor': 'now'}).json
    assert page['reset_cause'] == 'start'
    page = http(200, 'POST', path, {'cursor': page['cursor']}).json
    assert page['caught_up'] and not page['entries']


def test_the_table_of_the_recipe_takes_all_kinds_and_a_new_cluster(cluster, node):
    recipe, sql = {'__name__': 'recipe'}, sqlite3.connect(':memory:')
    exec(RECIPE.read_text(), recipe)
    put_all_kinds(node)
    new, = cluster.start('x', partitions=16)
    new.call('put', 'kinds', 'plain', 'restored')
    for source, count in (node, sum(map(len, ITEMS.values()))), (new, 1):
        with shoal.Client(source.address) as db:
            recipe['keep_in_step'](db, 'kinds', sql, wait_ms=0)
        assert len(sql.execute('SELECT * FROM live').fetchall()) == count
    sql.close()


def test_resets_are_counted_and_logged_with_their_cure(cluster):
    node, = start_with_admin(cluster, 'a', **PURGING)
    node.call('put', 'b', 'k', 'v')
    with shoal.Client(node.address) as db:
        *_, last = db.follow('b', wait_ms=0)
        delete_and_purge(node, 'k')
        for _ in range(3):
            assert all(batch.reset for batch in db.follow('b', cursor=last.cursor, known=list, wait_ms=0)
                       if batch.caught_up)
    wait_until('the metric shows them',
               lambda: metrics(node)['shoal_follow_resets_total{cause="purge"}'] == 3)
    assert 'keep_deletes' in node.log().partition('follower-reset bucket=b cause=purge')[2]


FOLLOWER = 'from recipe import *; keep_in_step(shoal.Client(), "b", sqlite3.connect("copy.db", timeout=60))'


@pytest.mark.nightly
def test_the_table_of_the_recipe_ends_exactly_right_while_nodes_and_the_follower_are_killed(cluster):
    nodes = cluster.start('abcd', **PURGING)
    addresses = [node.address for node in nodes]
    (cluster.directory / 'recipe.py').write_text(RECIPE.read_text())

    @contextlib.contextmanager
    def follower():
        variables = {**environment(), 'SHOAL_NODES': ','.join(addresses), 'PYTHONPATH': CLIENTS / 'python'}
        with subprocess.Popen([sys.executable, '-c', FOLLOWER], cwd=cluster.directory, env=variables) as run:
            try:
                wait_until('the follower works', lambda before=table(): table() - before)
                yield
                assert run.poll() is None
            finally:
                run.kill()

    def table():
        with contextlib.suppress(sqlite3.OperationalError):  # before the follower's first start
            return set(sql.execute('SELECT key, value FROM live'))
        return set()

    def write():
        with contextlib.suppress(shoal.ShoalError):
            db.put('b', str(random.randrange(1000)), str(random.random()), overwrite=random.random() < 0.9)
            db.delete('b', str(random.randrange(1000)))

    def write_a_while():
        wait_until('clients write', lambda goal=counts[0] + 60: counts[0] >= goal)

    with shoal.Client(addresses, timeout_ms=2000) as db, contextlib.ExitStack() as last:
        sql = last.enter_context(contextlib.closing(sqlite3.connect(cluster.directory / 'copy.db', 60)))
        with repeating(write, pace_s=0.002) as counts:
            for victims in nodes[:1], nodes[1:3], nodes[3:]:
                with follower():
                    for victim in victims:
                        victim.kill()
                    write_a_while()
                for victim in victims:
                    victim.start()
                wait_whole(nodes)
                wait_recovered(nodes)
            last.enter_context(follower())
            write_a_while()
        wait_recovered(nodes)
        stored = {(entry.key, value) for entry in db.list('b', values=True, r='all')
                  for value in entry.values}
        assert len(stored) > 100
        wait_until('the table equals the bucket', lambda: table() == stored)
