# SPDX-License-Identifier: Apache-2.0
"""A running node that has lost its address follows its name to a new one. The unit test own_address has
more cases in which it must stay."""
import contextlib
import itertools
import signal
import socket
import time

import pytest

from harness.cluster import Refused, wait_until, wait_voting
from harness.faults import Faults
from harness.named_hosts import NODE_PORT, named_hosts

ALL = {'consistency': 'all', 'timeout_ms': 2000}


def wait_healed(nodes, starts):
    wait_until('they have moved', lambda: [node.starts() for node in nodes] == starts)
    wait_until('each writes to all',
               lambda: all(node.call('put', 'b', 'late', b'v', {**ALL, 'lww': True}) for node in nodes), 60)
    assert [node.starts() for node in nodes] == starts


def reconnect(node, number):
    node.host.disconnect()
    node.host.connect(number=number)


@pytest.mark.parametrize('ipv6', [False, True])
def test_two_nodes_that_swap_addresses_heal(cluster, ipv6):
    with named_hosts(cluster, ipv6) as site:
        n1, n2, n3 = nodes = site.add_group()
        n3.settings['listen_node'] = n3.settings.pop('advertise_node')
        wait_voting([node.start() for node in nodes])
        n1.call('put', 'b', 'early', b'v', {'w': 'all'})
        n2.host.disconnect()
        reconnect(n3, n2.host.number)
        n2.host.connect(number=n3.host.number)
        wait_healed(nodes, [1, 2, 2])
        assert n2.call('get', 'b', 'early')['values'] == [b'v']


def test_a_sighup_during_a_move_does_not_end_the_node(cluster):
    def hang_up_until_restarted():
        for _ in range(500):  # The restart has only a brief moment without a handler.
            node.process.send_signal(signal.SIGHUP)
            time.sleep(0.0002)
        return not node.running() or node.starts() == 2

    with named_hosts(cluster) as site:
        node, = site.start(1)
        reconnect(node, 50)
        wait_until('it has moved or ended', hang_up_until_restarted, steady=True)
        assert node.running()


def test_silent_seeds_delay_neither_a_move_nor_a_stop(cluster):
    with named_hosts(cluster) as site:
        site.names.upstream_silent = True
        nodes = site.add_group(2, seed=[f'{name}:{NODE_PORT}' for name in ('gone', 'n1', 'n2')])
        for node in nodes:
            node.variables['RES_OPTIONS'] = 'timeout:30 attempts:5'  # longer than this test waits
        wait_voting([node.start() for node in nodes])
        reconnect(nodes[1], 50)
        wait_healed(nodes, [1, 2])
        nodes[1].stop()


@pytest.mark.parametrize('settings', [
    {}, {'listen_node': f'n1:{NODE_PORT}'}, {'listen_node': f'n1:{NODE_PORT}', 'advertise_node': None}])
def test_a_node_does_not_follow_its_name_into_its_second_network(cluster, settings):
    with named_hosts(cluster) as site:
        node = site.add_node('n1', **settings)
        node.host.connect('proxy')
        wait_until('it serves', node.start().serves)
        site.names.answers['n1'] = [node.host.addresses['proxy']]
        asked = site.names.queries['n1']
        reconnect(node, 50)
        wait_until('it has asked several times', lambda: site.names.queries['n1'] >= asked + 6)
        assert 'address-changed' not in node.log()
        site.names.answers['n1'].append(node.host.addresses['default'])
        wait_healed([node], [2])
        assert f'node_address={node.host.addresses["default"]}:' in node.log()
        socket.create_connection((node.host.addresses['default'], NODE_PORT)).close()


def test_a_node_with_a_failed_disk_moves_only_when_its_writes_are_safe(cluster):
    def has_failed():
        with contextlib.suppress(Refused):
            node.call('put', 'b', f'key {next(numbers)}', b'v')
        return 'disk-failed' in node.log()

    with named_hosts(cluster) as site:
        node, numbers = site.add_node('n1'), itertools.count()
        faults = Faults(node)
        wait_until('it serves', node.start().serves)
        faults.syncs_fail = 1 << 30
        wait_until('its disk has failed', has_failed)
        reconnect(node, 50)
        wait_until('it waits', lambda: node.log().count('when its disk works again') > 1)
        site.names.silent = True  # The restart must not need the name again.
        faults.syncs_fail = 0
        wait_healed([node], [2])
        assert 'stopped clean=yes' in node.log()
        assert f'node_address={node.host.addresses["default"]}:' in node.log()
