#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The store of a single node: limits of the process, missing parts, mount points, full disks."""
import os
import resource
import subprocess

from cluster import (SHOALD, Refused, Skipped, environment, free_block, patiently, run, shoald,
                     wait_until)

BUCKET = 'store'
KEYS = [f'key{number}' for number in range(40)]
LOOPS_MAX = 8
MIB = 1 << 20


def single(cluster, **settings):
    return cluster.add('a', segment_bytes='1 MiB', loop_port_step=1, partitions=64,
                       listen_client=f'127.0.0.1:{free_block(LOOPS_MAX)}',
                       listen_node=f'127.0.0.1:{free_block(LOOPS_MAX)}', **settings)


def serve(node, **settings):
    node.settings.update(settings)
    wait_until('it serves', node.start().serves)
    return node


def put_all(node):
    for key in KEYS:
        patiently(node.call, 'put', BUCKET, key, key.encode(), {'dw': 1})


def check_all(node):
    assert node.status()['catching_up'] is None, node.status()
    for key in KEYS:
        assert patiently(node.call, 'get', BUCKET, key)['values'] == [key.encode()], key


def check_refused(node, words, prepare=None, **settings):
    node.settings.update(settings)
    result = shoald('--config', node.write_config(), prepare=prepare, timeout=15)
    assert result.returncode == 1 and words in result.stderr, result


def test_an_unreadable_page_fails_a_read_and_not_the_process(cluster):
    node = serve(single(cluster))
    put_all(node)
    for key in 'large', 'in the next segment':
        node.call('put', BUCKET, key, bytes(MIB * 3 // 4), {'dw': 1})
    check_all(node)  # from now on these pages are read through memory
    if 'reads-wait' in node.log():
        raise Skipped('this file system is not read through memory')
    os.truncate(min(node.data.glob('store/*.log')), 0)
    with node.connect() as client:
        assert isinstance(client.pipeline([('get', BUCKET, KEYS[0])])[0], Refused)
    assert 'store-damaged' in node.log(), node.log_end()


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


if __name__ == '__main__':
    run(globals())
