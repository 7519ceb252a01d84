# SPDX-License-Identifier: Apache-2.0
"""What clients and probes see while the cluster gives a member up and takes it back, also if a second
member fails meanwhile."""
import random
import signal

import pytest

from harness.admin import ask, start_with_admin, wait_advice
from harness.changes import command
from harness.cluster import SLOW_S, patiently, refused, wait_until
from harness.soak_absences import FAST, given_up, is_given_up, wait_given_up, wait_returned
from harness.soak_faults import wait_recovered

KEYS = [f'k{number}' for number in range(200)]
SLOW = '2 KiB'  # The copy then takes minutes, as it does with a large store.
QUICK = '100 MiB'


def fill(nodes):
    wait_recovered(nodes)
    for key in KEYS:
        nodes[0].call('put', 'b', key, random.randbytes(4000), {'w': 3, 'pw': 3})


def reload_all(nodes, **settings):
    for node in nodes:
        node.settings.update(settings)
        node.write_config()
        node.call('reload')


def assert_serves(node, **options):
    for key in KEYS[:30]:
        assert node.call('get', 'b', key, options)['values']
        node.call('put', 'other', key, b'v', options)


def test_two_of_four_serve_during_a_removal_and_the_advice_ends_it(cluster):
    first, second, third, victim = nodes = start_with_admin(cluster, 'abcd', **FAST)
    fill(nodes)
    wait_until('it is warmed up', lambda: ask(first, '/warmed-up')[0] == 200)
    reload_all(nodes[:3], repair_bytes_per_second=SLOW)
    victim.stop()
    wait_given_up(victim, nodes[:3])
    assert [ask(node, '/caught-up')[0] for node in nodes[:3]] == [503] * 3
    assert ask(first, '/warmed-up')[0] == 200
    second.stop()
    assert_serves(first, consistency='sloppy_quorum')  # Some keys lack two of their old owners.
    victim.start()
    wait_until('it has restarted empty', lambda: 'until the members take it back' in victim.log())
    wait_advice(first, 'It cannot be taken back while b is away, so start that member')
    reload_all([first, third], repair_bytes_per_second=QUICK)
    command(first, 'remove b --lost --force')
    wait_until('the repaired member is back', lambda: not given_up(first), 3 * SLOW_S)
    assert_serves(victim)


@pytest.mark.nightly
def test_three_that_became_two_keep_valid_requests_and_use_the_returning_member(cluster):
    first, second, victim = nodes = start_with_admin(cluster, **FAST, memory_max='8 MiB', partitions=64)
    fill(nodes)
    wait_until('it is warmed up', lambda: ask(victim, '/warmed-up')[0] == 200)
    reload_all([victim], repair_bytes_per_second=SLOW)
    victim.process.send_signal(signal.SIGSTOP)

    def tombstones_drive_it_out():
        first.call('put_many', 's', [[random.randbytes(8), b'v'] for _ in range(1000)], {'ttl_ms': 100})
        return is_given_up(victim, [first, second])
    wait_until('three have become two', tombstones_drive_it_out, 3 * SLOW_S, steady=True)
    command(first, 'status --wait')
    # The tombstones may have filled either node, and are purged only now.
    patiently(first.call, 'put', 'b', 'spelled', b'v', {'n': 3, 'w': 2}, despite='memory_full unavailable')
    assert first.call('get', 'b', 'spelled', {'n': 3, 'r': 2})['values']
    for count, code in (3, 'unavailable'), (4, 'bad_request'):
        for option in 'w', 'pw', 'dw':
            refused(code, '', first.call, 'put', 'b', 'spelled', b'v', {option: count})
        for option in 'r', 'pr':
            refused(code, '', first.call, 'get', 'b', 'spelled', {option: count})
        refused(code, '', first.call, 'list', 'b', {'r': count})
    refused('bad_request', '', first.call, 'get', 'b', 'spelled', {'n': 2, 'r': 3})
    wait_until('a restart is allowed', lambda: ask(first, '/caught-up')[0] == 200)

    victim.process.send_signal(signal.SIGCONT)
    wait_until('it is a member again', lambda: given_up(first)['c']['returned'] and victim.serves(),
               3 * SLOW_S)
    first.call('put', 'b', 'spelled', b'v', {'w': 3})
    assert ask(victim, '/warmed-up')[0] == 503
    wait_until('no restart is allowed', lambda: 'restoring' in ask(first, '/caught-up')[1])
    second.stop()
    assert_serves(first, consistency='sloppy_quorum')  # The returning member does not count as an owner yet.
    second.start()
    reload_all([victim], repair_bytes_per_second=QUICK)
    wait_returned(victim, nodes)
    wait_until('it has its data', lambda: ask(victim, '/warmed-up')[0] == 200)
