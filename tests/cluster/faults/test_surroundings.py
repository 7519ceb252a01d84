# SPDX-License-Identifier: Apache-2.0
"""What a node finds around it may be wrong: clocks that are off or jump, seeds that no name server
knows, peers that come late."""
import time

from harness.cluster import refused, run, wait_until, wait_whole
from harness.faults import Faults

BUCKET = 'surroundings'
HOUR_S = 3600


def seen_alive(nodes):
    return all(member['state'] == 'alive' and not member['routed_around']
               for node in nodes for member in node.status()['members'])


def test_a_clock_that_is_off_or_jumps_disturbs_only_what_asks_for_it(cluster):
    nodes = cluster.add_group('abc')
    faults = Faults(nodes[1])
    faults.clock_s = HOUR_S
    for node in nodes:
        node.start()
    wait_whole(nodes)
    ahead, right = nodes[1], nodes[0]
    for offset in (HOUR_S, -HOUR_S, 0, HOUR_S):
        faults.clock_s = offset
        begun = time.monotonic()
        for node in nodes:
            node.call('put', BUCKET, f'k{offset}', b'v', {'overwrite': True, 'w': 'all'})
            assert node.call('get', BUCKET, f'k{offset}', {'r': 'all'})['values'] == [b'v']
        took = time.monotonic() - begun
        assert took < 5, took
        assert seen_alive(nodes)
    # No wall clock takes part in a timeout.
    for node in nodes[1:]:
        node.pause()
    begun = time.monotonic()
    try:
        refused('timeout', '', right.call, 'get', BUCKET, 'k0', {'r': 'all', 'timeout_ms': 700})
    finally:
        for node in nodes[1:]:
            node.resume()
    assert 0.5 < time.monotonic() - begun < 3.
    wait_whole(nodes)
    # A stamp of the hour to come does not block later writes of its key.
    stamped = ahead.call('put', BUCKET, 'last', b'from the future', {'lww': True, 'w': 'all'})
    assert stamped['siblings'] == 1
    later = right.call('put', BUCKET, 'last', b'now', {'lww': True})
    assert later['timestamp_us'] == stamped['timestamp_us'] + 1, later
    assert right.call('get', BUCKET, 'last', {'lww': True})['values'] == [b'now']
    # Expiry is the coordinator's now and its ttl; each node hides by its own clock.
    right.call('put', BUCKET, 'brief', b'v', {'ttl_ms': HOUR_S * 500, 'w': 'all'})
    assert right.call('get', BUCKET, 'brief', {'r': 'all'})['values'] == [b'v']
    assert ahead.call('get', BUCKET, 'brief', {'r': 'all', 'notfound_ok': True})['values'] == []
    faults.clock_s = 0
    stamps = [ahead.call('put', BUCKET, f'other{i}', b'v', {'lww': True})['timestamp_us'] for i in range(5)]
    assert max(stamps) <= time.time() * 1e6 and any(stamp % 1000 for stamp in stamps), stamps
    assert ahead.call('get', BUCKET, 'brief', {'r': 'all'})['values'] == [b'v']


def test_seeds_that_nobody_knows_are_told_and_tried_again(cluster):
    nodes = cluster.add_group('abc')
    nodes[0].settings['seed'] = ['no-such-host.invalid:7501']
    nodes[0].start()
    wait_until('it says so', lambda: 'seed-unresolved' in nodes[0].log())
    assert 'no-such-host.invalid:7501' in nodes[0].log()
    assert nodes[0].status()['state'] == 'joining'  # it runs, and answers
    for node in nodes[1:]:
        node.start()
    wait_whole(nodes)
    wait_until('it tries again', lambda: nodes[0].log().count('seed-unresolved') > 1)
    assert nodes[0].call('put', BUCKET, 'k', b'v', {'w': 'all'})['acks']['owners'] == 3


def test_a_seed_that_first_resolves_to_an_old_address_is_soon_looked_up_again(cluster):
    a, b = (cluster.add(name, expect=['a', 'b']) for name in 'ab')
    a.settings['seed'] = f'pod.test:{b.node_port}'
    faults = Faults(a)
    faults.lookups_stale = 1
    wait_whole([a.start(), b.start()])
    assert faults.lookups_stale < 0


def test_a_node_that_is_started_long_before_its_peers_waits_and_names_them(cluster):
    nodes = cluster.add_group('abc')
    nodes[0].start()
    waiting = wait_until('it says for whom', lambda: nodes[0].status()['waiting_for'])
    assert 'b' in waiting and 'c' in waiting, waiting
    refused('not_ready', 'formed', nodes[0].call, 'put', BUCKET, 'k', b'v')
    nodes[1].start()
    wait_until('one of them is known', lambda: 'missing: c' in nodes[0].status()['waiting_for'])
    nodes[2].start()
    wait_whole(nodes)


if __name__ == '__main__':
    run(globals())
