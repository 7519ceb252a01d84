# SPDX-License-Identifier: Apache-2.0
"""The method `follow` on real nodes, without a library. The simulator has the faults (--followers)."""
import itertools

import pytest

from harness.changes import command, newcomers
from harness.cluster import refused, shoald, wait_delivered, wait_until, wait_whole
from harness.faults import Faults
from harness.loops import add_with_loops
from harness.tokens import needs, start_with_tokens

ALL = {'w': 'all'}


class Follower:
    def __init__(self, node, prefix='', **options):
        self.options = {'prefix': prefix, **options}
        wait_until('followers work', lambda: 'follow' in node.call('hello')['features'])
        first = node.call('follow', 'b', self.options)
        assert first['reset_all'] and not first['entries'] and not first['caught_up']
        self.options['cursor'] = first['cursor']

    def changes(self, node):
        found = {}
        while True:
            page = node.call('follow', 'b', self.options)
            assert not page['reset'] and len(page['entries']) <= self.options.get('limit', 1000)
            found.update((entry['key'].decode(), entry) for entry in page['entries'])
            self.options['cursor'] = page['cursor']
            if page['caught_up']:
                return found


def test_restarts_a_new_member_and_a_failure_bring_only_the_changes(cluster):
    nodes = a, b, c = add_with_loops(cluster, (1, 2, 3))
    wait_whole([node.start() for node in nodes])
    command(a, 'group b /')
    old = {f'{user}/{number}' for user in ('ann', 'al', 'bob') for number in range(100)}
    a.call('put_many', 'b', [[key, 'v'] for key in old], ALL)
    followers = {prefix: Follower(c, prefix, limit=70) for prefix in ('', 'a', 'ann/')}
    for prefix, follower in followers.items():
        assert set(follower.changes(b)) == {key for key in old if key.startswith(prefix)}
        # A round does not wait for a slow owner, whose keys then come again. No node leaves itself out.
        for node in a, c:
            follower.changes(node)
    assert len(followers['ann/'].options['cursor']) < 200
    numbers = itertools.count()

    def delete_one(node):
        key = f'ann/{next(numbers)}'
        # The node may forward this to an owner that was just killed. It tries another owner only if the
        # delete has a context.
        node.call('delete', 'b', key, {'pw': 2, 'context': node.call('get', 'b', key)['context']})
        for follower in followers.values():
            found = follower.changes(node)
            assert key in found and all(entry['deleted'] for entry in found.values())

    for node in nodes:
        node.stop()
        node.start()
        wait_whole(nodes)
    delete_one(c)
    d, = newcomers(cluster, a, 'd')
    command(a, 'add d --wait')
    delete_one(d)
    wait_delivered([*nodes, d])
    for follower in followers.values():
        wait_until('the cursor has all marks', lambda f=follower: has_all_marks(f, d))
    a.kill()
    delete_one(b)


def has_all_marks(follower, node):
    """Reads the cursor as node/PROTOCOL.md describes it."""
    follower.changes(node)
    rest = iter(follower.options['cursor'][20:-4])
    for count in rest:
        if count != 3:
            return False
        for _ in range(count):
            bytes(itertools.islice(rest, 32 if next(rest) & 128 else 0))
    return True


def test_entries_have_their_expiry_and_pages_their_size(cluster):
    node, = cluster.start('a')
    names, bodies = Follower(node), Follower(node, return_body=True)
    node.call('put', 'b', 'session', 'v', {'ttl_ms': 3600000})
    node.call('change', 'b', 'hits', 'counter', {'add': 3})
    node.call('register_put', 'b', 'lock', 'ann')
    node.call('put', 'other', 'k', 'v')
    named, found = names.changes(node), bodies.changes(node)
    assert set(named) == set(found) == {'session', 'hits'}
    assert set(named['session']) == {'bucket', 'key', 'partition', 'expires_ms'}
    assert named['session']['expires_ms'] == found['session']['values'][0]['expires_ms']
    assert found['hits']['items'] == [{'count': 3}] and 'expires_ms' not in found['hits']
    for number in range(8):
        node.call('put', 'b', str(number), bytes(number * 140000), ALL)
    page = node.call('follow', 'b', bodies.options)
    assert sum(len(entry['values'][0]['value']) for entry in page['entries']) <= 2100000
    assert len(bodies.changes(node)) == 8


def test_a_follower_of_registers_gets_versions_deletes_and_expiries(cluster):
    """The levels that the cluster and the bucket have by default are not for registers."""
    nodes = a, b, c = add_with_loops(cluster, (1, 2, 3))
    for node in nodes:
        node.settings.update({'default_consistency': 'all', '[bucket b]\nconsistency': 'all'})
    wait_whole([node.start() for node in nodes])
    a.call('put', 'b', 'plain', 'v')
    version = a.call('register_put', 'b', 'lock', 'ann')['version']
    a.call('register_put', 'b', 'lease', 'bob', {'ttl_ms': 3600000})
    follower, plain = Follower(c, registers=True, return_body=True), Follower(c)
    found = follower.changes(b)
    assert set(found) == {'lock', 'lease'} and set(plain.changes(b)) == {'plain'}
    assert found['lock']['values'] == [{'value': b'ann', 'version': version}]
    assert found['lease']['expires_ms'] == a.call('register_get', 'b', 'lease')['expires_ms']
    refused('bad_request', "'consistency' has no meaning", a.call, 'follow', 'b',
            {'registers': True, 'consistency': 'local_quorum'})
    for options in {**plain.options, 'registers': True}, {**follower.options, 'registers': False}:
        error = refused('bad_request', 'other kind of key', a.call, 'follow', 'b', options)
        assert error.details['reason'] == 'bad_cursor'

    def deleted():
        found.update(follower.changes(a))
        return {key for key, entry in found.items() if entry.get('deleted')}

    b.call('register_delete', 'b', 'lock')
    assert deleted() == {'lock'} and 'values' not in found['lock']
    b.call('register_touch', 'b', 'lease', {'ttl_ms': 500})
    c.kill()
    wait_until('the lease has ended', lambda: deleted() == {'lock', 'lease'})


def test_a_wrong_cursor_or_token_is_refused_with_its_cause(cluster):
    node, = cluster.start('x')
    cursor = Follower(node).options['cursor']
    for words, bucket, options in (('another bucket or prefix', 'c', {'cursor': cursor}),
                                   ('another bucket or prefix', 'b', {'cursor': cursor, 'prefix': 'a'}),
                                   ('damaged', 'b', {'cursor': cursor[:-1]})):
        error = refused('bad_request', words, node.call, 'follow', bucket, options)
        assert error.details['reason'] == 'bad_cursor'
    refused('bad_request', "no option 'r'", node.call, 'follow', 'b', {'r': 1})
    refused('bad_request', '1024 bytes', node.call, 'scan', 'b', {'cursor': bytes(1025)})
    (other,), tokens = start_with_tokens(cluster, 'a')
    with tokens.connect(other, 'app') as app:
        wait_until('followers work', lambda: 'follow' in app.call('hello')['features'])
        needs('bucket', app.call, 'follow', 'b')
        assert app.call('follow', 'carts.eu')['reset_all']
        refused('bad_request', 'another cluster', app.call, 'follow', 'carts.eu', {'cursor': cursor})


def test_keep_deletes_takes_a_duration(tmp_path):
    def printed(value):
        (tmp_path / 'conf').write_text(f'insecure = true\n[bucket b]\nkeep_deletes = {value}\n')
        return shoald('--config', tmp_path / 'conf', '--print-config')

    assert 'keep_deletes = 36 h' in printed('36h').stdout
    assert 'must be a duration' in printed('yes').stderr


@pytest.mark.nightly
def test_a_stop_that_a_slow_disk_cuts_short_counts_as_a_crash(cluster):
    node = cluster.add('a', expect=['a'])
    faults = Faults(node)
    wait_whole([node.start()])
    follower = Follower(node)
    node.call('put', 'b', 'k', 'v')
    assert set(follower.changes(node)) == {'k'}
    faults.sync_ms = 8000
    node.call('put', 'b', 'unsynced', 'v', {'dw': 0})
    node.process.terminate()
    wait_until('the stop is cut short', lambda: 'stopped clean=no' in node.log())
    faults.sync_ms = 0
    assert node.wait_ended() == 0
    wait_whole([node.start()])
    pages = [node.call('follow', 'b', follower.options)]
    while not pages[-1]['caught_up']:
        pages.append(node.call('follow', 'b', {'cursor': pages[-1]['cursor']}))
    assert {page['reset_cause'] for page in pages if 'reset_cause' in page} == {'crash'}
    assert sorted(entry['key'] for page in pages for entry in page['entries']) == [b'k', b'unsynced']
