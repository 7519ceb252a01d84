# SPDX-License-Identifier: Apache-2.0
"""Sorted ranges, with real nodes and through all clients."""
import asyncio
import base64
import itertools
import json
import random
import subprocess

from harness.client_rules import CLIENTS, execute, fails
from harness.cluster import SLOW_S, TOOL, environment, refused, shoal, wait_until, wait_whole
from harness.loops import add_with_loops
from harness.python_client import shoal as library
from harness.tokens import needs, start_with_tokens

KEYS = [f'{user}/{i:04}'.encode() for user in ('ann', 'bob') for i in range(600)]
NODE_JS = """
import assert from 'node:assert/strict';
import { Client } from './lib/client.js';
const db = new Client(process.argv[1], { timeoutMs: 30000 });
async function all(entries) {
  const found = [];
  for await (const entry of entries) found.push(entry);
  return found;
}
const keys = async (options) => (await all(db.scan('feed', options))).map(({ key }) => String(key));
assert.deepEqual(await keys({ prefix: 'ann/', reverse: true, limit: 2 }), ['ann/0599', 'ann/0598']);
assert.deepEqual(await keys({ after: 'ann/0598', before: 'bob/0001' }), ['ann/0599', 'bob/0000']);
assert.equal((await keys()).length, 1200);
assert.equal((await keys({ limit: 1100 })).length, 1100);
assert.deepEqual(await keys({ limit: 0 }), []);
await assert.rejects(keys({ limit: 1.5 }), { code: 'bad_request' });
await assert.rejects(keys({ limit: '20' }), /not of type string/);
assert.throws(() => new Client({ region: 'us' }), /options come second/);
const [entry] = await all(db.bucket('feed', { codec: JSON }).scan({ after: 'bob/0598', values: true }));
assert.deepEqual(entry.values, [1199]);
await db.close();
"""


def write(node, requests):
    with node.connect() as client:
        for at in range(0, len(requests), 100):
            client.pipeline(requests[at:at + 100])


def scanned(nodes, bucket, **options):
    """Each page comes from another node."""
    entries = []
    for node in itertools.cycle(nodes):
        page = node.call('scan', bucket, options)
        assert len(page['entries']) <= options.get('limit', 1000)
        entries += page['entries']
        options['cursor'] = page['cursor']
        if page['cursor'] is None:
            return entries


def keys_of(nodes, bucket, **options):
    return [entry['key'] for entry in scanned(nodes, bucket, **options)]


def check_random_ranges(nodes):
    chance = random.Random(1)

    def draw(most):
        return bytes(chance.choices(b'\0a\xff', k=chance.randint(1, most)))

    keys = {draw(6) for _ in range(600)} | {b'\xff' * 1024, b'a' * 1024}
    write(nodes[0], [('put', 'bytes', key, 'v', {'w': 3}) for key in keys])
    assert keys_of(nodes, 'bytes', after=b'a' * 1023, limit=1)[0] == b'a' * 1024
    deleted = set(chance.sample(sorted(keys), 100))
    write(nodes[1], [('delete', 'bytes', key) for key in deleted])
    for _ in range(25):
        options = {name: draw(most) for name, most in (('prefix', 2), ('after', 4), ('before', 4))
                   if chance.random() < 0.4}
        reverse = chance.random() < 0.5
        wanted = sorted((key for key in keys - deleted if key.startswith(options.get('prefix', b''))
                         and options.get('after', b'') < key < options.get('before', b'\xff' * 1025)),
                        reverse=reverse)
        assert keys_of(nodes, 'bytes', reverse=reverse, limit=chance.choice([17, 1000]), **options) == wanted


def check_values(nodes):
    large = [bytes([i]) * 400_000 for i in range(7)]
    for i, value in enumerate(large):
        nodes[0].call('put', 'large', str(i), value)
    assert [entry['values'] for entry in scanned(nodes, 'large', return_body=True)] == \
        [[{'value': value}] for value in large]
    nodes[0].call('put', 'kinds', 'siblings', 'one')
    nodes[1].call('put', 'kinds', 'siblings', 'two')
    nodes[0].call('put', 'kinds', 'brief', 'v', {'ttl_ms': 1})
    wait_until('types are served', lambda: nodes[0].call('change', 'kinds', 'hits', 'counter', {'add': 5}))
    nodes[0].call('register_put', 'kinds', 'register', 'v')
    wait_until('the key has expired', lambda: keys_of(nodes, 'kinds') == [b'hits', b'siblings'])
    hits, siblings = scanned(nodes, 'kinds', return_body=True)
    assert (hits['type'], hits['items']) == ('counter', [{'count': 5}])
    assert sorted(each['value'] for each in siblings['values']) == [b'one', b'two']
    assert nodes[0].call('scan', 'nothing')['entries'] == []
    assert keys_of(nodes, 'kinds', registers=True) == [b'register']
    refused('bad_request', 'bucket', nodes[0].call, 'scan', None)
    refused('bad_request', '1024', nodes[0].call, 'scan', 'kinds', {'after': 'k' * 1025})


def check_python(address):
    async def newest():
        async with library.AsyncClient(address) as db:
            entries = db.bucket('feed', codec=json).scan(prefix='ann/', reverse=True, limit=2, values=True)
            return [entry.values async for entry in entries]

    with library.Client(address) as db:
        assert [entry.key for entry in db.scan('feed')] == KEYS
        assert [entry.key for entry in db.scan('feed', limit=1100, reverse=True)] == KEYS[:99:-1]
        assert [entry.values for entry in db.bucket('feed', codec=json).scan(
            after='ann/0598', before='bob/0001', values=True)] == [[599], [600]]
        assert list(db.scan('feed', limit=0)) == []
        fails('BadRequest', 'negative', next, db.scan('feed', limit=-1))
        fails('TypeError', 'reverse must be bool', next, db.scan('feed', reverse='no'))
        fails('TypeError', 'known: prefix, after, before', next, db.scan('feed', start='a'))
        assert [entry.key for entry in db.bucket('feed', r='each_quorum').scan(limit=1)] == KEYS[:1]
    fails('TypeError', 'failover cannot be bool', library.Client, address, failover=True)
    assert asyncio.run(newest()) == [[599], [598]]


def check_tool(address):
    def tool(*words):
        done = shoal('--node', address, 'scan', *words)
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines()

    assert tool('feed') == [key.decode() for key in KEYS]
    assert tool('feed', '--limit', '1100', '--reverse') == [key.decode() for key in KEYS[:99:-1]]
    assert tool('feed', '--after', 'ann/0598', '--before', 'bob/0001', '--values') == \
        ['ann/0599\t599', 'bob/0000\t600']
    assert [json.loads(line) for line in tool('kinds', '--prefix', 'h', '--values', '--json')] == \
        [{'key': base64.b64encode(b'hits').decode(), 'type': 'counter', 'values': ['NQ==']}]
    assert shoal('--node', address, 'put', 'odd', 'a\t\\', 'x\nadmin\tforged').returncode == 0
    assert tool('odd', '--values') == ['a\\x09\\x5c\tx\\x0aadmin\\x09forged'] and tool('odd') == ['a\t\\']
    assert 'empty' in shoal('--node', address, 'scan', '').stderr
    with open('/dev/full', 'w') as full:
        assert subprocess.run([*TOOL, '--node', address, 'scan', 'feed'], stdout=full, timeout=SLOW_S,
                              stderr=subprocess.DEVNULL, env=environment()).returncode == 2


def test_ranges_are_sorted_and_whole_for_all_clients(cluster):
    nodes = add_with_loops(cluster, (1, 2, 3, 2))
    for node in nodes:
        node.start()
    wait_whole(nodes)
    write(nodes[0], [('put', 'feed', key, str(i), {'w': 3}) for i, key in enumerate(KEYS)])
    check_random_ranges(nodes)
    check_values(nodes)
    check_python(nodes[0].address)
    check_tool(nodes[1].address)
    execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_JS, nodes[2].address)
    nodes[3].kill()
    assert keys_of(nodes[:3], 'feed') == KEYS


def test_a_token_scans_only_its_buckets_and_top_shows_the_prefix(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    node.call('put', 'carts.eu', 'k1', 'v')
    with node.connect() as client:
        client.call('hello', {'token': tokens.tokens['app']})
        needs('bucket', client.call, 'scan', 'secrets')
        client.call('hello', {'token': tokens.tokens['reader']})
        for prefix in '', 'k':
            assert len(client.call('scan', 'carts.eu', {'prefix': prefix})['entries']) == 1
    assert {row['key'] for row in node.call('top')['keys']} == {b'', b'k', b'k1'}
