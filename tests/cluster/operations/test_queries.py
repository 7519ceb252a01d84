# SPDX-License-Identifier: Apache-2.0
"""Queries of secondary indexes over the protocol, with real nodes: what they find, also while a key is
busy or an owner is stale."""
import concurrent.futures
import itertools
import json
import threading

import pytest

from harness.admin import metrics, start_with_admin
from harness.cluster import patiently, refused, wait_until, wait_whole

pytestmark = pytest.mark.quick

SLOW_REPAIR = {'repair_bytes_per_second': '1 KiB', 'read_repair_chance': '0 %'}


def declare(node, bucket, *fields):
    wait_until('the index is declared', lambda: node.call('declare_index', bucket, list(fields))['declared'])


def fill(node, bucket, values, **options):
    with node.connect() as client:
        answers = client.pipeline([('put', bucket, key, value, {'lww': True, **options})
                                   for key, value in values.items()])
    assert all(isinstance(answer, dict) for answer in answers)


def page(node, bucket, query, **options):
    return node.call('scan', bucket, {'query': json.dumps(query), **options})


def keys(node, bucket, query, **options):
    found, cursor = [], b''
    while cursor is not None:
        answer = page(node, bucket, query, cursor=cursor, **options)
        found += [entry['key'].decode() for entry in answer['entries']]
        cursor = answer['cursor']
    return found


def test_a_query_finds_what_a_get_shows_or_is_refused(cluster):
    a, b, _ = cluster.start('abc')
    for field in 'due', 'id', 'items[].sku', 'tags[]':
        declare(a, 'b', field)
    fill(a, 'b', {'due': '{"due": 5}', 'marked': b'\xef\xbb\xbf{"due": 4}', 'bytes': b'\x81\xa3due\x05',
                  'top': '{"id": 18446744073709551615}', 'near': '{"id": 18446744073709551614}',
                  'order': '{"items": [{"sku": "y"}, {"sku": "x"}], "tags": ["bill", "bills", "bill"]}'},
         w=3)
    assert keys(b, 'b', {'order_by': 'due'}, limit=2) == ['near', 'order', 'top', 'marked', 'due']
    assert keys(b, 'b', {'missing': ['due']}, reverse=True) == ['top', 'order', 'near']
    assert keys(b, 'b', {'where': {'id': 2**64 - 1}}) == ['top']
    assert keys(b, 'b', {'where': {'items.sku': 'x'}}) == ['order']
    assert keys(b, 'b', {'where': {'tags': 'bill'}}) == ['order']
    assert keys(b, 'b', {'where': {'due': '5'}}) == []

    # A range over an array would send a value once for each of its elements.
    refused('bad_request', 'cannot be ordered', page, b, 'b', {'order_by': 'tags', 'starts_with': 'bil'})
    refused('bad_request', 'only one field', a.call, 'declare_index', 'b', ['colours[]', 'sizes[]'])
    for token in {}, {'starts_with': ''}, None, ['hidden']:
        refused('bad_request', 'must equal', page, b, 'b', {'where': {'due': token}})
    refused('bad_request', "declare_index('b', 'owner', 'due')",
            page, b, 'b', {'where': {'owner': 'hidden'}, 'order_by': 'due'})
    for option in 'prefix', 'after', 'before':
        refused('bad_request', 'mean keys', lambda: page(b, 'b', {'order_by': 'due'}, **{option: 'k'}))

    cursor = page(a, 'b', {'order_by': 'due'})['entries'][3]['cursor']
    assert [entry['key'] for entry in page(b, 'b', {'order_by': 'due'}, cursor=cursor)['entries']] == [b'due']
    refused('bad_request', 'is from a query', b.call, 'scan', 'b', {'cursor': cursor})
    refused('bad_request', 'not from this query', lambda: page(b, 'b', {'order_by': 'id'}, cursor=cursor))
    assert 'hidden' not in b.log() and cursor.decode() not in b.log()


def store(node, documents, registers):
    """One at a time: on a busy machine, a burst of long arrays keeps owners silent for more than a second."""
    for key, document in documents.items():
        if registers:
            node.call('register_put', 'b', key, json.dumps(document))
        else:
            node.call('put', 'b', key, json.dumps(document), {'lww': True, 'w': 3})


@pytest.mark.parametrize('registers', [False, True])
def test_a_query_finds_every_element_of_a_long_array_in_its_place(cluster, registers):
    a, b, _ = cluster.start('abc')
    indexes = ['members[]'], ['team', 'members[]', 'rank']
    for fields in indexes:
        declare(a, 'b', *fields)
    others = [f'u{i}' for i in range(1000)]
    arrays = ['ann'], [*others, 'ann'], [*others, 'bob'], ['ann', *others, 'ann']
    documents = {f'k{i:02}': {'team': i % 3 == 0, 'rank': -i, 'members': arrays[i % 4]} for i in range(24)}
    store(a, documents, registers)
    anns = [key for key, document in documents.items() if 'ann' in document['members']]
    ranked = [key for key in reversed(anns) if not documents[key]['team'] and documents[key]['rank'] < -1]
    for limit, reverse in itertools.product((1, 4, 100), (False, True)):
        options = {'registers': registers, 'limit': limit, 'reverse': reverse}
        step = -1 if reverse else 1
        assert keys(b, 'b', {'where': {'members': 'ann'}}, **options) == anns[::step]
        assert keys(b, 'b', {'where': {'members': 'ann', 'team': False}, 'order_by': 'rank', 'below': -1},
                    **options) == ranked[::step]
    assert keys(b, 'b', {'where': {'members': 'eve'}}, registers=registers) == []


@pytest.mark.parametrize('registers', [False, True])
def test_long_strings_come_in_order_or_the_page_fails(cluster, registers):
    a, b, _ = cluster.start('abc')
    declare(a, 'b', 'owner', 'path')
    folder = 'x' * 64
    query = {'where': {'owner': 'ann'}, 'order_by': 'path'}
    paths = {'a': 'w' + folder, **{f'k{i:02}': folder + '1' for i in range(40)}, 'z': 'y' + folder}
    store(a, {key: {'owner': 'ann', 'path': path} for key, path in paths.items()}, registers)
    store(a, {'other': {'owner': 'bob', 'path': folder + '0'}}, registers)
    for limit in 3, 100:
        assert keys(b, 'b', query, registers=registers, limit=limit) == list(paths)
        assert keys(b, 'b', query, registers=registers, limit=limit, reverse=True) == list(paths)[::-1]
    cursor = page(b, 'b', query, registers=registers)['entries'][-2]['cursor']

    store(a, {'late': {'owner': 'ann', 'path': folder + '0'}}, registers)
    for limit, reverse in itertools.product((2, 3, 100), (False, True)):
        error = refused('bad_request', 'first 64 bytes',
                        lambda: page(b, 'b', query, registers=registers, limit=limit, reverse=reverse))
        assert "'late'" in error.message and "'k" in error.message, error
        assert error.details['reason'] == 'long_strings'
    assert len(page(b, 'b', query, registers=registers, limit=1)['entries']) == 1
    assert keys(b, 'b', {**query, 'at_least': 'y'}, registers=registers) == ['z']
    assert len(keys(b, 'b', {'where': {'owner': 'ann'}}, registers=registers, limit=7)) == 43
    refused('bad_request', 'at most 63 bytes', page, b, 'b', {**query, 'above': folder + '0'})

    # Only the cursor is left to show that the other string has come before.
    store(a, {key: {} for key in paths}, registers)
    refused('bad_request', 'first 64 bytes',
            lambda: [page(b, 'b', query, registers=registers, cursor=cursor, reverse=reverse)
                     for reverse in (False, True)])

    store(a, {f'{folder}{end}\n{folder}': {'owner': 'eve', 'path': folder + end} for end in '12'}, registers)
    error = refused('bad_request', 'sort the results yourself',
                    lambda: page(b, 'b', {**query, 'where': {'owner': 'eve'}}, registers=registers))
    assert all(f"'...{'x' * 12}{end}?x" in error.message for end in '12'), error


def test_a_busy_key_stays_on_its_page(cluster):
    nodes = cluster.start('abc')
    declare(nodes[0], 'b', 'status', 'updated')
    done = threading.Event()

    def ticket(updated):
        return json.dumps({'status': 'open', 'updated': updated})

    def edit():
        with nodes[0].connect() as client:
            for updated in itertools.takewhile(lambda _: not done.is_set(), itertools.count(10)):
                patiently(client.call, 'put', 'b', 't9', ticket(updated),
                          {'lww': True, 'consistency': 'quorum'})

    fill(nodes[0], 'b', {f't{i}': ticket(i) for i in range(10)}, w=3)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        editor = pool.submit(edit)
        try:
            for node in nodes * 100:
                answer = page(node, 'b', {'where': {'status': 'open'}, 'order_by': 'updated'},
                              reverse=True, limit=20, consistency='quorum')
                assert [entry['key'] for entry in answer['entries']] == [b't%d' % (9 - i) for i in range(10)]
        finally:
            done.set()
        editor.result()


@pytest.mark.slow
def test_the_gets_of_a_query_keep_the_level_of_its_bucket(cluster):
    a, b, c = cluster.start('abc', default_consistency='all', **SLOW_REPAIR)
    declare(a, 'b', 'status')
    b.stop()
    c.stop()
    for i in range(200):
        patiently(a.call, 'put', 'b', f'k{i}', json.dumps({'status': 'open', 'text': 'x' * 3000}),
                  {'consistency': 'one', 'lww': True}, despite='unavailable')
    b.start()
    c.start()
    wait_whole([a, b, c])
    assert len(patiently(keys, b, 'b', {'where': {'status': 'open'}}, despite='unavailable')) == 200


@pytest.mark.slow
def test_a_stale_owner_does_not_make_a_short_query_settle_its_backlog(cluster):
    a, b, c = start_with_admin(cluster, 'abc', **SLOW_REPAIR)
    declare(a, 'b', 'status', 'created')

    def tickets(count, status):
        return {f't{i:04}': json.dumps({'status': status, 'created': i, 'text': 'x' * 300})
                for i in range(count)}

    def oldest_with_cost(node):
        def sent():
            return sum(metrics(each)['shoal_peer_bytes_total{direction="sent"}'] for each in (a, b, c))

        before = sent()
        answer = page(node, 'b', {'where': {'status': 'open'}, 'order_by': 'created'}, limit=20)
        return [entry['key'] for entry in answer['entries']], sent() - before

    fill(a, 'b', tickets(1050, 'open'), w=3)
    c.stop()
    fill(a, 'b', tickets(1000, 'closed'))
    c.start()
    wait_whole([a, b, c])
    wait_until('c knows that it is behind', lambda: metrics(c)['shoal_partitions_behind'] > 0)
    wait_until('c could answer', lambda: c.call('indexes', 'b')['indexes'][0]['state'] == 'ready')
    for node in a, b, c:
        found, cost = oldest_with_cost(node)
        assert found == [b't%d' % i for i in range(1000, 1020)] and cost < 100000
