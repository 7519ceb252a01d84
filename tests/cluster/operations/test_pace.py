# SPDX-License-Identifier: Apache-2.0
"""Operators steer background work: its pace, its bytes a second, and the time that is left."""
import random
import re
import time

from harness.changes import command, newcomers, reload_all
from harness.cluster import SLOW_S, Refused, refused, shoal, wait_until, wait_whole
from harness.loops import wait_current
from harness.soak_faults import in_bursts
from harness.terminal import on_terminal

KEYS, SIZE, LIMIT = 2000, 1000, 500000


def paces(node):
    return {each['name']: each['pace'] for each in node.status()['members']}


def wait_pace(nodes, pace):
    wait_until(f'all show {pace}', lambda: all(
        paces(node)[other.name] == pace for node in nodes for other in nodes))


def fill(node):
    puts = [('put', 'b', f'k{number}', bytes(SIZE), {'w': 'all'}) for number in range(KEYS)]
    assert not any(isinstance(answer, Refused) for answer in in_bursts(node, puts))


def test_the_pace_reaches_all_members_and_outlasts_their_restarts(cluster):
    nodes = first, second, away = cluster.start('abc')
    wait_pace(nodes, 'normal')
    away.stop()
    assert 'the pace is now gentle' in command(first, 'repair --pace gentle')
    wait_pace([first, second], 'gentle')
    first.kill()
    first.start()
    away.start()
    wait_whole(nodes)
    wait_pace(nodes, 'gentle')
    wait_until('status shows it', lambda: command(away, 'status').count('(pace gentle)') == 3)
    assert command(away, 'repair --pace normal --json')['pace'] == 'normal'
    wait_pace(nodes, 'normal')
    assert command(second, 'repair --pace fast --wait --json')['done']
    wait_pace(nodes, 'fast')

    assert 'gentle, normal or fast' in command(first, 'repair --pace quick', code=2)
    refused('bad_request', 'gentle, normal or fast', first.call, 'pace', 2)
    wait_pace(nodes, 'fast')


def test_a_refill_keeps_to_the_limit_of_bytes_and_shows_the_time_left(cluster):
    first, _, wiped = cluster.start('abc', repair_bytes_per_second=LIMIT)
    fill(first)
    wiped.kill()
    wiped.wipe()
    begun = time.monotonic()
    wiped.start()
    wait_until('status estimates the time', lambda: re.search(
        r'\n  c .* fetching, about \d+ s left', shoal('status', '--node', first.address).stdout))
    wait_until('it has all keys', lambda: wiped.status()['keys'] == KEYS)
    assert time.monotonic() - begun > 0.8 * KEYS * SIZE / LIMIT


def test_a_plan_and_its_progress_bar_estimate_the_time(cluster):
    first, *_ = cluster.start('abc', repair_bytes_per_second=LIMIT)
    fill(first)
    wait_current([first])
    newcomers(cluster, first, 'd', repair_bytes_per_second=LIMIT)
    assert command(first, 'add d --plan --json')['seconds'] in (3, 4)  # three quarters of the keys
    shown = on_terminal('add', 'd', '--wait', '--seconds', str(int(2 * SLOW_S)), '--node', first.address)
    assert re.search(r'copying .* \d+ s left', shown) and 'the change is complete' in shown, shown


def test_lifting_the_limit_ends_the_pauses_on_both_sides(cluster):
    """Under the limit, one of these records is followed by the longest pause, which is a minute."""
    *sources, wiped = nodes = cluster.start('abc', partitions=16, loops=1)
    for limited in [wiped], sources:
        for number in range(20):
            value = random.randbytes(100000)
            sources[0].call('put', 'b', f'k{number}', value, {'w': 'all', 'overwrite': True})
        reload_all(limited, repair_bytes_per_second='1 KiB')
        wiped.kill()
        wiped.wipe()
        wiped.start()
        wait_until('it has begun', lambda: wiped.status()['keys'] > 0)
        assert wiped.status()['keys'] < 20
        reload_all(limited, repair_bytes_per_second=0)
        wait_until('it has all keys', lambda: wiped.status()['keys'] == 20, min(SLOW_S, 50))
        wait_whole(nodes)


def test_unfinished_copies_do_not_count_as_fetched_while_the_replicas_fall(cluster):
    first, *others = cluster.start('abcd', partitions=64, repair_bytes_per_second='1 KiB')
    fill(first)
    command(first, 'weight a=300')
    command(first, 'replicas 2')

    def comparing():
        status = first.status()
        epoch, reports = status['epoch'], [each['repair'] for each in status['members']]
        return (epoch['reported'] and not epoch['wanted'] and
                sum(each['incoming'] - each['uncopied'] for each in reports) >= epoch['copies'] > 0 and epoch)
    epoch = wait_until('the owners that stay have compared many partitions', comparing)
    assert epoch['stage'] == 'copying' and epoch['copied'] < epoch['copies'] / 2, epoch
