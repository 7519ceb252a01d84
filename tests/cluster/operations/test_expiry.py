# SPDX-License-Identifier: Apache-2.0
"""Expired values give their disk space back, also while nothing can be purged."""
import contextlib
import json
import re
import time

import msgpack
import pytest

from harness.admin import metrics, start_with_admin
from harness.cluster import Refused, mounted, shoal, wait_until, wait_whole
from harness.exports import imported, tool
from harness.purging import FAST, restart, wait_purged

BUCKET = 'sessions'
LARGE = bytes(20000)
NO_PURGE = {'purge_delay': '1 h'}  # nor is anything reclaimed


@contextlib.contextmanager
def on_small_disks(cluster, **settings):
    with contextlib.ExitStack() as stack:
        nodes = cluster.add_group('abc', segment_bytes='1 MiB', **settings)
        for node in nodes:
            place = stack.enter_context(mounted(node.directory / 'small', '-t', 'tmpfs', '-o',
                                                'size=16m', 'none'))
            node.settings['data_dir'] = place / 'data'
            node.start()
        wait_whole(nodes)
        yield nodes


def fill_with_expired(node, value):
    with node.connect() as client:
        for first in range(0, 10 ** 6, count := 200000 // (len(value) + 300)):
            answers = client.pipeline([('put', BUCKET, str(number), value,
                                        {'ttl_ms': 1, 'lww': number % 2 == 0})
                                       for number in range(first, first + count)])
            if any(isinstance(answer, Refused) for answer in answers) and node.status()['disk_full']:
                return
    raise AssertionError('the disk never filled up')


def wait_for_room(nodes):
    wait_until('there is room', lambda: not any(node.status()['disk_full'] for node in nodes))
    wait_until('a put succeeds', lambda: nodes[0].call('put', 'other', 'key', LARGE))


@pytest.mark.nightly
def test_full_disks_take_puts_again_while_a_member_is_away(cluster):
    """The values are small, so the records that replace them need much of the room that is left."""
    with on_small_disks(cluster, **NO_PURGE) as nodes:
        a, b, c = nodes
        a.call('put', BUCKET, 'live', b'stays', {'w': 'all'})
        fill_with_expired(a, bytes(150))
        c.stop()
        for node in nodes:
            node.settings.update(FAST)
        restart([a, b], [a, b])
        wait_for_room([a, b])
        assert b.call('get', BUCKET, 'live')['values'] == [b'stays']


def test_a_full_disk_does_not_wait_for_the_purge(cluster):
    with on_small_disks(cluster, purge_delay='200 ms', epoch_ms=3600000) as nodes:
        for number in range(1000):  # 20 MB
            wait_until('a put succeeds', lambda: nodes[0].call(
                'put', BUCKET, str(number), LARGE, {'ttl_ms': 1}))


def test_drop_frees_expired_values_at_once(cluster):
    with on_small_disks(cluster, **NO_PURGE) as (a, b, c):
        c.stop()
        fill_with_expired(a, LARGE)
        assert shoal('drop', BUCKET, '--node', a.address).returncode == 0
        wait_for_room([a, b])


def test_a_member_that_returns_with_the_old_bytes_loses_them(cluster):
    nodes = a, b, c = start_with_admin(cluster, **NO_PURGE)
    a.call('put', BUCKET, 'siblings', b'stays', {'w': 'all'})
    for key in 'alone', 'siblings', 'last':
        a.call('put', BUCKET, key, LARGE, {'ttl_ms': 1, 'lww': key == 'last', 'w': 'all'})
    c.stop()
    a.settings.update(FAST)
    restart([a], [a, b])
    wait_until('the bytes are gone', lambda: max(a.status()['bytes'], b.status()['bytes']) < 1000)
    assert metrics(a)['shoal_reclaimed_records_total'] == 3
    c.start()
    wait_whole(nodes)
    wait_until('the copies are equal', lambda: c.status()['bytes'] == a.status()['bytes'] < 1000)
    assert c.call('get', BUCKET, 'siblings', {'r': 'all'})['values'] == [b'stays']


def put_every_kind(node, ttl_ms):
    """About 20 KB of each kind."""
    ttl = {'ttl_ms': ttl_ms}
    wait_until('registers work', lambda: node.call('register_put', BUCKET, 'register', LARGE, ttl))
    node.call('put', BUCKET, 'plain', LARGE, ttl)
    node.call('put', BUCKET, 'last', LARGE, {'lww': True, **ttl})
    names = [b'%0200d' % number for number in range(100)]
    node.call('change', BUCKET, 'set', 'set', msgpack.packb({'add': names}), ttl)
    node.call('change', BUCKET, 'map', 'map', msgpack.packb({'set': dict.fromkeys(names, b'v')}), ttl)
    node.call('change', BUCKET, 'counters', 'map', msgpack.packb({'add': dict.fromkeys(names, 1)}), ttl)


def test_imported_values_free_their_bytes_after_repair_handover_and_restart(cluster):
    source, = cluster.add_group('x')
    wait_whole([source.start()])
    put_every_kind(source, 10 ** 11)
    lines = [{name: value for name, value in json.loads(line).items() if name != 'check'}
             for line in tool(source, 'export').stdout.splitlines()]
    nodes = a, b, c = start_with_admin(cluster, **NO_PURGE)
    c.stop()
    soon = f'"expires_ms": {time.time_ns() // 10 ** 6 + 3000}'
    text = ''.join(re.sub(r'"expires_ms": \d+', soon, json.dumps(line)) + '\n'
                   for line in [*lines[:-1], {'end': True}])
    assert sum(imported(a, text).values()) == 6
    wait_whole([a, b, c.start()])  # c gets them by hints and by repair
    d = cluster.add('d', seed=a.settings['seed'], **NO_PURGE).start()
    wait_until('d is added', lambda: shoal('add', 'd', '--node', a.address).returncode == 0)
    wait_whole([*nodes, d])
    for node in *nodes, d:
        node.stop()
        node.settings.update(FAST)
    for node in b, c, d:
        wait_until(f'{node.name} serves', node.start().serves)
    for node in b, c, d:
        wait_until(f'{node.name} has freed the bytes', lambda: node.status()['bytes'] < 5000)


def test_an_expired_last_write_beside_a_live_value_is_stripped(cluster):
    node, = cluster.start('a', **FAST)
    node.call('put', BUCKET, 'key', LARGE, {'ttl_ms': 1, 'lww': True})
    node.call('put', BUCKET, 'key', b'stays')
    wait_until('the bytes are gone', lambda: node.status()['bytes'] < 1000)
    wait_purged([node], 0)
    assert node.call('get', BUCKET, 'key')['values'] == [b'stays']


def test_expired_values_go_while_purging_is_held(cluster):
    nodes = cluster.start('abc', **FAST)
    nodes[0].call('hold', 600000)
    nodes[0].call('put', BUCKET, 'key', LARGE, {'ttl_ms': 1, 'w': 'all'})
    wait_until('the bytes are gone', lambda: all(node.status()['bytes'] < 1000 for node in nodes))
    nodes[0].call('hold', 0)
    wait_purged(nodes, 1)
