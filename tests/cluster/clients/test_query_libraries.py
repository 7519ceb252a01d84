# SPDX-License-Identifier: Apache-2.0
"""Secondary indexes in the libraries for Python and Node.js, and in their fixtures for tests."""
import asyncio
import dataclasses
import inspect
import itertools
import json
import os
import pathlib
import pickle
import subprocess
import sys
import types

import msgpack
import pytest

from harness.client_rules import CLIENTS, behind_proxies, execute
from harness.cluster import wait_until, wait_voting
from harness.node_client import NodeClient
from harness.proxy import WITHHOLD
from harness.python_client import shoal

pytestmark = pytest.mark.quick

TICKETS = {
    't1': {'status': 'open', 'created': 3, 'owner': 'ann', 'tags': ['a', 'b'], 'id': 2 ** 64 - 1},
    't2': {'status': 'open', 'created': 1, 'owner': None, 'tags': ['b'], 'id': 2 ** 64 - 2},
    't3': {'status': 'open', 'created': 2.5, 'id': 0},
    't4': {'status': 'done', 'created': 4, 'owner': 'anja "Ä"', 'id': False},
    't5': {'status': '', 'created': 5, 'owner': 'bob'},
}
INDEXES = [['status', 'created'], ['owner', 'status'], ['tags[]'], ['id']]
OPEN = {'where': {'status': 'open'}, 'order_by': 'created'}
# Each query, and the numbers of the tickets that it finds. None stands for the marker MISSING.
QUERIES = [
    (OPEN, '231'), ({**OPEN, 'reverse': True, 'limit': 2}, '13'),
    ({**OPEN, 'at_least': 2.5}, '31'), ({**OPEN, 'above': 2.5}, '1'),
    ({**OPEN, 'at_most': 2.5}, '23'), ({**OPEN, 'below': 2.5}, '2'), ({**OPEN, 'below': 0}, ''),
    ({**OPEN, 'cursor': None}, '231'), ({**OPEN, 'cursor': ''}, '231'),
    ({'order_by': 'owner', 'starts_with': 'an'}, '41'), ({'order_by': 'owner', 'starts_with': ''}, '415'),
    ({'where': {'owner': 'anja "Ä"'}}, '4'), ({'where': {'status': ''}}, '5'),
    ({'where': {'owner': None}}, '23'), ({'where': {'status': 'open', 'owner': None}}, '23'),
    ({'where': {'tags': 'b'}}, '12'), ({'where': {'id': 0}}, '3'), ({'where': {'id': False}}, '4'),
    ({'where': {'id': 2 ** 64 - 2}}, '2'),
]


def start(cluster):
    node, = cluster.start('a', n_max=1, partitions=16)
    for key, ticket in TICKETS.items():
        node.call('put', 'tickets', key, json.dumps(ticket))
        node.call('register_put', 'tickets', key.upper(), json.dumps(ticket))
    return node


async def outcome(result):
    """Lets one test serve both clients."""
    if inspect.iscoroutine(result):
        return await result
    if hasattr(result, '__aiter__'):
        return [each async for each in result]
    return list(result) if hasattr(result, '__next__') else result


async def check_queries(scan, letter):
    for query, numbers in QUERIES:
        if 'where' in query:
            query = {**query, 'where': {field: shoal.MISSING if value is None else value
                                        for field, value in query['where'].items()}}
        found = await outcome(scan(**query))
        assert [entry.key.decode() for entry in found] == [letter + each for each in numbers], query
    first, *rest = await outcome(scan(**OPEN, values=True))
    assert await outcome(scan(**OPEN, values=True, cursor=first.cursor)) == rest
    assert first == dataclasses.replace(first, cursor=None) and first.cursor not in repr(first)
    assert {entry.cursor for entry in await outcome(scan())} == {None}
    for query, reason in (({'order_by': 'tea'}, 'no_index'), ({**OPEN, 'cursor': 'ä'}, 'bad_cursor'),
                          ({**OPEN, 'cursor': 'q' * 3000}, 'bad_cursor'),
                          ({'where': {'status': 'done'}, 'cursor': first.cursor}, 'bad_cursor')):
        with pytest.raises(shoal.BadRequest) as refusal:
            await outcome(scan(**query))
        assert refusal.value.details['reason'] == reason
    return first


async def check_client(db):
    handle = db.bucket('tickets', codec=json, consistency='quorum')
    for fields in INDEXES:
        await outcome(db.declare_index('tickets', *fields))
        await outcome(handle.declare_index(*fields))
    await outcome(db.declare_index(b'\xff', 'items[].sku'))
    listed = [shoal.Index(b'tickets', fields) for fields in INDEXES]
    assert await outcome(handle.indexes()) == listed
    assert await outcome(db.indexes()) == [*listed, shoal.Index(b'\xff', ['items.sku[]'])]

    await check_queries(lambda **query: db.scan('tickets', **query), 't')
    await check_queries(lambda **query: db.registers.scan('tickets', **query), 'T')
    assert (await check_queries(handle.scan, 't')).values == [TICKETS['t2']]
    assert (await check_queries(handle.registers.scan, 'T')).value == TICKETS['t2']

    assert await outcome(db.drop_index(b'\xff', 'items[].sku')) is True
    assert await outcome(handle.drop_index('id')) is True
    assert await outcome(db.drop_index('tickets', 'id')) is False
    with pytest.raises(shoal.BadRequest, match="declare_index.'tickets', 'id'"):
        await outcome(handle.scan(where={'id': 0}))
    for fields in [], ['a..b'], ['a', 'a']:
        with pytest.raises(shoal.BadRequest):
            await outcome(db.declare_index('tickets', *fields))


def test_each_form_of_scan_in_python(cluster):
    async def main():
        with shoal.Client(node.address) as db:
            await check_client(db)
            tickets = db.bucket('tickets', codec=json, consistency='quorum')
            page = list(tickets.scan(where={'status': 'open'}, order_by='created', reverse=True, limit=2,
                                     values=True))
            older = tickets.scan(where={'status': 'open'}, order_by='created', reverse=True, limit=2,
                                 cursor=page[-1].cursor)
            assert [entry.key for entry in (*page, *older)] == [b't1', b't3', b't2']
            check_codecs(db)
        async with shoal.AsyncClient(node.address) as db:
            await check_client(db)

    node = start(cluster)
    asyncio.run(main())


@pytest.mark.parametrize('kind, count', [
    (shoal.Entry, 5), (shoal.DecodedEntry, 5), (shoal.RegisterEntry, 6), (shoal.KeyChange, 12)])
def test_an_entry_that_0_13_has_pickled_can_be_copied(kind, count):
    """Such a pickle has only the first `count` fields."""
    entry, loaded = kind(b'b', b'k', [b'v']), kind.__new__(kind)
    loaded.__setstate__(entry.__getstate__()[:count])
    assert dataclasses.asdict(pickle.loads(pickle.dumps(loaded))) == dataclasses.asdict(entry)


def check_codecs(db):
    for codec in pickle, msgpack:
        with pytest.raises(TypeError, match='codec'):
            list(db.bucket('tickets', codec=codec).scan(**OPEN))
        assert len(list(db.bucket('tickets', codec=codec).scan())) == len(TICKETS)
    for dumps in str, str.encode, lambda ticket: ticket.to_json(), lambda it: '\ufeff' + json.dumps(it):
        handle = db.bucket('tickets', codec=types.SimpleNamespace(dumps=dumps, loads=bytes.decode))
        assert len(list(handle.scan(**OPEN))) == 3


def test_each_form_of_scan_in_node_js(cluster):
    facts = json.dumps({'indexes': INDEXES, 'queries': QUERIES}).replace(str(2 ** 64 - 2), f'"{2 ** 64 - 2}"')
    execute(cluster.directory, 'node', pathlib.Path(__file__).with_name('node_queries.mjs'), facts,
            SHOAL_NODES=start(cluster).address)


class KillAtPage:
    """The faults of a proxy. Its node dies while it has the next page of a query."""

    def __init__(self, proxy, proxies):
        self.proxy, self.proxies = proxy, proxies

    def get(self, method):
        if method != 'scan':
            return None
        for each in self.proxies:
            each.faults = {}
        self.proxy.node.kill()
        return WITHHOLD


@pytest.mark.slow
def test_a_query_goes_on_by_its_cursor_when_its_node_is_killed(cluster):
    """The order of the results is unrelated to that of the keys. The first page has 100 of them."""
    def kill_during_page():
        for proxy in proxies:
            proxy.faults = KillAtPage(proxy, proxies)

    def kill_between_pages():
        next(proxy for proxy in proxies if proxy.heard('scan')).node.kill()

    proxies = behind_proxies(cluster)
    nodes, addresses = [proxy.node for proxy in proxies], [proxy.address for proxy in proxies]
    keys = [f'k{number * 37 % 250}'.encode() for number in range(250)]
    nodes[0].call('put_many', 'b', [[key, json.dumps({'n': n})] for n, key in enumerate(keys)], {'w': 3})
    for kind, kill in itertools.product((shoal.Client, NodeClient), (kill_during_page, kill_between_pages)):
        with kind(addresses) as db:
            db.declare_index('b', 'n')
            wait_until('the nodes answer queries', lambda: len(list(db.scan('b', order_by='n', r=3))) == 250)
            for proxy in proxies:
                proxy.requests.clear()
            entries = db.scan('b', order_by='n')
            found = list(itertools.islice(entries, 100))
            kill()
            found += entries
            assert [entry.key for entry in found] == keys
            db.declare_index('b', 'n')  # A repetition needs no member that is down.
        pages = [params[-1] for proxy in proxies for params in proxy.heard('scan')]
        assert {page['cursor'] for page in pages} == {b'', found[99].cursor.encode()}
        assert not any(page.keys() & {'prefix', 'after', 'before'} for page in pages)
        dead, = wait_until('the node has ended', lambda: [node for node in nodes if not node.running()])
        dead.start()
        wait_voting(nodes)


class InTurn:
    """The faults of a proxy. Each request with this method gets the next one."""

    def __init__(self, method, *faults):
        self.method, self.faults = method, iter(faults)

    def get(self, method):
        return next(self.faults) if method == self.method else None


@pytest.mark.parametrize('kind', [shoal.Client, NodeClient])
def test_a_query_outlasts_a_build_and_empty_pages(cluster, kind):
    def empty_first_page(result):
        if 'entries' in result:
            proxy.edit = None
            result.update(cursor=result['entries'][0]['cursor'], entries=[])

    proxy, = behind_proxies(cluster, 'a')
    for first in range(0, 5000, 1000):
        items = [[f'k{n}', json.dumps({'n': n})] for n in range(first, first + 1000)]
        proxy.node.call('put_many', 'b', items)
    with kind(proxy.address) as db:
        db.declare_index('b', 'n')
        assert [entry.key for entry in db.scan('b', order_by='n', reverse=True, limit=1)] == [b'k4999']
        assert len(list(db.scan('b', order_by='n', below=120))) == 120
        proxy.edit = empty_first_page
        assert [entry.key for entry in db.scan('b', order_by='n', limit=2)] == [b'k1', b'k2']
        proxy.faults['declare_index'] = {'declared': False}
        with pytest.raises(Exception, match='within 200 ms') as undecided:
            db.declare_index('b', 'n', timeout_ms=200)
        proxy.faults['drop_index'] = ['refused', 'a member is down', {}]
        with pytest.raises(Exception, match='a member is down') as refusal:
            db.drop_index('b', 'n')
        assert (undecided.value.may_apply, refusal.value.may_apply) == (True, False)
        assert len(proxy.heard('drop_index')) == 1
        proxy.faults = InTurn('drop_index', WITHHOLD, proxy.faults['drop_index'])
        with pytest.raises(Exception, match='a member is down') as after_lost_answer:
            db.drop_index('b', 'n')
        assert after_lost_answer.value.may_apply


# Each program gets a key, queries, and gets five more keys, which a window of two would hold back.
AFTER_A_BUILD = {'python': """
import asyncio, shoal
async def main():
    db = shoal.AsyncClient('NODE', timeout_ms=60000)
    await db.ping()
    gets = [asyncio.create_task(db.get('b', 'first'))]
    await db.ping()
    try:
        await anext(db.scan('b', order_by='n'))
    except shoal.Timeout:
        await asyncio.gather(*gets, *[db.get('b', key) for key in 'abcde'])
asyncio.run(main())
""", 'node_js': """
const { Client } = await import('CLIENTS/node/lib/client.js');
const db = new Client('NODE', { timeoutMs: 60000 });
await db.ping();
db.get('b', 'first');
await db.scan('b', { orderBy: 'n' }).next().catch(() => [...'abcde'].map((key) => db.get('b', key)));
"""}


@pytest.mark.parametrize('language', AFTER_A_BUILD)
def test_a_wait_for_a_build_does_not_narrow_the_window(cluster, language):
    proxy, = behind_proxies(cluster, 'a')
    proxy.faults = {'get': b'', 'scan': ['timeout', '7 % done', {'reason': 'building'}]}
    program = AFTER_A_BUILD[language].replace('NODE', proxy.address).replace('CLIENTS', str(CLIENTS))
    command = [sys.executable, '-Bc'] if language == 'python' else ['node', '--input-type=module', '-e']
    with subprocess.Popen([*command, program], cwd=CLIENTS / 'python') as process:
        try:
            wait_until('all gets are sent', lambda: len(proxy.heard('get')) >= 6)
        finally:
            process.kill()


# A suite whose application declares its index once, and whose tests each declare some of their own.
FOR_PYTEST = """
import pytest

@pytest.fixture(scope='session', autouse=True)
def application(shoal_cluster):
    with shoal_cluster.client() as db:
        db.declare_index('tickets', 'status')

@pytest.mark.parametrize('number', range(TESTS))
def test_query(shoal_client, number):
    for field in 'abcdefgh'[:INDEXES]:
        shoal_client.declare_index(f'own{number}', field)
    for bucket, field in ('tickets', 'status'), (f'own{number}', 'a'):
        shoal_client.put(bucket, str(number), '{"status": 1, "a": 1}', consistency='quorum')
        assert [entry.key for entry in shoal_client.scan(bucket, where={field: 1})] == [b'%d' % number]
"""
FOR_NODE_JS = """
import assert from 'node:assert/strict';
const { throwaway } = await import('CLIENTS/node/lib/testing.js');
const { client: db, clear, stop } = await throwaway();
await db.declareIndex('tickets', 'status');
for (let number = 0; number < TESTS; number++) {
  await clear();
  for (const field of 'abcdefgh'.slice(0, INDEXES)) await db.declareIndex(`own${number}`, field);
  for (const [bucket, field] of [['tickets', 'status'], [`own${number}`, 'a']]) {
    await db.put(bucket, `${number}`, '{"status": 1, "a": 1}', { consistency: 'quorum' });
    const keys = [];
    for await (const { key } of db.scan(bucket, { where: { [field]: 1 } })) keys.push(`${key}`);
    assert.deepEqual(keys, [`${number}`]);
  }
}
await stop();
"""


@pytest.mark.parametrize('language', ['python', 'node_js'])
@pytest.mark.parametrize('tests, indexes', [
    pytest.param(2, 1, marks=pytest.mark.slow), pytest.param(34, 8, marks=pytest.mark.nightly)])
def test_the_fixtures_keep_an_applications_index_and_make_room(tmp_path, language, tests, indexes):
    program = (FOR_PYTEST if language == 'python' else FOR_NODE_JS).replace('TESTS', str(tests))
    program = program.replace('INDEXES', str(indexes)).replace('CLIENTS', str(CLIENTS))
    (tmp_path / 'test_app.py').write_text(program)
    command = ([sys.executable, '-B', '-m', 'pytest', '-p', 'shoal.pytest_plugin', 'test_app.py']
               if language == 'python' else ['node', '--input-type=module', '-e', program])
    execute(tmp_path, *command, PYTHONPATH=str(CLIENTS / 'python'), SHOALD=os.environ['SHOALD'],
            TMPDIR=str(tmp_path))
