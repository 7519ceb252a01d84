# SPDX-License-Identifier: Apache-2.0
"""Each restart of a coordinator adds an entry to a key's version vector. Keys that never rest must lose
those entries again. The suite `long-use` restarts the cluster 200 times, and the suite `slow-sanitized` just
often enough for the contexts to pass the bound."""
import itertools

import pytest

from harness.cluster import patiently, wait_until, wait_whole
from harness.reloading import reload

CONTEXT_BYTES_MAX = 400
EPOCHS_MAX = 20
KEYS = 'plain', 'lww', 'set', 'map', 'counter'


def write_all(node, number):
    def call(*request):
        # A node that has just started may lack its links for a moment.
        return patiently(node.call, *request, despite='unavailable')

    value = b'%d' % number
    call('put', 'b', 'plain', value, {'overwrite': True, 'r': 'all', 'w': 'all'})
    call('put', 'b', 'lww', value, {'lww': True, 'w': 'all'})
    call('change', 'b', 'set', 'set', {'add': [b'element']}, {'w': 'all'})
    call('change', 'b', 'map', 'map', {'set': {'field': value}}, {'w': 'all'})
    call('change', 'b', 'counter', 'counter', {'add': 1}, {'w': 'all'})


def context_sizes(node):
    return {key: len(node.call('get', 'b', key, {'typed': True})['context']) for key in KEYS}


@pytest.mark.nightly
@pytest.mark.parametrize('rounds, epoch_ms', [
    (7, 100),
    # Epochs are counted only if each is long enough for the owners to compare their data.
    pytest.param(200, 1000, marks=[pytest.mark.long_use, pytest.mark.timeout(3600)])])
def test_busy_keys_shrink_after_rolling_restarts(cluster, rounds, epoch_ms):
    nodes = cluster.start('abc', epoch_ms=3600000, purge_delay='3 s')
    numbers = itertools.count(1)
    for node in nodes * rounds:
        node.stop()
        node.start()
        wait_whole(nodes)
        write_all(node, next(numbers))
    grown = context_sizes(nodes[0])
    assert all(grown[key] > CONTEXT_BYTES_MAX for key in KEYS if key != 'counter'), grown

    def has_shrunk():
        for node in nodes:
            write_all(node, next(numbers))
        return max(context_sizes(nodes[0]).values()) < CONTEXT_BYTES_MAX

    first = nodes[0].epoch()['number']
    for node in nodes:
        reload(node, epoch_ms=epoch_ms)
    wait_until('the contexts are small', has_shrunk, seconds=120, steady=True)
    epochs = nodes[0].epoch()['number'] - first
    print(f'from {grown} to {context_sizes(nodes[0])} bytes in {epochs} epochs')
    assert epoch_ms < 1000 or epochs <= EPOCHS_MAX

    last = next(numbers) - 1
    for node in nodes:
        assert node.call('get', 'b', 'plain', {'r': 'all'})['values'] == [b'%d' % last]
        assert node.call('get', 'b', 'lww', {'r': 'all'})['values'] == [b'%d' % last]
