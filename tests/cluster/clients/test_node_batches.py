# SPDX-License-Identifier: Apache-2.0
"""What the Node.js client does with the keys of a batch that do not simply succeed, and how many it has under
way. test_batches.py has what it shares with Python."""
import json
import types

import pytest

from harness.batches import KEYS, fields, forget, heard
from harness.client_rules import CLIENTS, behind_proxies, execute, fails
from harness.node_client import NodeClient

pytestmark = pytest.mark.quick

LOST = ['unknown', 'lost', {'may_apply': True}]
NO_ROOM = ['too_large', 'no room', {'may_apply': True, 'batch_answer_bytes': 16 << 20}]
LIMITED = ['overloaded', 'too fast', {'may_apply': False, 'reason': 'rate_limit', 'retry_after_ms': 1}]
CROWDED = ['too_many_siblings', 'crowded', {'may_apply': False}]
LATE = ['timeout', 'late', {'may_apply': False}]
ROWS = [(key, 'new') for key in KEYS[:20]]

REPORTS = """
import { AsyncLocalStorage } from 'node:async_hooks';
import { Client } from './lib/client.js';

const [span, reports] = [new AsyncLocalStorage(), []];
const onRequest = ({ method, node, attempts, outcome }) =>
  reports.push([span.getStore(), method, Boolean(node), attempts, outcome]);
const db = new Client(process.argv[1], { timeoutMs: 30000, onRequest });
const rows = ['fine', 'lost', 'late'].map((key) => [key, 'v']);
const { results } = await span.run('span', () => db.putMany('b', rows)).catch((error) => error);
console.log(JSON.stringify([reports.sort(), results[2].bucket, String(results[2].key)]));
"""

SAME_QUORUMS = """
import { Client } from './lib/client.js';

const [db, keys, outcomes] = [new Client(process.argv[1], { timeoutMs: 30000 }), ['a', 'b'], []];
const quorums = { r: 1, pr: 1 };
await db.putMany('b', keys.map((key) => [key, 'old']));
for (const without of [undefined, ...keys]) {
  const seen = await db.getMany('b', keys, quorums);
  const rows = keys.map((key, at) => key === without ? [key, 'new'] : [key, 'new', seen[at].context]);
  const results = await db.putMany('b', rows, quorums).catch((error) => error.results);
  outcomes.push(results.map((each) => each.code ?? each.siblings));
}
console.log(JSON.stringify(outcomes));
"""

UNDER_WAY = """
import { Client } from './lib/client.js';
import { Connection } from './lib/connection.js';

let [keys, most] = [0, 0];
const { call } = Connection.prototype;
Connection.prototype.call = function (method, params, ...rest) {
  const count = method === 'get_many' ? params[1].length : 0;
  most = Math.max(most, keys += count);
  return call.call(this, method, params, ...rest).finally(() => { keys -= count; });
};
const db = new Client(process.argv[1], { timeoutMs: 30000 });
await Promise.all([499, 1000, 1000, 12].map((count) => db.getMany('b', Array(count).fill('k'))));
console.log(most);
"""


def fail_write_once(proxies, key, error):
    """Not the read before it."""
    errors, failing = {key: error}, {}

    def arm(method):
        if method in ('put_many', 'delete_many'):
            failing.update(errors)
            errors.clear()

    forget(proxies)
    for proxy in proxies:
        proxy.failing, proxy.faults = failing, types.SimpleNamespace(get=arm)


def options_in_batch(proxies, method, key):
    options, = (each[-1] for params in heard(proxies, method) for each in params[1] if each[0] == key)
    return options


def test_a_key_goes_on_from_where_its_batch_has_left_it(cluster, patient_clients):
    proxies = behind_proxies(cluster, 'a')
    with NodeClient(proxies[0].address) as db:
        for method, call in (('put', lambda: db.put_many('b', ROWS, overwrite=True)),
                             ('delete', lambda: db.delete_many('b', KEYS[:20]))):
            for error in LOST, NO_ROOM, LIMITED:
                db.put_many('b', ROWS, overwrite=True)
                fail_write_once(proxies, b'k7', error)
                call()
                first = options_in_batch(proxies, f'{method}_many', b'k7')
                (_, key, *_, again), = heard(proxies, method)
                assert key == b'k7' and not heard(proxies, 'get')
                assert {name: again[name] for name in ('request_id', 'context')} == first
                assert again['retry'] == error[2]['may_apply']

        fail_write_once(proxies, b'k7', CROWDED)
        db.put_many('b', ROWS, overwrite=True)
        assert [params[1] for params in heard(proxies, 'get') + heard(proxies, 'put')] == [b'k7'] * 2

        forget(proxies)
        proxies[0].failing = {b'k7': LOST}  # in the read
        db.put_many('b', ROWS, overwrite=True)
        assert [len(params[1]) for params in heard(proxies, 'put_many')] == [19]
        assert len(heard(proxies, 'get')) == 1 and not heard(proxies, 'put')[0][-1]['retry']
        assert fields(db.get('b', 'k7')).values == [b'new']


def test_a_key_may_apply_if_an_earlier_attempt_of_its_batch_may(cluster, patient_clients):
    proxy, = behind_proxies(cluster, 'a')
    with NodeClient(proxy.address) as db:
        for faults, may_apply in ({}, False), ({'put_many': LOST}, True):
            proxy.faults = types.SimpleNamespace(get=lambda method: faults.pop(method, None))
            proxy.failing = {b'k': LATE}
            assert fails('Timeout', 'late', db.put_many, 'b', [('k', 'v')]).may_apply == may_apply


def test_a_put_with_a_context_ignores_the_options_of_a_read(cluster, patient_clients):
    node, = cluster.start('a')
    printed = execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', SAME_QUORUMS, node.address)
    assert json.loads(printed) == [[1, 1], ['bad_request', 1], [1, 'bad_request']]


def test_the_hook_hears_once_of_each_key(cluster):
    proxy, = behind_proxies(cluster, 'a')
    proxy.failing = {b'lost': LOST, b'late': LATE}
    printed = execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', REPORTS, proxy.address)
    assert json.loads(printed) == [[['span', 'put', True, 1, 'ok'], ['span', 'put', True, 1, 'timeout'],
                                    ['span', 'put', True, 2, 'ok']], 'b', 'late']


def test_a_node_gets_fewer_keys_at_once_than_would_stop_it_from_reading(cluster, patient_clients):
    node, = cluster.start('a', loops=1)
    most = int(execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', UNDER_WAY, node.address))
    assert 512 <= most < node.call('hello')['limits']['connection_requests']


def test_a_get_of_a_few_keys_is_one_batch_unless_one_replica_may_answer(cluster, patient_clients):
    def batches(call, keys, method='get_many', **options):
        """The node of each."""
        forget(proxies)
        call('b', keys, **options)
        return [proxy.node.name for proxy in proxies for _ in proxy.heard(method)]

    def owners(key):
        return [each['name'] for each in proxies[0].node.call('locate', 'b', key)['owners']]

    proxies = behind_proxies(cluster, 'abcdef')
    # No node owns all of these.
    strangers = [next(key for key in KEYS if proxy.node.name not in owners(key)) for proxy in proxies]
    keys = strangers + KEYS[-10:]
    with NodeClient(proxies[0].address) as db, NodeClient(proxies[0].address, consistency='one') as hasty:
        for client in db, hasty:
            client.put_many('b', [(key, 'v') for key in KEYS[:100]])  # so that it is connected to all nodes
        for first, options in enumerate([{}, {'consistency': 'sloppy_quorum'}, {'r': 2}]):
            node, = batches(db.get_many, keys[first:] + keys[:first], **options)
            assert node in owners(keys[first]), options
        assert len(batches(db.registers.get_many, keys, 'register_get_many')) == 1
        assert len(batches(hasty.get_many, keys, r=2)) == 1
        assert len(batches(hasty.get_many, keys)) > 1
        for options in {'r': 1}, {'r': 'one'}, {'n': 1}, {'consistency': 'local_one'}:
            assert len(batches(db.get_many, keys, **options)) > 1, options
        assert len(batches(db.get_many, [*keys, 'one more'])) > 1
        assert len(batches(db.delete_many, keys)) > 1, 'the read before a write goes to the owners'
