# SPDX-License-Identifier: Apache-2.0
"""Backups and exports keep the groups of their buckets."""
import pytest

from harness.backups import Backups, call_all
from harness.changes import command
from harness.cluster import shoal, wait_until
from harness.restoring import content, restored, started

KEYS = [f'{user}/{post}' for user in range(10) for post in range(5)]


def fill(node, bucket, keys=KEYS):
    call_all(node, [('put', bucket, key, key) for key in keys])


def groups(node):
    return {each['bucket'].decode(): each['separator'].decode() for each in node.call('layout')['groups']}


@pytest.fixture
def source(cluster):
    node, = started(cluster, 'a')
    command(node, 'group feed /')
    command(node, 'group empty :')
    fill(node, 'feed')
    fill(node, 'plain')
    node.call('register_put', 'feed', '1/lock', 'v')
    return node


def test_a_restore_declares_the_groups_first(cluster, source):
    backups = Backups(cluster, source)
    backups.take_exact()
    fill(source, 'feed', ['1/new'])
    assert backups.take_exact()['changed'] == 1
    backups.json('backups', '--verify')

    target, = started(cluster, 'b', partitions=64)
    restored(target, backups.path, '--plan')
    assert groups(target) == {}
    restored(target, backups.path, '--exact')
    assert groups(target) == {'feed': '/', 'empty': ':'} and content(target) == content(source)
    fill(target, 'feed', ['2/newer'])
    assert restored(target, backups.path, '--exact') == {'deleted': 1, 'unchanged': 102}
    restored(target, backups.path, '--bucket', 'feed', '--as', 'copy')
    assert groups(target)['copy'] == '/'

    command(target, 'group corrected :')
    restored(target, backups.path, '--bucket', 'feed', '--as', 'corrected')
    assert groups(target)['corrected'] == ':' and len(content(target, 'corrected')) == 52

    fill(target, 'used', ['k'])
    words = f'restore {backups.path} --bucket feed --as used'
    assert '--force stores its keys without them' in command(target, words, code=2)
    assert len(content(target, 'used')) == 1
    assert '52 added' in command(target, words + ' --force')


def test_an_import_declares_the_groups_first(cluster, source):
    backups = Backups(cluster, source)
    backups.take()
    for name, flags, wanted in (('b', [], groups(source)), ('c', ['plain'], {}),
                                ('d', ['feed', '--backup', backups.path], {'feed': '/'})):
        target, = started(cluster, name)
        exported = shoal('export', *flags, '--node', source.address)
        done = shoal('import', '-', '--node', target.address, stdin=exported.stdout)
        assert done.returncode == 0, (exported.stderr, done)
        assert groups(target) == wanted and content(target) == content(source, *flags[:1])


def test_a_bucket_that_is_emptied_and_gets_groups_leaves_sound_backups(cluster):
    node, = started(cluster, 'a', epoch_ms=100, purge_delay='200 ms')
    fill(node, 'feed', KEYS[:5])
    fill(node, 'plain', map(str, range(300)))
    backups = Backups(cluster, node)
    backups.take()
    command(node, 'group other /')
    assert backups.take()['changed'] == 0
    command(node, 'drop feed')
    wait_until('the keys are purged', lambda: node.status()['purge']['purged'] == 5)
    command(node, 'group feed /')
    fill(node, 'feed')
    backups.take_exact()
    backups.manifest(1).unlink()
    backups.manifest(2).unlink()
    backups.json('backups', '--verify')


def test_a_full_group_can_be_restored(cluster):
    node, = started(cluster, 'a', group_keys_max=100)
    command(node, 'group feed /')
    fill(node, 'feed', ['ann/old'])
    backups = Backups(cluster, node)
    backups.take()
    node.call('delete', 'feed', 'ann/old')
    fill(node, 'feed', [f'ann/{number}' for number in range(100)])
    wait_until('the group is full', lambda: 'group-full' in node.log())
    assert restored(node, backups.path) == {'added': 1}
