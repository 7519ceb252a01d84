# SPDX-License-Identifier: Apache-2.0
"""Buckets with groups on real nodes. The simulator has the races and the faults (--groups)."""
import base64
import itertools

import pytest

from harness.admin import metrics, start_with_admin, wait_advice
from harness.changes import command, newcomers, repeating, wait_away
from harness.client_rules import behind_proxies, fails
from harness.cluster import refused, wait_until, wait_whole
from harness.faults import Faults
from harness.node_client import NodeClient
from harness.python_client import shoal
from harness.tokens import Tokens, start_with

ALL = {'w': 'all'}


def put_all(node, bucket, keys, value='v'):
    for key in keys:
        node.call('put', bucket, key, value, ALL)


def scanned(node, **options):
    return [entry['key'].decode() for entry in node.call('scan', 'feed', options)['entries']]


def owners(node, key):
    return {each['name'] for each in node.call('locate', 'feed', key)['owners']}


@pytest.mark.parametrize('loops', [1, 2])
def test_a_scan_within_a_group_needs_only_its_owners(cluster, loops):
    nodes = cluster.start('abcde', loops=loops, partitions=64)
    elsewhere = [('other', 'ann/1'), ('feed', 'no separator'), ('feed', 'ann/1', {'registers': True})]
    before = [nodes[0].call('locate', *each)['position'] for each in elsewhere]
    assert 'now has groups' in command(nodes[0], 'group feed /')
    assert [nodes[0].call('locate', *each)['position'] for each in elsewhere] == before
    posts = [f'ann/{number:02}/x' for number in range(40)]
    put_all(nodes[1], 'feed', ['ann', *posts, 'anna/1', 'bob/1'])
    with shoal.Client(nodes[0].address) as db:
        assert len(list(db.scan('feed'))) == len(list(db.list('feed'))) == 43
    assert all(owners(nodes[0], post) == owners(nodes[0], 'ann/') for post in posts)

    first, second, _ = (node for node in nodes if node.name in owners(nodes[0], 'ann/'))
    for node in set(nodes) - {first, second}:
        node.kill()
    assert scanned(first, prefix='ann/') == posts
    assert scanned(second, prefix='ann/1', reverse=True, limit=3) == posts[19:16:-1]
    assert scanned(first, after=posts[3], before=posts[30]) == posts[4:30]
    refused('unavailable', 'is down', first.call, 'scan', 'feed', {'prefix': 'ann'})


def test_groups_outlast_a_restart_and_a_change_of_members(cluster):
    nodes = a, b, _ = cluster.start('abc', partitions=64)
    assert command(a, 'group feed / --json')['changed']
    keys = [f'{user}/{post}' for user in range(20) for post in range(3)]
    put_all(a, 'feed', keys)
    assert not command(b, 'group feed / --json')['changed']
    assert "separator '/', which cannot be changed" in command(b, 'group feed :', code=2)
    for node in nodes:
        node.kill()
    wait_whole([node.start() for node in nodes])
    d, = newcomers(cluster, a, 'd')
    command(a, 'add d --wait')
    assert command(d, 'group') == 'bucket feed has groups that end with /\n'
    assert [key for user in range(20) for key in scanned(d, prefix=f'{user}/', r='all')] == keys
    assert 'groups' in (d.data / 'store/FORMAT').read_text()


def test_a_plan_counts_a_group_where_it_goes(cluster):
    a, *_ = nodes = cluster.start('abcde', partitions=64)
    command(a, 'group feed /')
    put_all(a, 'feed', [f'ann/{number}' for number in range(40)], bytes(100_000))

    def needed_megabytes(leaving):
        plan = command(a, f'remove {leaving} --plan --json')
        return sorted(filter(None, (round((each['need_bytes'] or 0) / 1e6, 1) for each in plan['members'])))
    holders = owners(a, 'ann/')
    wait_until('one member needs room for the whole group', lambda: needed_megabytes(min(holders)) == [4.0])
    assert needed_megabytes(min({node.name for node in nodes} - holders)) in ([], [4.0])


def test_a_declaration_is_refused_with_its_cause(cluster):
    a, b, c = cluster.start('abc')
    put_all(a, 'used', ['ann/1'])
    with b.connect() as client, repeating(lambda: client.call('get', 'used', 'ann/1')['values'][0]):
        assert 'only an empty bucket' in command(a, 'group used /', code=2)
    a.call('delete', 'used', 'ann/1', ALL)
    assert 'not purged yet' in command(a, 'group used /', code=2)
    assert 'separator of one byte' in command(a, 'group new ::', code=2)
    refused('bad_request', 'a single byte', a.call, 'group', 'new', '::')
    c.stop()
    wait_away(a, 'c')
    assert 'c is down' in command(a, 'group new /', code=2)
    assert command(a, 'group') == 'no bucket has groups\n'


@pytest.mark.one_loop('a waiting read gets `not_ready` if the groups move its key to another loop')
def test_reads_wait_for_a_declaration_that_a_slow_member_holds_up(cluster):
    a, b, slow = nodes = cluster.add_group('abc', io_uring=False)
    slow.faults = Faults(slow)
    wait_whole([node.start() for node in nodes])
    slow.faults.sync_ms = 100

    def read():
        assert client.call('get', 'feed', 'ann/1')['values'] == []
    with b.connect() as client, repeating(read, pace_s=0.005):
        command(a, 'group feed /')
    put_all(b, 'feed', ['ann/1'])
    assert scanned(a, prefix='ann/') == ['ann/1']


def tag(bucket):
    """The short hash by which the store's index knows a bucket."""
    crc = 0xffffffff
    for byte in bucket.encode():
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return (crc ^ 0xffffffff) % 1792


def test_the_keys_of_a_bucket_with_the_same_hash_are_told_apart(cluster):
    node, = cluster.start('a')
    empty, used = itertools.islice((name for name in map(str, itertools.count()) if tag(name) == tag('b')), 2)
    for first in 0, 1000:
        node.call('put_many', 'b', [[str(first + number), ''] for number in range(1000)])
    put_all(node, used, ['k'])
    assert 'only an empty bucket' in command(node, f'group {used} /', code=2)
    command(node, f'group {empty} /')


def test_a_full_group_refuses_only_what_would_enlarge_it(cluster):
    node, = start_with_admin(cluster, 'a', partitions=16, group_keys_max=100, group_bytes_max='1 MiB')
    command(node, 'group feed /')
    put_all(node, 'feed', [f'ann/{number}' for number in range(85)])
    wait_advice(node, '85 % of its limits')
    wait_until('the log names it', lambda: 'group-nearly-full bucket=feed group=ann/' in node.log())
    wait_until('the metric shows it', lambda: metrics(node)['shoal_fullest_group_percent'] == 85)
    assert command(node, 'group feed').split()[-1] == 'ann/'
    put_all(node, 'feed', [f'ann/{number}' for number in range(85, 100)])
    put_all(node, 'feed', ['big/1', 'big/2'], 'x' * 600_000)
    wait_until('both are full', lambda: node.log().count('group-full bucket=feed') == 2)
    wait_until('the tool shows both', lambda: [
        (base64.b64decode(row['group']), row['keys']) for row in command(node, 'group feed --json')['fullest']
    ] == [(b'big/', 2), (b'ann/', 100)])
    assert 'has no groups' in command(node, 'group other', code=2)

    refused('too_large', 'limit of 100 keys', node.call, 'put', 'feed', 'ann/new', 'v')
    refused('too_large', 'group_keys_max', node.call, 'change', 'feed', 'ann/new', 'set', {'add': ['x']})
    refused('too_large', 'group_bytes_max', node.call, 'put', 'feed', 'big/1', 'a sibling')
    node.call('put', 'feed', 'ann/1', 'a longer value', {'overwrite': True})
    node.call('put', 'feed', 'big/1', 'shorter', {'overwrite': True})
    put_all(node, 'feed', [f'{user}/1' for user in range(64)])

    for number in range(30):
        node.call('delete', 'feed', f'ann/{number}')
    wait_until('no group is large', lambda: metrics(node)['shoal_fullest_group_percent'] == 0)
    node.call('put', 'feed', 'ann/new', 'v')
    assert 'no group has reached' in command(node, 'group feed')


def test_the_libraries_declare_groups(cluster):
    nodes = cluster.start('abc')
    nodes[0].call('put', 'used', 'k', 'v')
    for name, connect in ('python', shoal.Client), ('node', NodeClient):
        with connect([node.address for node in nodes]) as db:
            db.declare_groups(name, '/')
            db.declare_groups(name, '/')
            assert not fails('Unavailable', 'cannot be changed', db.declare_groups, name, ':').may_apply
            error = fails('Unavailable', 'only an empty bucket', db.declare_groups, 'used', '/')
            assert not error.may_apply  # which follows from the reason `not_empty`
            fails('BadRequest', 'separator', db.declare_groups, 'other', '::')
        assert f'bucket {name} has groups' in command(nodes[0], 'group')


def test_a_declaration_that_gets_no_answer_may_apply(cluster):
    proxy, = behind_proxies(cluster, 'a')
    proxy.faults['group'] = b''
    for name, connect in ('python', shoal.Client), ('node', NodeClient):
        with connect([proxy.address]) as db:
            db.ping()
            assert fails('Timeout', '', db.declare_groups, name, '/', timeout_ms=500).may_apply


def test_workers_declare_together_and_need_no_right_for_groups_that_exist(cluster):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    tokens.make('app', 'write', 'feed', 'new')
    (node,), _ = start_with(cluster, 'a', tokens)
    with tokens.connect(node, 'chief') as chief, tokens.connect(node, 'app') as app:
        together = [('group', bucket, '/') for bucket in ['feed', 'other'] * 4]
        wait_until('both have groups', lambda: all([each['grouped'] for each in chief.pipeline(together)]))
        assert app.call('group', 'feed', '/') == {'grouped': True}
        for bucket, separator in ('feed', ':'), ('new', '/'), ('other', '/'):
            refused('unauthorized', 'takes a token', app.call, 'group', bucket, separator)
