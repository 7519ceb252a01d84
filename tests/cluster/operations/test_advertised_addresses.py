# SPDX-License-Identifier: Apache-2.0
"""A node advertises an address that its peers can use, or names the cause."""
import pathlib
import re
import shutil
import signal

import pytest

from harness import call_filter
from harness.cluster import shoal, wait_until, wait_whole
from harness.doctor import wait_check
from harness.named_hosts import NODE_PORT, named_hosts


def add_ipv6(site, host, number):
    host.ip(f'address add fd77:2::{number}/64 nodad dev eth2')
    site.names.answers[host.name] = [f'fd77:2::{number}', host.addresses['default']]


def advice(node, about='own_address'):
    return ' '.join(each['text'] for each in node.status()['advice'] if each['about'] == about)


def wait_started(node):
    """Also waits until the node handles SIGTERM, or the orderly stop after the test would kill it."""
    def handles_sigterm():
        status = pathlib.Path(f'/proc/{node.pid}/status').read_text()
        return int(re.search(r'SigCgt:\s+(\w+)', status)[1], 16) & (1 << (signal.SIGTERM - 1))
    wait_until('it has started', lambda: node.starts() and handles_sigterm())


def wait_told(node, *words):
    wait_until('its status and log say so',
               lambda: all(word in advice(node) and word in node.log() for word in words))


def test_nodes_with_both_versions_of_ip_serve_and_move(cluster):
    with named_hosts(cluster) as site:
        n1, n2 = nodes = site.add_group(2, partitions=16)
        for host in site.hosts.values():
            add_ipv6(site, host, host.number)
        wait_whole([node.start() for node in nodes])
        assert shoal('put', 'b', 'k', 'v', '--consistency', 'all', '--node', n1.address).returncode == 0
        assert 'address-unusable' not in n1.log() + n2.log()

        site.names.answers['n2'] = ['fd77:2::50']
        n2.host.disconnect()
        n2.host.connect(number=50)
        wait_told(n2, 'has lost its address 10.77.2.12:7501, and n2:7501 gives no IPv4 address')
        add_ipv6(site, n2.host, 50)
        wait_until('it has moved', lambda: 'node_address=10.77.2.50:' in n2.log())
        wait_whole(nodes)
        assert not advice(n2)


@pytest.mark.parametrize('listen, first', [
    ('0.0.0.0', '127.0.1.1'), ('n1', '127.0.1.1'), ('10.77.2.11', '10.77.1.11'), ('[::]', 'fe80::1')])
def test_a_useless_address_of_the_name_is_passed_over(cluster, listen, first):
    with named_hosts(cluster) as site:
        node, _ = site.add_group(2, listen_node=f'{listen}:{NODE_PORT}')
        node.host.connect('admin')
        site.names.answers['n1'] = [first, '10.77.2.11']
        wait_started(node.start())
        assert 'node_address=10.77.2.11:' in node.log()


def test_a_node_waits_for_a_late_address_instead_of_changing_its_version_of_ip(cluster):
    with named_hosts(cluster) as site:
        node, _ = site.add_group(2, listen_node=f'n1:{NODE_PORT}')
        add_ipv6(site, node.host, 99)
        site.names.answers['n1'] = ['fd77:2::11', '10.77.2.11']
        node.start()
        wait_until('it waits or starts', lambda: 'no such address' in node.log() or node.starts())
        add_ipv6(site, node.host, 11)
        wait_started(node)
        assert 'node_address=[fd77:2::11]:' in node.log()


def bind_anything(host):
    """Sets ip_nonlocal_bind, as users of keepalived do. It holds only for the host's own namespace."""
    with host.entered():
        for version in 4, 6:
            pathlib.Path(f'/proc/sys/net/ipv{version}/ip_nonlocal_bind').write_text('1')


@pytest.mark.parametrize('binds_anything', [False, True])
def test_a_node_waits_for_its_only_ipv6_address_although_the_resolver_puts_it_last(cluster, binds_anything):
    with named_hosts(cluster) as site:
        node, _ = site.add_group(2, listen_node=f'n1:{NODE_PORT}')
        if binds_anything:
            bind_anything(node.host)
        site.names.answers['n1'] = []
        node.start()
        wait_until('it waits for its name', lambda: 'unresolved' in node.log())
        site.names.answers['n1'] = ['fd77:2::11', '10.77.2.11']
        wait_until('it waits or starts', lambda: "lacks the name's IPv6" in node.log() or node.starts())
        add_ipv6(site, node.host, 11)
        wait_started(node)
        assert 'node_address=[fd77:2::11]:' in node.log()


def test_an_ipv6_address_that_never_comes_is_named_only_while_members_are_silent(cluster):
    with named_hosts(cluster) as site:
        n1, n2 = nodes = site.add_group(2, partitions=16)
        wait_whole([node.start() for node in nodes])
        n1.stop()
        n2.stop()
        newcomer = site.add_node('n3', seed=[f'10.77.2.99:{NODE_PORT}'],  # Long names leave the least room.
                                 expect=['n3', *(f'shoal-production-{number}' for number in range(9))])
        for node in n1, newcomer:
            name = node.host.name
            node.settings['listen_node'] = f'{name}:{NODE_PORT}'
            site.names.answers[name] = [f'fd77:2::{node.host.number}', node.host.addresses['default']]
            node.start()
        for node in n1, newcomer:
            wait_until('it names the cause', lambda: str(node.status()['waiting_for']).endswith(
                'started before its IPv6 or IPv4 address (then restart it)'))
        wait_until('it advises', lambda: 'If the silent members use IPv6, restart n1' in advice(n1))
        wait_whole([n1, n2.start()])
        wait_until('the advice is gone', lambda: not advice(n1))


def test_an_address_behind_nat_is_no_problem_where_any_address_can_be_bound(cluster):
    with named_hosts(cluster) as site:
        node = site.add_node('n1', listen_node=f'10.77.2.11:{NODE_PORT}',
                             advertise_node=f'10.77.2.99:{NODE_PORT}')
        bind_anything(node.host)
        wait_until('it serves', node.start().serves)
        assert not advice(node) and 'address-unusable' not in node.log()


@pytest.mark.parametrize('setting', ['listen_node', 'listen_client', 'listen_admin'])
@pytest.mark.parametrize('host', ['[fe80::1%eth2]', '[FE80::1%absent]', 'near'])
def test_a_link_local_address_to_listen_at_is_refused_with_the_cause(cluster, setting, host):
    with named_hosts(cluster) as site:
        node = site.add_node('n1', **{setting: f'{host}:7777'})
        site.names.answers['near'] = ['fe80::1']
        assert node.start().wait_ended() == 1
        assert f'{setting} = {host}:7777: a node cannot listen at a link-local' in node.log()


def test_a_seed_that_leads_to_the_node_itself_is_not_called_silent(cluster):
    """The node's second address stands for a load balancer. A silent seed beside it is the larger problem."""
    with named_hosts(cluster) as site:
        n1, n2, _ = site.add_group()
        for node, more in (n1, []), (n2, [f'10.77.2.99:{NODE_PORT}']):
            node.host.connect('proxy')
            node.settings['seed'] = [f'{node.host.addresses["proxy"]}:{NODE_PORT}', *more]
            node.start()
        wait_until('n1 says so', lambda: str(n1.status()['waiting_for']).endswith(
            '`seed` leads to this node itself: use a name with the addresses of all nodes, and no load '
            'balancer'))
        wait_until('n2 blames the silent seed', lambda: 'firewall' in str(n2.status()['waiting_for']))


def test_the_first_node_under_a_name_for_all_nodes_suspects_no_load_balancer(cluster):
    with named_hosts(cluster) as site:
        node, _ = site.add_group(2, listen_node=f'*:{NODE_PORT}', seed=[f'nodes:{NODE_PORT}'])
        add_ipv6(site, node.host, 11)
        site.names.answers['nodes'] = ['fd77:2::11', '10.77.2.11']
        node.start()
        wait_until('it says so', lambda: str(node.status()['waiting_for']).endswith('names this node alone'))


@pytest.mark.parametrize('listen, only, words', [
    ('0.0.0.0', 'fd77:2::11', 'listens only for IPv4. Use [::] in listen_node'),
    ('0.0.0.0', '127.0.1.1', 'a loopback address'),
    ('n1', '127.0.1.1', 'a loopback address'),
    ('127.0.0.1', '10.77.2.11', 'listens only on loopback'),
    ('10.77.2.11', '10.77.1.11', 'listens at another address'),
    ('[::]', 'fe80::1', 'a link-local address')])
def test_a_name_without_a_usable_address_is_reported(cluster, listen, only, words):
    with named_hosts(cluster) as site:
        node, _ = site.add_group(2, listen_node=f'{listen}:{NODE_PORT}')
        node.host.connect('admin')
        site.names.answers.update(n1=[only], n2=['10.77.2.12'])
        wait_told(node.start(), words, 'advertise_node = n1:7501', '/etc/hosts')
        assert node.log().count('address-unusable') == 1


def test_loopback_is_no_problem_if_the_seeds_are_on_this_machine(cluster):
    with named_hosts(cluster) as site:
        site.names.answers['n1'] = ['127.0.1.1']
        node, = site.start(1, seed=[f'10.77.2.11:{NODE_PORT}'])
        assert not advice(node) and 'address-unusable' not in node.log()


def test_a_doubtful_address_fails_no_health_check(cluster):
    with named_hosts(cluster) as site:
        node = site.add_node('n1', advertise_node=f'[fd77:2::11]:{NODE_PORT}').start()
        wait_told(node, 'listens only for IPv4')
        wait_until('it is healthy', lambda: node.status()['verdict']['title'] == 'Healthy')
        assert shoal('health', '--node', node.address).returncode == 0


def test_a_node_names_peers_and_seeds_of_a_version_that_it_lacks(cluster):
    with named_hosts(cluster) as site:
        n1, n2, n3 = site.add_group()
        add_ipv6(site, n2.host, 12)
        n2.settings.update(listen_node=f'[::]:{NODE_PORT}', advertise_node=f'[fd77:2::12]:{NODE_PORT}')
        n3.settings['seed'] = [f'[fd77:2::99]:{NODE_PORT}']
        n1.settings['seed'] = n2.settings['seed'] = [f'n1:{NODE_PORT}']
        for node in n1, n2, n3:
            node.start()
        wait_until('n1 names n2', lambda: 'cannot gossip with n2 at [fd77:2::12]' in advice(n1))
        wait_until('n3 names its seeds', lambda: 'version of IP' in str(n3.status()['waiting_for']))


def test_founders_that_miss_each_others_gossip_name_connection_tracking(cluster):
    with named_hosts(cluster) as site:
        nodes = site.add_group()
        nodes[2].host.ip(f'rule add ipproto udp dport {NODE_PORT} blackhole')
        for node in nodes:
            node.start()
        wait_until('all name it', lambda: all(
            'NAT or stale connection tracking' in str(node.status()['waiting_for']) for node in nodes))


def test_a_seed_that_refuses_a_copy_is_not_called_silent(cluster):
    a, b = cluster.start('ab', partitions=16)
    copy = cluster.add('b', partitions=16, seed=[a.settings['listen_node']])
    b.stop()
    shutil.copytree(b.data, copy.data)
    wait_whole([a, b.start()])
    copy.start()
    wait_until('the copy stays out', lambda: 'stays out' in str(copy.status()['waiting_for']))
    copy.stop()
    b.stop()
    copy.start()
    wait_until('a silent seed would have been reported', lambda: copy.status()['uptime_ms'] > 4000)
    wait_until('it names only that cause', lambda: str(copy.status()['waiting_for']).endswith('its data_dir'))


@pytest.mark.nightly
@pytest.mark.parametrize('restarts', [False, True])
def test_the_advice_on_a_member_without_udp_names_connection_tracking(cluster, restarts):
    with named_hosts(cluster) as site:
        n1, _, n3 = site.start(partitions=16)
        n3.host.ip(f'rule add ipproto udp dport {NODE_PORT} blackhole')
        if restarts:
            n3.stop()
            n3.start()
        wait_until('both sides name it', lambda: all(
            'NAT or stale connection tracking' in str(node.status()) for node in (n1, n3)), 90)


def test_a_node_that_cannot_list_its_addresses_warns(cluster):
    with named_hosts(cluster) as site:
        node = site.add_node('n1')
        node.forbidden = call_filter.NETLINK
        wait_until('it serves', node.start().serves)
        wait_until('it warns', lambda: 'AF_NETLINK' in node.log())
        wait_check(node, 'system', 'failed', 'cannot list')
