# SPDX-License-Identifier: Apache-2.0
"""Deleted and expired keys go by themselves, and operators see what purging waits for."""
import random
import time

import pytest

from harness.admin import metrics, start_with_admin
from harness.cluster import mounted, refused, shoal, wait_until, wait_whole, without_repeats
from harness.corpus import RELEASES, check_values, start_unpacked, unpacked
from harness.full_disks import fill_up
from harness.loops import wait_current
from harness.purging import FAST, restart, wait_purged
from harness.soak_faults import wait_recovered

pytestmark = pytest.mark.quick

BUCKET = 'sessions'


def new_id():
    return int(time.time() * 1000).to_bytes(6, 'big') + random.randbytes(10)


def retry(node, key, request_id):
    late_s = int.from_bytes(request_id[:6], 'big') / 1000 + 0.3
    wait_until('purge_delay is over', lambda: time.time() > late_s)
    return node.call('put', BUCKET, key, b'v', {'request_id': request_id, 'retry': True})


def test_purging_waits_for_a_member_that_is_away_and_says_so(cluster):
    nodes = a, _, c = start_with_admin(cluster, **FAST)
    for key in 'live', 'deleted', 'last':
        a.call('put', BUCKET, key, b'v', {'w': 'all'})
    c.stop()
    a.call('delete', BUCKET, 'deleted')
    a.call('delete', BUCKET, 'last', {'lww': True})
    a.call('put', BUCKET, 'expired', b'v', {'ttl_ms': 1})
    wait_until('keys wait',
               lambda: metrics(a)['shoal_purge_waiting_seconds'] >= 2 and a.status()['keys'] == 1)
    assert metrics(a)['shoal_purge_waiting_keys'] == 3
    assert [metrics(a)[f'shoal_peer_blocks_purge{{peer="{name}"}}'] for name in 'bc'] == [0, 1]
    shown = shoal('status', '--node', a.address).stdout
    line, = (line for line in shown.splitlines() if 'to be purged' in line)
    assert '3 deleted or expired keys' in line and line.endswith('waits for c'), line
    c.start()
    wait_whole(nodes)
    wait_purged(nodes, 2)
    assert [node.status()['keys'] for node in nodes] == [1, 1, 1]


def test_a_large_portion_of_stripped_keys_keeps_its_values(cluster):
    nodes = cluster.start('abc', **FAST)
    nodes[0].call('hold', 600000)
    wait_until('the hold has begun', lambda: all(node.epoch()['held_ms'] for node in nodes))
    keys = [str(number) for number in range(300)]
    for node in nodes[:2]:
        with node.connect() as client:
            client.pipeline([('put', BUCKET, key, key.encode(), {'overwrite': True, 'w': 'all'})
                             for key in keys])
    wait_until('all keys wait', lambda: all(node.status()['purge']['waiting_strip'] == 300 for node in nodes))
    nodes[0].call('hold', 0)
    wait_purged(nodes, 0)
    for key in keys:
        assert nodes[2].call('get', BUCKET, key, {'r': 'all'})['values'] == [key.encode()]


def test_old_contexts_and_retries_outlive_a_purge(cluster):
    nodes = cluster.start('abc', **FAST)
    named = {'request_id': new_id(), 'w': 'all'}
    deleted = nodes[0].call('put', BUCKET, 'deleted', b'v', named)['context']
    context = None
    for node in nodes:
        context = node.call('put', BUCKET, 'live', b'old', {'context': context, 'w': 'all'})['context']
    nodes[0].call('delete', BUCKET, 'deleted', {'context': deleted, 'w': 'all'})
    wait_purged(nodes, 1)
    refused('unknown', 'too long ago', nodes[1].call, 'put', BUCKET, 'deleted', b'v',
            {**named, 'retry': True})
    assert nodes[1].call('get', BUCKET, 'deleted', {'context': deleted})['values'] == []
    assert len(nodes[1].call('get', BUCKET, 'live', {'context': context})['context']) < len(context)
    assert nodes[0].call('put', BUCKET, 'live', b'new', {'context': context})['siblings'] == 1


def test_a_late_retry_fails_only_if_its_key_may_be_purged(cluster):
    nodes = a, _, _ = cluster.start('abc', **FAST)
    a.call('put', BUCKET, 'first', b'v', {'ttl_ms': 1, 'w': 'all'})
    wait_purged(nodes, 1)
    early = new_id()
    a.call('put', BUCKET, 'purged', b'v', {'ttl_ms': 1, 'w': 'all'})
    wait_purged(nodes, 2)
    refused('unknown', 'too long ago', retry, a, 'purged', early)
    assert retry(a, 'other', early)['siblings'] == 1
    assert retry(a, 'counted', (7).to_bytes(16, 'big'))['siblings'] == 1
    restart(nodes[:1], nodes)
    assert retry(a, 'cleared by peers', early)['siblings'] == 1

    def epochs():
        return [node.epoch()['number'] for node in nodes]
    before = None
    while before != epochs():  # after a restart, a retry from before the present epoch is rightly refused
        before, recent = epochs(), new_id()
        restart(nodes, nodes)
    wait_recovered(nodes)
    refused('unknown', 'too long ago', retry, a, 'purged', early)
    assert retry(a, 'sent before the outage', recent)['siblings'] == 1


def test_an_old_context_works_while_a_node_is_down(cluster):
    nodes = a, b, c = cluster.start('abc', **FAST)
    old = {'context': a.call('put', BUCKET, 'key', b'v', {'ttl_ms': 1, 'w': 'all'})['context'], 'r': 1}
    wait_purged(nodes, 1)
    wait_until('the owners have compared', lambda: a.call(
        'get', BUCKET, 'key', old)['answers']['owners'] == 1)
    c.kill()
    with without_repeats():
        assert [node.call('get', BUCKET, 'key', old)['values'] for node in (a, b)] == [[], []]


def test_an_expired_sibling_goes_and_the_other_stays(cluster):
    node, = cluster.start('a', **FAST)
    node.call('put', BUCKET, 'key', b'stays')
    node.call('put', BUCKET, 'key', bytes(10000), {'ttl_ms': 1})
    wait_current([node])
    wait_until('the sibling is gone', lambda: node.status()['bytes'] < 1000)
    assert node.call('get', BUCKET, 'key')['values'] == [b'stays']


@pytest.mark.nightly
def test_tombstones_of_a_released_version_are_purged(cluster):
    for release in RELEASES:
        nodes = unpacked(cluster, release)
        for node in nodes:
            node.settings.update(FAST)
        start_unpacked(nodes)
        wait_purged(nodes, 1)
        check_values(nodes[2], {'r': 'all'}, release)


def test_expiry_alone_ends_a_full_disk(cluster):
    with mounted(cluster.directory / 'small', '-t', 'tmpfs', '-o', 'size=24m', 'none') as place:
        node = cluster.add('a', segment_bytes='1 MiB', data_dir=place / 'data').start()
        wait_until('it serves', node.serves)
        assert fill_up(node, {'ttl_ms': 1})[1].code == 'disk_full'
        node.kill()
        node.settings.update(FAST)
        wait_until('it serves', node.start().serves)
        wait_until('space returns',
                   lambda: node.status()['log_bytes'] < 2 << 20 and not node.status()['disk_full'])
        node.stop()
