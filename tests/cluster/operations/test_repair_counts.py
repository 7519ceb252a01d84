# SPDX-License-Identifier: Apache-2.0
"""The status and the dashboard show what has healed the cluster, and one alarm for a partition."""

from harness.admin import start_with_admin
from harness.cluster import located, shoal, wait_delivered, wait_until
from harness.verdict import answer_of, evaluated

OWN_COUNTERS = {'hints_delivered': 'handed_off', 'read_repairs': 'repairs', 'records_fetched': 'fetched'}


def status_text(node):
    return shoal('status', '--node', node.address).stdout


def test_every_node_shows_the_repairs_of_all(cluster):
    first, *_, last = nodes = start_with_admin(cluster, 'abcd')
    key = located(first, 'b', (f'k{number}' for number in range(1000)), owners='ad')
    last.kill()
    first.call('put', 'b', key, 'v', {'w': 3})
    assert first.status()['hints_pending'] == 0, 'an owner holds no hint'
    wait_until('the hint is counted', lambda: ' 1 waiting' in status_text(first))
    wait_until('only the absent node is left out', lambda: 'not counted    d (away)\n' in status_text(first))
    last.start()
    wait_delivered(nodes)
    last.kill()
    last.wipe()
    last.start()

    def sums_agree():
        own = {kind: sum(node.status()['counters'][counter] for node in nodes)
               for kind, counter in OWN_COUNTERS.items()}
        return own['hints_delivered'] and own['records_fetched'] and all(
            {**own, 'hints_pending': 0, 'left_out': []}.items() <= node.status()['repairs'].items()
            for node in nodes)
    wait_until('all nodes show the sums of their own counters', sums_agree)
    wait_until('the chart has both repairs', lambda: all(
        any(interval[kind] for interval in answer_of(first)['cluster']['history'])
        for kind in ('hints_delivered', 'records_fetched')))


def test_one_alarm_names_the_nodes_on_the_other_side(cluster):
    nodes = start_with_admin(cluster, 'abcdef', zones=list('xyzxyz'))
    for node in nodes[3:]:
        node.kill()

    def one_alarm():
        alarms = [line for line in status_text(nodes[0]).splitlines() if 'do not answer' in line or
                  line.split()[:1] in (['ALARM'], ['advice'])]
        return len(alarms) == 1 and all(words in alarms[0] for words in (
            'ALARM', 'd, e, f do not answer', 'no majority', 'no quorum', 'registers'))
    wait_until('the tool shows one alarm', one_alarm)
    answer = answer_of(nodes[0])
    lines = [text for text, _ in evaluated(answer, 'verdictOf(real)')[2] if ' answer' in text]
    assert lines == [answer['status']['verdict']['absence'] + '.']
    assert {each['name'] for each in answer['status']['advice'] if each['about'] == 'member'} == set('def')
