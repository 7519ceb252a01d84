# SPDX-License-Identifier: Apache-2.0
"""Nothing harms a finished backup unnoticed, and thinning frees its space."""
import base64
import fcntl
import os
import random
import resource
import shutil
import subprocess

import pytest

from harness.backup_files import key_file, overwrite, start_for_backups
from harness.backups import Backups, call_all, exported
from harness.cluster import SHOAL, SLOW_S, TOOL, environment, mounted
from harness.purging import FAST


def test_encrypted_backups_need_their_key(cluster):
    secret = base64.b64encode(random.randbytes(32))
    node, backups = start_for_backups(cluster, key=key_file(cluster, 'key', secret + b'\n'))
    marked = random.randbytes(64)
    node.call('put', 'bucket', 'marked', marked)
    backups.take_exact('bucket')
    assert not any(marked in content or b'bucket' in content for content in backups.files().values())
    backups.key = key_file(cluster, 'edited', b'\xef\xbb\xbf' + secret + b' \r\n\r\n')
    assert backups.take_exact('bucket')['changed'] == 0 and backups.numbers('--verify') == [1, 2]
    before = backups.files()
    for content, words in (None, 'name its key'), (b'x' * 40, 'another key'), (b'short', 'at least 32'), \
            (secret.decode().encode('utf-16'), 'UTF-16'), (b'\x01' * 32, 'ASCII'):
        backups.key = content and key_file(cluster, 'wrong', content)
        for command in ['backup'], ['backups'], ['backups', '--keep', 1], ['backups', '--verify']:
            backups.refuses(words, *command)
    assert backups.files() == before
    plain = Backups(cluster, node, name='plain')
    plain.take()
    plain.key = cluster.directory / 'key'
    plain.refuses('is not encrypted', 'backup')


def test_other_clusters_and_concurrent_runs_are_refused(cluster):
    node, backups = start_for_backups(cluster)
    backups.refuses('no directory of backups', 'backups', '--keep', 1)
    assert not backups.path.exists()
    backups.take()
    with open(backups.path / 'writers.lock') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        backups.refuses('is at work', 'backup')
        backups.refuses('is at work', 'backups', '--keep', 1)
        assert backups.numbers('--verify') == [1]
    with open(backups.path / 'readers.lock') as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)
        backups.take()
        backups.refuses('a restore', 'backups', '--keep', 1)
    backups.node, = cluster.start('z', partitions=16, n_max=1, cluster_name='other')
    backups.refuses('another cluster', 'backup')
    assert backups.numbers() == [1, 2] and backups.keys(2) == exported(node)


def test_damaged_files_are_named_with_their_backups_and_replaced(cluster):
    node, backups = start_for_backups(cluster)
    backups.take()
    first = set(backups.files())
    overwrite(node, range(100))
    backups.take()
    backups.take()
    data = backups.path / 'data'
    base = sorted(path for path in first if path.suffix == '.data')
    index = next(path for path in data.glob('*.index') if path not in first)
    for path, affected in (base[0], [1, 3]), (index, [2, 3]), (backups.manifest(2), [2, 2]):
        good = path.read_bytes()
        flips = [good[:at] + bytes([good[at] ^ 4]) + good[at + 1:]
                 for at in (9, 13, 25, 45, 60, len(good) - 1)]
        for bad in *flips, good[:-1], good[:44], good + b'x', b'', base[1].read_bytes():
            path.write_bytes(bad)
            problem, = backups.json('backups', '--verify', '--keep', 1, code=2)['problems']
            assert problem == {'message': f'{path} is damaged', 'backups': [affected]}, problem
        path.write_bytes(good)
    assert backups.numbers('--verify') == [1, 2, 3]
    base[0].unlink()
    index.write_bytes(index.read_bytes()[:-8] + bytes(8))
    backups.refuses('nothing was removed', 'backups', '--keep', 1)
    backups.refuses('is missing; affected backups: 1 to 3', 'backups', '--verify')
    assert 0 < backups.take_exact()['changed'] < 200
    assert backups.numbers('--keep', 1) == backups.numbers('--verify') == [4]


def test_nothing_is_removed_while_the_newest_backup_lacks_a_file(cluster):
    node, backups = start_for_backups(cluster)
    backups.take()
    shared = next(backups.path.glob('data/*.data'))
    backups.take()
    shared.unlink()
    backups.refuses('is missing, so nothing was removed', 'backups', '--keep', 1)
    assert backups.numbers() == [1, 2]


def test_the_last_intact_backup_stays_and_found_damage_is_not_inherited(cluster):
    node, backups = start_for_backups(cluster)
    backups.take()
    for check in ('--keep', 1), ('--keep', 2, '--plan'), ('--verify',):
        before = set(backups.files())
        overwrite(node, range(50))
        backups.take()
        path = next(path for path in backups.files() if path.suffix == '.data' and path not in before)
        path.write_bytes(path.read_bytes()[:-8] + bytes(8))
        backups.take()
        numbers = backups.numbers()
        backups.refuses(f'{path} is damaged', 'backups', *check)
        assert backups.numbers() == numbers
        newest = backups.take_exact()['number']
        assert backups.numbers('--keep', 2) == [newest - 1, newest]
        assert backups.numbers('--keep', 1) == backups.numbers('--verify') == [newest]
        assert not list((backups.path / 'unfinished').iterdir())


def test_mistyped_commands_are_noticed(cluster):
    node, backups = start_for_backups(cluster, 20)
    (backups.path / 'lost+found').mkdir(parents=True)
    warned = backups.run('backup', 'bucket', 'bukcet')
    assert warned.stderr == "shoal: warning: the bucket 'bukcet' has no keys\n", warned
    backups.take()
    for wrong in node.data, backups.path / 'manifests', backups.path.parent:
        Backups(cluster, node, name=wrong).refuses('but other files', 'backup')
        assert not (wrong / 'manifests').exists()
    backups.refuses('--keep once', 'backups', '--keep', 'daily=30', '--keep', 1)
    backups.refuses('one --bucket', 'restore', '--bucket', 'other', '--bucket', 'bucket')
    assert backups.numbers() == [1, 2]
    assert 'choose one with --at' in backups.run('restore', '--bucket', 'bucket').stderr
    backups.refuses('no key with the prefix', 'restore', '--bucket', 'bucket', '--prefix', 'x')
    forgot = subprocess.run([os.path.abspath(SHOAL), 'backup', 'bucket', '--node', node.address], text=True,
                            cwd=cluster.directory, env=environment(), capture_output=True, timeout=SLOW_S)
    assert forgot.stderr == 'shoal: this is the first backup in the directory ./bucket\n', forgot


def test_a_backup_goes_on_after_a_full_disk(cluster):
    node, backups = start_for_backups(cluster, 100)
    backups.take()
    before = backups.keys(1)
    overwrite(node, range(1000), 2000)
    done = subprocess.run([*TOOL, 'backup', backups.path, '--node', node.address], env=environment(),
                          capture_output=True, text=True,
                          preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (9999, 9999)))
    assert done.returncode == 2 and 'File too large' in done.stderr, done
    assert backups.numbers('--verify') == [1] and not list((backups.path / 'unfinished').glob('*.*'))
    with mounted(cluster.directory / 'small', '-t', 'tmpfs', '-o', 'size=1800k', 'none') as small:
        backups.path = shutil.copytree(backups.path, small / 'backups')
        backups.refuses('No space left', 'backup')
        assert backups.numbers('--verify') == [1] and backups.keys(1) == before
        backups.path = shutil.copytree(backups.path, cluster.directory / 'larger')
    assert 0 < backups.take_exact()['changed'] < 900


@pytest.mark.nightly
def test_thinning_keeps_its_backups_whole_and_frees_the_rest(cluster):
    def is_whole(number):
        found = backups.keys(number).items()
        return {key: values[0][0] for (_, key, _), (*_, values, _) in found} == states[number]

    node, = cluster.start('a', partitions=16, n_max=1, **FAST)
    backups, states = Backups(cluster, node), [overwrite(node, range(800), 500)]
    for number in range(1, 51):
        state = states[-1] | overwrite(node, random.sample(range(900), 300 if number > 44 else 5), 500)
        deleted = random.sample(list(state), 10)
        call_all(node, [('delete', 'bucket', key) for key in deleted])
        states.append({key: value for key, value in state.items() if key not in deleted})
        backups.take()
    backups.take('bucket')
    assert all(map(is_whole, range(1, 51)))
    for wrong in '0', '', '3,', '2x', 'daily=', 'daily=2d', '-1':
        backups.refuses('--keep takes', 'backups', f'--keep={wrong}')
    planned = backups.json('backups', '--keep', 3, '--plan')['backups']
    assert [each['number'] for each in planned if each['kept']] == [48, 49, 50, 51]
    assert backups.numbers('--keep', '1, 1h') == list(range(1, 52))
    stranger = backups.path / 'data/notes.txt'
    stranger.touch()
    before = backups.size()
    thinned = backups.json('backups', '--keep', 3)
    assert thinned['removed'] == 47 and thinned['bytes_freed'] == before - backups.size()
    assert stranger.exists()
    assert backups.numbers('--verify') == [48, 49, 50, 51]
    assert all(map(is_whole, (48, 49, 50)))
    assert backups.numbers('--keep', 1) == [50, 51] and is_whole(50)
    fresh = Backups(cluster, node, name='fresh').take()
    assert backups.size() < 2.2 * fresh['bytes_added']
    backups.take_exact()
