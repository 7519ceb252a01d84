# SPDX-License-Identifier: Apache-2.0
"""The dashboard's figures, and its verdict as the page's own code gives it in Node.js."""
import shutil

import pytest

from harness.admin import ask, with_admin
from harness.changes import LEAST_MEMORY, overfill
from harness.cluster import Skipped, free_block, free_port, shoal, wait_until, wait_whole
from harness.regions import delaying, found
from harness.verdict import answer_of, evaluated, verdicts

ARRIVES = 4
AWAY = "member.state = 'dead'; status.verdict.title = 'Degraded'"
ADVICE = 'status.advice = [{about: "%s", name: "b", alarm: %s, text: "do so", command: "%s"}]'
CHANGE = 'status.epoch.changing = true; status.epoch.waits_for = [{name: "b", advice: "do so", %s}]'
REGION = 'status.regions.push({...status.regions[0], name: "u;s", %s})'
# Node b is in the region us. `link` is what it says of a third region.
LINK = '''member.region = "us";
    status.regions.push(...["us", "ap"].map((name) => ({...status.regions[0], name})));
    for (const {links} of cluster.figures) for (const each of links) each.members_up = 3;
    const link = has.links[2]; %s'''
FAIL = 'Object.assign(cluster.recent, {ms: 1e4, gets: 1e5, %s})'
# A change to a healthy answer of node a, in which `member` and `has` are of node b; the title; some words.
CASES = [
    ('', 'Healthy', 'nothing is stuck'),
    ('has.present = false', 'Healthy', ''),
    ('has.present = false; cluster.gathering = true', 'Checking', ''),
    ('status.members.push({...member, id: 1, stray: true, state: "dead"})', 'Healthy', ''),
    ('member.stray = true; member.name = "x;y"', 'Needs attention', "shoal add 'x;y' --wait"),
    (f'{AWAY}; ' + ADVICE % ('member', 'false', 'replace b NEW'), 'Degraded', 'Do so: shoal replace b NEW'),
    ('member.repair.behind = status.partitions_degraded = 1; status.verdict.title = "Recovering"',
     'Recovering', 'shoal repair --wait'),
    ('member.clock_differs = status.insecure = status.layout.zones_shared = true', 'Needs attention', 'NTP'),
    ('member.differs = ["tokens"]', 'Needs attention', '--print-config'),
    ('status.tls.error = "no key"', 'Needs attention', 'certificate files: no key'),
    ('member.differs = ["bucket"]', 'Needs attention', 'results depend on the node'),
    ('has.tls_unusable = true', 'Needs attention', 'b cannot use its certificate files. '),
    ('has.tls_overdue = true; has.tls_days_left = 2', 'Needs attention', 'of b has 2 days left'),
    ('has.needs_restart = true', 'Needs attention', 'b needs a restart'),
    ('has.not_ready = "why"', 'Alarm', 'b is not ready: why'),
    (REGION % 'state: "joining"' + '; member.region = "u;s"; has.not_ready = "why"',
     'Needs attention', 'b is not ready'),
    ('has.alone = has.no_majority = true', 'Alarm', 'No other machine answers b'),
    ('has.no_majority = true', 'Alarm', 'No majority of the members answers b'),
    ('has.memory_left_ms = 72e5', 'Alarm', "b's memory lasts about 2\xa0h"),
    ('has.disk_left_ms = 72e5', 'Alarm', "b's disk lasts about 2\xa0h"),
    ('has.partitions_below_quorum = 3', 'Alarm', 'As b sees it, less than a quorum'),
    ('has.registers_stopped = 3', 'Alarm', 'registers have no majority in 3 partitions'),
    ('has.partitions_degraded = 3', 'Needs attention', 'As b sees it, a copy is missing'),
    ('has.disk_full = 1', 'Alarm', 'The disk of b is nearly full'),
    ('has.disk_failed = 1', 'Alarm', 'The disk of b has failed'),
    ('has.memory_max = has.memory_bytes', 'Alarm', 'b has reached memory_max'),
    ('has.damaged = 1', 'Alarm', 'The store of b is damaged'),
    ('has.tokens_stale = 1', 'Alarm', 'revoked tokens'),
    ('has.move_still_ms = has.hints_still_ms = 59e3; has.purge_waiting_ms = 3e5', 'Healthy', ''),
    ('has.move_still_ms = 79e3', 'Stuck', 'moved none for 1\xa0min 19\xa0s'),
    ('has.hints_still_ms = 61e3', 'Stuck', 'b has delivered no hint'),
    ('has.purge_waiting_ms = 1e6; status.purge.waits_for = "c"', 'Stuck', 'to purge'),
    ('has.purge_waiting_ms = 9e7', 'Stuck', '1\xa0d 1\xa0h to purge'),
    ('has.registers_waiting = 5', 'Needs attention', 'before it votes'),
    ('has.registers_waiting = 5; member.repair.waits_for = "c"', 'Stuck', 'in 5 partitions until'),
    ('member.repair.uncopied = member.repair.failed = 1', 'Stuck', 'b cannot store'),
    ('member.repair.uncopied = 1; member.repair.waits_for = "c"', 'Stuck', 'without c'),
    (REGION % 'lag_ms: 59e3', 'Healthy', ''),
    (REGION % 'lag_ms: 61e3', 'Needs attention', 'writes of the last 1\xa0min 1\xa0s'),
    (ADVICE % ('registers', 'true', ''), 'Alarm', 'Do so. shoal status'),
    (ADVICE.replace('do so', 'b waits') % ('give_up', 'false', ''), 'Needs attention', 'b waits.'),
    (REGION % 'copies: 5', 'Needs attention', 'too few nodes for 5 copies'),
    (LINK % 'link.queue_ms = 900; link.lag_unknown = 1', 'Healthy', ''),
    (LINK % 'link.members_up = 0', 'Alarm', 'us and ap cannot reach each other'),
    (LINK % 'link.members_up = 0; has.layout_version++', 'Healthy', ''),
    (LINK % 'link.queue_ms = 1500', 'Needs attention', 'from us to ap is full'),
    (LINK % 'link.lag_ms = 61e3', 'Needs attention', 'ap may lack the writes in us'),
    (FAIL % 'errors: 1e5', 'Healthy', ''),
    (FAIL % 'writes: 50, unavailable: 50', 'Needs attention', '5 requests a second failed with unavailable'),
    (FAIL % 'timeouts: 4e3, overloaded: 4e3', 'Alarm', 'failed with timeout or overloaded'),
    ('status.purge.memory_left_ms = 9e7', 'Healthy', ''),
    ('status.purge.memory_left_ms = 72e5', 'Alarm', 'memory lasts about 2\xa0h'),
    (CHANGE % 'reason: "copy", for_ms: 1e7', 'Healthy', 'in progress'),
    (CHANGE % 'reason: "copy", full: true', 'Stuck', 'waits for b: do so'),
    (CHANGE % 'reason: "agree", for_ms: 61e3', 'Stuck', 'waits for b: do so'),
    ('status.epoch.changing = status.epoch.needs_force = true', 'Stuck', '--force'),
    ('Object.assign(status.epoch, {changing: true, held_ms: 1, goals: [{}]})', 'Stuck', 'shoal hold 0'),
    ('status.tls.overdue = status.tls.days_left = 1; globalThis.location = {protocol: "https:"}',
     'Needs attention', '1 day left. Renew it, and check: shoal status --tls --node'),
]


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


@pytest.mark.slow
def test_the_dashboard_adds_up_the_nodes_and_is_healthy_only_when_nothing_is_stuck(cluster):
    if not shutil.which('node'):
        raise Skipped('needs Node.js')
    first, *_ = nodes = with_admin(cluster, 'abc')
    first.client_port, first.node_port = free_block(2), free_block(2)
    first.settings.update(loops=2, listen_client=first.address, listen_node=f'127.0.0.1:{first.node_port}')
    for node in nodes:
        node.settings['seed'] = [each.settings['listen_node'] for each in nodes]
        node.start()
    wait_whole(nodes)
    check_figures(nodes)
    wait_until('it is healthy', lambda: verdicts(answer_of(first))[0][0] == 'Healthy')
    for case, (title, text) in zip(CASES, verdicts(answer_of(first), [change for change, _, _ in CASES])):
        assert title == case[1] and case[2] in text, (case, title, text)

    overfill(first)
    port = free_port()
    small = cluster.add('d', seed=first.settings['seed'], memory_max=LEAST_MEMORY,
                        listen_admin=f'127.0.0.1:{port}').start()
    small.admin_port = port
    wait_until('d is seen', lambda: len(first.status()['members']) == 4)
    assert shoal('add', 'd', '--force', '--node', first.address).returncode == 0
    for node in first, small:
        wait_until('d cannot store its share', lambda: any(
            (member['repair'] or {}).get('failed') for member in node.status()['members']))
        (title, text), = verdicts(answer_of(node))
        assert title in ('Stuck', 'Alarm') and 'd cannot store' in text and 'shoal cancel' in text, text
    check_ring(first, small)

    assert shoal('cancel', '--wait', '--node', first.address).returncode == 0
    wait_for_events(first, '', 'change_began', 'change_ended')
    nodes[2].kill()
    wait_for_events(first, 'c', 'down')
    wait_until('the page offers the command of the tool', lambda: all(
        'shoal replace c c' in text
        for text in (verdicts(answer_of(first))[0][1], shoal('status', '--node', first.address).stdout)))
    assert 'partitions. shoal repair' not in verdicts(answer_of(first))[0][1]
    nodes[2].start()
    wait_for_events(first, 'c', 'down', 'back')


def links_of(node):
    links = evaluated(answer_of(node), 'linksOf(real)')
    return {(link['from']['name'], link['to']['name']): link for link in links}


def test_the_dashboard_shows_a_cut_between_two_other_regions(cluster):
    if not shutil.which('node'):
        raise Skipped('needs Node.js')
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
        title, text = evaluated(answer_of(eu), 'verdictOf(real).slice(1)')
        assert title == 'Alarm' and str(text).count('cannot reach each other') == 1, text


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
