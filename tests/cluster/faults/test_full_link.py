# SPDX-License-Identifier: Apache-2.0
"""A link between two regions, behind the packet relay, recovers after it was full."""
import pytest

from harness.cluster import SLOW_S, wait_until
from harness.paced import Paced, answered, puts, share
from harness.regions import delaying, lag_ms

RATE, SIZE = 500_000, 8000


@pytest.mark.nightly
def test_wide_writes_succeed_and_cross_once_after_a_gap_has_filled_the_link(cluster):
    def is_well():
        before, calls = wan.bytes_between('eu', 'us'), load.send_for(2)
        crossings = (wan.bytes_between('eu', 'us') - before) / (len(calls) * SIZE)
        print(f'# each write crossed {crossings:.2f} times; {share(answered(calls), "ok"):.0%} succeeded')
        return share(calls, 'ok') == 1 and 0.5 < crossings < 1.5

    with delaying(cluster, 50) as wan:
        wan.limit(RATE)
        eu, _ = wan.form('eu', 'us', partitions=16, loops=1)
        with Paced(eu, RATE / 2 / SIZE, puts(SIZE, w='each_quorum')) as load:
            wait_until('the writes succeed and cross once', is_well)
            wan.cut('us')
            load.send_for(1.5)
            wan.heal()
            wait_until('they do so again', is_well, 2 * SLOW_S)
        wait_until('us has caught up', lambda: not any(lag_ms(node)['us'] for node in eu), 2 * SLOW_S)
        wait_until('all have every key', lambda: len({it.status()['keys'] for it in cluster.nodes}) == 1)
