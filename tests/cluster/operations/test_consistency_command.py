# SPDX-License-Identifier: Apache-2.0
"""`shoal consistency`: its figures beside the truth, and what it does to a cluster."""
import contextlib
import json
import re
import signal
import subprocess
import time

import pytest

from harness.admin import metrics, start_with_admin
from harness.cluster import TOOL, TOOL_S, environment, shoal, wait_until
from harness.regions import delaying, found, routed_around
from harness.tokens import start_with_tokens

BUCKET = 'shoal-consistency'
BRIEFLY = '--seconds', '1', '--rate', '300'
# The write level, the read level, whether they promise a fresh read, and how many owners may fail.
ROWS = [('one', 'one', False, 2), ('one', 'quorum', False, 1), ('quorum', 'one', False, 1),
        ('quorum', 'quorum', True, 1), ('one', 'all', True, 0), ('all', 'one', True, 0)]


def measure(node, *flags):
    done = shoal('consistency', '--node', node.address, '--json', *BRIEFLY, *flags)
    assert done.returncode == 0, done
    result = json.loads(done.stdout)
    assert not any(pair['promised'] and pair['missed'] for pair in result['pairs']), result
    return result


def rows(result):
    return [(pair['write']['level'], pair['read']['level'], pair['promised'], pair['tolerated_failures'])
            for pair in result['pairs']]


def entries(node, bucket=BUCKET):
    found_so_far, options = [], {'return_body': True}
    while True:
        page = node.call('list', bucket, options)
        found_so_far += page['entries']
        if page['cursor'] is None:
            return found_so_far
        options['cursor'] = page['cursor']


def keys(node, bucket=BUCKET):
    return {entry['key'] for entry in entries(node, bucket)}


def runs(node):
    """The keys of a run differ only in their last number."""
    return {key.rpartition(b'-')[0] for key in keys(node) if key != b'mine'}


@contextlib.contextmanager
def running(node):
    """Yields the process once it has written a key."""
    before = runs(node)
    with subprocess.Popen([*TOOL, 'consistency', '--node', node.address, '--seconds', '600', '--rate', '100'],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=environment(),
                          preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as process:
        try:
            wait_until('it has written a key', lambda: runs(node) - before)
            yield process
        finally:
            process.kill()


def test_it_measures_and_leaves_nothing_behind(cluster):
    node, _, victim = nodes = start_with_admin(cluster)
    node.call('put', BUCKET, 'mine', 'v', {'w': 'all'})
    with running(node) as other:
        result = measure(node)
        assert rows(result) == ROWS and not result['same_node'] and not result['absent_nodes']
        assert all(not pair['failed'] for pair in result['pairs']), result
        assert result['requests'] < 2 * 300, 'it has exceeded its rate'
        assert len(runs(node)) == 1, 'only the keys of the other run are left'
        other.send_signal(signal.SIGINT)
        output, complaint = other.communicate(timeout=TOOL_S)
        assert (other.returncode, output) == (-signal.SIGINT, '') and 'interrupted' in complaint
    assert keys(node) == {b'mine'}
    counts = [metrics(each) for each in nodes]
    assert all(each['shoal_level_writes_total{level="one"}'] for each in counts), 'all nodes took writes'
    assert not any(each['shoal_level_possibly_stale_reads_total{level="quorum",write_level="quorum"}']
                   for each in counts)

    victim.kill()
    wait_until('the node is missed', lambda: all(routed_around(each) for each in nodes[:2]))
    done = shoal('consistency', '--node', node.address, *BRIEFLY)
    assert done.returncode == 0 and 'c does not answer' in done.stdout, done
    assert re.findall(r'^(\w+ with \w+) failed in', done.stdout, re.M) == ['one with all', 'all with one']
    assert re.search(r'^quorum +quorum .* none, as promised', done.stdout, re.M), done.stdout
    assert '99.9 % needs 1000 samples' in done.stdout and not re.search(r'\s0(\.0*)? %', done.stdout)
    assert 'includes a sync' in done.stdout
    assert keys(node) == {b'mine'}

    with running(node):  # It is killed, so its keys must expire.
        pass
    left = [value for entry in entries(node) if entry['key'] != b'mine' for value in entry['values']]
    assert left and all(value['expires_ms'] <= 1000 * (time.time() + 61) for value in left)


def test_one_node_with_tokens(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    for name in 'reader', 'app':
        done = shoal('consistency', '--node', node.address, '--token-file', tokens.file(name))
        assert (done.returncode, done.stdout) == (2, ''), done
        assert f'a token that may write to the bucket {BUCKET}' in done.stderr, done
    result = measure(node, '--token-file', tokens.file('app'), '--bucket', 'carts.test', '--no-route')
    assert rows(result) == [('one', 'one', True, 0)] and result['same_node'] and result['named_nodes']
    assert not keys(node, 'carts.test')


@pytest.mark.timed
def test_its_figures_match_a_known_delay(cluster):
    """The owners a and b are together, and c is far away. So of the six ways to write through one and read
    through another, a read at `one` misses a write at `quorum` in two: from a or b to c. The
    nodes do not sync, because a slow disk would give the write time to reach c."""
    delay_ms = 100
    with delaying(cluster, delay_ms) as wan:
        nodes = [wan.add('default', name, site='far' if name == 'c' else 'near', default_dw=0)
                 for name in 'abc']
        found([nodes])
        pairs = measure(nodes[0], '--seconds', 3, '--rate', 600)['pairs']
    one_one, _, quorum_one, quorum_quorum, _, all_one = pairs
    # The tool takes the six ways in turn, and its last turn may be incomplete.
    assert abs(quorum_one['missed'] - quorum_one['samples'] * 2 / 6) <= 2, quorum_one
    assert one_one['missed'] >= one_one['samples'] * 4 / 6 - 2 > 0, one_one
    assert 0.9 * delay_ms <= quorum_one['fresh_after_us'] / 1000 <= 2 * delay_ms, quorum_one
    assert quorum_one['fresh_per_mille'] < 999, 'so few samples cannot show 99.9 %'
    assert quorum_quorum['samples'] and not quorum_quorum['missed']
    assert all_one['write']['p50_us'] >= 2000 * delay_ms


def test_it_reads_in_other_regions(cluster):
    with delaying(cluster, 50) as wan:
        regions = wan.form('eu', 'us', partitions=16, loops=1)
        result = measure(regions[0][0])
        assert not keys(regions[0][0]) and not keys(regions[1][0])
    assert [pair['read_region'] for pair in result['pairs']] == ['eu'] * 3 + ['us'] * 4
    assert rows(result) == [
        ('local_one', 'local_one', False, 2), ('local_quorum', 'local_one', False, 1),
        ('local_quorum', 'local_quorum', True, 1), ('local_quorum', 'local_quorum', False, 1),
        ('quorum', 'quorum', True, 1), ('local_quorum', 'each_quorum', True, 1),
        ('each_quorum', 'local_quorum', True, 1)]
    assert all(pair['samples'] for pair in result['pairs']), result
    # The tool's own reads cross the link too, so they cannot show what a program over there sees.
    assert [pair['missed'] for pair in result['pairs'][3:]] == [None, 0, 0, 0]
    assert not any(pair['read']['p50_us'] or pair['missed_share_below'] for pair in result['pairs'][3:])
    assert result['pairs'][3]['fresh_after_us'] >= 25000, 'no write arrives sooner than the link allows'
