# SPDX-License-Identifier: Apache-2.0
"""get_many, put_many and delete_many: on the wire, in Python and Node.js, and in the tool."""
import asyncio
import functools
import json
import types

import pytest

from harness.admin import metrics
from harness.batches import KEYS, MIB, codes, fields, forget, heard, results
from harness.client_rules import CLIENTS, behind_proxies, execute, fails
from harness.cluster import free_port, refused, shoal, wait_until, wait_whole
from harness.loops import start_with_loops
from harness.node_client import NodeClient
from harness.proxy import WITHHOLD
from harness.python_client import Awaiting, shoal as python
from harness.tokens import needs, start_with_tokens

NODE_ONLY = """
import assert from 'node:assert';
import { Client } from './lib/client.js';

const db = new Client(process.argv[1], { timeoutMs: 30000 });
const people = db.bucket('people', { codec: JSON, overwrite: true, r: 2 });
await people.putMany(new Map([['ann', { age: 4 }], ['cid', 'new']]));
await people.deleteMany(['bob']);
assert.deepEqual((await people.getMany(['ann', 'bob'])).map(({ values }) => values), [[{ age: 4 }], []]);
assert((await db.getMany('large', Array(17).fill('k'))).every(({ values }) => values[0].length === 1 << 20));
db.close();
"""


def check_answers(one, other):
    done = results(one, 'put_many', 'b', [[key, key] for key in KEYS], {'w': 'all'})
    assert [each['acks']['owners'] for each in done] == [3] * 1000
    seen = results(other, 'get_many', 'b', KEYS[:999] + ['absent'])
    assert [each['values'] for each in seen] == [[key.encode()] for key in KEYS[:999]] + [[]]
    assert seen[0].keys() == other.call('get', 'b', 'k0').keys()
    assert results(one, 'get_many', 'b', []) == []

    repeated = ['once', 'v', {'request_id': b'0123456789abcdef'}]
    results(one, 'put_many', 'b', [repeated], {'w': 'all'})
    assert results(other, 'put_many', 'b', [repeated], {'retry': True})[0]['siblings'] == 1
    done = results(one, 'put_many', 'b', [
        ['k0', 'new', {'context': seen[0]['context']}], ['k1', 'new', {'context': seen[0]['context']}],
        ['k2', 'x' * (MIB + 1)], 'k3', ['k4', 'v', {'w': 2}], ['', 'v'], ['k5', 'v', {'force': True}],
        ['k6', 'v', 7], ['k7', 'sibling', None]], {'w': 'all'})
    assert codes(done) == ['ok', 'bad_request', 'too_large'] + ['bad_request'] * 5 + ['ok']
    assert [done[0]['siblings'], done[-1]['siblings'], done[2]['error'][2]['may_apply']] == [1, 2, False]
    done = results(other, 'delete_many', 'b', ['k0', ['k7', {'context': seen[7]['context']}]], {'w': 'all'})
    assert [each['siblings'] for each in done] == [0, 1]
    one.call('change', 'b', 'counter', 'counter', {'add': 5}, {'w': 'all'})
    assert results(one, 'get_many', 'b', ['counter'], {'typed': True})[0]['value'] == 5
    assert codes(results(one, 'get_many', 'b', [['k1', {'wait_ms': 9, 'context': seen[1]['context']}]])) == [
        'bad_request']


def check_limits(client):
    for count in 1001, 100000:
        refused('too_large', 'may have 1000 keys', client.call, 'get_many', 'b', ['k'] * count)
    refused('bad_request', 'for one key', client.call, 'delete_many', 'b', ['k'], {'context': b'x'})
    refused('bad_request', 'no meaning for get_many', client.call, 'get_many', 'b', ['k'], {'w': 1})
    refused('bad_request', 'must be an array', client.call, 'get_many', 'b', 'k')
    assert codes(results(client, 'put_many', 'large', [[key, bytes(MIB)] for key in KEYS[:2]])) == ['ok'] * 2
    seen = results(client, 'get_many', 'large', KEYS[:2] * 500)
    assert codes(seen).count('ok') == 15 and codes(seen).count('too_large') == 985
    assert '16 MiB' in seen[-1]['error'][1]
    client.call('change', 'large', 'set', 'set', {'add': KEYS[:200]}, {'w': 'all'})
    seen = results(client, 'get_many', 'large', ['set'] * 1000, {'typed': True})
    assert 400 < codes(seen).count('ok') < 500


def test_each_key_gets_the_usual_answer_on_any_node_and_loop(cluster):
    nodes = start_with_loops(cluster, [2, 1, 1, 2])
    with nodes[0].connect() as one, nodes[1].connect() as other:
        check_answers(one, other)
        check_limits(one)
    with nodes[0].connect() as fresh:  # a new client may begin only a few requests at a time
        for node in nodes[1:]:
            node.pause()
        seen = results(fresh, 'get_many', 'b', KEYS, {'timeout_ms': 200, 'r': 'all'})
        assert 'ok' not in codes(seen)
        code, message, _ = seen[-1]['error']  # The last key was never begun, for one of two reasons.
        assert code == 'overloaded' or 'timeout of this read had passed' in message


@pytest.mark.timed
def test_a_peer_gets_one_send_for_a_batch(cluster):
    def sends(method, keys, options):
        """The least of several attempts, because pings and repair send too."""
        counts = []
        for _ in range(10):
            before = [metrics(node)['shoal_peer_sends_total'] for node in nodes]
            assert codes(results(nodes[0], method, 'b', keys, options)) == ['ok'] * len(keys)
            counts.append([metrics(node)['shoal_peer_sends_total'] - was for node, was in zip(nodes, before)])
        return [min(each) for each in zip(*counts)]

    nodes = cluster.add_group('abc', loops=1)
    for node in nodes:
        node.admin_port = free_port()
        node.settings['listen_admin'] = f'127.0.0.1:{node.admin_port}'
        node.start()
    wait_whole(nodes)
    # A new node splits a batch until its window has grown, which can outlast ten attempts on a fast machine.
    puts = [[key, 'v' * 100] for key in KEYS[:100]]
    wait_until('a batch of puts takes one send for each peer',
               lambda: sends('put_many', puts, {'w': 'all', 'lww': True}) == [2, 1, 1], steady=True)
    assert sends('get_many', KEYS[:100], {'r': 'all'}) == [2, 1, 1]
    counted = metrics(nodes[0])
    assert counted['shoal_requests_total{method="get_many",code="ok"}'] == 10
    assert counted['shoal_requests_total{method="get",code="ok"}'] == 1000
    assert nodes[0].call('top')['keys']


def test_tokens_hold_for_batches(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    with tokens.connect(node, 'reader') as reader, tokens.connect(node, 'app') as app:
        assert codes(results(reader, 'get_many', 'b', ['k'])) == ['ok']
        error = needs('write', reader.call, 'put_many', 'b', [['k', 'v']])
        assert error.details['may_apply'] is False
        needs('write', reader.call, 'delete_many', 'b', ['k'])
        needs('bucket', app.call, 'get_many', 'b', ['k'])
        needs('admin', app.call, 'put_many', 'carts.a', [['k', 'v']], {'force': True})
        assert codes(results(app, 'put_many', 'carts.a', [['k', 'v', {'force': True}], ['k', 'v']])) == [
            'bad_request', 'ok']


def values(reads):
    return [sorted(fields(each).values) for each in reads]


def check_calls(db, b, proxies):
    keys = [f'k{number}' for number in range(1100)]
    assert db.get_many(b, []) == []
    db.put_many(b, [(key, 'old') for key in keys])
    db.put_many(b, [(key, key) for key in keys], overwrite=True)
    seen = db.get_many(b, keys + ['absent'])
    assert values(seen) == [[key.encode()] for key in keys] + [[]]
    assert not heard(proxies, 'get') and not heard(proxies, 'put')
    assert len(heard(proxies, 'put_many')) < len(keys) / 5  # answers that trickle in make batches smaller
    assert not any('overwrite' in params[-1] for params in heard(proxies, 'put_many'))
    contexts = [fields(each).context for each in seen]
    error = fails('TooLarge', "2 of 4 keys failed; the first, 'k1': ", db.put_many, b, [
        ('k0', 'new', contexts[0]), ('k1', bytes(MIB + 1)), ('k2', 'new', contexts[0]), ('k3', 'sibling')])
    assert error.may_apply and [getattr(fields(each), 'code', 'ok') for each in error.results] == [
        'ok', 'too_large', 'bad_request', 'ok']
    db.delete_many(b, ['k1', ('k3', contexts[3]), ('k4', b''), 'absent'])
    assert values(db.get_many(b, keys[:5])) == [[b'new'], [], [b'k2'], [b'sibling'], [b'k4']]
    db.put_many('latest', [('k', b)], overwrite=True)
    assert values(db.get_many('latest', ['k'])) == [[b.encode()]]
    fails('TypeError', 'keys', db.get_many, b, 'k0')
    fails('TypeError', 'context', db.delete_many, b, [('k0', None)])
    fails('BadRequest', 'key has 0', db.put_many, b, [('k0', 'never'), ('', 'v')])
    error = fails('BadRequest', '`r`', db.get_many, b, keys, r=9)
    fails('BadRequest', r"the first, 'a\nb': ", db.get_many, b, ['a\nb'], r=9)
    assert not error.may_apply and fields(error.results[-1]).code == 'not_sent'
    assert [fields(each).sizes for each in db.get_many(b, ['k0'], head=True)] == [[3]]


def check_repeats(db, b, proxies):
    """Only what failed is sent again, and under its request id."""
    forget(proxies)
    chosen = {}  # a client may avoid any one node as slow, so the first that gets a batch loses it

    def loses(proxy, method):
        return method == 'put_many' and chosen.setdefault('proxy', proxy) is proxy and WITHHOLD

    for proxy in proxies:
        proxy.faults = types.SimpleNamespace(get=functools.partial(loses, proxy))
    db.put_many(b, [(f'r{number}', 'v') for number in range(60)])
    others = [proxy for proxy in proxies if proxy is not chosen['proxy']]
    lost = [element for params in chosen['proxy'].heard('put_many') for element in params[1]]
    sent = [(element, params) for params in heard(others, 'put_many') for element in params[1]]
    ids = {element[0]: element[2]['request_id'] for element in lost}
    assert 0 < len(ids) < 60 and len(sent) == 60
    for (key, _, options), params in sent:
        assert key not in ids or (options['request_id'] == ids[key] and
                                  (options.get('retry') or params[2]['retry']))

    forget(proxies)
    for proxy in proxies:
        proxy.failing = {b'r7': ['unknown', 'lost', {'may_apply': True}]}
    db.put_many(b, [(f'r{number}', 'w') for number in range(10)])
    attempts = [element for params in heard(proxies, 'put_many') for element in params[1]]
    attempts += [params[1:] for params in heard(proxies, 'put')]
    again = [each for each in attempts if each[0] == b'r7']
    assert len(attempts) == 9 + len(again) and any(each[2].get('retry') for each in again)
    assert len({each[2]['request_id'] for each in again}) == 1
    assert values(db.get_many(b, ['r7'])) == [[b'v', b'w']]
    for proxy in proxies:
        proxy.failing = {}


def check_library(connect, name, proxies):
    addresses = ','.join(proxy.address for proxy in proxies)
    forget(proxies)
    with connect(addresses) as db:
        check_calls(db, name, proxies)
        check_repeats(db, name, proxies)


def check_repeated_keys(db, b):
    """The last row wins, where rows replace values."""
    rows = [('same', str(number)) for number in range(150)] + [('other', 'v')]
    for bucket, options in (b, {'overwrite': True}), (b, {'lww': True}), ('latest', {}):
        rows.reverse()
        assert [fields(each).siblings for each in db.put_many(bucket, rows, **options)] == [1] * 151
        assert values(db.get_many(bucket, ['same'])) == [[dict(rows)['same'].encode()]]
        db.delete_many(bucket, ['same', 'other'])
    db.put_many(b, [('added', 'one'), ('added', 'two')])
    assert values(db.get_many(b, ['added'])) == [[b'one', b'two']]


def check_python_only(proxies):
    with asyncio.Runner() as runner:
        client = python.AsyncClient(proxies[0].address)
        forget(proxies)
        check_calls(Awaiting(runner, client), 'asyncio', proxies)
        check_repeated_keys(Awaiting(runner, client), 'asyncio')
        runner.run(client.close())
    with python.Client(proxies[0].address) as db:
        check_repeated_keys(db, 'python')
        for item in ('k',), ('k', b'', b''):
            fails('TypeError', 'an item must be', db.delete_many, 'b', [item])
        people = db.bucket('people', codec=json, overwrite=True, r=2)
        people.put_many({'ann': {'age': 3}, 'bob': None})
        assert values(people.get_many(['ann', 'bob'])) == [[{'age': 3}], [None]]
        db.put('large', 'k', bytes(MIB))
        assert [len(each.values[0]) for each in db.get_many('large', ['k'] * 17)] == [MIB] * 17


def test_libraries_split_and_repeat_batches(cluster, patient_clients):
    proxies = behind_proxies(cluster)
    check_library(lambda nodes: python.Client(nodes), 'python', proxies)
    check_library(lambda nodes: NodeClient(nodes), 'node', proxies)
    check_python_only(proxies)
    execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_ONLY, proxies[0].address)


def test_the_tool_uses_batches(cluster):
    def tool(*words, stdin='', code=0):
        done = shoal('--node', proxy.address, *words, stdin=stdin)
        assert done.returncode == code, done
        return done.stdout

    proxy, = behind_proxies(cluster, 'a')
    tool('load', 'b', '-', stdin=''.join(f'{key};v\n' for key in KEYS))
    exported = tool('export', 'b')
    tool('drop', 'b')
    forget([proxy])
    tool('import', '-', stdin=exported)
    lines = tool('get-many', 'b', '--file', '-', stdin='\ufeff' + '\r\n'.join(KEYS + ['', 'absent']), code=1)
    assert lines == ''.join(f'{key}\t{key};v\n' for key in KEYS)
    assert not proxy.heard('put') and not proxy.heard('get') and len(proxy.heard('put_many')) < 250

    proxy.node.call('put', 'b', 'k1', 'two\n\t\\')
    assert sorted(tool('get-many', 'b', 'k1', code=3).splitlines()) == ['k1\tk1;v', 'k1\ttwo\\x0a\\x09\\x5c']
    rows = [json.loads(line) for line in tool('get-many', 'b', 'k2', 'no', '--json', code=1).splitlines()]
    assert [(row['key'], row['values']) for row in rows] == [('azI=', ['azI7dg==']), ('bm8=', [])]
    tool('get-many', 'b', 'k2', '--r', 2, code=2)
    tool('get-many', 'b', code=2)
    forget([proxy])
    tool('get-many', 'absent', *KEYS[:16 + 32 + 64], code=1)
    assert [len(params[1]) for params in proxy.heard('get_many')] == [16, 32, 64]
    proxy.failing = {b'k2': ['unknown', 'lost', {}]}
    assert tool('get-many', 'b', 'k2', 'k3') == 'k2\tk2;v\nk3\tk3;v\n'


def test_the_tool_repeats_the_keys_of_a_refused_batch(cluster):
    class RefusesOnce(dict):
        def get(self, method):
            return self.pop(method, None)

    def store(*words, stdin):
        proxy.faults = RefusesOnce(put_many=['overloaded', 'too busy', {'may_apply': False}])
        done = shoal('--node', proxy.address, *words, stdin=stdin)
        assert done.returncode == 0 and not proxy.faults, done
        stored = shoal('--node', proxy.address, 'get-many', 'b', *KEYS)
        assert stored.stdout == ''.join(f'{key}\t{key};v\n' for key in KEYS)

    proxy, = behind_proxies(cluster, 'a')
    store('load', 'b', '-', stdin=''.join(f'{key};v\n' for key in KEYS))
    exported = shoal('--node', proxy.address, 'export', 'b').stdout
    assert shoal('--node', proxy.address, 'drop', 'b').returncode == 0
    store('import', '-', stdin=exported)


@pytest.mark.timed
def test_the_tool_gets_a_batch_of_large_values(cluster):
    """The node must get through this within the second for which the tool waits for a silent node."""
    node, = cluster.start('a')
    node.call('put', 'b', 'large', b'x' * MIB)
    done = shoal('--node', node.address, 'get-many', 'b', *['large'] * 16, '--json')
    assert (done.returncode, len(done.stdout.splitlines())) == (0, 16), done.stderr
