# SPDX-License-Identifier: Apache-2.0
"""Members are added, removed and replaced while clients work."""
import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

from harness.admin import metrics
from harness.changes import (LEAST_MEMORY, check_members, command, filled, grow_and_shrink, move_twice,
                             newcomers, overfill, paste_advice, plain_load, wait_away)
from harness.cluster import SLOW_S, TOOL, environment, free_port, refused, shoal, wait_until, wait_whole
from harness.loops import add_with_loops
from harness.proxy import Proxy
from harness.terminal import on_terminal

SMALL = {'partitions': 64}
LONG_ENOUGH = f'--seconds={int(2 * SLOW_S)}'


def test_three_grow_to_six_and_shrink_to_four_while_one_is_killed(cluster):
    nodes = cluster.start('abc', **SMALL)
    keys = filled(nodes[0], 500)
    with plain_load(nodes[:2], keys):
        members = grow_and_shrink(cluster, nodes)
    check_members(members, keys)


def test_one_node_becomes_three_with_several_loops(cluster):
    first, = add_with_loops(cluster, [2])
    first.settings.update(SMALL)
    wait_whole([first.start()])
    keys = filled(first, 300)
    with plain_load([first], keys, quorum='quorum'):
        others = newcomers(cluster, first, 'b', loops=3, join='true') + newcomers(
            cluster, first, 'c', join='true')
        wait_whole(others)
        command(first, 'status --wait')
    check_members([first, *others], keys)
    assert 'only 2 of its 3 copies' in command(first, 'remove a', code=2)
    with plain_load(others, keys, quorum='quorum'):
        assert 'RISK: ' in command(first, 'remove a --force --wait')  # the tool must move on
    check_members(others, keys)
    assert 'change-forced' in first.log()
    assert [each['repair'] for each in others[0].status()['members'] if each['stray']] == [None]


def test_lost_members_are_replaced_or_given_up_and_cannot_return(cluster):
    first, second, replaced, lost = cluster.start('abcd', **SMALL)
    keys = filled(first, 300)
    with plain_load([first], keys):
        replaced.stop()
        heir, = newcomers(cluster, first, 'c', join='true', **{
            port: replaced.settings[port] for port in ('listen_client', 'listen_node')})
        wait_away(first, 'c')
        assert 'shoal replace' in command(first, 'add c', code=2)
        wait_until('it has stopped', lambda: re.search(r'\n  c .* stopped ', command(first, 'status')))
        assert 'left' in [member['state'] for member in first.status()['members']]
        said = command(first, 'replace c c --wait')
        assert said.count('replaces') == 1 and 'replaces c\n' in said and 'change waits' not in said, said
        assert heir.status()['keys'] > 100
        said, whole = command(first, 'status'), command(first, 'status --verbose')
        assert said.partition('replicas of  ')[0].count('\n  c ') == 1, said
        assert all(word in whole and word not in said for word in ('digest', '  epoch  ')), (said, whole)
        wait_until('c has caught up', lambda: 'd is running' in command(first, 'remove d --lost', code=2))
        lost.stop()
        wait_away(first, 'd')
        assert '--lost' in command(first, 'remove d', code=2)
        command(first, 'remove d --lost --wait')
        lost.start()
        wait_until('it is told', lambda: 'was removed' in shoal('health', '--node', lost.address).stdout)
        refused('not_ready', 'empty data_dir', lost.call, 'put', 'b', 'k', 'v')
        wait_until('members say which node is out', lambda: ['d', 'removed'] in (
            [member['name'], member['state']] for member in first.status()['members']))
        assert lost.status()['state'] == 'removed'
        assert [each['state'] for each in lost.status()['members'] if each['name'] == 'd'] == ['removed']
        for method in 'cancel', 'repair':
            refused('not_ready', 'was removed', lost.call, method)
        said = command(lost, 'status')
        assert 'was removed' in said and not re.search('ALARM|waiting for|alive|stray', said), said
        for one, other in (first, lost), (lost, first):
            assert command(one, f'repair --wait --json --node {other.address}')['done']
            assert '\na of cluster' in command(one, f'status --node {other.address}')
    check_members([first, second, heir], keys)


def test_a_change_is_planned_shown_and_cancelled(cluster):
    nodes = first, _, away = cluster.start('abc', **SMALL)
    keys, ballast = filled(first, 100), overfill(first)
    port = free_port()
    new, = newcomers(cluster, first, 'd', listen_admin=f'127.0.0.1:{port}', memory_max=LEAST_MEMORY)
    new.admin_port = port
    plan = command(first, 'add d --force --plan --json')
    copies = plan['copies']
    assert re.search(rf'd +zone-d +100 +0 +{copies} +{copies}\n.*nothing was changed',
                     command(first, 'add d --force --plan'), re.S)
    assert 'the fullest member, b, gets' in command(first, 'weight b=10 --plan')
    wait_until('d says what it needs', lambda: re.search(
        'not serving +this node is not a member yet: run `shoal add d`', command(new, 'status')))
    assert not first.epoch()['changing']

    away.stop()
    wait_away(first, 'c')
    assert re.search(r'\n  c .* stopped +\S+ +[\d.]+ +routed around', command(first, 'status'))
    assert re.findall(r'(\w+) is away: the change waits', command(first, 'add d --force --plan')) == ['c']
    late = command(first, 'add d --force --seconds 1 --json', code=2)
    assert not late['done'] and 'is away: start it' in late['waiting_for']['c'], late
    away.start()

    def copying():
        shown = command(first, 'status')
        return re.search(r'd has [\d.]+ KiB of about.*d, which has no room to copy', shown, re.S) and (
            not re.search('ALARM|degraded|catching up', shown)) and shown
    shown = wait_until('status shows that d copies and has no room', copying)
    assert re.match(r'Stuck\. .*\n  change +copying for .* copies fetched', shown, re.S)
    numbers = metrics(new)
    assert numbers['shoal_partitions_incoming'] == copies >= numbers['shoal_partitions_uncopied'] > 0
    assert numbers['shoal_partitions_behind'] == numbers['shoal_store_catching_up'] == 0
    assert 'catching-up' not in new.log() and 'serving' in command(new, 'health')
    assert re.search(r'copying +\[[#.]+\]', on_terminal('status', '--seconds=1', '--node', first.address))
    with subprocess.Popen([*TOOL, 'status', '--watch', '--json', LONG_ENOUGH, '--node', first.address],
                          stdout=subprocess.PIPE, env=environment()) as watch:
        stages = (json.loads(line)['epoch']['stage'] for line in watch.stdout)
        assert next(stages) == 'copying'
        assert 'is cancelled' in command(first, 'cancel --wait')
        assert 'stable' in stages
    check_members(nodes, keys, ballast)


def test_status_advises_a_cancel_for_a_new_node_that_is_away(cluster):
    nodes = first, _ = cluster.start('ab', **SMALL)
    keys, ballast = filled(first, 20), overfill(first)
    new, = newcomers(cluster, first, 'c', memory_max=LEAST_MEMORY)
    command(first, 'add c --force')
    wait_until('c copies', lambda: first.epoch()['stage'] == 'copying', steady=True)
    new.stop()
    wait_away(first, 'c')
    assert 'give it up with: shoal cancel' in command(first, 'status')
    assert 'being cancelled' in paste_advice(first, 'cancel')
    check_members(nodes, keys, ballast)


def test_status_tells_a_cancelled_change_from_a_complete_one(cluster):
    first, away = cluster.start('ab', **SMALL)
    newcomers(cluster, first, 'c')
    for change, cancel, code, words in (('add c', 'meanwhile', 2, 'overridden: c is not a member'),
                                        ('weight a=7', 'before', 0, 'is cancelled'),
                                        ('weight a=7', 'never', 0, 'is complete')):
        away.stop()  # the change cannot end before the tool has seen it
        wait_away(first, 'b')
        command(first, change)
        if cancel == 'before':
            command(first, 'cancel')
        with subprocess.Popen([*TOOL, 'status', '--wait', LONG_ENOUGH, '--node', first.address], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=environment()) as wait:
            assert 'is away' in wait.stdout.readline()
            if cancel == 'meanwhile':
                command(first, 'cancel')
            away.start()
            said = wait.stdout.read()
        assert wait.returncode == code and words in said, (change, cancel, said)


def test_status_waits_for_a_change_that_only_another_member_knows_of(cluster):
    first, second, silent = cluster.start('abc', **SMALL)
    wait_whole([first, second, silent])
    wait_until('all have reported', lambda: first.epoch()['reported'])
    unaware = Proxy(first)
    unaware.faults['status'] = calm = first.status()
    silent.pause()  # no change can end, and the tool must not wait for this member's answer
    assert 'no change of members' in command(unaware, 'status --wait')
    command(second, 'weight a=7')
    # On a busy machine, the second member may need more than the second that it gets.
    wait_until('the tool waits', lambda: 'not complete' in shoal(
        'status', '--wait', '--seconds=1', '--node', unaware.address).stdout)
    assert 'no change of members' in command(unaware, 'status --wait --no-route')
    silent.resume()
    command(second, 'status --wait')

    behind = Proxy(second)  # it still finishes the epoch before
    behind.faults['status'] = {**calm, 'node': 'b', 'epoch': {
        **calm['epoch'], 'number': calm['epoch']['number'] - 1, 'changing': True}}
    next(each for each in calm['members'] if each['name'] == 'b')['address'] = behind.address
    assert 'no change of members' in command(unaware, 'status --wait')


def test_a_command_that_waits_fails_if_its_change_is_cancelled(cluster):
    nodes = first, _, away = cluster.start('abc', **SMALL)
    keys = filled(first, 20)
    newcomers(cluster, first, 'd')
    assert 'no change of members' in command(first, 'status --wait')
    away.stop()  # no change can end before the cancel
    wait_away(first, 'c')
    differences = {'add d': 'd is not a member', 'remove b': 'b is still a member',
                   'weight a=7': 'a has weight 100', 'zone a=east': "a is in zone 'zone-a'"}
    with ThreadPoolExecutor(len(differences) + 1) as pool:
        def begin(words):
            before = first.epoch()['wanted']
            waiting = pool.submit(command, first, f'{words} --wait', code=2)
            wait_until(f'{words} is accepted', lambda: first.epoch()['wanted'] > before)
            return waiting
        said = {words: begin(words) for words in differences}
        partly = begin('weight a=100 c=9 --json')
        command(first, 'cancel')
        away.start()
    for words, difference in differences.items():
        text = said[words].result()
        assert f'cancelled or overridden: {difference}' in text and 'complete' not in text, text
    assert not partly.result()['done'] and partly.result()['overridden'] == {'c': 'has weight 100'}
    check_members(nodes, keys)


def test_weights_zones_holds_and_mistakes(cluster):
    node, = cluster.start('a', **SMALL)
    command(node, 'weight a=7 --wait')
    command(node, 'zone a=east --wait')
    assert re.search(r'in zone east.*\n  a +east .*weight 7\n', command(node, 'status'), re.S)
    assert re.search('held for (29 min|30 min 0 s)', command(node, 'hold 30m'))
    assert 'changes of members are held for' in command(node, 'status')
    assert 'shoal hold 0' in command(node, 'weight a=8', code=2)
    command(node, 'hold 0')
    many = ' '.join(f'n{number}=1' for number in range(120))
    for words, cause in [('weight a', 'NAME=WEIGHT'), ('weight a=1.5', 'whole number'),
                         ('weight a=1001', '1000'), ('zone a=', 'NAME=ZONE'), ('hold 8d', 'seven days'),
                         ('zone a=east,', 'commas'), ('zone a=\u201ceast\u201d', 'U+201C'),
                         ('add x', "no new node called 'x'"), ('replace a', 'OLD NEW'),
                         ('remove a', 'no member would be left'), ('cancel', 'no change'),
                         (f'weight {many} --plan --force', "'n0'"), (f'weight {many} x=1', 'too many')]:
        assert cause in command(node, words, code=2), words


def test_libshoal_outlives_all_its_seeds(cluster):
    old, = cluster.start('a', n_max=1, **SMALL)
    with subprocess.Popen([*TOOL, 'bench', '--runs', '--node', old.address], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment()) as bench:
        def step():
            print('--requests 20 --keys 100 --json', file=bench.stdin, flush=True)
            result = json.loads(bench.stdout.readline())
            assert result['all']['requests'] == 20 and not result['all']['errors'], result
        move_twice(cluster, old, step)
