# SPDX-License-Identifier: Apache-2.0
"""Nothing is purged while data moves. A move must end even if tombstones take the room that it needs."""
import random

import pytest

from harness.changes import LEAST_MEMORY, command, newcomers, reload_all
from harness.cluster import SLOW_S, Refused, wait_until, wait_whole
from harness.faults import Faults
from harness.full_disks import failures
from harness.soak_absences import ALONE, FAST, cut_off, wait_given_up, wait_returned
from harness.soak_faults import in_bursts, wait_recovered

CRAWLING = {**FAST, 'give_up_after': 'never', 'partitions': 64, 'repair_bytes_per_second': 1024}
VALUE, KEYS = bytes(4000), 1000
TAKEN_BACK_MS = 7000  # more than a node needs to decide that it is stuck
ANNOUNCED_MS = 1000  # a node measures its room twice a second


def make_tombstones(node, count):
    pairs = [[random.randbytes(8), ''] for _ in range(count)]
    node.call('put_many', 'sessions', pairs, {'ttl_ms': 2000, 'w': 'all'})


def weights(node):
    return {each['name']: each['weight'] for each in node.call('layout')['members']}


@pytest.mark.nightly
@pytest.mark.parametrize('words', ['remove d', 'add d'])
def test_a_move_is_taken_back_when_tombstones_leave_it_no_room(cluster, words):
    nodes = cluster.start('abcd' if words == 'remove d' else 'abc', **CRAWLING)
    first = nodes[0]
    assert failures(first, 'data', KEYS, VALUE, 'all') == 0
    added = newcomers(cluster, first, 'd', **CRAWLING) if words == 'add d' else []
    nodes = [*nodes, *added]
    command(first, words)
    wait_until('all are copying',
               lambda: all((node.status()['epoch'] or {}).get('stage') == 'copying' for node in nodes))
    for _ in range(20):
        make_tombstones(first, 1000)
    reload_all(added or [first], memory_max=LEAST_MEMORY)
    reload_all(nodes, repair_bytes_per_second=0)
    if added:  # a full new node harms nobody, so it keeps waiting
        due_ms = first.epoch()['age_ms'] + TAKEN_BACK_MS
        wait_until('it has waited', lambda: first.epoch()['age_ms'] > due_ms)
        assert 'd, which has no room' in command(first, 'status')
        reload_all([first], memory_max=LEAST_MEMORY)

    wait_until('the change has ended', lambda: not first.epoch()['changing'], 2 * SLOW_S)
    assert 'change-taken-back' in (added or nodes)[0].log()
    assert weights(first) == {'a': 100, 'b': 100, 'c': 100, 'd': 0 if added else 100}
    wait_until('the tombstones are purged',
               lambda: not any(node.status()['purge']['waiting'] for node in nodes), 4 * SLOW_S)
    wait_until('new keys fit', lambda: failures(first, random.randbytes(4), 20, b'small', 'all') == 0)
    again = 'weight d=100' if added else words
    wait_until('the move fits', lambda: not command(first, f'{again} --plan --force --json')['risk'])
    command(first, f'{again} --wait')
    gets = [('get', 'data', str(number), {'r': 'all'}) for number in range(KEYS)]
    assert all(not isinstance(each, Refused) and each['values'] == [VALUE] for each in in_bursts(first, gets))


def test_a_slow_copy_among_tombstones_is_not_taken_for_a_lack_of_room(cluster):
    first, *_ = nodes = cluster.start('abcd', **CRAWLING, memory_max=LEAST_MEMORY, loops=1)
    assert failures(first, 'data', 200, VALUE, 'all') == 0
    command(first, 'remove d --force')
    wait_until('all are copying', lambda: all(node.epoch()['stage'] == 'copying' for node in nodes))
    # Keys with a TTL would not do: until they have expired, a node that they fill does lack room.
    while not any(failures(node, random.randbytes(4), 2, b'', 'all') for node in nodes[:3]):
        keys = [random.randbytes(8) for _ in range(200)]
        first.call('put_many', 'sessions', [[key, ''] for key in keys], {'w': 'all'})
        first.call('delete_many', 'sessions', keys, {'w': 'all'})
    wait_until('it advises on the limit', lambda: 'repair_bytes_per_second' in command(first, 'status'))
    due_ms = first.epoch()['age_ms'] + ANNOUNCED_MS

    def has_heard():
        epoch = first.status()['epoch']
        assert epoch['waits_for'] and not any(each['full'] for each in epoch['waits_for'])
        return epoch['age_ms'] > due_ms
    wait_until('the members have announced that their memory is full', has_heard)
    reload_all(nodes, repair_bytes_per_second=0)
    wait_until('the copy has ended', lambda: first.epoch()['stage'] != 'copying')


@pytest.mark.one_loop('its memory_max is too small for seven loops')
def test_a_returning_member_delivers_its_writes_to_owners_that_tombstones_have_filled(cluster):
    *others, victim = nodes = cluster.add_group('abcd', **FAST, partitions=16)
    victim.faults, first = Faults(victim), nodes[0]
    wait_recovered([node.start() for node in nodes])
    key = next(key for key in map(str, range(100))
               if 'd' in [each['name'] for each in victim.call('locate', 'b', key)['owners']])
    cut_off(victim)
    victim.call('put', 'b', key, b'alone', ALONE)
    victim.stop()
    wait_given_up(victim, others)
    command(first, 'status --wait')
    for node in others:
        node.stop()
        node.settings.update(purge_delay='1 h', memory_max=LEAST_MEMORY)
    wait_whole([node.start() for node in others])
    for node in others:
        while not failures(node, random.randbytes(4), 1, b'', 1):
            make_tombstones(node, 200)

    victim.faults.only_port = 0
    wait_returned(victim.start(), nodes)
    assert first.call('get', 'b', key, {'r': 'all'})['values'] == [b'alone']
