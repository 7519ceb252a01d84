# SPDX-License-Identifier: Apache-2.0
"""A node loses its store, but not its identity: it gets its copies back from the other owners."""
import pytest

from harness.cluster import REQUEST_TIMEOUT_MS, Refused, refused, wait_delivered, wait_until, wait_whole

pytestmark = pytest.mark.quick

BUCKET = 'wipe'
KEYS = [f'key{i}' for i in range(100)]
BOTH = {'r': 2, 'w': 2, 'timeout_ms': REQUEST_TIMEOUT_MS // 10}


def only(options, *names):
    return {name: options[name] for name in names + ('timeout_ms',)}


def check_reads(nodes, value):
    for node in nodes:
        with node.connect() as client:
            answers = client.pipeline([('get', BUCKET, key, only(BOTH, 'r')) for key in KEYS])
        for key, answer in zip(KEYS, answers):
            assert not isinstance(answer, Refused), (node.name, key, answer)
            assert answer['values'] == [value], (node.name, key, answer)


def write_all(node, value):
    with node.connect() as client:
        answers = client.pipeline([
            ('put', BUCKET, key, value, {'overwrite': True, **BOTH}) for key in KEYS])
    for answer in answers:
        assert not isinstance(answer, Refused), answer
        assert answer['acks']['owners'] + answer['acks']['fallbacks'] >= 2, answer


def keys(node):
    try:
        return node.status()['keys']
    except OSError:
        return 0


def member(node, name):
    return next(each for each in node.status()['members'] if each['name'] == name)


def test_a_wiped_node_catches_up_once_all_other_owners_answer(cluster):
    nodes = cluster.start('abcde', default_consistency='sloppy_quorum')  # Some keys will lack two owners.
    wiped, away, running = nodes[1], nodes[4], nodes[:4]
    write_all(nodes[0], b'first')
    wait_delivered(nodes)
    wait_until('all copies are counted', lambda: sum(map(keys, nodes)) == 3 * len(KEYS))
    before = wiped.status()
    assert before['catching_up'] is None and before['keys'] > 0, before
    wiped.kill()
    wiped.wipe()
    away.stop()
    wiped.start()
    wait_until('it has its keys back', lambda: keys(wiped) == before['keys'])
    after = wiped.status()
    assert after['id'] == before['id'] and after['store_id'] != before['store_id'], after
    assert after['catching_up'], after
    wait_until('the others know', lambda: all(
        member(node, wiped.name)['catching_up'] for node in running))
    assert not member(nodes[0], 'c')['catching_up']

    check_reads(running, b'first')  # also when the wiped node coordinates
    write_all(wiped, b'second')
    check_reads(running, b'second')
    shared = next(key for key in KEYS if {wiped.name, away.name} <= {
        owner['name'] for owner in nodes[0].call('locate', BUCKET, key)['owners']})
    refused('unavailable', 'catching up', wiped.call, 'get', BUCKET, shared, {'pr': 2})

    away.start()
    wait_until('all know that it has caught up', lambda: not any(
        member(node, wiped.name)['catching_up'] for node in running))
    assert wiped.call('get', BUCKET, shared, {'pr': 'all'})['values'] == [b'second']
    wiped.stop()
    wiped.start()
    wait_whole(nodes)
    assert wiped.log().count('warning catching-up') == wiped.status()['loops'], wiped.log_end()
