# SPDX-License-Identifier: Apache-2.0
"""The kernel counts the reads of each bulk reader, on a store of four times its memory."""
import contextlib
import subprocess

import pytest

from harness.admin import metrics, with_admin
from harness.changes import command, newcomers, reload_all
from harness.cluster import TOOL, TOOL_S, wait_until
from harness.large_stores import RECORD_SIZE, confined, insert, wait_reordered

pytestmark = pytest.mark.long_use

MEMORY = 64 << 20
KEYS = 4 * MEMORY // RECORD_SIZE


@contextlib.contextmanager
def few_reads(what, node, disk, keys=KEYS):
    """The scrub's reads are left out, because they depend on the time that passes."""
    def scrubbed():
        now = metrics(node)
        return ((now['shoal_store_scrubs_total'] + 1) * now['shoal_store_log_bytes']
                - now['shoal_store_scrub_pending_bytes'])
    before, scrubbed_before = disk.read(), scrubbed()
    yield
    reads, size = (now - then for now, then in zip(disk.read(), before))
    scrub = max(0, scrubbed() - scrubbed_before)
    reads, size = (reads - scrub / (256 << 10)) / keys, (size - scrub) / keys
    print(f'{what}: {reads:.3f} reads and {size:.0f} B for each key')
    assert 0 < reads <= 0.05 and size <= 3000, (what, reads, size)


def count_lines(node, *words):
    done = subprocess.run([*TOOL, *map(str, words), '--node', node.address], capture_output=True,
                          timeout=TOOL_S, check=True)
    return done.stdout.count(b'\n')


def test_bulk_readers_read_in_large_pieces(cluster):
    node, = with_admin(cluster, 'a', n_max=2, segment_bytes=None, reorder_log='false')
    with confined(node, MEMORY) as disk:
        insert(node, KEYS)
        other, = newcomers(cluster, node, 'b', n_max=2)
        assert command(node, 'add b --plan --json')['seconds'] >= KEYS / 3000 / 2
        assert metrics(node)['shoal_store_reordered_bytes_total'] == 0
        reload_all([node], reorder_log='true')
        wait_reordered(node)
        assert command(node, 'add b --plan --json')['seconds'] <= KEYS / 3000 / 10

        with few_reads('listing', node, disk):
            assert count_lines(node, 'list', 'bench') == KEYS
        with few_reads('export', node, disk):
            assert count_lines(node, 'export', 'bench') >= KEYS
        with few_reads('backup', node, disk):
            command(node, f'backup {cluster.directory}/backups', seconds=TOOL_S)
        with few_reads('follower', node, disk):
            assert count_lines(node, 'follow', 'bench', '--wait-ms', 0) > KEYS
        with few_reads('join', node, disk):
            command(node, 'add b --wait', seconds=TOOL_S)
        other.kill()
        other.wipe()
        with few_reads('refill', node, disk):
            other.start()
            wait_until('b is refilled', lambda: other.status()['keys'] == KEYS, TOOL_S)
