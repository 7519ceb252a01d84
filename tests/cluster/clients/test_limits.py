# SPDX-License-Identifier: Apache-2.0
"""Limits of sizes, siblings and memory: what passes them is refused, and told so."""
import pytest

from harness.cluster import LOOPS, Refused, refused, wait_until, wait_whole

pytestmark = pytest.mark.quick

BUCKET = 'limits'
KIB = 1024


def test_values_and_objects_that_are_too_large_are_refused(cluster):
    nodes = cluster.start('abc', value_bytes_max='64 KiB', object_bytes_max='256 KiB')
    node = nodes[0]
    limits = node.call('hello')['limits']
    assert limits['value_bytes'] == 64 * KIB and limits['object_bytes'] == 256 * KIB, limits
    assert node.call('put', BUCKET, 'k', b'v' * 64 * KIB)['siblings'] == 1
    error = refused('too_large', '65537 bytes, but value_bytes_max is 65536',
                    node.call, 'put', BUCKET, 'k', b'v' * 65537)
    assert error.details['may_apply'] is False, error
    for _ in range(3):
        node.call('put', BUCKET, 'k', b'v' * 60 * KIB)
    error = refused('too_large', 'object_bytes_max is 262144', node.call, 'put', BUCKET, 'k', b'v' * 60 * KIB)
    assert error.details['may_apply'] is False, error
    seen = node.call('get', BUCKET, 'k', {'r': 'all'})
    assert len(seen['values']) == 4
    assert node.call('put', BUCKET, 'k', b'v' * 64 * KIB,
                     {'context': seen['context']})['siblings'] == 1


def test_a_request_that_is_too_large_for_the_wire_ends_its_connection(cluster):
    node = cluster.start('a')[0]
    refused('too_large', 'value_bytes_max', node.call, 'put', BUCKET, 'k', bytes(2 << 20))
    with node.connect() as client:
        try:
            client.call('put', BUCKET, 'k', bytes(10 << 20))
            raise AssertionError('it was answered')
        except OSError:
            pass
    assert node.call('ping') == {}
    wait_until('the log gives the limit', lambda: 'a request may have 9 MiB' in node.log())
    assert 'value_bytes_max limits a value' in node.log()


def test_siblings_beyond_the_limit_are_refused_until_they_are_resolved(cluster):
    nodes = cluster.start('abc', siblings_max=5)
    for number in range(5):
        nodes[number % 3].call('put', BUCKET, 'k', b'%d' % number, {'w': 'all'})
    for node in nodes:
        error = refused('too_many_siblings', 'siblings_max is 5', node.call, 'put', BUCKET, 'k', b'more')
        assert error.details['may_apply'] is False, error
    seen = nodes[1].call('get', BUCKET, 'k')
    assert len(seen['values']) == 5
    assert nodes[2].call('put', BUCKET, 'k', b'one', {'context': seen['context']})['siblings'] == 1
    assert nodes[0].call('get', BUCKET, 'k', {'r': 'all'})['values'] == [b'one']


def test_a_node_with_too_much_under_way_says_overloaded(cluster):
    nodes = cluster.start('abc', inflight_bytes_max='1 MiB')
    for node in nodes[1:]:
        node.pause()
    clients = [nodes[0].connect() for _ in range(8)]
    requests = [('put', BUCKET, f'k{i}', b'v' * 50000, {'timeout_ms': 1500}) for i in range(10)]
    for client in clients:
        client.sent = [client.send(*request) for request in requests]
    results = [client.receive()[1] for client in clients for _ in client.sent]
    codes = {result.code for result in results if isinstance(result, Refused)}
    # On a busy machine the node hands some on before it knows that the others stand still.
    others = {'timeout', 'unavailable', 'unknown'}
    assert 'overloaded' in codes and codes <= {'overloaded', *others}, codes
    told = [result for result in results
            if isinstance(result, Refused) and result.code == 'overloaded']
    assert all(error.details['retry_after_ms'] > 0 and not error.details['may_apply']
               for error in told), told[0]
    for node in nodes[1:]:
        node.resume()
    wait_whole(nodes)
    wait_until('nothing is under way', lambda: nodes[0].status()['inflight_bytes'] == 0)
    assert nodes[0].call('put', BUCKET, 'after', b'v')['siblings'] == 1


def test_what_a_value_may_have_is_taken_by_the_smallest_node(cluster):
    for setting in 'inflight_bytes_max', 'unsynced_bytes_max':
        node = cluster.start('a', **{setting: f'{LOOPS or 1} MiB'})[0]
        value = b'v' * KIB * KIB
        node.call('put', BUCKET, 'k', value, {'overwrite': True})
        assert node.call('get', BUCKET, 'k')['values'] == [value]


def test_a_node_that_may_keep_nothing_stands_in_for_nobody(cluster):
    nodes = cluster.start('abcd', hint_bytes_max=0)
    nodes[3].kill()
    for number in range(50):
        nodes[0].call('put', BUCKET, f'k{number}', b'v')
    assert [node.status()['hints_pending'] for node in nodes[:3]] == [0, 0, 0]
    wait_until('a fallback logs its refusal', lambda: any('hints-refused' in node.log() for node in nodes))
