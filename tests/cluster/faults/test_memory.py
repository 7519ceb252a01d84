# SPDX-License-Identifier: Apache-2.0
"""A node keeps to memory_max whatever its clients and peers do, and goes on serving.

With a sanitizer, its own memory is allowed for, and the tests of several nodes are left out.
`tests/run memory` runs them all with a build that has none."""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import resource
import threading

import pytest

from harness.cluster import SLOW_S, Refused, Skipped, patiently, shoal, wait_until, wait_whole
from harness.control_groups import memory_group
from harness.crowds import MIB
from harness.loops import add_with_loops, wait_current
from harness.memory_load import BUCKET, LARGE, MEMORY_MAX, bear_crowds, load

pytestmark = pytest.mark.memory

SANITIZER_BYTES = 0 if os.environ.get('SANITIZE', 'none') == 'none' else 96 * MIB
SMALL = {'memory_max': '96 MiB', 'segment_bytes': '64 MiB'}

unsanitized = pytest.mark.skipif(SANITIZER_BYTES > 0, reason='the suite `memory` runs it without sanitizers')


def anonymous(node):
    try:
        status = pathlib.Path(f'/proc/{node.pid}/status').read_text()
    except OSError:  # it is being restarted
        return 0
    found = re.search(r'RssAnon:\s+(\d+) kB', status)
    return int(found[1]) << 10 if found else 0


@contextlib.contextmanager
def bounded(nodes):
    """Fails if one of the nodes passes MEMORY_MAX meanwhile."""
    over = threading.Event()

    def watch():
        peak = 0
        while not over.wait(0.01):
            peak = max(peak, *map(anonymous, nodes))
        return peak
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        peak = pool.submit(watch)
        try:
            yield
        finally:
            over.set()
    print(f'# at most {peak.result() >> 20} MiB')
    assert 0 < peak.result() <= MEMORY_MAX + SANITIZER_BYTES, f'{peak.result() >> 20} MiB'


def at_once(node, count, work):
    """Runs work(client, number) on so many connections, and returns the results."""
    def connected(number):
        with node.connect() as client:
            return work(client, number)
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        return list(pool.map(connected, range(count)))


def test_large_values_from_many_clients_are_all_served(cluster):
    node, = cluster.start('a', **SMALL)

    def work(client, number):  # no request is repeated
        # A blocking socket sends all in one call. With a timeout, the thread would wait for Python's lock
        # between the pieces, and the node would take it for a sender that has stopped.
        client.socket.settimeout(None)
        client.call('put', BUCKET, f'k{number}', LARGE)
        with node.connect() as fresh:  # of which the node cannot know that it reads large values
            return fresh.call('get', BUCKET, f'k{number}')['values'] == [LARGE]
    with bounded([node]):
        assert all(at_once(node, 100, work))
    wait_current([node])
    assert node.status()['counters']['gets'] == 100


@unsanitized
def test_a_paused_peer_hints_a_refill_and_a_listing_fit(cluster):
    nodes = first, *_, last = cluster.start('abcd', partitions=16, **SMALL)
    with bounded(nodes):
        last.pause()
        load([first], 30, 2)
        assert sum(node.status()['hints_pending'] for node in nodes[:3]) > 0
        last.kill()
        last.wipe()
        last.start()
        wait_whole(nodes)
        wait_until('every key has three copies',
                   lambda: sum(node.status()['keys'] for node in nodes) == 90, 2 * SLOW_S)
        # The memory does not suffice for ten pages at once, so replicas refuse some as overloaded.
        pages = at_once(first, 10, lambda client, _: patiently(
            client.call, 'list', BUCKET, {'return_body': True}, despite='unavailable'))
        assert any(page['entries'] for page in pages)


def test_crowds_that_read_nothing_or_send_half_fit(cluster):
    node, = cluster.start('a', **SMALL)
    with bounded([node]):
        bear_crowds(node)


def test_idle_connections_keep_no_buffers(cluster):
    count = 1500
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if hard < 2 * count + 100:
        raise Skipped('too few descriptors')
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    node, = cluster.start('a', **SMALL)
    node.call('put', BUCKET, 'k', bytes(60000))
    before = anonymous(node)
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            client = stack.enter_context(node.connect())
            assert client.call('get', BUCKET, 'k')['values']
            client.unpacker = None
        assert anonymous(node) - before < 20 * MIB + SANITIZER_BYTES / 4
    assert 'overflow' not in node.log()


@unsanitized
def test_the_largest_key_can_be_written_and_read(cluster):
    nodes = cluster.start('abc', **SMALL)
    with bounded(nodes):
        for number in range(8):
            nodes[0].call('put', BUCKET, 'k', LARGE + bytes([number]), {'w': 'all'})
        counts = at_once(nodes[0], 4, lambda client, _: len(
            patiently(client.call, 'get', BUCKET, 'k')['values']))
    assert counts == [8] * 4


def test_two_loops_share_the_memory_and_compact(cluster):
    node, = add_with_loops(cluster, [2])
    node.settings.update(SMALL, segment_bytes='32 MiB')
    node.start()
    wait_until('it serves', node.serves)
    with bounded([node]):
        load([node], 30, 5)
        wait_until('the log is compacted', lambda: node.status()['log_bytes'] < 120 * MIB)


def test_a_limit_that_the_operator_has_set_holds_with_a_warning(cluster):
    plain = cluster.start('a', **SMALL)[0]
    chosen = cluster.start('b', client_bytes_max='8 MiB', inflight_bytes_max='256 MiB', **SMALL)[0]
    assert plain.call('hello')['limits']['connection_bytes'] < 8 * MIB
    assert chosen.call('hello')['limits']['connection_bytes'] == 8 * MIB
    assert 'memory-overcommitted' not in plain.log()
    assert 'memory-overcommitted setting=inflight_bytes_max' in chosen.log()


def test_status_reaches_memory_max_when_new_keys_are_refused(cluster):
    node, = cluster.start('a', memory_max='4 MiB')
    assert node.status()['memory_bytes'] < 4 * MIB
    for burst in range(200):
        results = node.client.pipeline([('put', BUCKET, f'{burst}.{i}', b'') for i in range(500)])
        if isinstance(results[-1], Refused):
            break
    assert results[-1].code == 'memory_full' and burst > 10, (burst, results[-1])
    assert node.status()['memory_bytes'] >= 4 * MIB
    assert shoal('put', BUCKET, '0.0', 'again', '--node', node.address).returncode == 0


@unsanitized
def test_a_node_serves_in_a_control_group_of_128_mib(cluster):
    nodes = confined, *_ = cluster.add_group('abc', segment_bytes='64 MiB')
    with memory_group(128 * MIB) as group:
        confined.group = group
        try:
            for node in nodes:
                node.start()
            wait_whole(nodes)
            assert confined.status()['memory_max'] == MEMORY_MAX
            with bounded([confined]):
                load(nodes, 45, 3)
                bear_crowds(confined)
            confined.stop()  # it fails if the kernel has killed the node
        finally:
            if confined.running():
                confined.kill()


def test_followers_that_stop_reading_take_bounded_memory_and_hold_nobody_up(cluster):
    """Together they ask for about ten times memory_max."""
    node, = cluster.start('a', loops=1, **SMALL)
    wait_until('followers work', lambda: 'follow' in node.call('hello')['features'])
    slow = {'return_body': True, 'cursor': node.call('follow', 'large')['cursor']}
    quick = {'cursor': node.call('follow', 'small')['cursor']}
    for number in range(20):
        node.call('put', 'large', str(number), bytes(100_000))

    def next_keys():
        page = node.call('follow', 'small', quick)
        quick['cursor'] = page['cursor']
        return [entry['key'] for entry in page['entries']]

    with bounded([node]), contextlib.ExitStack() as stack:
        for key in (b'%d' % number for number in range(20)):
            deaf = stack.enter_context(node.connect())
            with contextlib.suppress(ConnectionError):  # the node may close it to free its answers
                for _ in range(50):
                    deaf.send('follow', 'large', slow)
            node.call('put', 'small', key, 'v')
            wait_until('the other follower has the key', lambda key=key: key in next_keys())
    page = node.call('follow', 'large', slow)
    assert page['entries'] and not page['reset']
