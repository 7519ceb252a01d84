# SPDX-License-Identifier: Apache-2.0
"""A node on an old copy of its data, or on none, finds the present epoch without an operator."""
import shutil

import pytest

from harness.admin import metrics, with_admin
from harness.cluster import free_block, patiently, shoal, wait_until, wait_whole
from harness.old_stores import import_aside

pytestmark = pytest.mark.quick


def pass_epochs(nodes, count):
    wait_until('the first node serves', nodes[0].serves)
    for _ in range(count):
        before = nodes[0].call('hold', 1)['epoch']
        wait_until('the next epoch', lambda before=before: all(
            epoch and epoch['number'] > before and not epoch['waits_for']
            for epoch in (node.status()['epoch'] for node in nodes)))


def back_up(node):
    node.stop()
    shutil.copytree(node.data, node.data.with_name('backup'))
    node.start()


def restore(node, part='.'):
    shutil.rmtree(node.data / part)
    shutil.copytree(node.data.with_name('backup') / part, node.data / part)


def owners_of(node, key):
    answer = node.call('get', 'b', key, {'r': 'all', 'explain': True})
    return [each['node'] for each in answer['explain'] if each['role'] == 'owner']


def wait_refilled(nodes, keys):
    wait_until('all have the keys', lambda: all(
        status['keys'] == keys and not status['catching_up']
        for status in (node.status() for node in nodes)))
    pass_epochs(nodes, 1)


def test_an_old_store_is_set_aside_and_a_lost_one_refilled(cluster):
    nodes = cluster.add_group('ab', segment_bytes='1 MiB')
    node = cluster.add('c', segment_bytes='1 MiB', seed=nodes[0].settings['seed'], loops=2,
                       loop_port_step=1, listen_node=f'127.0.0.1:{free_block(2)}',
                       listen_client=f'127.0.0.1:{free_block(2)}')
    nodes.append(node)
    for each in nodes:
        each.settings['expect'] = list('abc')
    wait_whole([each.start() for each in nodes])
    back_up(node)
    pass_epochs(nodes, 4)
    nodes[0].call('put', 'b', 'k', b'v', {'w': 3})
    for part in 'store', '.':
        node.stop()
        restore(node, part)
        node.start()
        wait_refilled(nodes, 1)
        assert len(list(node.data.glob('store/loop*/aside.*/state'))) == 2, node.log()
    assert node.log().count('data-outdated') == 1, node.log()
    node.stop()
    shutil.rmtree(node.data / 'store')
    (node.data / 'cluster').unlink()
    node.start()
    wait_refilled(nodes, 1)


def test_a_backup_of_mixed_epochs_keeps_the_only_copies(cluster):
    nodes = cluster.start('ab', n_max=1, segment_bytes='1 MiB')
    keys = [f'k{i}' for i in range(20)]
    for key in keys:
        nodes[0].call('put', 'b', key, b'v')
    for node in reversed(nodes):
        back_up(node)
        pass_epochs(nodes, 4)
    for node in nodes:
        node.stop()
        restore(node)
    for node in nodes:
        node.start()
    pass_epochs(nodes, 1)
    wait_whole(nodes)
    assert 'old-store-kept' in nodes[1].log()
    for key in keys:
        assert nodes[0].call('get', 'b', key)['values'] == [b'v']


def test_an_old_store_is_used_only_where_no_newer_copy_is_left(cluster):
    nodes = old, newer, lost = cluster.start('abc', n_max=2, segment_bytes='1 MiB', partitions=16,
                                             purge_delay='1 s', epoch_ms=200)
    keys = [f'k{i}' for i in range(60)]
    for key in keys:
        old.call('put', 'b', key, b'v', {'overwrite': True})
    back_up(old)
    wait_whole(nodes)
    deleted = [key for key in keys if 'b' in owners_of(newer, key)]
    assert 0 < len(deleted) < len(keys)
    for key in deleted:
        newer.call('delete', 'b', key)
    wait_until('they are purged', lambda: newer.status()['purge']['purged'] >= len(deleted))
    for node in lost, old:
        node.stop()
    restore(old)
    newer.call('remove', ['c'], {'lost': True, 'force': True})
    old.start()
    wait_refilled([old, newer], len(keys) - len(deleted))
    assert 'old-store-kept' in old.log()
    assert [key for key in keys if not newer.call('get', 'b', key)['values']] == deleted


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_last_copies_that_were_set_aside_can_be_exported(cluster):
    settings = {'n_max': 2, 'segment_bytes': '1 MiB', 'partitions': 16}
    nodes = old, wiped, other = cluster.start('abc', **settings)
    keys = [f'k{i}' for i in range(30)]
    for key in keys:
        old.call('put', 'b', key, b'v', {'overwrite': True, 'w': 2})
    back_up(old)
    pass_epochs(nodes, 4)
    for node in old, wiped:
        node.stop()
    restore(old)
    wiped.wipe()
    for node in old, wiped:
        node.start()
    wait_until('the store is set aside', lambda: 'store-set-aside' in old.log())
    pass_epochs(nodes, 1)
    wait_whole(nodes)
    # Both nodes have new stores, which count for a quorum only when they have caught up.
    assert not all(patiently(other.call, 'get', 'b', key, despite='incomplete unavailable')['values']
                   for key in keys)

    def warned():
        return [('aside', 'a') in [(each['about'], each['name']) for each in node.status()['advice']]
                for node in nodes]
    wait_until('all warn of the store', lambda: all(warned()))
    assert 'a has set an old store aside' in shoal('status', '--node', other.address).stdout

    import_aside(cluster, old, [other, wiped], **settings)
    wait_until('the warning ends', lambda: not any(warned()))
    assert all(other.call('get', 'b', key)['values'] == [b'v'] for key in keys)


def test_status_and_metrics_name_the_member_that_is_away(cluster):
    nodes = with_admin(cluster, 'ab', segment_bytes='1 MiB')
    wait_whole([node.start() for node in nodes])
    nodes[1].stop()
    wait_until('the metric', lambda: metrics(nodes[0])['shoal_epoch_wait_seconds{member="b"}'] > 0)
    wait_until('the status', lambda: [('b', 'away')] == [
        (each['name'], each['reason']) for each in nodes[0].epoch()['waits_for']])
