# SPDX-License-Identifier: Apache-2.0
"""Changes of members on small disks: what cannot fit is refused, and what adds room completes."""
import contextlib
import itertools
import random
import re
import shutil

import pytest

from harness.admin import metrics, start_with_admin
from harness.changes import LEAST_MEMORY, command, newcomers, paste_advice, wait_away
from harness.cluster import SLOW_S, Refused, shoal, wait_until, wait_whole
from harness.faults import Faults
from harness.full_disks import SETTINGS, VALUE, assert_too_large, disk, failures
from harness.soak_absences import wait_given_up, wait_returned
from harness.soak_faults import in_bursts

PURGING = {'epoch_ms': 200, 'purge_delay': '500 ms', 'give_up_after': 'never'}


def small_cluster(stack, cluster, names, **more):
    nodes = cluster.add_group(names, **SETTINGS, **more)
    for node in nodes:
        node.settings['data_dir'] = disk(stack, cluster, node.name, 24)
        node.start()
    wait_whole(nodes)
    return nodes


def newcomer(stack, cluster, seed, name, mib, **more):
    return newcomers(cluster, seed, name, data_dir=disk(stack, cluster, name, mib), **SETTINGS, **more)[0]


@pytest.mark.nightly
def test_a_loss_that_does_not_fit_is_refused_and_a_new_node_completes_it_if_forced(cluster):
    with contextlib.ExitStack() as stack:
        *nodes, lost = small_cluster(stack, cluster, 'abcd')
        first = nodes[0]
        assert failures(first, 'data', 1040, VALUE, 'all') == 0  # 15 MiB a node
        wait_until('the plan is refused', lambda: first.call(
            'remove', ['d'], {'plan': True, 'force': True})['risk'])
        assert_too_large(command(first, 'remove d', code=2), '[abc]')
        lost.stop()
        wait_away(first, 'd')
        assert 'add a node first' in command(first, 'remove d --lost', code=2)
        assert 'the change waits for room' in command(first, 'remove d --lost --force')
        wait_until('copying has stopped', lambda: all('copying-stopped' in node.log() for node in nodes))
        wait_until('status says why', lambda: 'has no room to copy' in command(first, 'status'))
        assert failures(first, 'later', 100, b'small') == 0
        assert not any('disk-space-low' in node.log() for node in nodes)

        small = newcomer(stack, cluster, first, 'e', 12)
        assert_too_large(command(first, 'add e', code=2), 'e')
        small.stop()
        newcomer(stack, cluster, first, 'f', 64)
        command(first, 'add f --wait')
        gets = [('get', 'data', str(number), {'r': 'all'}) for number in range(1040)]
        assert all(answer['values'] == [VALUE] for answer in in_bursts(first, gets))


def test_a_full_cluster_takes_puts_again_after_it_has_grown(cluster):
    with contextlib.ExitStack() as stack:
        nodes = small_cluster(stack, cluster, 'abc')
        buckets = (f'data{number}' for number in itertools.count())
        while failures(nodes[0], next(buckets), 50, VALUE) < 50:
            pass
        newcomer(stack, cluster, nodes[0], 'd', 64)
        command(nodes[0], 'add d --wait')
        wait_until('all have room', lambda: not any(node.status()['disk_full'] for node in nodes))
        assert failures(nodes[0], 'later', 100, b'small', 'all') == 0


def fill_with_tombstones(node, code, key_size):
    """Every twentieth key stays."""
    def burst():
        keys = [random.randbytes(key_size) for _ in range(1000)]
        answers = in_bursts(node, [('put', 'sessions', key, 'v', {'ttl_ms': 100} if number % 20 else {})
                                   for number, key in enumerate(keys)])
        return next((each for each in answers if isinstance(each, Refused) and each.code == code), None)
    return wait_until('the nodes are full', burst, 4 * SLOW_S, steady=True)


def test_a_node_returns_only_when_its_disk_has_room(cluster):
    """Its old store is larger than what it must fetch. But other files have filled the disk so far that
    deleting that store would not let it copy."""
    with contextlib.ExitStack() as stack:
        settings = {**PURGING, 'give_up_after': '1 s', 'loops': 1}
        *others, away = nodes = small_cluster(stack, cluster, 'abcd', **settings)
        assert failures(others[0], 'data', 100, VALUE, 'all') == 0
        away.stop()
        for number in range(50):
            others[0].call('delete', 'data', str(number))
        # Spare segments count as free space, and their number depends on timing.
        for spare in list(away.settings['data_dir'].rglob('spare-*')):
            spare.unlink()
        filler = away.settings['data_dir'].with_name('filler')
        filler.write_bytes(bytes(shutil.disk_usage(filler.parent).free - (2 << 20)))
        wait_given_up(away, others)
        away.start()
        log = wait_until('the members decide', lambda: re.search(
            'join-refused name=d|method=return', ''.join(node.log() for node in others)))
        assert log[0] == 'join-refused name=d'
        filler.unlink()
        wait_returned(away, nodes)


@pytest.mark.nightly
def test_reclaiming_long_keys_on_slow_disks_leaves_room_for_the_compaction(cluster):
    with contextlib.ExitStack() as stack:
        # Only unsynced writes can outrun the disk.
        *nodes, lost = cluster.add_group('abc', default_dw=0, **SETTINGS, **PURGING)
        faults = [Faults(node) for node in nodes]
        for node in nodes:
            node.settings['data_dir'] = disk(stack, cluster, node.name, 24)
        wait_whole([node.start() for node in (*nodes, lost)])
        lost.stop()
        for sync_ms in 300, 100, 0:
            for each in faults:
                each.sync_ms = sync_ms
            for _ in range(15):
                fill_with_tombstones(nodes[0], 'disk_full', 1000)
        assert not any('write-failed' in node.log() for node in nodes)


def check_outage_ends(first, code, key_size, forecast, start_successor, successor):
    # Compaction frees a little room now and then, so the nodes are filled again for each look.
    wait_until('the error names the member', lambda: 'purging waits for the member c' in
               fill_with_tombstones(first, code, key_size).message, 4 * SLOW_S)
    wait_until('the status warns', lambda: re.search(f'ALARM +.*{forecast} ', command(first, 'status')))
    start_successor()
    # The test has filled the nodes within seconds, which is faster than members report their tombstones.
    wait_until('the plan counts the expired keys as dead', lambda: shoal(
        'replace', 'c', successor, '--plan', '--node', first.address).returncode == 0)
    paste_advice(first, f'replace c {successor}', '--wait', '--seconds', int(2 * SLOW_S))
    wait_until('the tombstones are purged', lambda: not first.status()['purge']['waiting'])
    wait_until('new keys fit', lambda: failures(first, random.randbytes(4), 100, b'small', 'all') == 0)


@pytest.mark.one_loop('its memory_max is too small for seven loops')
def test_the_advice_ends_an_outage_in_which_tombstones_fill_the_memory(cluster):
    settings = {'partitions': 64, 'memory_max': LEAST_MEMORY, **PURGING}
    first, _, lost = cluster.start('abc', **settings)
    lost.stop()
    check_outage_ends(first, 'memory_full', 8, 'memory',
                      lambda: newcomers(cluster, first, 'c', **settings), 'c')


@pytest.mark.nightly
def test_the_advice_ends_an_outage_in_which_tombstones_fill_the_disks(cluster):
    with contextlib.ExitStack() as stack:
        first, _, lost = small_cluster(stack, cluster, 'abc', **PURGING)
        lost.stop()
        check_outage_ends(first, 'disk_full', 1000, 'the disk',
                          lambda: newcomer(stack, cluster, first, 'd', 24, **PURGING), 'd')


@pytest.mark.nightly
def test_the_status_warns_of_a_loss_that_would_not_fit_in_memory(cluster):
    first, *_, last = start_with_admin(cluster, 'abcd', partitions=64, memory_max='3 MiB')
    assert metrics(first)['shoal_no_room_for_loss'] == 0
    while first.status()['keys'] < 20000:  # about four fifths of what fits
        assert failures(first, random.randbytes(4), 300, b'v') == 0
    wait_until('the status warns', lambda: re.search(
        'were lost, the other members could not .* memory_max', ' '.join(command(first, 'status').split())))
    wait_until('the metric warns', lambda: metrics(first)['shoal_no_room_for_loss'] == 1)
    last.stop()
    wait_away(first, 'd')
    assert 'memory_max' in command(first, 'remove d --lost', code=2)


@pytest.mark.nightly
def test_a_removal_ends_although_tombstones_leave_it_no_room(cluster):
    with contextlib.ExitStack() as stack:
        *nodes, lost = small_cluster(stack, cluster, 'abcd', **PURGING)
        first = nodes[0]
        assert failures(first, 'data', 100, b'v', 'all') == 0
        lost.stop()
        for _ in range(20):  # after the first refusals, compaction still frees enough room for the move
            fill_with_tombstones(first, 'disk_full', 1000)
        command(first, 'remove d --lost --force')
        wait_until('the tombstones are purged',
                   lambda: not any(node.status()['purge']['waiting'] for node in nodes), 4 * SLOW_S)
        assert any('copying-deferred' in node.log() for node in nodes)
        assert not any('write-failed' in node.log() for node in nodes)
        gets = [('get', 'data', str(number), {'r': 'all'}) for number in range(100)]
        wait_until('all replicas answer', lambda: all(
            not isinstance(each, Refused) and each['values'] == [b'v'] for each in in_bursts(first, gets)))


@pytest.mark.nightly
@pytest.mark.one_loop('its memory_max is too small for seven loops')
def test_two_remaining_owners_show_the_keys_that_the_full_one_lacks(cluster):
    def is_stable():
        lacking = roomy.status()['keys'] - full.status()['keys']
        has_ended = 'stage=stable' in full.log().partition('stage=copying')[2]
        if not has_ended:
            gaps.append(lacking)
        for node in roomy, full:
            assert all(each['values'] == [b'v'] for each in in_bursts(node, gets))
        return has_ended

    roomy, full, lost = nodes = cluster.add_group('abc', partitions=64, **PURGING)
    full.settings['memory_max'] = LEAST_MEMORY
    wait_whole([node.start() for node in nodes])
    lost.stop()
    fill_with_tombstones(roomy, 'unavailable', 8)  # only one of the two owners takes new keys
    assert failures(roomy, 'data', 3000, b'v', 1) == 0
    gaps = []  # how many keys the full node lacks, while the move lasts
    gets = [('get', 'data', str(number)) for number in range(3000)]
    command(roomy, 'remove c --lost --force')
    wait_until('the removal ends', is_stable, 4 * SLOW_S)
    assert gaps[-1] > 100, 'the full node had room for the whole copy'
    wait_until('the full node has fetched them', lambda: full.status()['keys'] == roomy.status()['keys'])


@pytest.mark.one_loop('its memory_max is too small for seven loops')
def test_few_tombstones_are_purged_at_once_near_the_limit(cluster):
    node, = cluster.start('a', memory_max=LEAST_MEMORY, epoch_ms=3600000, purge_delay='500 ms')
    fill_with_tombstones(node, 'memory_full', 8)
    assert node.status()['purge']['waiting'] < 10000  # so many would shorten the epochs anyway
    wait_until('new keys fit', lambda: failures(node, random.randbytes(4), 100, b'small', 1) == 0)
