# SPDX-License-Identifier: Apache-2.0
"""On a kernel without IPv6, "every address" means those of IPv4, for each port of a node and a gateway."""
import pathlib
import socket

import pytest

from harness import call_filter
from harness.cluster import SLOW_S, free_port, wait_until, wait_whole
from harness.gateway import Gateway
from harness.named_hosts import CLIENT_PORT, NODE_PORT, named_hosts


@pytest.mark.parametrize('anywhere', ['*', '[::]'])
def test_every_port_of_a_node_opens(cluster, anywhere):
    ports = {'listen_node': NODE_PORT, 'listen_client': CLIENT_PORT, 'listen_internal': 7301,
             'listen_admin': 7601}
    with named_hosts(cluster) as site:
        nodes = site.add_group(2, partitions=16, loops=2,
                               **{setting: f'{anywhere}:{port}' for setting, port in ports.items()})
        for node in nodes:
            node.forbidden = call_filter.IPV6
            site.names.answers[node.name] = [f'fd77:2::{node.host.number}', node.host.addresses['default']]
        wait_whole([node.start() for node in nodes])
        for port in ports.values():
            socket.create_connection(('10.77.2.11', port), SLOW_S).close()
        assert 'address-unusable' not in nodes[0].log()


@pytest.mark.parametrize('switched_off_by', ['boot', 'sysctl'])
def test_a_name_with_both_versions_is_not_waited_for(cluster, switched_off_by):
    with named_hosts(cluster) as site:
        node, _ = site.add_group(2, listen_node=f'n1:{NODE_PORT}')
        if switched_off_by == 'boot':
            node.forbidden = call_filter.IPV6
        else:
            with node.host.entered():  # It holds only for the host's own namespace.
                pathlib.Path('/proc/sys/net/ipv6/conf/all/disable_ipv6').write_text('1')
        site.names.answers['n1'] = ['fd77:2::11', '10.77.2.11']
        wait_until('it answers', node.start().status)
        assert 'node_address=10.77.2.11:' in node.log() and 'setting=listen_node' not in node.log()


def test_both_ports_of_a_gateway_open(cluster):
    with named_hosts(cluster) as site:
        node, = site.start(1, partitions=16)
        gateway = Gateway(cluster, [node], '--insecure', '--redis', '[::]:7479', host='[::]')
        gateway.forbidden = call_filter.IPV6
        gateway.start()
        with socket.create_connection(('10.77.2.10', 7479), SLOW_S) as redis:
            redis.sendall(b'PING\r\n')
            assert redis.recv(100) == b'+PONG\r\n'


def test_one_ipv6_address_is_refused_with_the_cause(cluster):
    node = cluster.add('a', listen_client=f'[::1]:{free_port()}')
    gateway = Gateway(cluster, [node], host='[::1]')
    node.forbidden = gateway.forbidden = call_filter.IPV6
    for process in node.start(), gateway.start(ready=False):
        assert process.wait_ended() != 0
        assert 'IPv6 is switched off here, so use an IPv4 address' in process.log()
