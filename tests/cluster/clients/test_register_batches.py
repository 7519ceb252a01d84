# SPDX-License-Identifier: Apache-2.0
"""Many registers at once: on the wire, and in each client."""
import asyncio
import json
import os
import time
import types

import pytest

from harness.admin import metrics
from harness.batches import KEYS, MIB, codes, fields, forget, heard, results
from harness.client_rules import CLIENTS, behind_proxies, execute, fails
from harness.cluster import free_port, refused, shoal, wait_until
from harness.loops import start_with_loops
from harness.node_client import NodeClient
from harness.proxy import WITHHOLD
from harness.python_client import Awaiting, shoal as python
from harness.tokens import needs, start_with_tokens

NODE_ONLY = """
import assert from 'node:assert';
import { Client } from './lib/client.js';

const db = new Client(process.argv[1], { timeoutMs: 30000 });
const people = db.bucket('people', { codec: JSON, ttlMs: 600000 }).registers;
const [ann] = await people.putMany(new Map([['ann', { age: 4 }], ['bob', 1]]));
await assert.rejects(people.putMany([['ann', 1, undefined]]), TypeError);
await assert.rejects(people.deleteMany([['ann', 1], 'bob']),
  ({ results }) => results[0].details.version === ann.version);
const seen = await people.getMany(['ann', 'bob']);
assert.deepEqual([seen[0].value, seen[0].expiresMs > 0, seen[1]],
  [{ age: 4 }, true, { value: null, version: 0 }]);
db.close();
"""


def request_id(caller):
    return (int(time.time() * 1000) << 16).to_bytes(8, 'big') + caller


def check_conditions(one, other):
    done = results(one, 'register_put_many', 'b', [[key, key] for key in KEYS])
    seen = results(other, 'register_get_many', 'b', KEYS[:999] + ['absent'])
    assert [each['value'] for each in seen] == [key.encode() for key in KEYS[:999]] + [None]
    versions = [each['version'] for each in done]
    assert [each['version'] for each in seen] == versions[:999] + [0]
    done = results(one, 'register_put_many', 'b', [
        ['k0', 'new', {'if_match': versions[0]}], ['k1', 'new', {'if_match': 1}],
        ['k2', 'new', {'if_absent': True}], 'k3', [], ['k4', 'new', {'w': 1}]], {'ttl_ms': 600000})
    assert codes(done) == ['ok', 'conflict', 'conflict'] + ['bad_request'] * 3
    assert done[1]['error'][2] == {'may_apply': False, 'version': versions[1]}
    assert 'expires_ms' in other.call('register_get', 'b', 'k0')
    done = results(other, 'register_delete_many', 'b', ['k0', ['k1', {'if_match': 1}]])
    assert codes(done) == ['ok', 'conflict']
    done = results(one, 'register_put_many', 'b', [['k0', 'v'], ['k1', 'v']], {'if_absent': True})
    assert codes(done) == ['ok', 'conflict']
    refused('bad_request', 'for one key', one.call, 'register_delete_many', 'b', ['k'], {'if_match': 1})
    refused('bad_request', 'only registers', one.call, 'delete_many', 'b', ['k'], {'if_match': 1})
    refused('too_large', 'may have 1000 keys', one.call, 'register_get_many', 'b', ['k'] * 1001)


def test_each_register_has_its_own_condition_and_result(cluster):
    nodes = start_with_loops(cluster, [2, 1, 1, 2])
    with nodes[0].connect() as one, nodes[1].connect() as other:
        check_conditions(one, other)

        once = {'request_id': request_id(b'a caller')}
        items = [[key, 'once', once] for key in KEYS[:20]]
        first = results(one, 'register_put_many', 'once', items, {'if_absent': True})
        again = results(other, 'register_put_many', 'once', items, {'if_absent': True, 'retry': True})
        assert [each['version'] for each in again] == [each['version'] for each in first]

        items = [[key, str(turn)] for turn in range(5) for key in KEYS[:20]]
        done = results(one, 'register_put_many', 'repeated', items)
        assert all(early['version'] < late['version'] for early, late in zip(done, done[20:]))
        assert values(results(other, 'register_get_many', 'repeated', KEYS[:20])) == [b'4'] * 20


def test_a_repeated_register_waits_for_its_earlier_write(cluster):
    """Writes that reach a proposer together share a round."""
    def accepts():
        return metrics(node)['shoal_register_accepts_total']

    node, = cluster.add_group('a', loops=1)
    node.admin_port = free_port()
    node.settings['listen_admin'] = f'127.0.0.1:{node.admin_port}'
    node.start()
    wait_until('registers work', lambda: node.call('register_put', 'b', 'k', 'v'))
    before = accepts()
    assert codes(results(node, 'register_put_many', 'b', [['k', 'v']] * 20)) == ['ok'] * 20
    assert accepts() - before >= 20


def test_tokens_hold_for_batches_of_registers(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    with tokens.connect(node, 'reader') as reader, tokens.connect(node, 'app') as app:
        assert len(results(reader, 'register_get_many', 'b', ['k'])) == 1
        error = needs('write', reader.call, 'register_put_many', 'b', [['k', 'v']])
        assert error.details['may_apply'] is False
        needs('write', reader.call, 'register_delete_many', 'b', ['k'])
        needs('bucket', app.call, 'register_get_many', 'b', ['k'])


def values(seen):
    return [fields(each).value for each in seen]


def versions(done):
    return [fields(each).version for each in done]


def outcomes(error):
    return [getattr(fields(each), 'code', 'ok') for each in error.results]


def check_calls(registers, b, proxies):
    keys = [f'k{number}' for number in range(1100)]
    assert registers.get_many(b, []) == registers.put_many(b, []) == []
    first = versions(registers.put_many(b, [(key, key) for key in keys], ttl_ms=600000))
    seen = registers.get_many(b, keys + ['absent'])
    assert values(seen) == [key.encode() for key in keys] + [None] and versions(seen) == first + [0]
    assert len(heard(proxies, 'register_put') + heard(proxies, 'register_get')) < 100
    assert len({each[-1]['request_id'][8:] for params in heard(proxies, 'register_put_many')
                for each in params[1]}) == 1

    error = fails('Conflict', '1100 of 1101 keys', registers.put_many, b,
                  [(key, 'v') for key in keys + ['new']], if_absent=True)
    assert error.may_apply and outcomes(error)[-2:] == ['conflict', 'ok']
    error = fails('TooLarge', "the first, 'k2'", registers.put_many, b, [
        ('k0', 'new', first[0]), ('k1', 'new', 0), ('k2', bytes(MIB + 1)), ('k3', bytes(MIB)), ('no', 'v')],
        if_exists=True)
    assert outcomes(error) == ['ok', 'conflict', 'too_large', 'ok', 'conflict']
    error = fails('Conflict', '1 of 3', registers.delete_many, b, [('k0', first[0]), ('k1', first[1]), 'k2'])
    assert values(registers.get_many(b, keys[:3])) == [b'new', None, None]
    assert values(registers.get_many(b, ['k3'] * 17)) == [bytes(MIB)] * 17
    fails('TypeError', 'version', registers.put_many, b, [('k0', 'v', None)])
    fails('TypeError', 'version', registers.delete_many, b, [('k0', None)])
    fails('TypeError', 'unknown option', registers.delete_many, b, ['k0'], if_match=1)


def attempts(proxies, key):
    """The options of each put of that key, in a batch or alone."""
    batched = [{**dict(*params[2:]), **each[2]} for params in heard(proxies, 'register_put_many')
               for each in params[1] if each[0] == key]
    return batched + [params[3] for params in heard(proxies, 'register_put') if params[1] == key]


def fail_once(proxies, key, error):
    failing = {key: error}
    forget(proxies)
    for proxy in proxies:
        proxy.failing = failing


def check_repeats(registers, b, proxies):
    forget(proxies)
    registers.delete_many(b, [f'r{number}' for number in range(60)])
    # Which nodes a client uses depends on when its connections are ready. So the first one gets the fault.
    planted = {'register_put_many': WITHHOLD}
    for proxy in proxies:
        proxy.faults = types.SimpleNamespace(get=lambda method: planted.pop(method, None))
    registers.put_many(b, [(f'r{number}', bytes(5000)) for number in range(60)], if_absent=True)
    assert not planted
    assert all(len({each['request_id'] for each in attempts(proxies, b'r%d' % number)}) == 1
               for number in range(60))

    # The first attempt is applied. Only its own id makes the repeat a success.
    fail_once(proxies, b'lost', ['unknown', 'lost', {'may_apply': True}])
    registers.put_many(b, [('lost', 'v'), ('other', 'v')], if_absent=True)
    assert sorted(bool(each.get('retry')) for each in attempts(proxies, b'lost')) == [False, True]
    assert len(attempts(proxies, b'other')) == 1

    fail_once(proxies, b'lost', ['not_ready', 'not applied', {'may_apply': False}])
    done = versions(registers.put_many(b, [('lost', '1'), ('other', '1'), ('lost', '2'), ('lost', '3')]))
    assert done[0] < done[2] < done[3] and values(registers.get_many(b, ['lost'])) == [b'3']

    fail_once(proxies, b'lost', ['timeout', 'lost', {'may_apply': True}])
    error = fails('Timeout', 'lost', registers.put_many, b, [('lost', '4'), ('lost', '5'), ('other', '2')])
    assert error.may_apply and outcomes(error) == ['timeout', 'not_sent', 'ok']


def check_library(connect, name, proxies):
    addresses = ','.join(proxy.address for proxy in proxies)
    forget(proxies)
    with connect(addresses) as db:
        check_calls(db.registers, name, proxies)
        check_repeats(db.registers, name, proxies)


def test_python_splits_and_repeats_batches_of_registers(cluster, patient_clients):
    proxies = behind_proxies(cluster)
    check_library(lambda nodes: python.Client(nodes), 'python', proxies)
    with asyncio.Runner() as runner:
        client = python.AsyncClient(proxies[0].address)
        check_repeats(Awaiting(runner, client.registers), 'asyncio', proxies)
        people = Awaiting(runner, client.bucket('people', codec=json, ttl_ms=600000).registers)
        people.put_many({'ann': {'age': 3}, 'bob': [], 'cid': 1})
        people.delete_many(['cid'])
        runner.run(client.close())
    with python.Client(proxies[0].address) as db:
        people = db.bucket('people', codec=json).registers
        fails('TypeError', 'without values=True', people.put_many,
              [(each.key, each.value, each.version) for each in people.list()])
        seen = people.get_many(['ann', 'bob', 'cid'])
        assert values(seen) == [{'age': 3}, [], None] and seen[0].expires_ms
        fail_once(proxies, b'bob', ['timeout', 'lost', {}])
        assert fails('Timeout', 'lost', people.get_many, ['ann', 'bob']).results[0].value == {'age': 3}


@pytest.mark.nightly
def test_node_js_splits_and_repeats_batches_of_registers(cluster, patient_clients):
    proxies = behind_proxies(cluster)
    check_library(lambda nodes: NodeClient(nodes), 'node', proxies)
    execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_ONLY, proxies[0].address)


def test_libshoal_and_the_tool_use_batches_of_registers(cluster):
    def program(part):
        execute(cluster.directory, f'{os.environ["BUILD"]}/tests/cluster/libshoal_registers', part,
                proxy.address)

    def tool(*words, stdin='', code=0):
        done = shoal('--node', proxy.address, *words, stdin=stdin)
        assert done.returncode == code, done
        return done.stdout

    proxy, = behind_proxies(cluster, 'a')
    proxy.failing = {b'refused': ['not_ready', 'not applied', {'may_apply': False}],
                     b'lost': ['timeout', 'lost', {'may_apply': True}]}
    program('order')
    program('calls')
    proxy.node.call('register_put_many', 'b', [[key, key] for key in KEYS])
    exported = tool('export', 'b')
    tool('drop', 'b', '--registers')
    tool('import', '-', stdin=exported)
    assert tool('get-many', 'b', '--registers', *KEYS, 'absent', code=1) == ''.join(
        f'{key}\t{key}\n' for key in KEYS)
    assert json.loads(tool('get-many', 'b', 'k1', '--registers', '--json'))['version'] > 0
    tool('get-many', 'b', 'k1', '--registers', '--r', 1, code=2)
    assert not any(proxy.heard(f'register_{method}') for method in ('get', 'put', 'delete'))
