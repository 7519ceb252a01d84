# SPDX-License-Identifier: Apache-2.0
"""A node that has lost its disk forms no second cluster, and scripts need not wait for gossip."""
import itertools
import shutil
import subprocess

import pytest

from harness.changes import command, repeating
from harness.cluster import SLOW_S, TOOL, environment, free_port, refused, shoal, wait_until, wait_whole
from harness.faults import Faults

pytestmark = pytest.mark.quick

SMALL = {'segment_bytes': '1 MiB', 'partitions': 16}


def change(node, *words):
    done = shoal(*words, '--wait', '--node', node.address)
    assert done.returncode == 0, done


def grown(cluster):
    """A cluster that began with one node. That node is the only seed of all three."""
    first, = cluster.start('a', **SMALL)
    later = [cluster.add(name, seed=first.settings['seed'], **SMALL).start() for name in 'bc']
    change(first, 'add', 'b', 'c')
    wait_whole([first, *later])
    first.call('put', 'b', 'k', b'v', {'w': 3})
    return first, *later


def lose_disk(node):
    node.kill()
    shutil.rmtree(node.data)


def wait_for(node, words):
    wait_until(f'{node.name} says {words!r}', lambda: words in (node.status()['waiting_for'] or ''))


def assert_clients_find_the_data(nodes):
    addresses = ','.join(node.address for node in nodes)
    for _ in range(3):
        done = shoal('get', 'b', 'k', variables={'SHOAL_NODES': addresses})
        assert (done.returncode, done.stdout.strip()) == (0, 'v'), done
    assert shoal('health', '--node', nodes[0].address).returncode != 0


def test_the_first_node_is_replaced_when_it_has_lost_its_disk(cluster):
    a, b, c = nodes = grown(cluster)
    lose_disk(a)
    a.settings['seed'] = [node.settings['listen_node'] for node in nodes]
    a.start()
    wait_for(a, 'shoal replace')
    assert_clients_find_the_data(nodes)
    change(b, 'replace', 'a', 'a')
    wait_whole(nodes)
    assert a.call('get', 'b', 'k', {'r': 3})['values'] == [b'v']


def test_a_second_cluster_stops_serving_when_the_first_returns_without_its_seed(cluster):
    a, b, c = nodes = grown(cluster)
    for node in b, c:
        node.kill()
        node.settings['seed'] = [f'127.0.0.1:{free_port()}']
    lose_disk(a)
    wait_until('a has formed a cluster', a.start().serves)
    wait_whole([b.start(), c.start()])
    wait_for(a, 'has a member of its name')
    assert a.call('hello', {})['cluster_id'] is None
    refused('not_ready', '', a.call, 'layout')
    assert_clients_find_the_data(nodes)


def test_a_seed_whose_name_resolves_late_is_asked(cluster):
    a, b, _ = grown(cluster)
    lose_disk(a)
    own = f'127.0.0.1:{free_port()}'  # the members do not call this address
    a.settings.update(listen_node=own, seed=[own, f'pod.test:{b.node_port}'])
    Faults(a).lookups_fail = 1
    wait_for(a.start(), 'shoal replace')
    assert ' serving layout=' not in a.log().rpartition(' start version=')[2]


def test_other_addresses_of_a_seed_delay_no_new_cluster(cluster):
    port = free_port()
    node = cluster.add('a', expect=['a'], listen_node=f'127.0.0.1:{port}', advertise_node=f'127.0.0.2:{port}',
                       seed=[f'127.0.0.1:{port}', f'[::1]:{port}'], **SMALL)
    wait_until('it serves', node.start().serves)
    assert node.log().count('an answer from the seed') < 2, node.log()  # a long wait is logged again


def test_add_waits_for_a_node_that_starts_later(cluster):
    first, = cluster.start('a', **SMALL)
    with subprocess.Popen([*TOOL, 'add', 'b', '--node', first.address], env=environment(), text=True,
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as tool:
        assert 'waiting up to 10 s' in tool.stderr.readline()
        second = cluster.add('b', seed=first.settings['seed'], **SMALL).start()
        assert tool.wait(SLOW_S) == 0, tool.stderr.read()
    wait_whole([first, second])


def test_writes_wait_for_a_new_member_that_is_slow_to_sync_its_first_epoch(cluster):
    old, = cluster.start('a', n_max=1, **SMALL)
    new = cluster.add('b', seed=f'127.0.0.1:{old.node_port}', n_max=1, **SMALL)
    faults, keys = Faults(new), map(str, itertools.count())
    new.start()
    wait_until('a knows b', lambda: [each['name'] for each in old.status()['members']].count('b'))
    faults.sync_ms = 400
    with old.connect() as client:
        with repeating(lambda: client.call('put', 'b', next(keys), 'v')):
            command(old, 'add b')
            # Next, each loop waits for four syncs of its state. After a second, it would count as down.
            wait_until('b serves', lambda: 'info serving' in new.log(), steady=True)
            faults.sync_ms = 0
            wait_until('b shows its epoch', lambda: new.status()['epoch'])
