# SPDX-License-Identifier: Apache-2.0
"""What single requests promise: versions, retries, expiry, quorums when owners are away."""
import random
import time

import pytest

from harness.cluster import located, refused, wait_until, wait_whole, without_repeats
from harness.faults import Faults
from harness.loops import wait_current

pytestmark = pytest.mark.quick

BUCKET = 'requests'
KEYS = [f'key{i}' for i in range(300)]


def values(node, key, options=None):
    return node.call('get', BUCKET, key, options or {})['values']


def put(node, key, value, **options):
    return node.call('put', BUCKET, key, value, options)


def test_a_value_hides_when_its_time_is_over(cluster):
    nodes = cluster.start('abc')
    sent = time.monotonic()
    put(nodes[0], 'k', b'v', ttl_ms=700, w='all')
    stored = time.monotonic()
    assert values(nodes[1], 'k') == [b'v'] or time.monotonic() > sent + 0.6
    put(nodes[0], 'stays', b'v', ttl_ms=600000)
    wait_until('its time is over', lambda: time.monotonic() > stored + 0.8)
    for options in ({}, {'r': 'all'}, {'lww': True}):
        assert values(nodes[2], 'k', options) == []
    seen = nodes[1].call('get', BUCKET, 'k')
    assert seen['values'] == [] and seen['context'], seen
    assert put(nodes[1], 'k', b'w', context=seen['context'])['siblings'] == 1
    assert values(nodes[0], 'k') == [b'w'] and values(nodes[0], 'stays') == [b'v']


def test_last_write_wins_only_for_who_asks_for_it(cluster):
    nodes = cluster.start('abc')
    for number, node in enumerate(nodes):
        answer = put(node, 'k', b'%d' % number, lww=True, w='all')
        assert answer['siblings'] == 1 and answer['context'], answer
    assert values(nodes[0], 'k') == [b'2']
    put(nodes[0], 's', b'plain', w='all')
    put(nodes[1], 's', b'later', w='all')
    assert len(values(nodes[2], 's', {'r': 'all'})) == 2
    assert len(values(nodes[2], 's', {'r': 'all', 'lww': True})) == 1
    assert put(nodes[2], 's', b'last', lww=True, w='all')['siblings'] == 1
    assert values(nodes[0], 's') == [b'last']
    nodes[0].call('delete', BUCKET, 's', {'lww': True, 'w': 'all'})
    assert values(nodes[1], 's') == [] and values(nodes[1], 's', {'lww': True}) == []


def test_a_retried_put_is_done_once(cluster):
    nodes = cluster.start('abcde')
    name = random.randbytes(16)
    first = put(nodes[0], 'k', b'v', request_id=name)
    for node in nodes:
        again = put(node, 'k', b'v', request_id=name, retry=True)
        assert again['siblings'] == 1 and again['context'], again
    assert values(nodes[1], 'k', {'r': 'all'}) == [b'v']

    put(nodes[1], 'k', b'next', context=first['context'], w='all')
    put(nodes[2], 'k', b'v', request_id=name, retry=True)
    assert values(nodes[3], 'k', {'r': 'all'}) == [b'next']  # it did not come back
    nodes[0].call('delete', BUCKET, 'k', {'w': 'all'})
    put(nodes[4], 'k', b'v', request_id=name, retry=True)
    assert values(nodes[3], 'k', {'r': 'all'}) == []

    put(nodes[0], 'new', b'v', request_id=random.randbytes(16), retry=True)  # nobody knew: it is done
    assert values(nodes[1], 'new') == [b'v']


def test_a_delete_removes_what_was_read_and_nothing_else(cluster):
    nodes = cluster.start('abc')
    seen = put(nodes[0], 'k', b'a', w='all')
    put(nodes[1], 'k', b'b', w='all')
    gone = nodes[2].call('delete', BUCKET, 'k', {'context': seen['context']})
    assert gone['siblings'] == 1 and gone['context'] == seen['context'], gone
    assert values(nodes[0], 'k') == [b'b']
    put(nodes[0], 'k', b'c', w='all')
    assert nodes[1].call('delete', BUCKET, 'k', {'w': 'all'})['siblings'] == 0  # reads first
    assert values(nodes[2], 'k', {'r': 'all'}) == []
    assert nodes[0].call('delete', BUCKET, 'never there')['siblings'] == 0
    wait_current(nodes[:1])
    assert nodes[0].status()['keys'] == 0


def test_a_context_is_good_for_its_own_key_only(cluster):
    nodes = cluster.start('abc')
    context = put(nodes[0], 'k', b'v')['context']
    call = nodes[1].call
    for method, *params in (('put', BUCKET, 'other', b'v'), ('delete', BUCKET, 'other'),
                            ('get', BUCKET, 'other'), ('put', 'elsewhere', 'k', b'v')):
        refused('bad_request', 'context', call, method, *params, {'context': context})
    for forged in (context[:-1], context + b'x', b'', context[:10], bytes(len(context)),
                   context[:-1] + bytes([context[-1] ^ 1])):
        refused('bad_request', 'context', call, 'put', BUCKET, 'k', b'v', {'context': forged})
    assert call('get', BUCKET, 'k', {'context': context})['values'] == [b'v']
    answer = call('put', BUCKET, 'k', b'w', {'context': context, 'return_body': True, 'w': 'all'})
    assert answer['values'] == [b'w'] and answer['context']


@without_repeats()
def test_quorums_count_owners_and_say_what_they_lack(cluster):
    nodes = cluster.start('abcde', default_consistency='sloppy_quorum')
    front = nodes[0]
    key = located(front, BUCKET, KEYS, ['c', 'd'], ['a'])
    missing = located(front, BUCKET, KEYS[::-1], ['c', 'd'], ['a'])
    assert put(front, key, b'v', dw='all', w='all')['acks'] == {
        'owners': 3, 'fallbacks': 0, 'durable': 3}

    nodes[2].kill()  # one owner is away: fallbacks stand in, unless they may not
    wait_until('it is routed around', lambda: [
        each for each in front.status()['members']
        if each['name'] == 'c' and each['routed_around']])
    answer = front.call('get', BUCKET, key, {'r': 'all'})
    assert answer['values'] == [b'v'] and answer['answers']['owners'] == 2, answer
    assert answer['answers']['fallbacks'] >= 1, answer
    error = refused('unavailable', 'r=3', front.call, 'get', BUCKET, key,
                    {'r': 'all', 'sloppy': False})
    assert error.details['needed'] == 3 and error.details['got'] == 2, error
    acks = put(front, key, b'v', w='all', overwrite=True)['acks']
    assert acks['owners'] == 2 and acks['fallbacks'] >= 1, acks
    error = refused('unavailable', 'pw=3', front.call, 'put', BUCKET, key, b'w', {
        'pw': 'all', 'timeout_ms': 1500})
    assert error.details['may_apply'] is False, error
    error = refused('unavailable', 'w=3', front.call, 'put', BUCKET, key, b'w', {
        'w': 'all', 'sloppy': False, 'timeout_ms': 1500})
    assert error.details['may_apply'] is False and error.details['needed'] == 3, error
    assert error.details['got'] == 2, error  # that could have taken it

    nodes[3].kill()  # two owners are away: what nobody has is not "not found"
    wait_until('it is routed around', lambda: [
        each for each in front.status()['members']
        if each['name'] == 'd' and each['routed_around']])
    assert b'v' in values(front, key)
    error = refused('incomplete', '', front.call, 'get', BUCKET, missing, {'timeout_ms': 1500})
    assert error.details['needed'] == 2, error
    refused('incomplete', '', front.call, 'delete', BUCKET, missing,
            {'timeout_ms': 1500, 'r': 'all', 'sloppy': False})
    assert values(front, missing, {'notfound_ok': True}) == []
    acks = put(front, missing, b'v', w=2)['acks']
    assert acks['owners'] == 1 and acks['fallbacks'] >= 1, acks
    assert values(front, missing) == [b'v']
    for node in (nodes[2], nodes[3]):
        node.start()
    wait_whole(nodes)
    assert values(nodes[2], missing, {'r': 'all', 'sloppy': False}) == [b'v']


def pipelined(node, requests):
    """Their answers, in order, and how long the last one took. They are sent one by one: what comes
    together is read together, however much it is."""
    with node.connect() as client:
        begun = time.monotonic()
        for request in requests:
            client.send(*request)
        answers = dict(client.receive() for _ in requests)
        return [answers[msgid] for msgid in sorted(answers)], time.monotonic() - begun


@pytest.mark.timed
def test_every_request_is_answered_within_its_time(cluster):
    nodes = cluster.start('abc')
    for node in nodes[1:]:
        node.pause()
    puts = [('put', BUCKET, key, b'v', {'timeout_ms': 400}) for key in KEYS]
    readers = [request for key in KEYS[:25] for request in (
        ('get', BUCKET, key, {'timeout_ms': 400}),
        ('put', BUCKET, key, b'v', {'timeout_ms': 400, 'overwrite': True}),
        ('delete', BUCKET, key, {'timeout_ms': 400}),
        ('put', BUCKET, key, b'v', {'timeout_ms': 400, 'request_id': bytes(15) + b'1',
                                    'retry': True}))]
    for believed_down in False, True:
        # Of what reads a few are begun, and the others when these show that they are small.
        for requests, times in ((puts, 1), (readers, 2)):
            errors, took = pipelined(nodes[0], requests)
            assert took < 0.4 * times + 1, took
            assert errors[0].code != 'overloaded', errors[0]
            for request, error in zip(requests, errors):
                if error.code == 'overloaded':  # It has found no room in the window, and was not begun.
                    assert not error.details.get('may_apply'), error
                    continue
                assert error.code in ('timeout', 'unavailable', 'incomplete'), error
                assert {'needed', 'got'} <= error.details.keys(), error.details
                if request[0] == 'put' and len(request[4]) == 1:
                    assert error.details['may_apply'] is not believed_down, error
        wait_until('they are believed down', lambda: all(
            each['routed_around'] or each['name'] == 'a'
            for each in nodes[0].status()['members']))
    for node in nodes[1:]:
        node.resume()
    wait_whole(nodes)


@pytest.mark.timed
def test_a_disk_that_hangs_delays_no_put_beyond_its_time(cluster):
    nodes = cluster.add_group('abc')
    faults = Faults(nodes[1])
    for node in nodes:
        node.start()
    wait_whole(nodes)
    faults.sync_ms = 20000
    errors, took = pipelined(nodes[0], [
        ('put', BUCKET, key, b'v', {'dw': 'all', 'timeout_ms': 500}) for key in KEYS])
    assert errors[0].code == 'timeout', errors[0]
    assert {(error.code, error.details['may_apply']) for error in errors} <= \
        {('timeout', True), ('overloaded', False)}  # Those beyond the window are never begun.
    assert took < 1.5, took
    faults.sync_ms = 0
    nodes[1].kill()


def test_a_node_that_has_only_the_successor_of_a_value_counts_for_its_repeat(cluster):
    a, _, late = nodes = cluster.start('abc')
    once = {'request_id': a.call('hello')['unix_ms'].to_bytes(6, 'big') + b'0123456789'}
    late.stop()
    context = a.call('put', 'b', 'k', 'old', once)['context']
    a.call('put', 'b', 'k', 'new', {'context': context})
    late.start()
    wait_whole(nodes)
    repeat = a.call('put', 'b', 'k', 'old', {**once, 'retry': True, 'w': 'all'})
    assert repeat['acks']['owners'] == 3
    for node in nodes[:2]:
        node.kill()
    assert late.call('get', 'b', 'k', {'r': 1})['values'] == [b'new']
