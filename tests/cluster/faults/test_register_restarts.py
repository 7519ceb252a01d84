# SPDX-License-Identifier: Apache-2.0
"""Registers go on after a restart, but a restored or wiped owner must first compare with all."""
import random
import shutil
import subprocess
import time

import pytest

from harness.cluster import SLOW_S, Refused, free_block, patiently, shoal, wait_until, wait_whole


def wait_compared(node):
    """Until the node has compared with an owner that is up. Returns why registers still wait."""
    def compared():
        own = [member['repair'] for member in node.status()['members'] if member['name'] == node.name]
        return own and own[0] and own[0]['behind'] == 0
    wait_until(f'{node.name} serves', node.serves)
    wait_until(f'{node.name} has compared', compared)
    return node.status()['registers_wait']


def copy(source, target, *flags):
    subprocess.run(['cp', '-r', *flags, f'{source}/.', target], check=True, timeout=SLOW_S)


def add(node, key, after_restart=False):
    request_id = (time.time_ns() // 1_000_000).to_bytes(6, 'big') + random.randbytes(10)
    options = {'request_id': request_id, 'retry': True}
    # A restarted owner serves a moment before the others have links to it. With another owner down, the
    # register has no majority meanwhile.
    despite = 'unavailable' if after_restart else ''
    return patiently(node.call, 'register_add', 'b', key, 1, options, despite=despite)['value']


def test_registers_go_on_in_a_rolling_restart_with_an_owner_down(cluster):
    a, b = cluster.add_group('ab', segment_bytes='1 MiB')
    c = cluster.add('c', segment_bytes='1 MiB', seed=a.settings['seed'], loops=2, loop_port_step=1,
                    listen_node=f'127.0.0.1:{free_block(2)}', listen_client=f'127.0.0.1:{free_block(2)}')
    for node in a, b, c:
        node.settings['expect'] = list('abc')
    wait_whole([node.start() for node in (a, b, c)])
    a.kill()
    steps = [(end, nodes) for end in ('stop', 'kill') for nodes in ([b], [c], [b, c])]
    for count, (end, nodes) in enumerate(steps, 1):
        for node in nodes:
            getattr(node, end)()
        for node in nodes:
            wait_until(f'{node.name} serves', node.start().serves)
        assert [add(b, f'k{i}', after_restart=True) for i in range(8)] == [count] * 8

    b.kill()
    # The longest log ends with a register. With several loops, another log may hold none.
    log = max(b.data.rglob('*.log'), key=lambda path: len(path.read_bytes().rstrip(b'\0')))
    with open(log, 'r+b') as file:
        file.seek(len(file.read().rstrip(b'\0')) - 1)
        file.write(b'\0' + b'?' * 100)
    assert 'unfinished or damaged' in wait_compared(b.start())
    b.kill()
    wait_until('b serves', b.start('--trust-store').serves)

    c.stop()
    c.settings['loops'] = 1
    assert 'change of loops' in wait_compared(c.start())
    c.stop()
    wait_until('c serves', c.start('--trust-store').serves)
    assert add(c, 'k0', after_restart=True) == len(steps) + 1


def assert_waits_for_b(node, key):
    def names_b():
        try:
            answer = node.call('register_get', 'b', key, {'timeout_ms': 200})
        except Refused as error:
            return 'b must first compare' in error.message
        raise AssertionError(f'{node.name} answered {answer}')
    wait_until(f'{node.name} says that b has no vote', names_b)


def test_an_owner_that_lost_a_write_is_no_majority_with_one_that_missed_it(cluster):
    a, b, c = cluster.start('abc', segment_bytes='1 MiB')
    backup = b.data.with_name('backup')

    def copy_back():
        copy(backup, b.data, '-a')

    def move_back():
        shutil.rmtree(b.data)
        backup.rename(b.data)

    for key, lose in ('copied', copy_back), ('moved', move_back), ('wiped', b.wipe):
        b.stop()
        shutil.rmtree(backup, ignore_errors=True)
        b.data.rename(backup)  # so the backup has the original files
        shutil.copytree(backup, b.data)
        wait_whole([a, b.start(), c])
        assert add(c, 'seen') > 0
        wait_until('b votes', lambda: not wait_compared(b))
        c.stop()
        assert add(a, key) == 1
        a.kill()
        b.stop()
        lose()
        for node in b, c:
            wait_until(f'{node.name} serves', node.start().serves)
        wait_until('b says why it waits', lambda: b.status()['registers_wait'])
        wait_compared(c)
        for node in b, c:
            assert_waits_for_b(node, key)
        wait_whole([a.start(), b, c])
        wait_until('b votes', lambda: not wait_compared(b))
        assert c.call('register_get', 'b', key)['value'] == b'1'


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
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
