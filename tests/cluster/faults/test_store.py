# SPDX-License-Identifier: Apache-2.0
"""The store of a single node: limits of the process, missing parts, mount points, full disks."""
import contextlib
import os
import pathlib
import resource
import shutil
import subprocess

from harness.changes import command
from harness.cluster import (SHOALD, Refused, Skipped, environment, free_block, mounted, patiently, refused,
                             shoald, wait_until)

BUCKET = 'store'
KEYS = [f'key{number}' for number in range(40)]
LOOPS_MAX = 8
MIB = 1 << 20


def single(cluster, loops=1, **settings):
    return cluster.add('a', segment_bytes='1 MiB', loops=loops, loop_port_step=1, partitions=64,
                       listen_client=f'127.0.0.1:{free_block(LOOPS_MAX)}',
                       listen_node=f'127.0.0.1:{free_block(LOOPS_MAX)}', **settings)


def serve(node, **settings):
    node.settings.update(settings)
    wait_until('it serves', node.start().serves)
    return node


def put_all(node):
    for key in KEYS:
        node.call('put', BUCKET, key, key.encode(), {'dw': 1})


def check_all(node):
    assert node.status()['catching_up'] is None, node.status()
    for key in KEYS:
        assert node.call('get', BUCKET, key)['values'] == [key.encode()], key


def check_refused(node, words, prepare=None, **settings):
    node.settings.update(settings)
    result = shoald('--config', node.write_config(), prepare=prepare)
    assert result.returncode == 1 and words in result.stderr, result


def test_an_unreadable_page_fails_a_read_and_not_the_process(cluster):
    node = serve(single(cluster))
    put_all(node)
    for key in 'large', 'in the next segment':
        node.call('put', BUCKET, key, bytes(MIB * 3 // 4), {'dw': 1})
    check_all(node)  # from now on these pages are read through memory
    os.truncate(min(node.data.glob('store/*.log')), 0)
    with node.connect() as client:
        assert isinstance(client.pipeline([('get', BUCKET, KEYS[0])])[0], Refused)
    assert 'store-damaged' in node.log(), node.log_end()


def major_faults(node):
    return sum(int(path.read_text().rsplit(')')[-1].split()[9])
               for path in pathlib.Path(f'/proc/{node.pid}/task').glob('*/stat'))


def evict_log(node):
    for path in node.data.glob('store/*.log'):
        with path.open('rb') as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def test_the_loop_waits_for_evicted_pages_at_most_once_for_each_eviction(cluster):
    """Only the loop reads through mappings, so each major fault is a wait of the loop."""
    node = serve(single(cluster))
    keys = [str(number) for number in range(2000)]
    value = bytes(8000)
    with node.connect() as client:
        patiently(client.call, 'put', BUCKET, 'first', value, {'dw': 1})
        client.call('get', BUCKET, 'first')  # from now on written pages count as resident
        if 'reads-wait' in node.log():
            raise Skipped('this file system cannot say whether a read would wait')
        for key in keys:
            client.call('put', BUCKET, key, value)
        client.call('put', BUCKET, 'last', value, {'dw': 1})
        for first in 0, 1, 2:
            before = major_faults(node)
            evict_log(node)
            answers = client.pipeline([('get', BUCKET, key) for key in keys[first::10]])
            assert all(answer['values'] == [value] for answer in answers)
            assert major_faults(node) - before <= 1


def test_a_file_size_limit_is_named(cluster):
    node, limit = single(cluster), (MIB // 2, MIB // 2)
    check_refused(node, 'LimitFSIZE', lambda: resource.setrlimit(resource.RLIMIT_FSIZE, limit))
    serve(node)
    resource.prlimit(node.pid, resource.RLIMIT_FSIZE, limit)
    with node.connect() as client:
        client.send('put', BUCKET, 'large', bytes(MIB * 3 // 4))
        wait_until('it says why', lambda: 'File too large' in node.log())
    resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (node.log_path.stat().st_size, limit[1]))
    node.stop()  # its main thread logs this, and the log is past the limit now


def test_closed_standard_streams_do_not_lead_into_files(cluster):
    node = single(cluster)
    node.process = subprocess.Popen([SHOALD, '--config', node.write_config()], env=environment(),
                                    preexec_fn=lambda: os.closerange(0, 3))
    wait_until('it serves', node.serves)
    assert {os.readlink(f'/proc/{node.pid}/fd/{fd}') for fd in range(3)} == {'/dev/null'}
    assert (node.data / 'lock').read_bytes() == b''


def test_a_missing_part_is_named_and_its_keys_are_never_not_found(cluster):
    node = serve(single(cluster, loops=4))
    key = next(key for key in map(str, range(1000))
               if node.call('locate', BUCKET, key)['partition'] % 4 == 3)
    node.call('put', BUCKET, key, b'v', {'dw': 1})
    node.stop()
    shutil.rmtree(node.data / 'store/loop3')
    for loops in 3, 4:
        check_refused(node, 'store/loop3 is missing', loops=loops)
    assert 'store/loop3 is missing' in shoald('--check', node.data).stderr
    (node.data / 'store/loop3').mkdir()
    refused('unavailable', 'catching up', serve(node).call, 'get', BUCKET, key)


def test_a_part_from_before_a_change_of_loops_is_refused(cluster):
    node = serve(single(cluster, loops=2))
    node.stop()
    shutil.copytree(node.data / 'store/loop1', cluster.directory / 'backup')
    serve(node, loops=3).stop()
    shutil.copytree(cluster.directory / 'backup', node.data / 'store/loop1', dirs_exist_ok=True)
    check_refused(node, 'different numbers of loops')


def test_an_interrupted_first_start_does_not_block_the_next(cluster):
    for loops in 1, 2, 4:
        node = single(cluster, loops=loops)
        for part in range(3):
            (node.data / f'store/loop{part}').mkdir(parents=True)
        put_all(serve(node))
        node.kill()
        check_all(serve(node))
        assert 'loops-change' not in node.log(), node.log()
        node.kill()


def check_loops_change_on(node, disk):
    (disk / 'lost+found').mkdir()
    put_all(serve(node))
    for loops, files in (2, 'loop?/*.log'), (1, '*.log'):
        node.stop()
        check_all(serve(node, loops=loops))
        assert disk.samefile(node.data / 'store') and list(disk.glob(files))
    node.stop()
    assert [path.name for path in disk.iterdir() if path.is_dir()] == ['lost+found']


def test_loops_change_behind_a_symbolic_link(cluster):
    node, disk = single(cluster), cluster.directory / 'disk'
    disk.mkdir()
    node.data.mkdir()
    (node.data / 'store').symlink_to(disk)
    check_loops_change_on(node, disk)


def test_loops_change_on_a_mount_point(cluster):
    node = single(cluster)
    with mounted(node.data / 'store', '-t', 'tmpfs', '-o', 'size=64m', 'none') as disk:
        check_loops_change_on(node, disk)
        shutil.copytree(disk, node.data / 'store.new')  # older versions got stuck like this
        (node.data / 'store.new/COMPLETE').touch()
        check_all(serve(node))
        node.stop()
        assert not list(node.data.glob('store.new/*.log'))


def test_a_part_on_another_disk_is_not_moved(cluster):
    node = single(cluster, loops=2)
    (cluster.directory / 'disk').mkdir()
    (node.data / 'store').mkdir(parents=True)
    (node.data / 'store/loop1').symlink_to(cluster.directory / 'disk')
    put_all(serve(node))
    node.stop()
    check_refused(node, 'loop1 is a mount point or a symbolic link', loops=3)
    check_all(serve(node, loops=2))


def fill(node, keys, size):
    """Puts until the disk is full; returns the keys that were taken."""
    taken = []
    for key in keys:
        try:
            patiently(node.call, 'put', BUCKET, key, bytes(size), wanted='disk_full')
        except Refused as error:
            assert error.code == 'disk_full', error
            return taken
        taken.append(key)
    raise AssertionError('it never filled up')


def test_a_full_disk_with_many_loops_takes_restarts_and_deletes(cluster):
    node = single(cluster, loops=8)
    with mounted(node.data, '-t', 'tmpfs', '-o', 'size=26m', 'none') as disk:
        taken = fill(serve(node), map(str, range(1000)), 100000)
        assert len(taken) > 60, len(taken)
        for part in range(3):
            node.kill()
            serve(node)
            for key in taken[part::3]:
                node.call('delete', BUCKET, key)
            assert shutil.disk_usage(disk).free > MIB
        for key in KEYS:
            wait_until('space returns', lambda key=key: node.call(
                'put', BUCKET, key, bytes(100000), {'overwrite': True}))
        node.stop()
        assert 'write-failed' not in node.log(), node.log()


def test_one_loop_gets_the_space_of_the_spares_of_idle_loops(cluster):
    node = single(cluster, loops=8)
    with mounted(node.data, '-t', 'tmpfs', '-o', 'size=48m', 'none') as disk:
        serve(node)
        keys = (key for key in map(str, range(2000))
                if node.call('locate', BUCKET, key)['partition'] % 8 == 0)
        assert len(fill(node, keys, 1000000)) > 30
        assert shutil.disk_usage(disk).free > MIB
        node.stop()


def take_all_space(disk):
    with contextlib.suppress(OSError), open(disk / 'filler', 'wb', buffering=0) as filler:
        for _ in range(64):
            filler.write(bytes(MIB))
    assert shutil.disk_usage(disk).free == 0


def test_a_node_without_any_space_still_records_a_change_and_its_stop(cluster):
    node = single(cluster)
    with mounted(node.data, '-t', 'tmpfs', '-o', 'size=6m', 'none') as disk:  # no spares fit
        put_all(serve(node))
        take_all_space(disk)
        members = (node.data / 'cluster').read_bytes()
        command(node, 'weight a=50 --force')
        wait_until('it has saved the change', lambda: (node.data / 'cluster').read_bytes() != members)
        check_all(node)
        node.stop()
        check_all(serve(node))
        node.stop()


def test_a_node_without_any_space_answers_reads_and_goes_on_by_itself(cluster):
    node, keys = single(cluster), [letter * 1000 for letter in 'abcdefgh']
    with mounted(node.data, '-t', 'tmpfs', '-o', 'size=6m', 'none') as disk:  # no spares fit
        put_all(serve(node))
        for key in keys:
            node.call('put', BUCKET, key, b'v', {'dw': 1})
        take_all_space(disk)
        with node.connect() as client, contextlib.suppress(ConnectionError):  # but it never hangs
            client.pipeline([(method, BUCKET, key, {'timeout_ms': 500})
                             for method in ('delete', 'get') for key in keys])
        assert 'No space left' in node.log(), node.log_end()
        check_all(node)
        refused('disk_full', '', node.call, 'delete', BUCKET, KEYS[0])
        assert node.status()['disk_full'] and not node.status()['disk_failed']
        (disk / 'filler').unlink()
        wait_until('puts work', lambda: node.call('put', BUCKET, 'again', b'v', {'dw': 1}))
        node.kill()
        check_all(serve(node))
        assert node.call('get', BUCKET, 'again')['values'] == [b'v']
        node.stop()
