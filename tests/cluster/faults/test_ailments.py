# SPDX-License-Identifier: Apache-2.0
"""A node that ails causes no more failed requests and no more stale reads than one that is killed. The row
`killed` shows that a kill causes none, so the other rows may have none either. The few ailments that
stay worse name the outcomes that they cause, in at most 1 % of the requests."""
import collections

import pytest

from harness.ailments import AILMENTS, COUNTED_S, observe
from harness.mixed_load import CROWDS, RATE, WAYS

# They run alone, because a machine that cannot keep up with the load lets requests time out.
FOR_EACH_CHANGE = {('cut_off', 3), ('disk_full', 3)}


@pytest.mark.parametrize('name, size', [
    pytest.param(name, size,
                 marks=pytest.mark.timed if (name, size) in FOR_EACH_CHANGE else pytest.mark.ailments)
    for size in (3, 5) for name in AILMENTS])
def test_an_ailing_node_is_no_worse_than_a_dead_one(cluster, name, size):
    requests = observe(cluster, AILMENTS[name], size)
    counts = collections.Counter((request.way, request.crowd) for request in requests)
    assert len(counts) == len(WAYS) * len(CROWDS) and min(counts.values()) > RATE * COUNTED_S / 4, counts
    bad = collections.Counter((request.way, request.crowd, request.kind, request.outcome)
                              for request in requests if request.outcome != 'ok')
    assert {outcome for *_, outcome in bad} <= {*AILMENTS[name].worse.split()}, bad
    assert bad.total() <= len(requests) / 100, bad
