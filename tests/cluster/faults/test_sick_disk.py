# SPDX-License-Identifier: Apache-2.0
"""A node with a slow disk does not hold up requests, and a node whose disk has failed goes on by
itself when the errors end. tests/sim/scenarios/sickness.c has the cases that take longer."""
import itertools

import pytest

from harness.cluster import Refused, shoal, shoald, wait_until, wait_whole
from harness.faults import Faults

BUCKET = 'sick'
KEYS = [f'key{i}' for i in range(30)]


def with_faults(cluster, names, **settings):
    nodes = cluster.add_group(names, segment_bytes='1 MiB', **settings)
    faults = Faults(nodes[0])
    wait_whole([node.start() for node in nodes])
    return nodes, faults


def disk_of_a(node):
    return next(member['disk'] for member in node.status()['members'] if member['name'] == 'a')


def put_until(what, node, condition):
    """Puts new keys until the condition holds. Returns those that were acknowledged."""
    acknowledged, numbers = [], itertools.count()

    def holds():
        key = f'{what} {next(numbers)}'
        try:
            with node.connect() as client:
                client.call('put', BUCKET, key, key.encode())
            acknowledged.append(key)
        except (Refused, OSError, EOFError):  # a store that fails closes its connections
            pass
        return condition()
    wait_until(what, holds)
    return acknowledged


def check_values(node, keys, **options):
    for key in keys:
        assert node.call('get', BUCKET, key, options)['values'] == [key.encode()], key


def wait_recovered(node):
    wait_until('it has restarted', lambda: node.log().count(' serving layout=') == 2)
    node.drop_client()
    assert 'disk-recovered' in node.log() and 'stopped clean=yes' in node.log(), node.log_end()
    assert node.status()['catching_up'] is None


@pytest.mark.timed
def test_requests_go_around_a_slow_disk(cluster):
    nodes, faults = with_faults(cluster, 'abc')
    a, b, _ = nodes
    wait_until('all vote', lambda: not any(node.status()['register_partitions_waiting'] for node in nodes))
    faults.write_ms = 150
    keys = put_until('all know it', b, lambda: all(disk_of_a(node) == 'slow' for node in nodes))
    assert f'disk-slow data_dir="{a.data}"' in a.log()
    assert 'the disk of a is slow' in shoal('status', '--node', b.address).stdout

    faults.write_ms = 3000  # a request that needs this disk now times out
    for node, key in zip(itertools.cycle(nodes), KEYS):
        options = {'timeout_ms': 2500}
        node.call('register_put', BUCKET, key, key.encode(), options)
        assert node.call('register_get', BUCKET, key, options)['value'] == key.encode()
        node.call('put', BUCKET, key, key.encode(), options)
        assert node.call('get', BUCKET, key, options)['values'] == [key.encode()]

    faults.write_ms = 0
    check_values(a, keys + KEYS, r='all')
    a.stop()
    assert shoald('--check', a.data).returncode == 0


@pytest.mark.timed
def test_a_late_answer_costs_the_connection_only_if_the_disk_hangs(cluster):
    def get_during_a_write():
        """The answer to a get waits for all writes before it."""
        client.send('put', BUCKET, 'k', b'v')
        client.call('ping')
        client.send('get', BUCKET, 'other', {'timeout_ms': 20})
        return client.receive(), client.receive()

    [a], faults = with_faults(cluster, 'a', default_dw=0)
    faults.write_ms = 120
    a.call('put', BUCKET, 'k', b'v')  # after a slow write, a helper thread does the next ones
    with a.connect() as client:
        for _ in range(12):  # the node looks for hanging writes twice a second
            get_during_a_write()
        faults.write_ms = 2000
        with pytest.raises(ConnectionError):
            get_during_a_write()
    faults.write_ms = 0
    assert a.log().count('client-closed') == 1


def test_a_node_writes_again_when_write_errors_end(cluster):
    nodes, faults = with_faults(cluster, 'abc')
    a, b, _ = nodes
    faults.writes_fail = 1
    keys = put_until('b knows it', b, lambda: disk_of_a(b) == 'failed')
    assert 'the disk of a reports errors' in shoal('status', '--node', b.address).stdout
    wait_until('it has tried again', lambda: a.log().count('write-failed') >= 3)
    faults.writes_fail = 0
    wait_recovered(a)
    wait_whole(nodes)
    b.call('put', BUCKET, 'all', b'all', {'pw': 3, 'dw': 3, 'overwrite': True})
    check_values(a, keys, r='all')


def test_the_only_node_keeps_what_it_acknowledged_while_syncs_failed(cluster):
    """The writes are slow too, so the sync fails while the helper thread has some of them."""
    [a], faults = with_faults(cluster, 'a', default_dw=0)
    faults.write_ms = 120
    keys = put_until('it is slow', a, lambda: 'disk-slow' in a.log())
    faults.syncs_fail = 1000
    keys += put_until('it has failed', a, lambda: 'disk-failed' in a.log())
    wait_until('it has tried again', lambda: a.log().count('sync-failed') >= 3)
    faults.syncs_fail = faults.write_ms = 0
    wait_recovered(a)
    check_values(a, keys)
    a.stop()
    assert shoald('--check', a.data).returncode == 0
