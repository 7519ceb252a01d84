# SPDX-License-Identifier: Apache-2.0
"""A node that runs as an ordinary user, on real file systems that refuse to give it more."""
import contextlib
import itertools
import os
import shutil
import tempfile

import pytest

from harness.changes import command
from harness.cluster import SHOALD, Cluster, Skipped, mounted, shoald, wait_until
from harness.file_systems import run, take_blocks

NOBODY = 65534
KEYS = [f'key{number}' for number in range(20)]


def take_inodes(directory):
    with contextlib.suppress(OSError):
        for number in itertools.count(len(os.listdir(directory))):
            (directory / f'filler{number}').touch()


def lower_quota(directory):
    run('xfs_quota', '-x', '-c', f'limit bhard=4k ihard=1 {NOBODY}', directory)


# For each: the command that makes it, its size in MiB, its options, and what exhausts it.
FILE_SYSTEMS = {
    'ext4 with a reserve for root': ('mkfs.ext4 -b 4096 -m 5', 40, 'loop', take_blocks),
    'ext4 without fallocate': ('mkfs.ext4 -b 4096 -O ^extent,^64bit', 40, 'loop', take_blocks),
    'ext4 without inodes': ('mkfs.ext4 -b 4096 -N 64', 40, 'loop', take_inodes),
    'XFS': ('mkfs.xfs', 300, 'loop', take_blocks),
    'XFS with a quota': ('mkfs.xfs', 300, 'loop,uquota', lower_quota),
    'btrfs': ('mkfs.btrfs', 120, 'loop,max_inline=0', take_blocks),
}


@pytest.fixture
def node():
    """Its files lie outside pytest's directories, which other users cannot enter."""
    if os.geteuid() != 0:
        raise Skipped('only root can run a node as another user')
    with tempfile.TemporaryDirectory(prefix='shoal-user-') as directory:
        os.chmod(directory, 0o755)
        cluster = Cluster(directory)
        node = cluster.add('a', segment_bytes='1 MiB', stop_timeout='500 ms')
        node.program, node.user = shutil.copy(SHOALD, directory), NOBODY
        node.directory.chmod(0o755)
        node.write_config().chmod(0o644)
        node.data.mkdir()
        for path in cluster.key_file, node.data:
            os.chown(path, NOBODY, NOBODY)
        yield node
        print(node.log_end(40))  # pytest shows it if the test has failed
        assert not cluster.end()


def serve(node):
    node.start()
    wait_until('it serves or ends', lambda: not node.running() or node.serves())
    assert node.running(), node.log_end()


@pytest.mark.parametrize('kind', FILE_SYSTEMS)
def test_a_node_stops_starts_and_records_a_change_without_any_space(node, kind):
    make, mib, options, exhaust = FILE_SYSTEMS[kind]
    image = node.directory / 'image'
    run('truncate', '-s', f'{mib}M', image)
    run(*make.split(), '-q', image)
    with mounted(node.data, '-o', options, image) as disk:
        os.chown(disk, NOBODY, NOBODY)
        serve(node)
        for key in KEYS:
            node.call('put', 'b', key, key.encode(), {'dw': 1})
        for end, weight in (node.stop, 50), (node.kill, 60), (node.stop, 70):
            for path in list(disk.rglob('spare-*')):  # so freeing space is no way out
                path.unlink(missing_ok=True)
            exhaust(disk)
            saved = (disk / 'cluster').read_bytes()
            command(node, f'weight a={weight} --force')
            wait_until('it has saved the change', lambda: (disk / 'cluster').read_bytes() != saved)
            end()
            exhaust(disk)
            serve(node)
            wait_until('it knows the change', lambda: node.epoch()['wanted'] or
                       node.call('layout')['members'][0]['weight'] == weight)
            assert all(node.call('get', 'b', key)['values'] == [key.encode()] for key in KEYS)
        node.stop()
        assert (disk / 'store/state').stat().st_size == 32 << 10, 'it has not needed a slot'
        assert shoald('--check', disk).returncode == 0

        if kind == 'btrfs':  # a snapshot shares the slots, so they cannot be overwritten in place
            (disk / 'filler').unlink()
            run('btrfs', 'filesystem', 'sync', disk)
            run('btrfs', 'subvolume', 'snapshot', '-r', disk, disk / 'snapshot')
        else:
            for path in disk.rglob('*.slot[01]'):
                path.unlink()
        for path in list(disk.glob('store/**/spare-*')):
            path.unlink()
        exhaust(disk)
        serve(node)
        cause = {take_blocks: 'the disk is full', take_inodes: 'no free inode', lower_quota: 'a disk quota'}
        assert cause[exhaust] in node.status()['read_only']
        assert all(node.call('get', 'b', key)['values'] == [key.encode()] for key in KEYS)
        if exhaust != lower_quota:
            for path in disk.glob('filler*'):
                path.unlink()
            wait_until('it takes writes again', lambda: node.call('delete', 'b', KEYS[0]))
        node.stop()


def test_root_leaves_no_files_that_the_node_cannot_read(node):
    serve(node)
    node.stop()
    refused = shoald('--config', node.write_config())
    assert refused.returncode == 1 and f'runs as the user {NOBODY}' in refused.stderr, refused
    (node.data / 'lock').unlink()
    assert shoald('--check', node.data).returncode == 0
    assert {path.stat().st_uid for path in node.data.rglob('*')} == {NOBODY}

    for path in list(node.data.iterdir()):
        (shutil.rmtree if path.is_dir() else os.unlink)(path)
    node.user = None
    os.chown(node.settings['cluster_key_file'], 0, 0)
    for _ in range(2):  # as in a container that runs as root, with a directory of the host
        serve(node)
        node.stop()
    assert node.log().count('runs-as-root') == 1
