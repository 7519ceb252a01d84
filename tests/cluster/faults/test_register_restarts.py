# SPDX-License-Identifier: Apache-2.0
"""Registers go on after a restart, but a restored or wiped owner must first compare with all."""
import shutil
import subprocess

from harness.cluster import free_block, run, shoal, wait_until, wait_whole


def wait_compared(node):
    """Until the node has compared with an owner that is up. Returns why registers still wait."""
    def compared():
        own = [member['repair'] for member in node.status()['members'] if member['name'] == node.name]
        return own and own[0] and own[0]['behind'] == 0
    wait_until(f'{node.name} serves', node.serves)
    wait_until(f'{node.name} has compared', compared)
    return node.status()['registers_wait']


def copy(source, target, *flags):
    subprocess.run(['cp', '-r', *flags, f'{source}/.', target], check=True, timeout=30)


def test_copies_of_a_running_store_are_told_from_the_original(cluster):
    a, b, _ = cluster.start('abc', segment_bytes='1 MiB')
    backup = b.data.with_name('backup')
    a.kill()

    def elsewhere():
        shutil.rmtree(b.data)
        copy(backup, b.data, '-a')

    def only_segments():
        for segment in backup.glob('store/*.log'):
            shutil.copy2(segment, b.data / 'store')

    for restore in elsewhere, only_segments, lambda: copy(backup / 'store', b.data / 'store'):
        shutil.rmtree(backup, ignore_errors=True)
        b.pause()
        copy(b.data, backup, '-a')
        b.kill()
        restore()
        assert 'files are copies' in wait_compared(b.start())
        assert '--trust-store' in shoal('--node', b.address, 'status').stdout
        b.stop()
        assert wait_compared(b.start('--trust-store')) is None
    b.kill()
    assert wait_compared(b.start()) is None


if __name__ == '__main__':
    run(globals())
