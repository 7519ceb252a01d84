# SPDX-License-Identifier: Apache-2.0
"""Five nodes, some of which are killed at any moment while writers go on.

Half of the writes are values of their own keys, sent again with `retry` when they fail, and some
are deleted. The others add an element to a shared key, the way an application would: get, merge the
siblings, add, put with the context; so whoever loses a sibling, or hides one that nobody has read,
loses an element."""
import random

import pytest

from harness.cluster import QUICK, wait_delivered, wait_until, wait_whole
from harness.writers import TIMEOUT_MS, WRITERS, Writer, check_present

pytestmark = [pytest.mark.quick, pytest.mark.parametrize('sloppy', [False, True], ids=['default', 'sloppy'])]

ROUNDS = 4 if QUICK else 8
ACKS_PER_ROUND = 250
GRACE_S = 1.  # beyond its timeout, until a request must have been answered or failed


def pass_rounds(nodes, writers, rounds=ROUNDS):
    def acks():
        for writer in writers:
            assert writer.fault is None, writer.fault
        return sum(len(writer.acked) for writer in writers)

    for number in range(rounds):
        goal = acks() + ACKS_PER_ROUND
        # One or two at a time; once, all of them.
        victims = nodes if number == 2 else random.sample(nodes, random.choice([1, 1, 2]))
        for victim in victims:
            at = acks() + random.randrange(60)
            wait_until('writes are acknowledged', lambda at=at: acks() >= at or not serving(nodes))
            victim.kill()
        if len(victims) < 3:
            wait_until('writes go on without the killed', lambda goal=goal: acks() >= goal)
        for victim in victims:
            victim.start()
        if random.random() < 0.7:
            wait_until('they serve again', lambda victims=victims: all(v.serves() for v in victims))


def restart_each(nodes, writers, victims=None):
    """In good order, as an upgrade would: nobody is told a lie, and little fails."""
    for node in nodes[:victims]:
        before = sum(len(writer.acked) for writer in writers)
        node.stop()
        wait_until('writes go on without it', lambda before=before: any(
            writer.fault for writer in writers) or before + ACKS_PER_ROUND / 5 <
            sum(len(writer.acked) for writer in writers))
        node.start()
        wait_whole(nodes)


def serving(nodes):
    return sum(node.running() for node in nodes) >= 3


def check_writers(cluster, disturb, sloppy):
    """Returns the seconds that the slowest request took."""
    nodes = cluster.start('vwxyz', zones='abcab', segment_bytes='1 MiB')
    writers = [Writer(nodes, number, sloppy) for number in range(WRITERS)]
    for writer in writers:
        writer.start()
    try:
        disturb(nodes, writers)
    finally:
        for writer in writers:
            writer.over = True
        for writer in writers:
            writer.join()
    for writer in writers:
        assert writer.fault is None, writer.fault
    wait_whole(nodes)
    check_present(nodes, writers, {'r': 'all'})
    wait_delivered(nodes)
    count = check_present(nodes, writers, {'r': 'quorum'})
    errors = {}
    for writer in writers:
        for code, times in writer.errors.items():
            errors[code] = errors.get(code, 0) + times
    slowest = max(writer.slowest for writer in writers)
    print(f'# {count} acknowledged writes, slowest request {slowest:.2f} s, errors {errors}')
    return slowest


def test_killing_any_node_at_any_moment_loses_nothing_acknowledged(cluster, sloppy):
    check_writers(cluster, pass_rounds, sloppy)


@pytest.mark.slow
def test_restarting_each_node_in_turn_loses_nothing_acknowledged(cluster, sloppy):
    check_writers(cluster, restart_each, sloppy)


@pytest.mark.slow
@pytest.mark.timed
def test_requests_end_in_time_while_nodes_are_restarted_and_killed(cluster, sloppy):
    def disturb(nodes, writers):
        restart_each(nodes, writers, victims=2)
        pass_rounds(nodes, writers, rounds=3)
    assert check_writers(cluster, disturb, sloppy) <= TIMEOUT_MS / 1000 + GRACE_S
