# SPDX-License-Identifier: Apache-2.0
"""Counters, sets and maps answer as deploy/manual/use/data-types.md says, at every node."""
import itertools
import random
import time

import msgpack
import pytest

from harness.cluster import refused, wait_until, wait_whole
from harness.loops import add_with_loops

pytestmark = pytest.mark.quick

TYPED = {'typed': True}


def read(call, key):
    answer = call('get', 'b', key, TYPED)
    return {name: value for name, value in answer.items()
            if name not in ('answers', 'layout', 'context') and value != []}


def context(call, key):
    return {'context': call('get', 'b', key, {'head': True})['context']}


def add(call, key, amount, **options):
    return call('change', 'b', key, 'counter', {'add': amount}, {'w': 'all', **options})


def check_counters(one, other):
    assert read(one, 'hits') == {'type': None}
    assert add(one, 'hits', 5).keys() == {'value', 'acks', 'siblings', 'layout'}
    seen = context(other, 'hits')
    assert add(other, 'hits', -7)['value'] == -2
    assert read(one, 'hits') == {'type': 'counter', 'value': -2}
    assert one('get', 'b', 'hits')['values'] == [b'-2']
    one('delete', 'b', 'hits', seen)
    one('delete', 'b', 'hits', seen)
    assert read(other, 'hits')['value'] == -7
    other('delete', 'b', 'hits', {'w': 'all'})
    assert read(one, 'hits') == {'type': None}
    assert [add(one, 'hits', amount)['value'] for amount in (0, 2 ** 63 - 1)] == [0, 2 ** 63 - 1]
    refused('bad_request', 'would overflow', add, one, 'hits', 1)
    one('change', 'b', 'sums', 'map', {'add': {'low': -2 ** 63}}, {'w': 'all'})
    refused('bad_request', "overflow in the field 'low'",
            one, 'change', 'b', 'sums', 'map', {'add': {'other': 1, 'low': -1}})
    assert one('change', 'b', 'sums', 'map', {'remove': ['low'], 'add': {'low': -1}})['size'] == 1


def check_expiry(call):
    year = 365 * 86400000
    window = add(call, 'rate', 1, ttl_ms=year)['expires_ms']
    assert window % year == 0 and 0 < window - time.time() * 1000 <= year
    assert add(call, 'rate', 10, expires_ms=int(time.time() * 1000) + 60000)['value'] == 11
    add(call, 'rate', 100, ttl_ms=50)
    call('change', 'b', 'seen', 'set', {'add': ['long', 'short']}, {'expires_ms': window, 'w': 'all'})
    call('change', 'b', 'seen', 'set', {'add': ['short']}, {'ttl_ms': 50})
    wait_until('the window ends', lambda: read(call, 'rate')['value'] == 11)
    wait_until('the element expires', lambda: len(read(call, 'seen')['elements']) == 1)
    assert read(call, 'seen') == {'type': 'set', 'elements': [b'long'], 'expiry': [[b'long', window]]}


def check_sets(one, other):
    assert one('change', 'b', 'tags', 'set', {'add': ['b', 'a', b'\xff', 'a', '']}, {'w': 'all'})['size'] == 4
    seen = context(one, 'tags')
    other('change', 'b', 'tags', 'set', {'add': ['a', 'c']}, {'w': 'all'})
    assert one('change', 'b', 'tags', 'set', {'remove': ['a', 'b', 'c', '']}, seen)['size'] == 3
    assert read(other, 'tags') == {'type': 'set', 'elements': [b'a', b'c', b'\xff']}
    assert msgpack.unpackb(one('get', 'b', 'tags')['values'][0]) == ['a', 'c', b'\xff']
    assert other('change', 'b', 'tags', 'set', {'remove': ['a', 'c', b'\xff']})['size'] == 0
    assert read(one, 'tags') == {'type': None}
    assert one('change', 'b', 'none', 'set', {'remove': ['a']})['size'] == 0
    assert one('change', 'b', 'none', 'map', {})['size'] == 0


def check_maps(one, other):
    answer = one('change', 'b', 'ann', 'map', {'set': {'city': 'Oslo', 'tmp': ''}, 'add': {'visits': 2}},
                 {'w': 'all'})
    assert (answer['size'], answer['counters']) == (3, [[b'visits', 2]])
    other('change', 'b', 'ann', 'map', {'set': {'city': 'Rome'}, 'add': {'visits': 1}, 'remove': ['tmp']},
          {'w': 'all'})
    assert read(one, 'ann') == {'type': 'map', 'fields': [[b'city', b'Rome']], 'counters': [[b'visits', 3]]}
    assert msgpack.unpackb(one('get', 'b', 'ann')['values'][0]) == {'city': 'Rome', 'visits': 3}
    answer = one('change', 'b', 'ann', 'map', {'remove': ['visits', 'city'], 'add': {'visits': 7, 'city': 1}},
                 {'w': 'all'})
    assert dict(answer['counters']) == {b'visits': 7, b'city': 1}
    one('change', 'b', 'ann', 'map', {'remove': ['city'], 'set': {'city': 'Oslo'}}, {'w': 'all'})


def check_refusals(call):
    call('put', 'b', 'plain', 'x', {'w': 'all'})
    call('change', 'b', 'full', 'set', msgpack.packb({'add': [str(i) for i in range(4096)]}), {'w': 'all'})
    before = [read(call, key) for key in ('ann', 'hits', 'plain', 'full')]
    for code, words, *request in [
            ('wrong_type', 'holds a counter, not a set', 'hits', 'set', {'add': ['a']}),
            ('wrong_type', 'holds a plain value', 'plain', 'counter', {'add': 1}),
            ('wrong_type', "'city' holds a value", 'ann', 'map', {'set': {'new': 'x'}, 'add': {'city': 1}}),
            ('wrong_type', "'visits' holds a counter", 'ann', 'map', {'set': {'visits': 'x'}}),
            ('too_large', '4097 items, but the limit is 4096', 'full', 'set', {'add': ['one more']}),
            ('too_large', 'the limit is 262144', 'ann', 'map', {'set': {'photo': bytes(262144)}}),
            ('too_large', 'the limit is 262144', 'ann', 'map',
             msgpack.packb({'add': {f'{i:1000}': 1 for i in range(270)}})),
            ('too_large', 'may have 1024 bytes', 'tags', 'set', {'add': [bytes(1025)]}),
            ('too_large', 'may name 8192', 'tags', 'set', msgpack.packb({'add': ['a'] * 8193})),
            ('bad_request', '2^63 - 1', 'hits', 'counter', {'add': 2 ** 63}),
            ('bad_request', 'whole number', 'hits', 'counter', {'add': 1.5}),
            ('bad_request', "needs 'add'", 'hits', 'counter', {}),
            ('bad_request', "no 'set'", 'tags', 'set', {'set': {}}),
            ('bad_request', 'must be an array', 'tags', 'set', {'add': 'abc'}),
            ('bad_request', 'not a whole', 'tags', 'set', b'\x81\xa3add\x92\xa1a'),
            ('bad_request', "'x' twice", 'ann', 'map', {'set': {'x': ''}, 'add': {'x': 1}}),
            ('bad_request', 'got list', 'ann', 'list', {}),
            ('bad_request', 'decades', 'ann', 'map', {'set': {'city': ''}}, {'expires_ms': int(time.time())}),
            ('bad_request', 'exclude', 'hits', 'counter', {'add': 1}, {'ttl_ms': 1, 'expires_ms': 1})]:
        assert refused(code, words, call, 'change', 'b', *request).details['may_apply'] is False
    refused('bad_request', 'count twice', call, 'change', 'b', 'hits', 'counter', {'add': 1},
            {'retry': True, 'request_id': random.randbytes(16)})
    for options in {}, {'lww': True}, {'overwrite': True}, context(call, 'hits'):
        refused('bad_request', 'holds a counter', call, 'put', 'b', 'hits', '1', options)
    assert before == [read(call, key) for key in ('ann', 'hits', 'plain', 'full')]
    assert call('change', 'b', 'full', 'set', {'add': ['0', 'new'], 'remove': ['1']})['size'] == 4096
    call('delete', 'b', 'hits', {'lww': True, 'w': 'all'})
    call('put', 'b', 'hits', 'text')
    assert read(call, 'hits') == {'type': 'plain', 'values': [b'text']}


def check_repeats(nodes):
    options = {'request_id': int(time.time() * 1000).to_bytes(6, 'big') + random.randbytes(10), 'w': 'all'}
    nodes[0].call('change', 'b', 'cart', 'set', {'add': ['a', 'b', 'c']}, options)
    nodes[1].call('change', 'b', 'cart', 'set', {'remove': ['a', 'b', 'c']}, {'w': 'all'})
    for node in nodes:
        answer = node.call('change', 'b', 'cart', 'set', {'add': ['a', 'b', 'c']}, {**options, 'retry': True})
        assert answer['size'] == 0
        assert add(node.call, 'owned', 1)['acks']['owners'] == 3  # another node has forwarded it
    owner = nodes[0].call('locate', 'b', 'hot')['owners'][0]['name']
    with next(node for node in nodes if node.name == owner).connect() as client:
        client.shows_slowness = True
        # With a slow disk, it would pass the changes to several owners, whose sums can be equal.
        wait_until('it coordinates its writes', lambda: client.call('ping').get('unfit') != 'disk_slow')
        answers = client.pipeline([('change', 'b', 'hot', 'counter', {'add': 1})] * 1000)
    assert sorted(answer['value'] for answer in answers) == list(range(1, 1001))


def test_data_types_answer_as_documented(cluster):
    nodes = add_with_loops(cluster, [1, 2, 1, 1])
    for node in nodes:
        node.start()
    wait_whole(nodes)
    wait_until('the feature', lambda: all('types' in node.call('hello')['features'] for node in nodes))
    for node, key in itertools.product(nodes, 'abcdefghijklmnop'):  # until all loops have their links
        node.call('put', 'links', key, '', {'pw': 'all'})
    check_counters(nodes[0].call, nodes[1].call)
    check_expiry(nodes[2].call)
    check_sets(nodes[1].call, nodes[3].call)
    check_maps(nodes[2].call, nodes[0].call)
    check_refusals(nodes[3].call)
    check_repeats(nodes)
