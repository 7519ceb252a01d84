# SPDX-License-Identifier: Apache-2.0
"""Disks that fail, fill up, hang, cannot be read or are of an odd kind; and a store that somebody
removes. Each on one node of three: what was acknowledged stays, and others are served."""
import errno
import os
import random
import shutil
import signal
import subprocess
import time

import pytest

from harness.changes import command
from harness.cluster import (LOOPS, Refused, located, mounted, obey_modes, refused, shoal, shoald,
                             wait_until, wait_whole)
from harness.faults import Faults
from harness.full_disks import BUCKET, failures, fill_up
from harness.soak_faults import in_bursts

KEYS = [f'key{i}' for i in range(100)]
VALUE = b'a value of some length ' * 10
MIB = 1 << 20


def with_faults(cluster, names='abc', victim=1, **settings):
    """A cluster that serves, and the faults of one of its nodes."""
    nodes = cluster.add_group(names, **settings)
    faults = Faults(nodes[victim])
    for node in nodes:
        node.start()
    wait_whole(nodes)
    return nodes, faults


def put_all(node, options, value=VALUE):
    """The answers that are no success."""
    with node.connect() as client:
        answers = client.pipeline([('put', BUCKET, key, value + key.encode(),
                                    {'overwrite': True, **options}) for key in KEYS])
    return [answer for answer in answers if isinstance(answer, Refused)]


def check_reads(nodes, options, value=VALUE):
    for node in nodes:
        with node.connect() as client:
            answers = client.pipeline([('get', BUCKET, key, options) for key in KEYS])
        for key, answer in zip(KEYS, answers):
            assert not isinstance(answer, Refused), (node.name, key, answer)
            assert answer['values'] == [value + key.encode()], (node.name, key, answer)


def segments(node):
    return sorted((node.data / 'store').rglob('*.log'))


def restart(nodes, node):
    node.start()
    wait_whole(nodes)


def test_after_a_failed_sync_all_is_written_again_elsewhere(cluster):
    nodes, faults = with_faults(cluster)
    assert not put_all(nodes[0], {'dw': 'all'})
    before = segments(nodes[1])
    faults.syncs_fail = 1
    assert not put_all(nodes[0], {'dw': 'all'}, b'second ')
    assert faults.syncs_fail == 0
    assert 'sync-failed' in nodes[1].log() and 'write-repeated' in nodes[1].log()
    assert 'disk-failed' not in nodes[1].log()
    assert set(segments(nodes[1])) - set(before), before
    nodes[1].kill()
    restart(nodes, nodes[1])
    assert nodes[1].status()['catching_up'] is None
    check_reads(nodes, {'r': 'all'}, b'second ')


def test_a_disk_that_fails_twice_takes_no_writes_and_its_answers_do_not_count_again(cluster):
    nodes, faults = with_faults(cluster, 'abcd', victim=1)
    assert not put_all(nodes[0], {'dw': 'all'})
    mine = located(nodes[0], BUCKET, KEYS, ['b'])
    faults.syncs_fail = 1000
    wait_until('it gives up', lambda: put_all(nodes[0], {'dw': 1, 'timeout_ms': 1000}) is not None
               and 'disk-failed' in nodes[1].log())
    nodes[1].drop_client()  # it has closed its connections: some would have waited for ever
    wait_whole(nodes)  # it has closed its links, too, and dials again
    refused('unavailable', 'pw=3', nodes[1].call, 'put', BUCKET, mine, b'v', {'pw': 3})
    assert not put_all(nodes[1], {'w': 2}, b'forwarded ')
    assert not put_all(nodes[0], {'w': 2}, b'third ')  # the others go on
    check_reads(nodes, {'r': 2}, b'third ')            # also through the one that cannot write
    nodes[1].kill()
    faults.syncs_fail = 0
    restart(nodes, nodes[1])
    assert 'warning catching-up reason="the store lost part' in nodes[1].log()
    wait_until('it has caught up', lambda: nodes[1].status()['catching_up'] is None)
    check_reads(nodes, {'r': 'all', 'pr': 'all'}, b'third ')


def test_reads_go_on_while_a_disk_blocks(cluster):
    nodes, faults = with_faults(cluster)
    assert not put_all(nodes[0], {'dw': 'all'})
    faults.sync_ms = 2000
    begun = time.monotonic()
    with nodes[1].connect() as client:
        synced = client.send('put', BUCKET, KEYS[0], VALUE + KEYS[0].encode(),
                             {'overwrite': True, 'dw': 'all'})
        slowest = 0.
        for _ in range(3):
            at = time.monotonic()
            check_reads([nodes[1]], {'r': 1})
            slowest = max(slowest, time.monotonic() - at)
        assert not put_all(nodes[0], {'w': 'all', 'dw': 0})  # written is enough
        served = time.monotonic() - begun
        assert client.receive()[0] == synced
    waited = time.monotonic() - begun
    faults.sync_ms = 0
    assert waited > 1.9, waited
    assert served < waited, (served, waited)
    print(f'# 100 reads took {slowest:.3f} s at most while a sync took {waited:.1f} s')


def test_a_node_that_hangs_in_its_disk_is_ended_by_a_second_signal(cluster):
    node = cluster.add('a', stop_timeout='100 ms')
    faults = Faults(node)
    node.start()
    wait_until('it serves', node.serves)
    faults.sync_ms = 600000
    node.process.send_signal(signal.SIGTERM)
    wait_until('it waits no more', lambda: 'stop-timeout' in node.log())
    node.process.send_signal(signal.SIGTERM)
    assert node.wait_ended() == 1
    assert 'killed' in node.log(), node.log_end()


def test_what_cannot_be_read_is_answered_by_others(cluster):
    nodes, faults = with_faults(cluster)
    assert not put_all(nodes[0], {'dw': 'all'})
    nodes[1].stop()  # what is read has left its memory then
    restart(nodes, nodes[1])
    faults.reads_fail = 1

    def failed():  # what it has moved just now it still remembers
        check_reads(nodes, {'r': 2})
        check_reads(nodes, {'r': 1, 'notfound_ok': True})  # nor does it say that it has nothing
        return faults.reads_failed > 0
    wait_until('reads fail', failed)
    faults.reads_fail = 0
    for key in KEYS:  # a read brings each back
        wait_until(f'{key} is readable again', lambda key=key: nodes[0].call(
            'get', BUCKET, key, {'r': 'all'})['answers']['owners'] == 3)


def test_what_is_no_file_in_place_of_a_segment_keeps_the_store_closed(cluster):
    nodes = cluster.start('abc')
    assert not put_all(nodes[0], {'dw': 'all'})
    nodes[1].stop()
    path = segments(nodes[1])[0]
    path.unlink()
    path.mkdir()
    nodes[1].start()
    wait_until('it says so', lambda: 'store-refused' in nodes[1].log())
    assert 'Is a directory' in nodes[1].log(), nodes[1].log_end()
    check_reads([nodes[0], nodes[2]], {'r': 2})
    nodes[1].stop()
    nodes[1].wipe()
    restart(nodes, nodes[1])
    assert 'warning catching-up' in nodes[1].log()
    check_reads(nodes, {'r': 2})


def test_a_segment_that_must_not_be_opened_is_named_with_what_to_do(cluster):
    node = cluster.start('a')[0]
    assert not put_all(node, {'dw': 'all'})
    node.stop()
    path = segments(node)[0]
    path.chmod(0)
    result = shoald('--config', node.write_config(), prepare=obey_modes)
    assert result.returncode == 1, result
    assert f'{path} cannot be opened' in result.stderr, result
    assert 'Permission denied: let this node' in result.stderr, result
    path.chmod(0o600)
    node.start()
    wait_until('it serves', node.serves)
    check_reads([node], {})


def test_a_file_system_that_cannot_say_whether_a_read_waits_is_read_all_the_same(cluster):
    nodes, faults = with_faults(cluster)
    faults.no_nowait = 1
    assert not put_all(nodes[0], {'dw': 'all'})
    nodes[1].stop()
    restart(nodes, nodes[1])
    check_reads(nodes, {'r': 'all'})
    assert nodes[1].log().count('reads-wait') <= 2 * (LOOPS or 1), nodes[1].log()
    assert 'warning reads-wait' in nodes[1].log()
    assert faults.reads_waited > 0


def check_on(cluster, place):
    """One node of three has its data there; it works, also after kill -9."""
    nodes = cluster.add_group('abc')
    nodes[1].settings['data_dir'] = place
    for node in nodes:
        node.start()
    wait_whole(nodes)
    assert not put_all(nodes[0], {'dw': 'all'})
    nodes[1].kill()
    restart(nodes, nodes[1])
    check_reads(nodes, {'r': 'all'})
    assert nodes[1].log().count('reads-wait') <= 2 * (LOOPS or 1), nodes[1].log()
    nodes[1].stop()


def test_data_may_be_on_tmpfs(cluster):
    with mounted(cluster.directory / 'tmpfs', '-t', 'tmpfs', '-o', 'size=512m', 'none') as place:
        check_on(cluster, place / 'data')


def test_data_may_be_on_overlayfs(cluster):
    for name in ('lower', 'upper', 'work'):
        (cluster.directory / 'layers' / name).mkdir(parents=True)
    layers = ','.join(f'{name}dir={cluster.directory}/layers/{name}'
                      for name in ('lower', 'upper', 'work'))
    with mounted(cluster.directory / 'overlay', '-t', 'overlay', '-o', layers, 'none') as place:
        check_on(cluster, place / 'data')


def test_a_full_disk_takes_deletes_and_space_returns(cluster):
    with mounted(cluster.directory / 'small', '-t', 'tmpfs', '-o', 'size=48m', 'none') as place:
        node = cluster.add('a', segment_bytes='1 MiB', data_dir=place / 'data').start()
        wait_until('it serves', node.serves)
        taken, error = fill_up(node, {'overwrite': True})
        assert error.code == 'disk_full' and error.details['may_apply'] is False, error
        assert 'make room' in error.message, error
        assert len(taken) > 50, len(taken)
        assert node.call('get', BUCKET, taken[0])['values'], 'reads go on'
        # The same key reaches the same loop. Other loops may not have measured the disk again yet.
        refused('disk_full', '', node.call, 'put', BUCKET, f'fill{len(taken)}', b'v' * 200000)
        wait_until('the status says so', lambda: node.status()['disk_full'])
        wait_until('the status gives the cure',  # a node judges its fitness at its next tick
                   lambda: 'Make room' in shoal('status', '--node', node.address).stdout)
        wait_until('it logs the lack of space', lambda: 'disk-space-low' in node.log())
        node.kill()  # nor does a full disk keep it from starting and reading
        logged = len(node.log())
        node.start()
        wait_until('it serves', node.serves)
        wait_until('it logs the lack of space again', lambda: 'disk-space-low' in node.log()[logged:])
        assert node.call('get', BUCKET, taken[-1])['values']
        for key in taken[:len(taken) * 3 // 4]:
            node.call('delete', BUCKET, key)
        wait_until('space returns and puts work again', lambda: node.call(
            'put', BUCKET, 'again', b'v' * 200000, {'overwrite': True})['siblings'] == 1)
        for key in taken[len(taken) * 3 // 4:]:
            assert len(node.call('get', BUCKET, key)['values']) == 1, key
        assert node.call('get', BUCKET, taken[0])['values'] == []
        wait_until('it logs that space is back', lambda: 'disk-space-ok' in node.log()[logged:])
        print(f'# {len(taken)} values of 200 kB in 48 MiB')
        node.stop()


def wait_stalled(nodes):
    """Until `shoal status` at each node tells the truth about b."""
    for node in nodes:
        wait_until('the status names the disk', lambda node=node: any(
            line.startswith('  b ') and 'its disk is full' in line
            for line in shoal('status', '--node', node.address).stdout.splitlines()))


def test_a_node_that_can_save_nothing_serves_reads_until_it_can(cluster):
    nodes, faults = with_faults(cluster, loops=2, stop_timeout='20 s')
    a, b, _ = nodes
    assert not put_all(a, {'dw': 'all'})
    faults.no_space = errno.ENOSPC
    a.call('put', BUCKET, 'missed', b'v')
    wait_until('a write fails', lambda: 'write-failed' in b.log())
    wait_stalled([b])

    command(a, 'weight a=2 --force')  # b cannot save this change
    wait_until('it has restarted', lambda: 'disk is full' in (b.status()['read_only'] or ''))
    wait_whole(nodes)
    check_reads(nodes, {'r': 'all', 'pr': 'all'})
    assert b.call('get', BUCKET, 'missed')['values'] == [b'v']
    assert 'b cannot save a change' in command(b, 'weight a=3 --force', code=2)
    wait_until('the change names the cause', lambda: any(
        each['name'] == 'b' and 'read-only' in each['advice'] for each in a.epoch()['waits_for']))

    b.stop()
    faults.no_space = errno.EDQUOT
    restart(nodes, b)
    check_reads(nodes, {'r': 'all', 'pr': 'all'})
    wait_stalled([a, b])
    assert 'read-only, because a disk quota is used up' in shoal('status', '--node', b.address).stdout
    assert 'b has no room to save its files' in shoal('status', '--node', a.address).stdout
    assert not put_all(b, {'w': 2}, b'second ')

    faults.no_space = 0
    wait_until('the change is made', lambda: 2 in [one['weight'] for one in b.call('layout')['members']])
    wait_until('it takes writes again', lambda: not put_all(a, {'pw': 'all'}))
    assert not any('peer-older' in node.log() or 'catching-up' in node.log() for node in nodes)

    faults.no_space = errno.ENOSPC
    b.stop()
    assert 'stopped clean=no' in b.log_end()
    b.settings['loops'] = 3
    assert b.start().wait_ended() == 1
    assert 'No space left on device: make room' in b.log_end(), b.log_end()
    b.settings['loops'] = 2
    restart(nodes, b)
    check_reads(nodes, {'r': 'all', 'pr': 'all'})

    b.stop()
    (b.data / 'store/loop0/state').write_bytes(b'')  # so this store must be set aside
    b.start()
    wait_until('it waits', lambda: 'start-waits' in b.log())
    faults.no_space = 0
    wait_whole(nodes)
    assert 'store-set-aside' in b.log()


def disk_usage(node):
    return sum(path.stat().st_blocks * 512 for path in (node.data / 'store').rglob('*'))


def fill_completely(path):
    free = shutil.disk_usage(path.parent).free
    with path.open('ab') as file:
        if free:
            os.posix_fallocate(file.fileno(), file.tell(), free)


@pytest.mark.parametrize('loops', [1, 4])
def test_files_grow_with_the_data(cluster, loops):
    node, = cluster.start('a', segment_bytes=None, loops=loops)
    wait_until('it has made its spares', lambda: len(list(node.data.rglob('spare-*'))) == 4 * loops)
    assert disk_usage(node) < 16e6
    assert not failures(node, BUCKET, 5000, b'v' * 10000, quorum=1)
    node.stop()
    assert 50e6 < disk_usage(node) < 100e6


def test_a_small_store_on_a_shared_disk_takes_puts_and_at_last_deletes(cluster):
    with mounted(cluster.directory / 'shared', '-t', 'tmpfs', '-o', 'size=800m', 'none') as place:
        node = cluster.add('a', segment_bytes='4 MiB', loops=1, data_dir=place / 'data')
        with (place / 'photos').open('wb') as photos:
            os.posix_fallocate(photos.fileno(), 0, 740 * MIB)  # less than a tenth stays free
        wait_until('it serves', node.start().serves)
        keys = [f'{number:01000}' for number in range(2000)]  # their tombstones take more than a step
        assert not any(isinstance(answer, Refused)
                       for answer in in_bursts(node, [('put', BUCKET, key, b'v') for key in keys]))
        wait_until('it has made its spares', lambda: len(list(place.rglob('spare-*'))) >= 4)
        for first in range(0, len(keys), 100):
            fill_completely(place / 'photos')  # this also takes the space of removed spares
            answers = in_bursts(node, [('delete', BUCKET, key) for key in keys[first:first + 100]])
            assert not any(isinstance(answer, Refused) for answer in answers), (first, answers)
        wait_until('it knows that the disk is full', lambda: node.status()['disk_full'])
        assert 'write-failed' not in node.log()
        (place / 'photos').unlink()
        wait_until('it takes puts again', lambda: not failures(node, BUCKET, 1, b'v', quorum=1))
        node.stop()


def test_a_restart_is_trusted_where_file_times_have_whole_seconds(cluster):
    image = cluster.directory / 'image'
    subprocess.run(['/usr/sbin/mkfs.ext4', '-q', '-I', '128', image, '64M'], check=True, capture_output=True)
    with mounted(cluster.directory / 'old', '-o', 'loop', str(image)) as place:
        nodes = cluster.add_group('abc', segment_bytes='1 MiB', loops=1)
        nodes[0].settings['data_dir'] = place / 'data'
        wait_whole([node.start() for node in nodes])
        nodes[0].call('register_put', BUCKET, 'key', b'v')
        nodes[2].stop()
        nodes[0].stop()
        assert (place / 'data/store/state').stat().st_mtime_ns % 10**9 == 0
        wait_until('it serves', nodes[0].start().serves)
        nodes[0].call('register_put', BUCKET, 'key', b'w')
        nodes[0].stop()


def test_a_disk_that_is_too_small_for_segments_is_told(cluster):
    with mounted(cluster.directory / 'tiny', '-t', 'tmpfs', '-o', 'size=32m', 'none') as place:
        node = cluster.add('a', data_dir=place / 'data').start()
        wait_until('it says so', lambda: 'disk-small bytes=33554432 ' in node.log())
        wait_until('it serves, and so handles SIGTERM', node.serves)
        node.stop()
        node.settings['segment_bytes'] = '1 MiB'
        wait_until('it serves', node.start().serves)
        node.call('put', BUCKET, 'key', b'v')
        assert node.log().count('disk-small') == (LOOPS or 1)
        node.stop()


def test_a_store_that_is_removed_while_it_runs_ends_in_words(cluster):
    """Nothing can be saved then; but it says so, nobody reads anything wrong, and the node can be
    started again, empty and catching up."""
    nodes = cluster.start('abc', segment_bytes='1 MiB')
    assert not put_all(nodes[0], {'dw': 'all'})
    shutil.rmtree(nodes[1].data / 'store')

    def gave_up():
        put_all(nodes[0], {'w': 2, 'timeout_ms': 2000}, random.randbytes(10000))
        return not nodes[1].running() or 'disk-failed' in nodes[1].log()
    wait_until('it gives up', gave_up)
    assert not put_all(nodes[0], {'w': 2})
    assert 'No such file' in nodes[1].log(), nodes[1].log_end()
    if nodes[1].running():
        nodes[1].kill()
    else:
        nodes[1].wait_ended()
    restart(nodes, nodes[1])
    assert 'warning catching-up' in nodes[1].log()
    check_reads(nodes, {'r': 2})
