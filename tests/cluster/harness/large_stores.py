# SPDX-License-Identifier: Apache-2.0
"""A node whose store is larger than its memory, and whose reads from the disk are counted."""
import contextlib
import json
import os
import pathlib
from collections.abc import Iterator

from harness.admin import metrics
from harness.cluster import TOOL_S, Node, Skipped, shoal, wait_until
from harness.control_groups import control_group, memory_group

VALUE_SIZE = 1000
RECORD_SIZE = 1136  # in the log


def device_of(path: pathlib.Path) -> str:
    """The numbers of the whole disk, because the kernel limits no partitions."""
    number = path.stat().st_dev
    device = pathlib.Path(f'/sys/dev/block/{os.major(number)}:{os.minor(number)}').resolve()
    if not device.exists():
        raise Skipped(f'{path} does not lie on a block device')
    return ((device.parent if (device / 'partition').exists() else device) / 'dev').read_text().strip()


class Disk:
    """The disk as the processes of one control group see it."""

    def __init__(self, group: pathlib.Path, device: str) -> None:
        self.group, self.device = group, device
        self.is_version_1 = (group / 'blkio.throttle.io_serviced').exists()

    def limit(self, reads_per_s: int, bytes_per_s: int) -> None:
        if not self.is_version_1:
            (self.group / 'io.max').write_text(f'{self.device} riops={reads_per_s} rbps={bytes_per_s}')
            return
        (self.group / 'blkio.throttle.read_iops_device').write_text(f'{self.device} {reads_per_s}')
        (self.group / 'blkio.throttle.read_bps_device').write_text(f'{self.device} {bytes_per_s}')

    def lift_limit(self) -> None:
        """The kernel counts only while there is some limit."""
        self.limit(10**8, 10**12)

    def _count(self, file: str, start: str) -> int:
        for line in (self.group / file).read_text().splitlines():
            if line.startswith(f'{self.device} ') and start in line:
                return int(line.split(start)[1].split()[0])
        return 0

    def read(self) -> tuple[int, int]:
        """The reads so far, and their bytes."""
        if not self.is_version_1:
            return self._count('io.stat', 'rios='), self._count('io.stat', 'rbytes=')
        return (self._count('blkio.throttle.io_serviced', 'Read '),
                self._count('blkio.throttle.io_service_bytes', 'Read '))


def forget_cached(directory: pathlib.Path) -> None:
    """A cached page counts for the group that has touched it first, so it would be extra memory."""
    for path in filter(pathlib.Path.is_file, directory.rglob('*')):
        with path.open('rb') as file:
            os.fdatasync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def confined(node: Node, memory: int) -> Iterator[Disk]:
    """Starts the node with so much memory and an empty cache, and ends it."""
    forget_cached(node.directory)
    with contextlib.ExitStack() as stack:
        node.group = group = stack.enter_context(memory_group(memory))
        if not (group / 'memory.max').exists():
            group = stack.enter_context(control_group('blkio', {}, {}))
        disk = Disk(group, device_of(node.directory))
        try:
            disk.lift_limit()
        except OSError as error:
            raise Skipped(f'the reads of a control group cannot be counted: {error}') from error
        try:
            node.start()
            (group / 'cgroup.procs').write_text(str(node.pid))
            wait_until(f'{node.name} serves', node.serves, TOOL_S)
            yield disk
            node.stop()
        finally:
            if node.running():
                node.kill()
            node.group = None


def insert(node: Node, keys: int, *flags: object, seconds: float = TOOL_S) -> None:
    done = shoal('bench', '--node', node.address, '--json', '--mode', 'insert', '--requests', keys, '--keys',
                 keys, '--value-size', VALUE_SIZE, '--batch', 50, '--depth', 200, *flags, timeout=seconds)
    assert done.returncode == 0 and not json.loads(done.stdout)['all']['errors'], done


def wait_reordered(node: Node, seconds: float = TOOL_S) -> None:
    def has_ended() -> bool:
        now = metrics(node)
        return (now['shoal_store_reordered_bytes_total'] > 0
                and now['shoal_store_scattered_bytes'] < now['shoal_store_live_bytes'] / 64)
    wait_until(f'{node.name} has reordered its log', has_ended, seconds)
