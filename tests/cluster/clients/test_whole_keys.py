# SPDX-License-Identifier: Apache-2.0
"""A put with `whole` stores all parts of a key, or none."""
import msgpack

from harness.cluster import refused
from harness.data_types import LATER, listed, with_types

VALUE, COUNTER, ELEMENT, FIELD, FIELD_COUNTER, LIFETIME, LAST_WRITE = range(7)
KEYS = {
    'siblings': [(VALUE, '', 'x', 0), (VALUE, '', 'x', 0), (VALUE, '', 'y', LATER)],
    'last': [(LAST_WRITE, '', 'x', LATER), (VALUE, '', 'beside', 0)],
    'counter': [(COUNTER, '', -4, 0), (COUNTER, '', 0, LATER), (COUNTER, '', 9, 1)],
    'set': [(ELEMENT, 'b', '', LATER), (ELEMENT, '', '', 0), (LIFETIME, '', 60000, LATER)],
    'map': [(FIELD, 'a', 'x', 0), (FIELD_COUNTER, 'a', 1, 0), (FIELD_COUNTER, 'n', 2, LATER)],
    'collided': [(VALUE, '', 'x', 0), (COUNTER, '', 1, 0), (ELEMENT, 'e', '', 0)],
}


def put(node, key, parts, **options):
    return node.call('put', 'b', key, b''.join(map(msgpack.packb, parts)), {'whole': True, **options})


def reason(node, key, parts, **options):
    error = refused('conflict', 'nothing was stored', lambda: put(node, key, parts, **options))
    return error.details['reason']


def test_each_kind_of_key_is_stored_once_and_replaces_any_other(cluster):
    node, *_ = with_types(cluster.start('abcd', partitions=16, **{'[bucket b]\nttl_ms': 1}))
    for key, parts in KEYS.items():
        assert reason(node, key, parts, plan=True) == 'absent'
        assert put(node, key, parts)['replaced'] is False
    stored = listed([node], return_body=True)
    assert stored[b'siblings']['values'] == [{'value': b'x'}] * 2 + [{'value': b'y', 'expires_ms': LATER}]
    assert stored[b'last']['values'] == [{'value': b'x', 'expires_ms': LATER, 'lww': True},
                                         {'value': b'beside'}]
    assert stored[b'counter']['items'] == [{'count': 0, 'expires_ms': LATER}, {'count': -4}]
    assert stored[b'set']['key_ttl_ms'] == 60000 and len(stored[b'map']['items']) == 3
    assert node.call('get', 'b', 'set', {'typed': True})['key_expires_ms'] == LATER
    assert node.call('get', 'b', 'collided', {'typed': True})['others'] == ['set', 'plain']

    for key, parts in KEYS.items():
        assert reason(node, key, parts[::-1]) == reason(node, key, parts, overwrite=True) == 'equal'
        for name, other in KEYS.items():
            if name != key:
                assert reason(node, key, other) == 'differs'
                assert reason(node, key, other, overwrite=True, plan=True) == 'differs'
                assert put(node, key, other, overwrite=True)['replaced']
                assert reason(node, key, other) == 'equal'
                put(node, key, parts, overwrite=True)
        assert reason(node, key, [(*parts[0][:3], LATER + 1), *parts[1:]]) == 'differs'
    assert listed([node], return_body=True) == stored
    for key in KEYS:
        assert put(node, key, [(VALUE, '', 'expired', 1)], overwrite=True)['replaced']
        assert reason(node, key, [(ELEMENT, 'e', '', 0), (LIFETIME, '', 5, 1)]) == 'equal'
    assert listed([node]) == {}
    for with_values in False, True:
        assert listed([node], deleted=True, return_body=with_values) == {
            key.encode(): {'bucket': b'b', 'values': []} for key in KEYS}


def test_what_is_malformed_or_too_large_is_refused(cluster):
    node, = with_types(cluster.start('a', partitions=16, siblings_max=2, value_bytes_max=1024))
    for words, *parts in (('each part', (7, '', '', 0)), ('each part', (COUNTER, '', 'x', 0)),
                          ('each part', 1), ('a name', (VALUE, 'n', '', 0)),
                          ('a name', (ELEMENT, 'n' * 1025, '', 0)),
                          ('no value', (ELEMENT, 'e', 'x', 0)), ('lifetime', (LIFETIME, '', 0, 0)),
                          ('twice', (ELEMENT, 'e', '', 0), (ELEMENT, 'e', '', LATER)),
                          ('twice', *[(COUNTER, '', 1, 0)] * 2), ('only one', *[(LAST_WRITE, '', '', 0)] * 2),
                          ('can hold', *[(VALUE, '', '', 0)] * 5000)):
        refused('bad_request', words, put, node, 'k', parts)
    refused('bad_request', 'excludes', lambda: put(node, 'k', [], ttl_ms=1))
    refused('bad_request', "only with 'whole'", node.call, 'put', 'b', 'k', 'v', {'plan': True})
    large = {'siblings_max': [(VALUE, '', '', 0)] * 3, 'value_bytes_max': [(VALUE, '', bytes(1025), 0)],
             '4097 items': [(ELEMENT, str(i), '', 0) for i in range(4097)],
             'bytes': [(FIELD, 'f', bytes(300000), 0)]}
    for words, parts in large.items():
        code = 'too_many_siblings' if words == 'siblings_max' else 'too_large'
        refused(code, words, put, node, words, parts)
    assert listed([node]) == {}
    for words, parts in large.items():
        put(node, words, parts, force=True)
    put(node, 'fits', [(VALUE, '', bytes(1024), 0)] * 2)
    assert len(listed([node])) == 5
