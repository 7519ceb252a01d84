# SPDX-License-Identifier: Apache-2.0
"""The dashboard's figures, and its verdict as the page's own code gives it in Node.js."""

import pytest

from harness.admin import ask, with_admin
from harness.changes import LEAST_MEMORY, overfill
from harness.cluster import free_block, free_port, shoal, wait_until, wait_whole
from harness.regions import delaying, found
from harness.verdict import answer_of, evaluated, verdict_on_page

ARRIVES = 4


def wait_on_page(node, *phrases):
    """Returns the title of the first verdict that has all these phrases."""
    def title():
        title, text = verdict_on_page(node)
        return all(each in text for each in phrases) and title
    return wait_until(f'the page of {node.name} says {phrases}', title)


def check_figures(nodes):
    first = nodes[0]
    wait_until('all have figures', lambda: all(node.status()['uptime_ms'] > 4500 for node in nodes))
    assert len(answer_of(first)['cluster']['figures']) == 1, 'figures were sent while nobody looked'
    for count, node in enumerate(nodes, 1):
        for _ in range(10 * count):
            node.call('put', 'secret-bucket', 'secret-key', 'v', {'w': 'all', 'lww': True})

    def counted():
        sums = answer_of(first)['cluster']
        return sums['recent']['nodes'] == 3 and sum(each['writes'] for each in sums['history']) == 60
    wait_until('the first node shows the writes of all', counted)
    assert sum(each['writes'] for each in answer_of(first)['history']) == 10
    assert 'secret-' not in ask(first, '/dashboard.json')[1]


def check_ring(node, arriving):
    """The ring has the layout's owners, and marks the partitions that the new member gets."""
    answer, layout = answer_of(node), node.call('layout')
    ring = evaluated(answer, 'partitionsOf(real.ring)')
    ids = [f'{member["id"]:016x}' for member in layout['members']]
    assert [owner['id'] for owners in ring for owner in owners[:3]] == \
        [ids[i] for i in layout['owners'][1::2]]
    assert [owner['id'] for owners in ring for owner in owners if owner['state'] & ARRIVES] == \
        [f'{arriving.status()["id"]:016x}'] * answer['status']['epoch']['copies']


def wait_for_events(node, name, *kinds):
    wait_until(f'the last events are {kinds}', lambda: list(reversed(kinds)) == [
        event['kind'] for event in answer_of(node)['events'] if event['name'] == name][:len(kinds)])


@pytest.mark.nightly
def test_the_dashboard_adds_up_the_nodes_and_is_healthy_only_when_nothing_is_stuck(cluster):
    first, *_ = nodes = with_admin(cluster, 'abc')
    first.client_port, first.node_port = free_block(2), free_block(2)
    first.settings.update(loops=2, listen_client=first.address, listen_node=f'127.0.0.1:{first.node_port}')
    for node in nodes:
        node.settings['seed'] = [each.settings['listen_node'] for each in nodes]
        node.start()
    wait_whole(nodes)
    check_figures(nodes)
    wait_until('it is healthy', lambda: verdict_on_page(first)[0] == 'Healthy')

    overfill(first)
    port = free_port()
    small = cluster.add('d', seed=first.settings['seed'], memory_max=LEAST_MEMORY,
                        listen_admin=f'127.0.0.1:{port}').start()
    small.admin_port = port
    wait_on_page(first, 'shoal add d --wait')
    assert shoal('add', 'd', '--force', '--node', first.address).returncode == 0
    for node in first, small:
        assert wait_on_page(node, 'd cannot store', 'shoal cancel') in ('Stuck', 'Alarm')
    check_ring(first, small)

    assert shoal('cancel', '--wait', '--node', first.address).returncode == 0
    wait_for_events(first, '', 'change_began', 'change_ended')
    nodes[2].kill()
    wait_for_events(first, 'c', 'down')
    wait_until('the page offers the command of the tool', lambda: all(
        'shoal replace c c' in text
        for text in (verdict_on_page(first)[1], shoal('status', '--node', first.address).stdout)))
    assert 'To follow the repair' not in verdict_on_page(first)[1]
    nodes[2].start()
    wait_for_events(first, 'c', 'down', 'back')


def links_of(node):
    links = evaluated(answer_of(node), 'linksOf(real)')
    return {(link['from']['name'], link['to']['name']): link for link in links}


@pytest.mark.nightly
def test_the_dashboard_shows_a_cut_between_two_other_regions(cluster):
    with delaying(cluster, 20) as wan:
        ports = {name: free_port() for name in ('eu', 'us', 'ap')}
        eu, us, _ = nodes = [wan.add(name, name, n_max=1, listen_admin=f'127.0.0.1:{port}')
                             for name, port in ports.items()]
        eu.admin_port = ports['eu']
        found([[node] for node in nodes])
        wait_until('all links are measured', lambda: all(
            link['round_trip_ms'] >= 30 and link['lag_known'] for link in links_of(eu).values()))
        wan.cut_between('us', 'ap')
        wait_until('us knows', lambda: {each['name']: each['state'] for each in us.status()['regions']} == {
            'eu': 'serving', 'us': 'serving', 'ap': 'away'})
        us.call('put', 'b', 'k', 'v')
        wait_until('eu shows the cut', lambda: {('us', 'ap'), ('ap', 'us')} == {
            ends for ends, link in links_of(eu).items() if link['cut']})
        wait_until('eu shows the lag of us', lambda: links_of(eu)['us', 'ap']['lag_ms'] > 0)
        assert wait_on_page(eu, 'no member of the region ap') == 'Alarm'


def test_the_colours_of_links_and_members_follow_the_advice_and_not_the_figures():
    def states(*advice):
        return evaluated({'advice': [{'about': about, 'name': name, 'alarm': about == 'memory'}
                                     for about, name in advice]}, '''(() => {
            const to = { name: 'us' };
            const links = [[9e3, 9e4], [8e3, 9e5]].map(([queue, lag]) => (
              { to, reported: true, whole: true, queue_ms: queue, lag_ms: lag }));
            const member = { name: 'b', state: 'alive', unfit: ['memory_full'] };
            return [...links.map((link) => linkState(real, links, link)[1]), stateOf(real, member)[0]];
        })()''')

    assert states(('wan', 'eu'), ('memory', 'c')) == ['up', 'up', 'warn']
    assert states(('wan', 'us'), ('lag', 'us'), ('memory', 'b')) == ['full', 'lags', 'bad']


@pytest.mark.nightly
def test_a_link_leads_only_to_where_the_browser_can_go():
    for page, admin, machine, link in (('127.0.0.1', '127.0.0.1:7602', '127.0.0.1', 'http://127.0.0.1:7602/'),
                                       ('10.0.0.1', '0.0.0.0:7601', '10.0.0.2', 'http://10.0.0.2:7601/'),
                                       ('n1.example', '10.1.0.2:7601', '10.0.0.2', 'http://10.1.0.2:7601/'),
                                       ('127.0.0.1', '0.0.0.0:7601', '172.18.0.3', ''),  # Compose
                                       ('localhost', '10.0.0.2:7601', '10.0.0.2', ''),  # a tunnel
                                       ('localhost', '127.0.0.1:7601', '10.0.0.2', ''),
                                       ('10.0.0.1', '0.0.0.0:7602', '127.0.0.1', '')):
        answer = {'cluster': {'figures': [{'id': 1, 'admin': admin}]}, 'page': page,
                  'member': {'id': 1, 'node_address': f'{machine}:7501'}}
        assert evaluated(answer, """(globalThis.location = { protocol: 'http:', hostname: real.page },
                                     dashboardOf(real, real.member))""") == link, answer


def test_the_ring_says_why_shares_differ():
    def members(*rows):
        return [{'region': 'default', 'zone': zone, 'weight': weight, 'partitions': owned}
                for zone, weight, owned in rows]
    even, zones, weights = evaluated([members(('a', 100, 1024), ('b', 100, 1024), ('b', 100, 1024)),
                                      members(('a', 100, 1024), ('b', 100, 512), ('b', 100, 512)),
                                      members(('', 200, 800), ('', 100, 400))], 'real.map(aboutShares)')
    assert 'replica' in even and 'zone' not in even + weights and 'weight' not in even + zones
    assert 'fewer nodes' in zones and 'weight' in weights
