# SPDX-License-Identifier: Apache-2.0
"""Scans of registers, with real nodes and through all clients, and the recipe for an event store."""
import asyncio
import base64
import concurrent.futures
import contextlib
import json
import re
import shutil

import pytest

from harness.client_rules import CLIENTS, execute, fails
from harness.cluster import REQUEST_TIMEOUT_MS, patiently, wait_until, wait_voting, wait_whole
from harness.exports import tool
from harness.gateway import Gateway
from harness.loops import add_with_loops
from harness.manual import ROOT
from harness.proxy import Proxy
from harness.python_client import shoal
from harness.redis_port import add_gateway
from harness.tokens import needs, start_with_tokens

KEYS = [f'{user}/{i:04}'.encode() for user in ('ann', 'bob') for i in range(300)]
LONGEST = b'\xff' * 255, b'\xff' * 1024
NODE_JS = """
import assert from 'node:assert/strict';
import { Client } from './lib/client.js';
const db = new Client(process.argv[1], { timeoutMs: 30000 });
async function all(entries) {
  const found = [];
  for await (const entry of entries) found.push(entry);
  return found;
}
const events = db.bucket('events', { codec: JSON, consistency: 'one' }).registers;
if (process.argv[2]) {
  for (const entries of [events.scan({ timeoutMs: 600 }), events.list({ timeoutMs: 600 })]) {
    await assert.rejects(all(entries), { code: 'unavailable', message: new RegExp(process.argv[2]) });
  }
} else {
  const [last] = await all(events.scan({ prefix: 'ann/', reverse: true, limit: 1, values: true }));
  assert.deepEqual([String(last.key), last.value], ['ann/0299', 299]);
  await events.put(last.key, 299, { ifMatch: last.version });
  assert.equal((await all(db.registers.scan('events', { after: 'ann/0000', r: 'quorum' }))).length, 599);
  await assert.rejects(all(events.scan({ limit: 1.5 })), { code: 'bad_request' });
  assert.equal((await all(events.list())).length, 600);
}
await db.close();
"""


def fill(node, keys=KEYS):
    with shoal.Client(node.address, timeout_ms=REQUEST_TIMEOUT_MS) as db:
        db.registers.put_many('events', [(key, str(KEYS.index(key))) for key in keys])


def keys_of(db, bucket='events', **options):
    return [entry.key for entry in db.registers.scan(bucket, **options)]


def check_python(db, address):
    async def newest():
        async with shoal.AsyncClient(address, timeout_ms=REQUEST_TIMEOUT_MS) as other:
            events = other.bucket('events', codec=json).registers
            return [entry.value async for entry in events.scan(reverse=True, limit=2, values=True)]

    assert keys_of(db) == KEYS and keys_of(db, reverse=True, limit=500) == KEYS[:99:-1]
    assert keys_of(db, after='ann/0298', before='bob/0001') == [b'ann/0299', b'bob/0000']
    assert keys_of(db, LONGEST[0]) == [LONGEST[1]] and keys_of(db, 'nothing') == []
    assert [entry.key for entry in db.scan('events')] == [b'ann/plain']
    last = next(db.registers.scan('events', prefix='ann/', reverse=True, limit=1))
    assert (last.key, last.value, last.unsettled) == (b'ann/0299', None, False)
    db.registers.put('events', last.key, '299', if_match=last.version)
    assert asyncio.run(newest()) == [599, 598]
    fails('TypeError', 'known: prefix, after, before', next, db.registers.scan('events', start='a'))


def check_tool_and_http(cluster, node):
    version = node.call('register_get', 'events', 'bob/0299')['version']
    assert tool(node, 'scan', 'events', '--registers', '--limit', '2', '--values').stdout == \
        'ann/0000\t0\nann/0001\t1\n'
    line = tool(node, 'scan', 'events', '--registers', '--after', 'bob/0298', '--json').stdout
    assert json.loads(line) == {'key': base64.b64encode(b'bob/0299').decode(), 'version': version}
    assert '--registers scans them' in tool(node, 'scan', 'events', '--prefix', 'bob').stderr
    http = Gateway(cluster, [node]).start().http()
    target = '/v1/scan/events?registers=true&return_body=true&reverse=true&limit=1'
    page = http(200, 'GET', target).json
    assert page['entries'] == [{'key': 'bob/0299', 'version': version, 'value': '599'}]
    assert http(200, 'GET', f'{target}&cursor={page["cursor"]}').json['entries'][0]['key'] == 'bob/0298'


@pytest.mark.nightly
def test_registers_are_scanned_in_order_by_all_clients(cluster):
    nodes = add_with_loops(cluster, (1, 2, 3, 2))
    for node in nodes:
        node.start()
    wait_voting(nodes)
    with shoal.Client(nodes[0].address, timeout_ms=REQUEST_TIMEOUT_MS) as db:
        db.declare_groups('events', '/')  # Its registers stay spread over the ring.
        fill(nodes[0], KEYS[::2])
        assert keys_of(db) == KEYS[::2]  # This builds the index, and later writes keep it current.
        fill(nodes[0], KEYS[1::2])
        db.registers.put(*LONGEST, 'v')
        db.put('events', 'ann/plain', 'v', w=3)
        check_python(db, nodes[0].address)
        check_tool_and_http(cluster, nodes[1])
        execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_JS, nodes[2].address)

        nodes[3].stop()
        db.registers.delete_many('events', KEYS[:400])
        db.registers.touch('events', KEYS[400], ttl_ms=1)
        wait_until('it has expired', lambda: keys_of(db) == KEYS[401:])
        wait_voting([*nodes[:3], nodes[3].start()])
        assert keys_of(db, r='all') == KEYS[401:]


def check_all_fail(cluster, node, cause):
    with shoal.Client(node.address, timeout_ms=REQUEST_TIMEOUT_MS) as db:
        events = db.bucket('events', codec=json, consistency='one').registers  # The level must not apply.
        for entries in events.scan(timeout_ms=600), events.list(timeout_ms=600):
            with pytest.raises(shoal.Unavailable, match=cause):
                next(entries)
    execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_JS, node.address, cause)
    http = Gateway(cluster, [node]).start().http()
    for command in 'scan', 'list':
        done = tool(node, command, 'events', '--registers', '--retry-seconds', '0', '--timeout-ms', '600',
                    code=2)
        assert done.stdout == '' and cause in done.stderr, done
        assert cause in str(http(503, 'GET', f'/v1/{command}/events?registers=true&timeout_ms=600').json)


def test_every_client_fails_while_too_few_owners_vote(cluster):
    a, b, c = nodes = cluster.start('abc', partitions=16)
    wait_voting(nodes)
    fill(a, [b'ann/0299'])
    wait_whole(nodes)
    a.kill()
    b.stop()  # It returns from a copy, so it does not vote on registers while a is away.
    shutil.copytree(b.data.rename(b.data.with_name('original')), b.data)
    b.start()
    wait_whole([b, c])  # The libraries may ask either.
    wait_until('b scans', lambda: c.call('scan', 'events', {'registers': True, 'r': 1}))
    check_all_fail(cluster, c, 'too few owners vote')


@pytest.mark.parametrize('mark', ['unsettled', 'incomplete'])
def test_no_client_passes_on_a_page_that_a_node_of_the_last_release_has_marked(cluster, mark):
    def edit(result):
        for member in result.get('members', ()) if 'owners' in result else ():  # keeps clients at the proxy
            member['address'], member['ports'] = proxy.address, [int(proxy.address.split(':')[1])]
        if 'entries' in result and mark == 'incomplete':
            result['incomplete'] = 'planted'
        for entry in result.get('entries', ()) if mark == 'unsettled' else ():
            entry['values'][0]['unsettled'] = True

    node, = cluster.start('a', partitions=16)
    wait_voting([node])
    fill(node, [b'ann/0299'])
    node.call('register_put', 'redis', 'k', 'v')
    proxy, cause = Proxy(node), 'planted' if mark == 'incomplete' else 'cannot decide'
    proxy.edit = edit
    check_all_fail(cluster, proxy, cause)
    assert cause in str(add_gateway(cluster, [proxy], '--timeout-ms', '600').start().connect()('KEYS', '*'))


def test_a_token_scans_only_the_registers_of_its_buckets(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    patiently(node.call, 'register_put', 'carts.eu', 'k', 'v', despite='not_ready')
    with tokens.connect(node, 'app') as app:
        needs('bucket', app.call, 'scan', 'secrets', {'registers': True})
        assert len(app.call('scan', 'carts.eu', {'registers': True})['entries']) == 1


def test_the_event_store_keeps_each_event_once_while_a_node_is_killed(cluster, monkeypatch):
    def withdraw(history):
        balance = sum(event['changes']['cash'] for event in history)
        return {'cash': -1, 'seen': balance}

    def write(writer):
        for number in range(each):
            wait_until('it is appended', lambda: attempt(f'{writer}-{number}'))
            if (writer, number) == (0, each // 2):
                nodes[0].kill()

    def attempt(event_id):
        with contextlib.suppress(shoal.ShoalError):  # The recipe says to repeat it with the same id.
            recipe['append']('ann', event_id, withdraw)
            return True

    nodes, writers, each = cluster.start('abc', partitions=16), 4, 12
    wait_voting(nodes)
    monkeypatch.setenv('SHOAL_NODES', ','.join(node.address for node in nodes))
    page, recipe = (ROOT / 'deploy/manual/use/recipes.md').read_text(), {'__name__': 'recipe'}
    exec(re.search(r'## An event store\n.*?```python\n(.*?)```', page, re.S)[1], recipe)
    with recipe['db'], concurrent.futures.ThreadPoolExecutor(writers) as pool:
        list(pool.map(write, range(writers)))
        history = recipe['read']('ann')
    assert len({event['id'] for event in history}) == len(history) == writers * each
    assert [event['changes']['seen'] for event in history] == [-number for number in range(len(history))]
