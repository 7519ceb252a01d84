# SPDX-License-Identifier: Apache-2.0
"""What matters once a store is large: its scrub must end, and a new node must relieve its disk."""
import math
import time

import pytest

from harness.admin import metrics, start_with_admin
from harness.changes import command, newcomers
from harness.cluster import TOOL_S, wait_until
from harness.large_stores import RECORD_SIZE, insert


@pytest.mark.one_loop('each loop begins its scrub at its own time, and repeats the segment that it was in')
def test_the_scrub_goes_on_after_a_restart(cluster):
    node, = start_with_admin(cluster, 'a', n_max=1, segment_bytes='1 MiB')
    insert(node, 20000)

    def pending_after_restart(below):
        node.stop()
        node.start()
        seen = []

        def is_that_far():
            seen.append(node.serves() and metrics(node)['shoal_store_scrub_pending_bytes'])
            return 0 < seen[-1] < below
        wait_until('the scrub is that far', is_that_far, TOOL_S)
        return seen[-1]
    left, begun = pending_after_restart(20000 * RECORD_SIZE * 2 / 3), time.monotonic()
    again = pending_after_restart(math.inf)
    # A pass begins 2 s after a start, and reads 5 MB a second. On a busy machine, it may have ended.
    assert again < left + (2 << 20) or time.monotonic() - begun > 2 + left / 6e6


def test_an_old_owner_frees_the_space_of_what_it_has_handed_over(cluster):
    node, = start_with_admin(cluster, 'a', n_max=1, segment_bytes='1 MiB')
    insert(node, 12000)
    newcomers(cluster, node, 'b', n_max=1, weight=33)
    command(node, 'add b --wait')

    def has_shrunk():
        shown = metrics(node)
        live = shown['shoal_store_live_bytes']
        return live < 12000 * RECORD_SIZE * 0.8 and shown['shoal_store_log_bytes'] < live * 1.1
    wait_until('the live data and the log have shrunk', has_shrunk)
