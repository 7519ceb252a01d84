# SPDX-License-Identifier: Apache-2.0
"""Damage, wrong clocks, full disks and slips of the operator cost no more than they must."""
import base64
import fcntl
import json
import os
import random
import shutil
import subprocess
import time

import pytest

from harness.admin import metrics, start_with_admin
from harness.backup_files import key_file, overwrite, start_for_backups
from harness.backups import Backups, call_all
from harness.c_programs import run_program
from harness.cluster import (SHOAL, SLOW_S, TOOL, Skipped, environment, mounted, obey_modes, wait_until,
                             wait_whole)
from harness.damage import flip_bits
from harness.faults import Faults
from harness.named_hosts import named_hosts
from harness.purging import FAST, wait_purged
from harness.restoring import content, each_kind, send

DAY_S = 86400
FRAME_SIZE = 128 << 10


def export(backups, *flags):
    """The values of the plain keys that can be read, and the complaints."""
    key = ['--encryption-key-file', backups.key] if backups.key else []
    done = subprocess.run([*TOOL, 'export', '--backup', backups.path, *map(str, flags), *key], text=True,
                          capture_output=True, env=environment(), timeout=SLOW_S)
    lines = [json.loads(line) for line in done.stdout.splitlines()[1:-1]]
    assert len({line['key'] for line in lines}) == len(lines)
    return {line['key']: line['check'] for line in lines}, done.stderr


def test_a_bad_byte_costs_at_most_the_keys_of_one_frame(cluster):
    node, plain = start_for_backups(cluster, 0)
    keys = [key for key in range(600) if node.call('locate', 'bucket', f'key{key}')['partition'] == 3][:20]
    overwrite(node, keys, 30_000)
    secret = key_file(cluster, 'key', base64.b64encode(random.randbytes(32)))
    for backups in plain, Backups(cluster, node, name='encrypted', key=secret):
        backups.take()
        whole, _ = export(backups)
        data, = backups.path.glob('data/*.data')
        good = data.read_bytes()
        second = 48 + int.from_bytes(good[44:48], 'little')
        frame = FRAME_SIZE // 30_000 + 2
        for at, most in (9, 0), (44, frame), (second + 2, frame), (second + 99, frame), (-1, frame):
            flip_bits(data, at)
            found, said = export(backups)
            assert found.items() <= whole.items() and len(whole) - len(found) <= most, (at, said)
            assert f'damaged files: {len(whole) - len(found)}\n' in said, said
            data.write_bytes(good)
        for changed, least in (good + b'x', len(whole)), (good[:-9], len(whole) - frame):
            data.write_bytes(changed)
            assert len(export(backups)[0]) >= least
        data.write_bytes(good)
        flip_bits(data.with_suffix('.index'), -1)
        found, said = export(backups)
        assert found == whole and 'index is damaged' in said, said


def test_lost_keys_are_named_and_what_is_in_doubt_replaces_nothing(cluster):
    node, = cluster.start('a', partitions=16, n_max=1, **FAST)
    backups = Backups(cluster, node)
    keys = [key for key in range(300) if node.call('locate', 'bucket', f'key{key}')['partition'] == 3]
    overwrite(node, keys)
    backups.take()
    first = set(backups.files())
    changed, deleted, *_ = (f'key{key}' for key in keys)
    overwrite(node, keys[:1])
    node.call('delete', 'bucket', deleted)
    wait_purged([node], 1)
    backups.take()
    whole, _ = export(backups)
    data, = set(backups.path.glob('data/*.data')) - first
    index, good = data.with_suffix('.index'), data.read_bytes()
    flip_bits(data, -1)
    report = backups.json('restore', code=2)
    assert (report['missing'], report['unchanged']) == (1, len(keys) - 2), report
    assert report['missing_keys'] == [
        {'bucket': 'YnVja2V0', 'key': base64.b64encode(changed.encode()).decode()}]
    flip_bits(index, -1)
    before = content(node)
    backups.refuses('both an index and its data', 'restore', '--overwrite')
    assert content(node) == before
    data.write_bytes(good)
    found, said = export(backups)
    assert found.keys() - whole.keys() == {deleted} and whole.items() <= found.items()
    assert 'up to 1 deletions' in said


def test_a_damaged_manifest_blocks_only_its_own_backup(cluster):
    node, backups = start_for_backups(cluster, 50)
    ends = [backups.take()['ended_ms'] for _ in range(4)]
    flip_bits(backups.manifest(4), -1)
    assert backups.json('restore', '--at', ends[1])['backup'] == 2
    assert backups.json('restore', code=3)['backup'] == 3
    backups.refuses('choose with --at 3 or --at 4', 'restore', '--exact')
    backups.refuses('nothing was removed', 'backups', '--keep', 1)
    assert backups.take('--keep', 1)['number'] == 5
    assert backups.numbers('--delete', 4) == backups.numbers('--verify') == [5]
    flip_bits(backups.manifest(5), -1)
    assert backups.take_exact()['number'] == 6


def test_a_file_that_cannot_be_read_is_not_called_damaged(cluster):
    node, backups = start_for_backups(cluster, 50)
    backups.take()
    next(backups.path.glob('data/*.data')).chmod(0)
    for words in ['backups', backups.path, '--verify'], ['restore', backups.path, '--node', node.address]:
        done = subprocess.run([*TOOL, *words], capture_output=True, text=True, env=environment(),
                              preexec_fn=obey_modes, timeout=SLOW_S)
        assert done.returncode == 2 and 'Permission denied' in done.stderr, done
        assert 'damaged' not in done.stderr, done


def with_clock(cluster):
    """A node, and a function that sets its clock so many seconds ahead."""
    def shift(seconds):
        faults.clock_s = seconds
        wait_until('its time follows',
                   lambda: abs(node.call('hello')['unix_ms'] / 1000 - time.time() - seconds) < 30)

    node, = cluster.add_group('a', partitions=16, n_max=1)
    faults = Faults(node)
    wait_whole([node.start()])
    wait_until('key_ttl_ms works', lambda: 'key_ttl' in node.call('hello')['features'])
    return node, Backups(cluster, node), shift


def test_a_backup_under_a_wrong_clock_affects_no_other(cluster):
    node, backups, shift = with_clock(cluster)
    overwrite(node, range(50))
    backups.take()
    backups.take()
    send(node, each_kind('b', ''))
    shift(2 * DAY_S)
    backups.take('--keep', '1d')
    shift(0)
    assert backups.numbers('--keep', '1d') == [1, 2, 3]
    ended_ms = backups.take_exact()['ended_ms']
    shift(-2 * DAY_S)
    backups.take()
    shift(0)
    assert [each['number'] for each in backups.json('backups')['backups'] if each['wrong_date']] == [3, 5]
    assert backups.json('restore', '--plan', '--at', ended_ms)['backup'] == 4
    assert backups.json('restore', '--plan')['backup'] == 5
    assert {2, 4} <= set(backups.numbers('--keep', 2))


@pytest.mark.timed
def test_an_age_counts_from_the_time_of_a_cluster_that_is_reached_late(cluster):
    with named_hosts(cluster) as site:
        node, backups, shift = with_clock(cluster)
        overwrite(node, range(5))
        for days in 4, 2:
            shift(-days * DAY_S)
            backups.take()
        site.names.answers['slow'], site.names.delay_s = ['127.0.0.1'], 3.5  # The first request times out.
        done = run_program(SHOAL, '--node', f'slow:{node.client_port}', '--timeout-ms', 3000, '--json',
                           'restore', backups.path, '--plan', '--at', '1d')
        assert json.loads(done.stdout)['backup'] == 1


def test_old_backups_are_neither_restored_nor_removed_by_a_slip(cluster):
    node, backups, shift = with_clock(cluster)
    overwrite(node, range(5))
    for days in 60, 30:
        shift(-days * DAY_S)
        backups.take()
    shift(0)
    backups.take('bucket')
    backups.refuses('30 days older than the newest backup; to take it anyway, use --at 2', 'restore')
    backups.take()
    backups.refuses('29 days older than --at asks for', 'restore', '--at', '2h')
    assert '(30 days old)' in backups.run('restore', '--at', '25d').stderr
    backups.refuses('write 6min for minutes, or monthly=6 for months', 'backups', '--keep', '6m')
    assert backups.json('backups', '--delete', 2, '--plan')['backups'][1]['kept'] is False
    backups.refuses('there is no backup 9', 'backups', '--delete', 9)
    assert backups.numbers('--delete', 2) == backups.numbers('--verify') == [1, 3, 4]
    assert backups.numbers('--keep', '6min') == [3, 4]


def test_backups_that_have_shrunk_raise_the_alert_and_displace_nothing(cluster):
    node, = start_with_admin(cluster, 'a', partitions=16, n_max=1, **FAST)
    backups = Backups(cluster, node)
    overwrite(node, range(100))
    assert not backups.take()['shrunk'] and 'shoal_backup_failure_age_seconds' not in metrics(node)
    call_all(node, [('delete', 'bucket', f'key{i}') for i in range(90)])
    assert all(backups.take('--keep', 1)['shrunk'] for _ in range(3))
    wait_until('the metric', lambda: 'shoal_backup_failure_age_seconds' in metrics(node))
    assert backups.numbers() == [1, 4]
    backups.refuses('with --at 1, or take this one with --at 4', 'restore')
    assert backups.json('restore', '--at', 4)['unchanged'] == 10
    assert not backups.take('--force')['shrunk'] and not backups.take('--keep', 1)['shrunk']
    assert backups.numbers() == [6]


def copied_together(cluster, node, *sources, key=None):
    copy = Backups(cluster, node, name='copy', key=key)
    for backups in sources:
        for folder in 'data', 'manifests':
            shutil.copytree(backups.path / folder, copy.path / folder, dirs_exist_ok=True)
    return copy


def test_a_new_directory_or_cluster_displaces_nothing_in_a_copy(cluster):
    def listed(*flags):
        return [(each['keys'], each['shrunk']) for each in copy.json('backups', *flags)['backups']]

    node, old = start_for_backups(cluster, 50)
    ended_ms = old.take()['ended_ms']
    call_all(node, [('delete', 'bucket', f'key{i}') for i in range(45)])
    new_disk = Backups(cluster, node, name='new disk')
    small = new_disk.take()
    copy = copied_together(cluster, node, old, new_disk)
    copy.refuses('has only 5 keys, and backup 1 had 50; choose an earlier backup with --at 2', 'restore')
    assert listed('--keep', 1) == [(50, False), (5, True)]
    for at, keys in (ended_ms, 50), (small['ended_ms'], 5):  # both have the number 1
        assert len(export(copy, '--at', at)[0]) == keys

    node.stop()
    node, = cluster.start('b', partitions=16, n_max=1)
    new_cluster = Backups(cluster, node, name='new cluster')
    new_cluster.take()
    copy = copied_together(cluster, node, new_cluster)
    copy.refuses('has only 0 keys, and backup 1 of another cluster had 50', 'restore', '--plan')
    assert listed('--keep', 1) == [(50, False), (5, True), (0, True)]
    overwrite(node, range(30))
    new_cluster.take()
    copied_together(cluster, node, new_cluster)
    assert listed('--keep', 1, '--verify') == [(50, False), (5, True), (30, False)]


def test_a_copy_with_plain_and_encrypted_backups_restores_both(cluster):
    node, plain = start_for_backups(cluster, 5)
    key = key_file(cluster, 'key', base64.b64encode(random.randbytes(32)))
    encrypted = Backups(cluster, node, name='encrypted', key=key)
    plain.take()
    overwrite(node, range(8))
    encrypted.take()
    for source, keys in (plain, 5), (encrypted, 8):
        copy = copied_together(cluster, node, plain, encrypted, key=source.key)
        assert copy.numbers('--verify') == [1] and 'also has backups' in copy.run('backups').stderr
        assert copy.json('restore', '--bucket', 'bucket', '--as', f'as{keys}')['added'] == keys
        copy.refuses('may not be the newest', 'restore', '--exact')
        copy.refuses('nothing can be removed', 'backups', '--keep', 1)
    copy.key = key_file(cluster, 'third', base64.b64encode(random.randbytes(32)))
    copy.refuses('key', 'backups')


def test_a_full_disk_is_thinned_and_then_takes_the_backup(cluster):
    node, backups = start_for_backups(cluster, 0)
    with mounted(cluster.directory / 'small', '-t', 'tmpfs', '-o', 'size=1m', 'none') as backups.path:
        while overwrite(node, range(20), 10_000) and backups.run('backup', '--keep', '1d').returncode == 0:
            pass
        numbers = backups.numbers()
        assert len(numbers) > 1 and backups.take('--keep', 1)['number'] == numbers[-1] + 1


def test_a_run_as_root_leaves_its_files_to_the_owner_of_the_directory(cluster):
    if os.geteuid() != 0:
        raise Skipped('only root can give files away')
    node, backups = start_for_backups(cluster, 50)
    backups.path.mkdir()
    os.chown(backups.path, 65534, 65534)
    for keys in range(20), range(10, 40):
        overwrite(node, keys)
        backups.take('--keep', 1, '--verify-every', '1d')
    assert {path.stat().st_uid for path in backups.path.rglob('*')} == {65534}


def test_a_long_check_pauses_for_the_next_backup_and_forgets_no_damage(cluster):
    node, backups = start_for_backups(cluster, 300)
    backups.take()
    for path in backups.path.glob('data/*.data'):
        path.write_bytes(path.read_bytes()[:-3] + b'bad')
    with open(backups.path / 'readers.lock') as lock:  # The check waits for it until a backup is due.
        fcntl.flock(lock, fcntl.LOCK_EX)
        process = subprocess.Popen(
            [*TOOL, 'backup', backups.path, '--verify-every=1d', '--repeat-seconds=1', '--node',
             node.address], text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment())
        assert 'waiting for the lock' in process.stderr.readline()
        due = time.monotonic() + 1
        wait_until('the next backup is due', lambda: time.monotonic() > due)
    first = process.communicate(timeout=SLOW_S)[1]
    assert process.returncode == 2 and first.count('is damaged') == 1, first
    second = backups.run('backup', '--verify-every=1d', '--repeat-seconds=600')
    assert second.returncode == 2 and second.stderr.count('is damaged') == 15, second

    # The parts that are left show no damage, but the check as a whole has found some.
    backups.take('--keep', 1)
    for record, code in ('failed next 15 found', 2), ('failed next 15', 0):
        (backups.path / 'verified').write_text(f'{time.time_ns() // 10**6} {record}\n')
        backups.take('--verify-every=1d', code=code)


def test_a_restore_says_that_it_waits_for_a_thinning(cluster):
    node, backups = start_for_backups(cluster, 5)
    backups.take()
    with open(backups.path / 'readers.lock') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        process = subprocess.Popen([*TOOL, 'restore', backups.path, '--node', node.address], text=True,
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment())
        said = process.stderr.readline()
    process.communicate(timeout=SLOW_S)
    assert 'waiting for the lock' in said and process.returncode == 0


def test_a_copy_that_only_adds_files_keeps_what_it_could_restore(cluster):
    def add(*folders):
        for folder in folders:
            for path in (backups.path / folder).iterdir():
                target = copy.path / folder / path.name
                assert not target.exists() or target.read_bytes() == path.read_bytes()
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(path, target)

    def change_and_take(keys):
        overwrite(node, keys)
        return backups.take()

    node, backups = start_for_backups(cluster)
    copy = Backups(cluster, node, name='copy')
    for keys in range(0), range(150), range(150, 300):
        change_and_take(keys)
    add('data')
    (copy.path / 'manifests').mkdir()
    for flags in ['--verify'], ['--keep', 1]:
        copy.refuses('has no finished backup', 'backups', *flags)
    add('manifests')
    third, name = copy.keys(3), backups.manifest(3).name
    change_and_take(range(20))
    assert backups.numbers('--keep', 2) == [3, 4] and backups.manifest(3).name != name
    add('manifests')
    assert copy.keys(3) == third and copy.json('restore', '--plan', code=3)['backup'] == 3
    add('data')

    earlier = shutil.copytree(backups.path, cluster.directory / 'snapshot')
    for _ in range(2):
        change_and_take(range(5))
    add('data', 'manifests')
    for backups.path in earlier, cluster.directory / 'new disk':
        ended_ms = change_and_take(range(5))['ended_ms']
        add('data', 'manifests')
        assert copy.json('restore', '--plan')['ended_ms'] == ended_ms
    assert copy.numbers('--verify') == [1, 2, 3, 4, 5, 6, 5, 1]
    copy.refuses('2 backups have the number 1', 'restore', '--at', 1)
    assert copy.numbers('--keep', 2) == copy.numbers('--verify') == [5, 1]
