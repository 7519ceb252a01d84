# SPDX-License-Identifier: Apache-2.0
"""How transactions meet a node's limits, tokens, figures, readers and stop, in the raw protocol."""
import collections
import json
import os
import re
import signal

import pytest

from harness.admin import metrics, start_with_admin
from harness.backups import Backups
from harness.cluster import SHOALD, Client, Refused, refused, wait_until
from harness.exports import tool
from harness.python_client import shoal
from harness.raw_transactions import busy_commits, item, value_at, wait_transactions
from harness.restoring import entries
from harness.tokens import Tokens, needs, start_with
from harness.verdict import answer_of

MIB = 1 << 20
KEYS = ['k1', 'k2', 'k3']


def started(cluster, names='abc', **settings):
    nodes = start_with_admin(cluster, names, partitions=16, **settings)
    wait_transactions(nodes)
    return nodes


def snapshot(node, keys):
    return [each['value'] for each in node.call('register_snapshot', [item(key) for key in keys])['results']]


@pytest.mark.nightly
def test_no_reader_fails_or_shows_a_wrong_value_beside_busy_commits(cluster):
    def check(read):
        least = outcomes['ok']
        states = [entry['values'][0] for entry in read()]
        assert len(states) == len(KEYS) and not any('unsettled' in state for state in states), states
        assert all(json.loads(state['value'])['n'] >= least for state in states), (least, states)

    nodes = *_, node = started(cluster, segment_bytes='1 MiB')
    wait_until('the index is declared', lambda: node.call('declare_index', 'b', ['n'])['declared'])
    options, backups = {'registers': True, 'return_body': True}, Backups(cluster, node)
    with busy_commits(nodes, KEYS) as outcomes:
        for _ in range(20):
            check(lambda: entries(node, 'b', registers=True))
            check(lambda: node.call('scan', 'b', options)['entries'])
            check(lambda: node.call('scan', 'b', {**options, 'query': '{"order_by": "n"}'})['entries'])
            of_one_owner = repr(node.call('scan', 'b', {**options, 'r': 1}))
            assert 'refused' not in of_one_owner and 'unsettled' not in of_one_owner
        for _ in range(3):
            export = tool(node, 'export').stdout
            assert export.count('"values"') >= len(KEYS) and 'refused' not in export
            taken = backups.take()
            assert taken['keys'] == len(KEYS) and 'refused' not in repr(backups.keys(taken['number']))
        tool(node, 'compact', '--wait')
    assert set(outcomes) == {'ok', 'conflict'}


def test_transactions_count_like_other_requests_and_their_steps_do_not(cluster):
    def counted(name, method, code=None):
        labels = f'method="{method}"' + (f',code="{code}"' if code else '')
        return metrics(node)[f'shoal_{name}{{{labels}}}']

    node, *others = nodes = started(cluster, slow_request='100 ms')
    node.call('register_commit', [item(key, put='1') for key in KEYS])
    assert snapshot(node, KEYS) == [b'1'] * 3
    refused('conflict', '', node.call, 'register_commit', [item('k1', if_absent=True)])
    refused('unknown_method', '', node.call, 'register_step', 'b', 'k1', b'')
    assert counted('requests_total', 'register_commit', 'conflict') == 1
    assert counted('request_duration_seconds_count', 'register_commit') == 2
    assert counted('request_duration_seconds_count', 'register_snapshot') == 1
    assert counted('request_failures_total', 'register_commit') == 0
    assert {each['key'] for each in node.call('top')['keys']} == {key.encode() for key in KEYS}
    wait_until('the dashboard shows them', lambda: all(
        re.search(f'"register_{kind}": [1-9]', json.dumps(answer_of(node))) for kind in ('gets', 'writes')))

    for other in others:
        other.pause()
    for method, fields in ('register_commit', {'put': '2'}), ('register_snapshot', {}):
        with pytest.raises(Refused) as raised:
            node.call(method, [item(key, **fields) for key in KEYS], {'timeout_ms': 1000})
        assert counted('request_failures_total', method) == 1
        assert 'timeout_ms was 5000' not in raised.value.message  # the default, which the steps have
    for other in others:
        other.resume()
    wait_until('the slow log has it', lambda: 'request-slow method=register_commit bucket="b"' in node.log())
    assert 'register_step' not in repr([(each.log(), metrics(each), each.status()) for each in nodes])


def test_a_token_must_cover_every_bucket_and_pays_for_every_item(cluster):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    tokens.make('reader', 'read')
    tokens.make('shop', 'write', 'shop')
    tokens.make('slow', 'write', requests_per_s=5)
    (node,), _ = start_with(cluster, 'a', tokens)
    with tokens.connect(node, 'shop') as shop, tokens.connect(node, 'reader') as reader:
        for foreign in 'a', 'z':  # a guest, and the home
            for buckets in ('shop', foreign), (foreign, 'shop'):
                needs('bucket', shop.call, 'register_commit', [item('k', each, put='v') for each in buckets])
                needs('bucket', shop.call, 'register_snapshot', [item('k', each) for each in buckets])
        needs('write', reader.call, 'register_commit', [item('k', 'shop', if_absent=True)])
        assert reader.call('register_snapshot', [item('k', 'shop')])['results'][0]['value'] is None
        shop.call('register_commit', [item('k', 'shop', put='v'), item('k', 'shop2', put='v')])
    with tokens.connect(node, 'slow') as slow:
        slow.call('register_commit', [item(f'k{i}', put='v') for i in range(100)])
        answer, = slow.pipeline([('register_snapshot', [item('k1')])])
        assert answer.details['reason'] == 'rate_limit' and answer.details['retry_after_ms'] > 10000, answer


@pytest.mark.nightly
def test_the_limits_are_exact(cluster):
    def puts(sizes):
        return [item(f'k{i}', put=bytes([i]) * size) for i, size in enumerate(sizes)]

    def commit_is_too_large(items, words):
        error = refused('too_large', words, node.call, 'register_commit', items)
        assert error.details['may_apply'] is False
        return error

    node, *_ = started(cluster)
    limits = node.call('hello')['limits']
    assert (limits['transaction_items'], limits['transaction_bytes']) == (100, 4 * MIB)
    assert len(node.call('register_commit', puts([1] * 100))['versions']) == 100
    assert snapshot(node, [f'k{i}' for i in range(100)]) == [bytes([i]) for i in range(100)]
    commit_is_too_large(puts([1] * 101), '100')
    refused('too_large', '100', node.call, 'register_snapshot', [item(f'k{i}') for i in range(101)])

    assert limits['value_bytes'] == MIB
    assert commit_is_too_large(puts([1, MIB + 1]), 'value_bytes_max').details['index'] == 1
    for wrong in item('k0', delete=True), item('k9', put='v', unknown=1), item('k9'):
        error = refused('bad_request', '', node.call, 'register_commit', [*puts([1, 1]), wrong])
        assert error.details['index'] == 2
    for _ in range(2):  # the second time, a guest has the old value and the pending one
        node.call('register_commit', puts([MIB, MIB, MIB - 1000, MIB]))
    assert snapshot(node, ['k0', 'k3']) == [bytes(MIB), b'\3' * MIB]
    commit_is_too_large(puts([MIB] * 4 + [1]), '4')


def test_an_overloaded_node_refuses_whole_commits_and_leaves_nothing_locked(cluster):
    nodes = started(cluster, inflight_bytes_max='4 MiB', loops=1)
    pairs = [[f'{side}{number}' for side in 'xy'] for number in range(120)]
    clients = [nodes[0].connect() for _ in range(40)]
    for other in nodes[1:]:  # so that the commits pile up, however fast the machine is
        other.pause()
    sent = {(client, client.send('register_commit', [item(key, put=bytes(50000)) for key in pair])): pair
            for client, pair in zip(clients * 3, pairs)}
    wait_until('some are refused', lambda: metrics(nodes[0])[
        'shoal_requests_total{method="register_commit",code="overloaded"}'], steady=True)
    for other in nodes[1:]:
        other.resume()
    codes = collections.Counter()
    for client in clients * 3:
        msgid, answer = client.receive()
        failed = isinstance(answer, Refused)
        codes[answer.code if failed else 'ok'] += 1
        sent[client, msgid].append(answer.details['may_apply'] if failed else 'applied')
    assert set(codes) == {'ok', 'overloaded'}, codes
    for *pair, fate in pairs:
        first, second = snapshot(nodes[1], pair)
        assert first == second and (fate is True or bool(first) == bool(fate)), (pair, fate)
    wait_until('their memory is free',
               lambda: not any(metrics(node)['shoal_requests_in_flight_bytes'] for node in nodes))
    for client in clients:
        client.close()


@pytest.mark.parametrize('loops', [1, 3])
def test_a_clean_stop_lets_a_running_commit_finish(cluster, loops):
    """The other owners stand still until the node is stopping, so the commit cannot end before. With several
    loops, the home's is idle until then."""
    def key_in(loop, prefix):
        keys = (f'{prefix}{number}' for number in range(1000))
        return next(key for key in keys if loop % loops == node.call(
            'locate', 'b', key, {'registers': True})['partition'] % loops)

    node, *others = started(cluster, loops=loops)
    keys = key_in(1, 'guest'), key_in(2, 'home')
    with node.connect() as client:
        for other in others:
            other.pause()
        client.send('register_commit', [item(key, put='new') for key in keys])
        wait_until('it has begun', lambda: metrics(node)['shoal_transaction_attempts_total'], steady=True)
        node.ask_to_end(signal.SIGTERM)
        wait_until('it stops', lambda: node.log().count('stopping loop=') == loops, steady=True)
        for other in others:
            other.resume()
        _, answer = client.receive()
    assert not isinstance(answer, Refused), answer
    assert node.wait_ended() == 0
    assert [value_at(others[0], key) for key in keys] == [b'new'] * 2
    assert not any(metrics(other)['shoal_transaction_asks_total'] for other in others)


def test_a_throwaway_cluster_commits_at_once_and_is_cleared_meanwhile(monkeypatch):
    monkeypatch.setenv('SHOALD', os.path.abspath(SHOALD))
    from shoal.testing import Throwaway
    with Throwaway() as throwaway, Client(int(throwaway.address.rpartition(':')[2])) as client:
        for number in range(5):  # `clear` begins while the guests are being unlocked
            client.call('register_commit', [item(f'k{i}', f'b{number}-{i % 3}', put='v') for i in range(100)])
            throwaway.clear()
            with shoal.Client(throwaway.address) as db:
                assert not list(db.registers.list())
