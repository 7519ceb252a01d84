# SPDX-License-Identifier: Apache-2.0
"""A node that ails causes no more failed requests and no more stale reads than one that is killed. The row
`killed` shows that a kill causes none, so the other rows may have none either. The few ailments that
stay worse name the outcomes that they cause, in at most 1 % of the requests. Only heavy packet loss on three
nodes has wider limits. Where several nodes ail, or the nodes differ, some trouble is unavoidable, so those
rows are compared with a kill and with 0.7."""
import collections

import pytest

from harness.ailments import AILMENTS, COUNTED_S, WIDE_AILMENTS, WIDE_SIZE, compare, observe
from harness.mixed_load import CROWDS, RATE, WAYS

# Two runs may differ by so much, as a share of the requests. A node that everybody waits for, or that gets
# the others' load, makes at least twice that difference.
NOISE = 0.1


@pytest.mark.ailments
@pytest.mark.parametrize('name, size', [(name, size) for size in (3, 5) for name in AILMENTS])
def test_an_ailing_node_is_no_worse_than_a_dead_one(cluster, name, size):
    seen = observe(cluster, AILMENTS[name], size)
    requests = seen.requests
    counts = collections.Counter((request.way, request.crowd) for request in requests)
    assert len(counts) == len(WAYS) * len(CROWDS) and min(counts.values()) > RATE * COUNTED_S / 4, counts
    bad = collections.Counter((request.way, request.crowd, request.kind, request.outcome)
                              for request in requests if request.outcome != 'ok')
    allowed, bad_share, late_share = {*AILMENTS[name].worse.split()}, 0.01, 0
    if (name, size) == ('heavy_loss', 3):
        # Clients may return to a node that loses packets, as deploy/manual/operate/unfit-nodes.md says.
        allowed, bad_share, late_share = allowed | {'overloaded'}, 0.03, 0.5
    assert {outcome for *_, outcome in bad} <= allowed, bad
    assert bad.total() <= bad_share * len(requests), bad
    assert seen.troubled_share() <= late_share + NOISE


@pytest.mark.ailments
@pytest.mark.parametrize('name', WIDE_AILMENTS)
def test_going_around_nodes_does_no_harm(name):
    ailment = WIDE_AILMENTS[name]
    runs = compare(ailment)
    for label, run in runs.items():
        print(f'{label}: {run.bad_share():.1%} bad, {run.troubled_share():.1%} bad or late,',
              f'served {run.served}, read {run.read}, unfit {run.reasons}')
    today, old, killed = runs.values()
    # Each cluster has another ring, so the ailing nodes own more keys in one run than in the next.
    assert today.bad_share() <= 1.2 * min(old.bad_share(), killed.bad_share()) + 0.01
    assert today.troubled_share() <= max(min(old.troubled_share(), killed.troubled_share()) + NOISE,
                                         ailment.must_wait + NOISE / 2)
    # The others may take over the load of a minority, but a few nodes must not get the load of most.
    avoided = killed if today.reasons and 2 * ailment.count <= WIDE_SIZE else old
    for share, *limits in zip(today.busiest_shares(), old.busiest_shares(), avoided.busiest_shares()):
        assert share <= max(limits) + NOISE
    assert bool(today.reasons) == (ailment.count > 1), 'a far or weak node is fit, and the others are not'
