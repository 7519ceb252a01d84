# SPDX-License-Identifier: Apache-2.0
"""The status names a node that its peers cannot reach at the address that it advertises."""
import re

from harness.cluster import wait_until, wait_whole
from harness.named_hosts import NODE_PORT, named_hosts


def on_addresses(node):
    return {each['name']: each['text'] for each in node.status()['advice'] if each['about'] == 'address'}


def test_every_node_names_each_wrong_address_until_a_restart_has_mended_it(cluster):
    with named_hosts(cluster) as site:
        good, *wrong = nodes = site.start(5, partitions=64)
        advertised = {'n2': f'10.77.1.12:{NODE_PORT}', 'n3': '10.77.2.13:7',
                      'n4': f'10.77.2.99:{NODE_PORT}', 'n5': f'10.77.2.11:{NODE_PORT}'}
        in_two_networks, with_wrong_port, *_ = wrong
        for node in wrong:
            node.stop()
        in_two_networks.host.connect('admin')
        with_wrong_port.settings['advertise_node'] = 'n3:7'
        site.names.answers.update(n4=['10.77.2.99'], n5=[good.host.addresses['default']])
        for node in wrong:
            node.start()

        wait_until('all nodes name the four', lambda: all(
            on_addresses(node).keys() == advertised.keys() for node in nodes))
        for name, text in on_addresses(good).items():
            source = f'{site.hosts[name].addresses["default"]}:{NODE_PORT}'
            assert f'{name} sends from {source}, but advertises {advertised[name]},' in text
            assert 'advertise_node' in text and 'a restart' in text
        status = good.status()
        assert status['verdict']['title'] == 'Alarm'
        assert not re.search('firewall|replace|start it', str([status['advice'], status['verdict']]))
        assert 'give_up' not in [each['about'] for node in wrong for each in node.status()['advice']]

        for node in wrong:
            node.stop()
        in_two_networks.host.disconnect('admin')
        with_wrong_port.settings['advertise_node'] = f'n3:{NODE_PORT}'
        site.names.answers.clear()
        for node in wrong:
            node.start()
        wait_until('all nodes are healthy', lambda: all(
            node.status()['verdict']['title'] == 'Healthy' for node in nodes))


def test_the_advice_allows_for_a_firewall_between_hosts_with_several_addresses(cluster):
    with named_hosts(cluster) as site:
        *others, blocked = nodes = site.add_group(partitions=64)
        for node in others:
            second = site.address('default', 100 + node.host.number)
            node.host.ip(f'address add {second}/24 dev eth2')
            node.settings['advertise_node'] = f'{second}:{NODE_PORT}'
        wait_whole([node.start() for node in nodes])
        blocked.stop()
        blocked.host.ip(f'rule add ipproto tcp dport {NODE_PORT} blackhole')
        blocked.start()

        wait_until('it names the others', lambda: on_addresses(blocked).keys() == {'n1', 'n2'})
        assert all('let TCP pass' in text for text in on_addresses(blocked).values())
        assert 'check the network' in blocked.status()['verdict']['absence']
