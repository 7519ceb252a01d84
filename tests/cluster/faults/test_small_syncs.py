# SPDX-License-Identifier: Apache-2.0
"""Small synced writes to a growing log on real file systems. On some, the node writes zeroes ahead."""
import contextlib
import os
import pathlib
import random

import pytest

from harness.cluster import Refused, mounted, wait_until
from harness.faults import Faults
from harness.file_systems import cut_power, run, take_blocks

# For each: the command that makes it, its size in MiB, and whether it gets zeroes.
FILE_SYSTEMS = {'ext4': ('mkfs.ext4 -b 4096', 64, True), 'XFS': ('mkfs.xfs', 300, True),
                'btrfs': ('mkfs.btrfs', 120, False)}
SIZE = 5000  # so each put reaches a new block


class Volume:
    """One node on a file system of its own, and the values that it has acknowledged."""

    def __init__(self, cluster, stack, kind):
        make, mib, self.gets_zeroes = FILE_SYSTEMS[kind]
        self.image, self.place, self.stack = cluster.directory / 'image', cluster.directory / 'disk', stack
        run('truncate', '-s', f'{mib}M', self.image)
        run(*make.split(), '-q', self.image)
        self.node, self.values = cluster.add('a', segment_bytes='1 MiB', loops=1), {}
        self.node.settings['data_dir'] = self.place / 'data'
        self.faults = Faults(self.node)
        self.boot()

    def boot(self):
        self.stack.enter_context(mounted(self.place, '-o', 'loop', str(self.image)))
        wait_until('it serves', self.node.start().serves)

    def cut_power(self):
        self.node.kill()
        self.image = cut_power(self.place, self.image, self.stack.close)
        self.boot()

    def put(self, count, size=SIZE, **options):
        for _ in range(count):
            key, value = str(len(self.values)), random.randbytes(size)
            self.node.call('put', 'b', key, value, options)
            self.values[key] = value

    def check_values(self):
        for key, value in self.values.items():
            assert self.node.call('get', 'b', key)['values'] == [value], key

    def zeroes_ahead(self):
        """The bytes between the end of the log and the first hole of its file."""
        with max(self.place.rglob('*.log')).open('rb', buffering=0) as file:
            hole = os.lseek(file.fileno(), 0, os.SEEK_HOLE)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)  # A cached hole counts as data.
            return hole - len(os.pread(file.fileno(), hole, 0).rstrip(b'\0'))

    def most_zeroes(self, count, size, **options):
        return max(self.put(1, size, **options) or self.zeroes_ahead() for _ in range(count))

    def journal_commits(self):
        device = os.stat(self.place).st_dev
        name = pathlib.Path(f'/sys/dev/block/{os.major(device)}:{os.minor(device)}').resolve().name
        return int(next(pathlib.Path('/proc/fs/jbd2').glob(f'{name}-*/info')).read_text().split()[0])


@pytest.fixture
def volume(cluster, kind):
    with contextlib.ExitStack() as stack:
        yield Volume(cluster, stack, kind)


@pytest.mark.parametrize('kind', ['ext4'])
def test_few_syncs_commit_the_journal_also_between_gets_and_after_a_start(volume):
    for _ in range(2):
        before = volume.journal_commits()
        for _ in range(300):
            volume.put(1)
            volume.node.call('get', 'b', random.choice(list(volume.values)))
        assert volume.journal_commits() - before < 60
        volume.cut_power()


@pytest.mark.parametrize('kind', FILE_SYSTEMS)
def test_only_small_synced_writes_get_zeroes_and_only_where_that_helps(volume):
    assert (volume.most_zeroes(80, SIZE) > 128 << 10) == volume.gets_zeroes
    volume.put(3, 200_000)  # These use up the zeroes.
    assert volume.most_zeroes(6, 200_000) < 64 << 10
    assert volume.most_zeroes(80, SIZE, dw=0) < 64 << 10


@pytest.mark.parametrize('kind', ['ext4'])
def test_slow_writes_get_no_zeroes_until_they_are_fast_again(volume):
    volume.faults.write_ms = 15
    assert volume.most_zeroes(80, SIZE) < 64 << 10
    volume.faults.write_ms = 0
    assert volume.most_zeroes(10, SIZE) > 128 << 10


@pytest.mark.parametrize('kind', ['ext4', 'XFS'])  # Older kernels cannot shut btrfs down.
def test_a_power_cut_takes_no_acknowledged_write(volume):
    for count in 3, 60, 230:  # within the first zeroes, behind them, and in the next file
        volume.put(count)
        volume.cut_power()
        volume.check_values()
    assert 'store-damaged' not in volume.node.log()


@pytest.mark.parametrize('kind', FILE_SYSTEMS)
def test_deletes_still_work_when_another_program_has_filled_the_disk(volume):
    volume.put(100)
    take_blocks(volume.place)
    with pytest.raises(Refused, match='disk'):
        volume.put(5000)
    for key in list(volume.values)[::2]:
        volume.node.call('delete', 'b', key)
        del volume.values[key]
    volume.check_values()
