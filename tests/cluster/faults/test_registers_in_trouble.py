# SPDX-License-Identifier: Apache-2.0
"""Registers can be deleted on full disks, and exports and backups say when they may lack some."""
import contextlib
import errno
import random
import shutil

import pytest

from harness import redis_port
from harness.backups import Backups
from harness.cluster import mounted, refused, wait_until, wait_voting
from harness.exports import tool


def fill(path):
    with open(path, 'wb', buffering=0) as filler, pytest.raises(OSError) as error:
        while True:
            filler.write(bytes(1 << 16))
    assert error.value.errno == errno.ENOSPC


@pytest.mark.slow
def test_registers_are_deleted_on_full_disks_after_a_restart(cluster):
    """The large values are several times the room that is left, so compaction must keep up."""
    with contextlib.ExitStack() as stack:
        nodes = a, _, _ = cluster.add_group('abc', partitions=16, segment_bytes='1 MiB', loops=1)
        disks = [stack.enter_context(mounted(node.directory / 'small', '-t', 'tmpfs', '-o', 'size=48m',
                                             'none')) for node in nodes]
        for node, disk in zip(nodes, disks):
            node.settings['data_dir'] = disk / 'data'
            node.start()
        wait_voting(nodes)
        redis = redis_port.add_gateway(cluster, nodes).start().connect()
        assert redis.pipeline(*[('SET', f'k{i}', 'v') for i in range(20)]) == ['OK'] * 20
        for i in range(120):
            a.call('register_put', 'large', f'k{i}', random.randbytes(100000))
        for node in nodes:
            node.stop()
            node.start()
            wait_voting(nodes)
        for disk in disks:
            fill(disk / 'filler')
        wait_until('they notice', lambda: all('all writes except deletes' in node.log() for node in nodes))
        refused('disk_full', '', a.call, 'register_put', 'large', 'k0', 'v')

        assert (redis('DEL', 'k0'), redis('FLUSHDB'), redis('DBSIZE')) == (1, 'OK', 0)
        tool(a, 'drop', 'large', '--registers')
        assert tool(a, 'list', 'large', '--registers').stdout == ''
        assert not any('write-failed' in node.log() for node in nodes)
        wait_until('there is room', lambda: a.call('register_put', 'large', 'k0', 'v'))


def test_exports_and_backups_say_that_they_may_lack_registers(cluster):
    nodes = a, b, c = cluster.start('abc', partitions=16)
    wait_voting(nodes)
    a.call('put', 'b', 'plain', 'v', {'w': 3})
    backups = Backups(cluster, c)
    backups.take()
    c.stop()
    b.stop()
    copy = shutil.copytree(b.data, b.data.with_name('copy'))
    b.start()
    wait_until('the puts', lambda: [a.call('register_put', 'b', f'k{i}', 'v') for i in range(5)])
    assert tool(a, 'export').stdout.count('register_version') == 5  # one absent owner does no harm
    a.kill()
    b.kill()
    shutil.rmtree(b.data)
    copy.rename(b.data)
    b.start()
    c.start()
    wait_until('b answers', lambda: 'incomplete' in c.call('list', 'b', {'registers': True}))

    done = tool(c, 'export', '--retry-seconds', '0', code=2)
    assert '"plain"' in done.stdout and 'may lack registers' in done.stderr, done
    assert 'b must first compare' in done.stderr and 'a is down' in done.stderr, done
    assert 'may be left' in tool(c, 'drop', 'b', '--registers', code=2).stderr
    exact = backups.run('restore', '--exact', '--retry-seconds', '0')
    assert exact.returncode == 3 and 'new registers may be left' in exact.stderr, exact
    for _ in range(2):
        taken = backups.take('--retry-seconds', '0', code=3)
        assert (taken['keys'], taken['damaged'], taken['may_lack_registers']) == (1, 1, True)
    assert backups.numbers('--keep', '1') == [1, 3]
    listed = backups.run('backups', '--verify')
    assert listed.returncode == 0 and listed.stdout.count('(may lack registers)') == 1, listed
    assert 'may lack registers' in tool(c, 'export', '--backup', backups.path, code=3).stderr

    a.start()
    wait_voting(nodes)
    assert backups.json('restore', '--exact', code=3)['deleted'] == 0
    assert backups.take_exact()['keys'] == 6
