# SPDX-License-Identifier: Apache-2.0
"""The cluster gives up a member that stays away, says so beforehand, and takes it back."""
import contextlib
import random

import pytest

from harness.admin import metrics, start_with_admin, wait_advice, with_admin
from harness.changes import command, newcomers, reload_all
from harness.cluster import SLOW_S, Refused, refused, shoal, wait_until, wait_whole
from harness.faults import Faults
from harness.full_disks import VALUE, disk, failures
from harness.purging import wait_purged
from harness.soak_absences import ALONE, FAST, cut_off, given_up, wait_given_up, wait_returned
from harness.soak_faults import wait_recovered

ALL = {'w': 'all', 'pw': 'all'}
READ_ALL = {'r': 'all', 'pr': 'all'}
READ_ALONE = {'r': 1, 'pr': 0}


def owned_by(node, prefix):
    """A key of which the node has a replica."""
    return next(key for key in (f'{prefix}{number}' for number in range(1000))
                if node.name in [each['name'] for each in node.call('locate', 'b', key)['owners']])


def test_a_member_that_was_cut_off_returns_with_its_own_writes_and_nothing_deleted(cluster):
    *others, victim = nodes = with_admin(cluster, 'abcd', **{**FAST, 'give_up_after': '1 h'})
    victim.faults, first = Faults(victim), nodes[0]
    for node in nodes:
        node.start()
    wait_recovered(nodes)
    command(first, 'weight d=150 --wait')
    names = 'untouched', 'sibling', 'replaced', 'deleted', 'counter', 'set', 'map'
    key = {name: owned_by(victim, name) for name in names}
    for name in names[:4]:
        first.call('put', 'b', key[name], b'old', ALL)
    first.call('change', 'b', key['counter'], 'counter', {'add': 100}, ALL)
    first.call('change', 'b', key['set'], 'set', {'add': [b'old']}, ALL)

    cut_off(victim)
    for name, method, *value in ('replaced', 'put', b'new'), ('deleted', 'delete'):
        context = victim.call('get', 'b', key[name], READ_ALONE)['context']
        victim.call(method, 'b', key[name], *value, {**ALONE, 'context': context})
    victim.call('put', 'b', key['sibling'], b'new', ALONE)
    victim.kill()  # it must remember which of its writes nobody else has
    victim.start()
    wait_until('it serves again', victim.serves)
    victim.call('change', 'b', key['counter'], 'counter', {'add': 5}, ALONE)
    victim.call('change', 'b', key['set'], 'set', {'add': [b'new']}, ALONE)
    victim.call('change', 'b', key['map'], 'map', {'set': {b'field': b'new'}}, ALONE)
    error = refused('unavailable', 'reaches no other member', victim.call, 'put', 'b', 'refused', b'v')
    assert not error.details['may_apply']

    wait_advice(first, 'd does not answer, and will be given up in 60 min')
    assert 'will be given up in 60 min' in shoal('status', '--node', first.address).stdout
    assert 'give-up-planned name=d' in first.log()
    assert metrics(first)['shoal_give_up_state'] == 1 and metrics(first)['shoal_give_up_in_seconds'] > 3000
    reload_all(others, give_up_after='1 s')
    wait_given_up(victim, others)
    wait_advice(first, 'd was given up')
    assert 'member-given-up name=d' in first.log() and metrics(first)['shoal_members_given_up'] == 1
    command(first, 'status --wait')
    for name in 'untouched', 'sibling', 'counter', 'set':
        context = first.call('get', 'b', key[name], {**READ_ALL, 'typed': True})['context']
        first.call('delete', 'b', key[name], {**ALL, 'context': context})
    wait_purged(others, 4)

    victim.faults.only_port = 0
    wait_returned(victim, nodes)
    read = {name: victim.call('get', 'b', key[name], {**READ_ALL, 'typed': True})
            for name in names}
    assert [read[name]['values'] for name in names[:4]] == [[], [b'new'], [b'new'], []], read
    assert (read['counter']['value'], read['set']['elements']) == (5, [b'new']), read
    assert read['map']['fields'] == [[b'field', b'new']], read
    assert victim.call('get', 'b', 'refused', READ_ALL)['values'] == []
    member = next(each for each in first.call('layout')['members'] if each['name'] == 'd')
    assert (member['zone'], member['weight']) == ('zone-d', 150), member
    assert 'member-returned name=d' in first.log()
    assert metrics(victim)['shoal_repair_failures_total'] == 0, 'the status would call its refill stuck'
    wait_until('no warning is left', lambda: not any(node.status()['advice'] for node in nodes))


def test_a_rescued_write_escapes_a_later_one_only_as_the_guarantees_say(cluster):
    """Clients carry contexts between the member that is cut off and the others."""
    *others, victim = nodes = cluster.add_group('abcd', **{**FAST, 'give_up_after': '1 h'})
    victim.faults, first = Faults(victim), nodes[0]
    for node in nodes:
        node.start()
    wait_recovered(nodes)
    names = 'plain', 'lww', 'counter', 'set', 'crossed'
    plain, lww, counter, elements, crossed = (owned_by(victim, name) for name in names)
    first.call('put', 'b', crossed, b'older', ALL)
    cut_off(victim)
    victim.call('put', 'b', plain, b'alone', ALONE)
    victim.call('put', 'b', lww, b'alone', {**ALONE, 'lww': True})
    victim.call('change', 'b', counter, 'counter', {'add': 5}, ALONE)
    victim.call('change', 'b', elements, 'set', {'add': [b'alone']}, ALONE)

    def read(node, key, options):
        return node.call('get', 'b', key, {**options, 'typed': True})

    def delete(key, context):
        first.call('delete', 'b', key, {**ALL, 'context': context})
    contexts = {key: read(victim, key, READ_ALONE)['context'] for key in (plain, counter, elements)}
    unseen = first.call('put', 'b', crossed, b'unseen')['context']
    victim.call('put', 'b', crossed, b'alone', {**ALONE, 'context': unseen})
    reload_all(others, give_up_after='1 s')
    wait_given_up(victim, others)
    command(first, 'status --wait')
    delete(plain, contexts[plain])
    delete(elements, contexts[elements])
    first.call('put', 'b', lww, b'later', {**ALL, 'lww': True})
    first.call('delete', 'b', lww, {**ALL, 'lww': True})
    wait_purged(others, 2)  # the tombstones of `plain` and `lww`

    victim.faults.only_port = 0
    wait_returned(victim, nodes)
    delete(counter, contexts[counter])
    assert read(first, plain, READ_ALL)['values'] == [b'alone']
    assert read(first, lww, READ_ALL)['values'] == [b'alone']
    assert read(first, elements, READ_ALL)['elements'] == [b'alone']
    assert read(first, counter, READ_ALL)['value'] == 5
    assert sorted(read(first, crossed, READ_ALL)['values']) == [b'alone', b'older', b'unseen']
    for key in plain, counter, elements:  # a context from after the return covers them
        delete(key, read(first, key, READ_ALL)['context'])
        assert read(first, key, READ_ALL)['values'] == []


def test_a_member_that_is_back_in_time_passes_its_own_writes_on_and_takes_all_writes_again(cluster):
    first, _, victim = nodes = cluster.add_group('abc', io_uring=False)
    victim.faults = Faults(victim)
    for node in nodes:
        node.start()
    wait_recovered(nodes)
    cut_off(victim)
    victim.call('put', 'b', 'alone', b'v', ALONE)
    victim.faults.only_port = 0
    wait_whole(nodes)
    victim.call('put', 'b', 'together', b'v', ALL)
    assert first.call('get', 'b', 'alone', READ_ALL)['values'] == [b'v']


def test_the_status_says_why_a_member_is_not_given_up(cluster):
    *others, second, victim = nodes = start_with_admin(cluster, 'abcde', **{**FAST, 'give_up_after': 'never'})
    first = nodes[0]
    wait_recovered(nodes)
    victim.stop()
    wait_advice(first, 'e does not answer, and cannot be given up automatically: give_up_after is never')
    assert 'give-up-blocked name=e' in first.log() and metrics(first)['shoal_give_up_state'] == 3
    second.stop()
    reload_all(others[1:], give_up_after='1 s')
    wait_advice(others[1], 'd is away too')
    reload_all([first], give_up_after='1 h')
    second.settings['give_up_after'] = '1 s'
    second.start()
    wait_advice(others[1], 'has a longer give_up_after')
    assert not given_up(first)

    assert 'the request was taken back' in command(first, 'hold 4h --seconds 1', code=2)
    wait_advice(first, 'e does not answer, and will be given up in')
    first.call('hold', 4 * 3600 * 1000)  # as if the tool had been interrupted
    wait_advice(first, 'still requested for another 240 min. `shoal hold 0` takes the request back')
    assert 'not held' in command(first, 'hold 0')
    reload_all([first], give_up_after='1 s')
    wait_given_up(victim, [*others, second])


def test_a_member_stays_out_if_an_operator_has_removed_or_replaced_it_since(cluster):
    *others, victim = nodes = cluster.start('abcd', **FAST)
    first = nodes[0]
    wait_recovered(nodes)
    victim.stop()
    wait_given_up(victim, others)
    assert 'run `shoal replace d d`' in command(first, 'identity d', code=2)
    new, = newcomers(cluster, first, 'd', zone='elsewhere', **FAST)
    command(first, 'replace d d --wait')
    assert not given_up(first)
    assert [each['zone'] for each in first.call('layout')['members'] if each['name'] == 'd'] == ['zone-d']
    wait_recovered([*others, new])
    new.stop()
    wait_given_up(new, others)
    command(first, 'remove d --lost --wait')
    for node in victim, new:
        node.start()
    for node in victim, new:
        wait_until(f'{node.name} stays out', lambda node=node: node.status()['state'] == 'removed')
    assert not given_up(first) and len(first.call('layout')['members']) == 3


def test_a_removal_that_only_a_removed_member_wants_does_not_happen(cluster):
    lost, second, third = nodes = cluster.add_group('abc', **{**FAST, 'give_up_after': 'never'})
    lost.faults = Faults(lost)
    wait_recovered([node.start() for node in nodes])
    second.call('put', 'b', 'k', b'v', ALL)
    cut_off(lost)
    command(lost, 'remove c --lost --force')
    command(second, 'remove a --lost --force --wait')
    lost.faults.only_port = 0
    wait_until('it has learnt of its removal', lambda: lost.status()['epoch'] is None)
    assert sorted(each['name'] for each in second.call('layout')['members']) == ['b', 'c']
    assert not second.epoch()['wanted']
    assert third.call('get', 'b', 'k', READ_ALL)['values'] == [b'v']


def test_a_start_without_its_disk_does_not_shut_a_member_out(cluster):
    *others, third, victim = nodes = cluster.start('abcde', **FAST)
    first = nodes[0]
    wait_recovered(nodes)
    victim.stop()
    wait_given_up(victim, [*others, third])
    reload_all([*others, third], give_up_after='1 h')
    empty, = newcomers(cluster, first, 'e', join=True, **FAST)
    wait_advice(first, 'a new node with its name runs without its data_dir')
    assert 'run `shoal replace e e`' in command(first, 'add e', code=2)
    later, = newcomers(cluster, first, 'f', join=True, **FAST)
    wait_until('a node with a new name has joined', later.serves)
    command(first, 'status --wait')
    assert 'e' not in [each['name'] for each in first.call('layout')['members']]
    empty.stop()

    third.stop()
    victim.start()
    wait_advice(first, 'It cannot be taken back while d is away')
    wait_advice(first, 'If it is lost, start a new node with the same name and run')
    third.start()
    wait_returned(victim, [*nodes, later])


@pytest.mark.one_loop('its disk is too small for the reserve of seven loops')
def test_a_disk_that_holds_only_one_store_is_enough_for_the_return(cluster):
    *others, victim = nodes = cluster.add_group('abcd', **FAST, partitions=64)
    with contextlib.ExitStack() as stack:
        victim.settings['data_dir'] = disk(stack, cluster, victim.name, 24)
        for node in nodes:
            node.start()
        wait_recovered(nodes)
        assert failures(others[0], 'data', 1040, VALUE, 'all') == 0  # 15 MiB a node
        keys = victim.status()['keys']
        victim.stop()
        wait_given_up(victim, others)
        victim.start()
        wait_returned(victim, nodes)
        assert victim.status()['keys'] > 0.9 * keys
        victim.stop()


@pytest.mark.nightly
def test_three_members_become_two_only_before_tombstones_fill_them_and_never_one(cluster):
    first, second, victim = nodes = cluster.start('abc', **FAST, memory_max='8 MiB')
    wait_recovered(nodes)
    victim.stop()
    wait_advice(first, 'Too few members are left to restore its copies')

    def add_sessions():
        puts = [('put', 'sessions', random.randbytes(16), b'ann', {'ttl_ms': 200}) for _ in range(100)]
        for answer in client.pipeline(puts):
            assert not isinstance(answer, Refused) or answer.code != 'memory_full', answer
        return given_up(first)
    with first.connect() as client:
        wait_until('it is given up', add_sessions, 3 * SLOW_S, steady=True)
    wait_until('the tombstones are purged', lambda: first.status()['purge']['purged'] > 0)
    command(first, 'status --wait')
    second.stop()
    wait_advice(first, 'b does not answer, and cannot be given up automatically')
    second.start()
    wait_whole([first, second])
    victim.start()
    wait_returned(victim, nodes)


def test_with_one_replica_only_a_member_that_owns_nothing_is_given_up(cluster):
    *others, owner, idle = nodes = with_admin(cluster, 'abcde', **FAST, n_max=1, partitions=16)
    first, keys = nodes[0], [f'key{number}' for number in range(200)]
    idle.settings['weight'] = 1  # too little for one of the 16 partitions
    for node in nodes:
        node.start()
    wait_recovered(nodes)
    for key in keys:
        first.call('put', 'b', key, key.encode(), ALL)
    owners = {each['name'] for key in keys for each in first.call('locate', 'b', key)['owners']}
    assert owner.name in owners and idle.name not in owners

    idle.stop()
    wait_given_up(idle, [*others, owner])
    command(first, 'status --wait')
    assert all(first.call('get', 'b', key, READ_ALL)['values'] == [key.encode()] for key in keys)
    owner.stop()
    wait_advice(first, 'd does not answer, and cannot be given up automatically')
    assert owner.name not in given_up(first)
