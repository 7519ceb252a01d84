# SPDX-License-Identifier: Apache-2.0
"""How the reads of the Python client take turns (FAILOVER.md). These tests use no sockets, because on a busy
machine the client would go around nodes that seem slow."""
import collections
import itertools
import multiprocessing

import pytest

from harness.python_client import shoal

pytestmark = pytest.mark.quick

KEYS = [b'%d' % number for number in range(3840)]
ADDRESSES = [f'127.0.0.1:{port}' for port in range(1, 7)]


def cluster_of(zones):
    """Each way to spread three owners over the zones has one partition."""
    rows = [row for row in itertools.permutations(range(len(zones)), 3)
            if len({zones[member] for member in row}) == min(len(set(zones)), 3)]
    cluster = shoal._cluster.Cluster(ADDRESSES, None, None)
    cluster.layout = shoal._layout.Layout({
        'version': 1, 'digest': 1, 'seed': bytes(16), 'partitions': len(rows), 'owner_count': 3,
        'members': [{'address': address, 'zone': zone} for address, zone in zip(ADDRESSES, zones)],
        'owners': b''.join(member.to_bytes(2, 'big') for row in rows for member in row)})
    return cluster


def get(cluster, keys, stopped_zone=None):
    """Returns the address that each key would be sent to."""
    router = shoal._router.Router(cluster)
    router._ready = lambda node, dial: cluster.layout.zones[node.address] != stopped_zone and node.address
    requests = [shoal._request.Request(cluster, 'get', {}, 1000, 0).get(b'b', key) for key in keys]
    return [router.pick(request, request.owners()) for request in requests]


def get_many(cluster, keys):
    request = shoal._batches.batch_request.Many(cluster, 'get_many', b'b', {}, 1000, 0).get_all(keys)
    next(request.plan)
    return [batch.preferred[0] for batch in request.parts for _ in batch.indexes]


def is_even(addresses, nodes):
    return max(collections.Counter(addresses).values()) < 1.25 * len(addresses) / nodes


def test_reads_in_a_row_stay_in_one_zone():
    cluster = cluster_of('xyzxyz')
    zone_of = cluster.layout.zones.get
    rows = [len(list(row)) for _, row in itertools.groupby(get(cluster, KEYS), zone_of)]
    assert set(rows[1:-1]) == {64}


def test_in_a_small_cluster_they_do_not_all_go_to_one_node():
    assert max(len(list(row)) for _, row in itertools.groupby(get(cluster_of('xyzxy'), KEYS[:300]))) < 32


def test_a_client_that_has_reached_its_rate_reads_from_all_nodes_at_once():
    cluster = cluster_of('xyzxyz')
    error = shoal._errors.error_of('overloaded', 'too fast')
    error.details.update(reason='rate_limit', retry_after_ms=1)
    assert shoal._request.Request(cluster, 'get', {}, 1000, 0).repeats(None, error, 0)
    assert len(set(get(cluster, KEYS[:64]))) == 6


def test_batches_go_to_each_owner_in_turn():
    """Several batches in a row at the same nodes would exhaust a token's rate."""
    cluster = cluster_of('xyzxyz')
    for _ in range(20):
        assert len({get_many(cluster, KEYS[:1])[0] for _ in range(3)}) == 3


@pytest.mark.parametrize('zones', ['xyzxyz', [''] * 6, 'xxxyyy'])
def test_the_nodes_share_the_reads(zones):
    cluster = cluster_of(zones)
    assert is_even(get(cluster, KEYS), 6)
    assert is_even([address for first in range(0, len(KEYS), 2)
                    for address in get_many(cluster, KEYS[first:first + 20])], 6)


def test_the_other_zones_share_the_reads_of_a_stopped_one():
    assert is_even(get(cluster_of('xyzxyz'), KEYS, 'y'), 4)


def first_choice(_):
    return get(cluster_of('xyzxyz'), KEYS[:1])[0]


def test_forked_processes_begin_in_different_zones():
    with multiprocessing.get_context('fork').Pool(1, maxtasksperchild=1) as pool:
        choices = pool.map(first_choice, range(20), 1)
        # Leaving the block would end the worker with SIGTERM. A worker that has just been forked can lose
        # that signal, because it inherits the handler of conftest.py, and the pool would wait for ever.
        pool.close()
        pool.join()
    assert len(set(choices)) > 1
