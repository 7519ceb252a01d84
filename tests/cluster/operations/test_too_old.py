# SPDX-License-Identifier: Apache-2.0
"""A node before 0.15 is refused by name, harms nobody, and loses nothing. Real nodes of 0.14 stand for all
such releases. They need a build of their own, so these tests run only at night."""
import re
from typing import Any

import pytest

from harness import soak_faults
from harness.admin import ask, give_admin_port, wait_advice
from harness.changes import command, newcomers, wait_away
from harness.cluster import (SHOALD, Cluster, Node, Refused, patiently, refused, wait_until, wait_voting,
                             wait_whole)
from harness.last_release import V0_14
from harness.old_programs import old_shoald, switch
from harness.purging import wait_purged
from harness.raw_transactions import item, value_at, wait_transactions
from harness.soak_absences import FAST, wait_given_up, wait_returned

pytestmark = [pytest.mark.upgrade, pytest.mark.old_releases]

TOO_OLD = ('a release before 0.15, which cannot work with 1.0: upgrade all nodes to 0.15 first, or stop all '
           'old nodes and start them as 1.0')
WRONG_ADVICE = re.compile('network|firewall|UDP|TCP|not answer|is away|start it|not been added', re.I)
VALUE = bytes(4000)


def start_old(cluster: Cluster, names: str, **settings: Any) -> list[Node]:
    nodes: list[Node] = cluster.add_group(names, partitions=16, loops=1, **settings)
    for node in nodes:
        switch(give_admin_port(node), old_shoald(V0_14))
    wait_voting(nodes)
    return nodes


def put_all(node: Node, numbers: range, **options: Any) -> None:
    for number in numbers:
        node.call('put', 'b', f'k{number}', VALUE, options)


def delete_all(node: Node, numbers: range) -> None:
    for number in numbers:
        node.call('delete', 'b', f'k{number}')


def present(node: Node, count: int, **options: Any) -> list[int]:
    return [number for number in range(count) if node.call('get', 'b', f'k{number}', options)['values']]


def check_status(node: Node, words: str) -> None:
    """The sentence comes first, and nothing else in the status or the tool's summary is blamed."""
    wait_advice(node, words)
    status = node.status()
    texts = [each['text'] for each in status['advice']]
    assert texts[0] == f'{words} {TOO_OLD}', texts
    for text in *texts, status['verdict']['absence'] or '', status['waiting_for'] or '':
        assert not WRONG_ADVICE.search(text), texts


def test_a_node_that_skips_0_15_names_the_cause_and_can_go_back(cluster: Cluster) -> None:
    *old, new = nodes = start_old(cluster, 'abcd')
    put_all(new, range(50), w='all')
    switch(new, SHOALD)
    wait_until('it knows that it is alone', lambda: 'cut_off' in str(new.status()['members']))
    check_status(new, 'a, b, c run')
    assert [ask(new, path)[0] for path in ('/readyz', '/warmed-up', '/caught-up')] == [503] * 3
    assert TOO_OLD in command(new, 'weight a=120', code=2)
    assert 'node-too-old name=a' in new.log()
    wait_until('an old node has logged the refusal', lambda: f'a runs {TOO_OLD}' in old[0].log())
    put_all(old[0], range(50, 100))
    switch(new, old_shoald(V0_14))
    soak_faults.wait_recovered(nodes)
    assert present(new, 100, r='all') == [*range(100)]


def test_a_new_node_joins_an_old_cluster_only_after_its_upgrade(cluster: Cluster) -> None:
    """The old members add a node a second after they have seen its request. So once they have added the
    second node, they have passed over the first."""
    nodes = start_old(cluster, 'abc')
    new, = newcomers(cluster, nodes[0], 'd', join=True)
    wait_until('it says why it waits', lambda: TOO_OLD in new.status()['waiting_for'])
    late = cluster.add('e', seed=new.settings['seed'], partitions=16, loops=1, join=True)
    switch(late, old_shoald(V0_14))
    nodes.append(late)
    wait_until('only the old node was added', lambda: late.serves() and not nodes[0].epoch()['changing'])
    assert [each['name'] for each in nodes[0].status()['members'] if each['stray']] == ['d']
    for node in nodes:
        node.stop()
    for node in nodes:
        switch(node, SHOALD)
    wait_whole([*nodes, new])


def test_no_transaction_begins_while_three_releases_run(cluster: Cluster) -> None:
    """Nobody checks the steps of a transaction on their arrival. If one began, a node of 0.15 would store
    an intent, and could no longer go back."""
    a, b, c, new = nodes = start_old(cluster, 'abcd')
    puts = [item(f'k{number}', put='new') for number in range(12)]
    for each in puts:
        a.call('register_put', 'b', each['key'], 'old')
    for node in b, c:
        switch(node, old_shoald())
        wait_voting(nodes)
    switch(new, SHOALD)
    wait_whole([b, c, new])
    check_status(new, 'a runs')
    for node in b, new:
        error = refused('refused', 'upgrade the member a', node.call, 'register_commit', puts)
        assert error.details['reason'] == 'lacks_feature'
    refused('refused', f'a runs {TOO_OLD}', new.call, 'group', 'feed', '/')
    switch(b, old_shoald(V0_14))
    wait_whole([a, b, c])
    assert not any('transactions' in (node.data / 'store/FORMAT').read_text() for node in nodes)
    for node in a, b:
        switch(node, SHOALD)
    wait_transactions(nodes)
    assert {value_at(a, each['key']) for each in puts} == {b'old'}
    new.call('register_commit', puts)


def test_a_given_up_member_stays_out_until_it_is_upgraded(cluster: Cluster) -> None:
    def refuses() -> bool:
        try:
            victim.call('get', 'b', 'k0', {'r': 1})
        except Refused as error:
            return 'gave this node up' in str(error) or 'was given up' in str(error)
        return False

    *others, victim = nodes = start_old(cluster, 'abcd', **{**FAST, 'give_up_after': 'never'})
    put_all(victim, range(40), w='all')
    for node in victim, *others:
        node.stop()
        node.settings.update(FAST)
    for node in others:
        switch(node, SHOALD)
    wait_whole(others)
    wait_given_up(victim, others)
    delete_all(others[0], range(20))
    wait_purged(others, 20)
    victim.start()
    wait_until('it has learned that it is out', refuses)
    wait_until('it waits to be taken back', lambda: 'waits until the members take it back' in victim.log())
    wait_until('only its upgrade is advised',
               lambda: TOO_OLD not in (said := str(others[0].status()['advice']))
               and 'Upgrade it, and it rejoins by itself' in said)
    switch(victim, SHOALD)
    wait_returned(victim, nodes)
    assert present(victim, 40, r='all') == [*range(20, 40)]


def test_a_removed_old_node_that_still_runs_causes_no_alarm(cluster: Cluster) -> None:
    *members, removed = start_old(cluster, 'abcd')
    patiently(members[0].call, 'remove', [removed.name], despite='refused')  # until all have their links
    wait_until('it knows that it is out', lambda: removed.status()['state'] == 'removed')
    for node in members:
        node.stop()
    for node in members:
        switch(node, SHOALD)
    wait_whole(members)
    new, = newcomers(cluster, members[0], 'e', join=True)
    wait_until('the new node has joined', new.serves)
    assert removed.running() and 'node-too-old' not in new.log()
    assert TOO_OLD not in str(members[0].status()['advice'])


def test_an_old_cluster_can_be_killed_amid_a_change_and_start_as_this_release(cluster: Cluster) -> None:
    """The member c is down before that, so the others have hints for it. It first returns as it was."""
    a, b, c, d = nodes = start_old(cluster, 'abcd')
    put_all(a, range(300), w='all')
    e = cluster.add('e', seed=a.settings['seed'], partitions=16, loops=1, join=True,
                    repair_bytes_per_second='16 KiB')
    switch(e, old_shoald(V0_14))
    nodes.append(e)
    wait_until('all copy', lambda: all(node.epoch()['stage'] == 'copying' for node in nodes))
    c.kill()
    wait_away(a, 'c')
    others = [a, b, d, e]
    delete_all(a, range(50))
    put_all(a, range(300, 350))
    wait_until('there are hints', lambda: any(node.status()['hints_pending'] for node in others))
    for node in others:
        node.kill()
    del e.settings['repair_bytes_per_second']
    for node in others:
        switch(node, SHOALD)
    wait_whole(others)
    c.start()
    check_status(a, 'c runs')
    wait_advice(a, 'the change of members waits for c: upgrade it')
    assert present(b, 350) == [*range(50, 350)]
    a.call('change', 'types', 'k', 'counter', {'add': 1}, {'key_ttl_ms': 10**9})
    assert a.call('follow', 'types')['cursor']
    commit = 'register_commit', [item(f'k{number}', put='v') for number in range(12)]
    refused('refused', 'upgrade the member c', b.call, *commit)

    switch(c, SHOALD)
    command(a, 'status --wait')
    wait_transactions(nodes)
    b.call(*commit)
    for node in c, e:
        assert present(node, 350, r='all') == [*range(50, 350)]
