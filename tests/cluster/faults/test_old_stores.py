# SPDX-License-Identifier: Apache-2.0
"""A store is served or deleted only on evidence. In doubt it is kept, and can be exported."""
import tarfile

import pytest

from harness.changes import command
from harness.cluster import shoald, wait_until, wait_whole
from harness.corpus import CORPUS
from harness.faults import Faults
from harness.old_stores import import_aside, wait_warned
from harness.soak_absences import ALONE, FAST, PATIENCE_S, cut_off, wait_given_up, wait_returned
from harness.soak_faults import wait_recovered

SMALL = {'partitions': 16, 'segment_bytes': '1 MiB'}
ALL = {'w': 'all', 'pw': 'all'}


def found(node, bucket, count):
    return [i for i in range(count) if node.call('get', bucket, str(i), {'r': 'all'})['values']]


@pytest.mark.parametrize('harm', ['emptied state', 'damaged write'])
@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_a_returning_member_keeps_the_writes_that_it_cannot_deliver(cluster, harm):
    *others, victim = nodes = cluster.add_group('abcd', **FAST, partitions=16)
    victim.faults = Faults(victim)
    wait_recovered([node.start() for node in nodes])
    owned = [i for i in range(20)
             if 'd' in [each['name'] for each in victim.call('locate', 'b', str(i))['owners']]]
    cut_off(victim)
    for i in owned:
        victim.call('put', 'b', str(i), b'ONLY-HERE-%d.' % i, ALONE)
    victim.stop()
    wait_given_up(victim, others)
    if harm == 'emptied state':
        (victim.data / 'store/state').write_bytes(b'')
    else:
        for path in victim.data.glob('store/*.log'):
            path.write_bytes(path.read_bytes().replace(b'HERE-%d.' % owned[0], b'HERD-%d.' % owned[0]))
    victim.faults.only_port = 0
    wait_returned(victim.start(), nodes, kept=1)
    wait_warned(nodes, victim)
    assert 'keeps an old store' in command(others[0], 'compact', code=2)
    if harm == 'emptied state':
        assert found(victim, 'b', 20) == []
        import_aside(cluster, victim, others, **SMALL)
    assert found(victim, 'b', 20) == (owned if harm == 'emptied state' else owned[1:])


def test_a_returning_member_keeps_its_store_after_a_forced_loss(cluster):
    first, second, lost, victim = nodes = cluster.start('abcd', **FAST, partitions=16)
    wait_recovered(nodes)
    first.call('put', 'b', '0', b'v', ALL)
    victim.stop()
    wait_given_up(victim, nodes[:3])
    lost.stop()
    command(first, 'remove c --lost --force --wait')
    wait_returned(victim.start(), [first, second, victim], kept=1)
    wait_warned([first, second, victim], victim)


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_a_returning_member_says_so_if_it_cannot_delete_its_store(cluster):
    *others, victim = nodes = cluster.start('abcd', **FAST, partitions=16)
    wait_recovered(nodes)
    victim.stop()
    wait_given_up(victim, others)
    others[2].pause()  # The return waits for all members.
    victim.start()
    wait_until('the store is set aside', lambda: 'old-store-set-aside' in victim.log())
    old_store, = victim.data.glob('store/given-up.*')
    (old_store / 'folder').mkdir()  # The node deletes only files.
    others[2].resume()
    wait_until('the return has ended', lambda: 'rescued_keys=' in victim.log(), PATIENCE_S)
    assert 'old-store-stays directory=deleted.' in victim.log() and 'old-store-deleted' not in victim.log()


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_a_member_that_0_5_gave_up_returns_and_keeps_its_copied_store(cluster):
    """n4 took the 50 keys of `lone` while it was cut off. The others then purged half of `old`."""
    nodes = cluster.add_group(['n1', 'n2', 'n3', 'n4'], ['z1', 'z2', 'z3', 'z4'], **FAST, partitions=16)
    *others, victim = nodes
    with tarfile.open(CORPUS / '3a33c82/given-up.tar.xz') as archive:
        archive.extractall(cluster.directory / 'unpacked')
    for node in nodes:
        (cluster.directory / 'unpacked' / node.name).rename(node.data)
    wait_whole([node.start() for node in others])
    left = found(others[0], 'old', 200)
    assert len(left) == 100
    wait_returned(victim.start(), nodes, kept=1)
    wait_warned(nodes, victim)
    assert found(victim, 'old', 200) == left and found(victim, 'lone', 50) == []
    import_aside(cluster, victim, others, **SMALL)
    assert len(found(victim, 'lone', 50)) == 50


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_the_only_replica_goes_on_without_its_state_if_its_log_is_known(cluster):
    node, = cluster.start('a', **SMALL)
    node.call('put', 'b', '0', b'v', ALL)
    node.stop()
    (node.data / 'store/state').write_bytes(b'')
    wait_whole([node.start()])
    assert found(node, 'b', 1) == [0] and 'state-lost' in node.log()
    node.stop()
    (node.data / 'store/state').write_bytes(b'')
    (node.data / 'cluster').unlink()
    result = shoald('--config', node.write_config())
    assert result.returncode == 1 and 'does not know the log' in result.stderr, result


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_a_start_deletes_only_what_was_marked_and_overwrites_nothing(cluster):
    node, = cluster.start('a', **SMALL)
    node.stop()
    for name in 'deleted.7', 'given-up.7', 'aside.7':
        (node.data / 'store' / name).mkdir()
        (node.data / 'store' / name / '0000000000000001.log').write_text(name)
    wait_until('it serves', node.start().serves)
    assert {path.parent.name: path.read_text() for path in node.data.glob('store/*/*.log')} == {
        'aside.7': 'aside.7', 'aside.8': 'given-up.7'}
    wait_warned([node], node)
