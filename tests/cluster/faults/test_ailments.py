# SPDX-License-Identifier: Apache-2.0
"""A node that ails causes no more failed requests and no more stale reads than one that is killed. The row
`killed` shows that a kill causes none, so the other rows may have none either. The few ailments that
stay worse name the outcomes that they cause, in at most 1 % of the requests. Heavy packet loss on three
nodes has its own test. Where several nodes ail, or the nodes differ, some trouble is unavoidable, so those
rows are compared with a kill and with the last release."""
import collections
import statistics

import pytest

from harness.ailments import AILMENTS, COUNTED_S, WIDE_AILMENTS, WIDE_SIZE, compare, observe
from harness.cluster import SLOPPY_UNSYNCED, temporary_cluster
from harness.mixed_load import CROWDS, RATE, WAYS

# Two runs may differ by so much, as a share of the requests. A node that everybody waits for, or that gets
# the others' load, makes at least twice that difference.
NOISE = 0.1


def check_outcomes(seen, allowed):
    """The load has reached all clients, and only the allowed kinds of trouble have happened."""
    counts = collections.Counter((request.way, request.crowd) for request in seen.requests)
    assert len(counts) == len(WAYS) * len(CROWDS) and min(counts.values()) > RATE * COUNTED_S / 4, counts
    bad = collections.Counter((request.way, request.crowd, request.kind, request.outcome)
                              for request in seen.requests if request.outcome != 'ok')
    assert {outcome for *_, outcome in bad} <= {*allowed.split()}, bad


@pytest.mark.ailments
@pytest.mark.parametrize('name, size, defaults', [
    (name, size, defaults) for size, defaults in ((3, 'usual'), (5, 'usual'), (5, 'sloppy'))
    for name in AILMENTS if (name, size) != ('heavy_loss', 3)])
def test_an_ailing_node_is_no_worse_than_a_dead_one(cluster, name, size, defaults):
    """Three nodes have no fallback, so only five also run with sloppy quorums."""
    seen = observe(cluster, AILMENTS[name], size, SLOPPY_UNSYNCED if defaults == 'sloppy' else {})
    check_outcomes(seen, AILMENTS[name].worse)
    assert seen.bad_share() <= 0.01
    assert seen.troubled_share() <= NOISE


@pytest.mark.ailments
def test_heavy_loss_at_one_of_three_nodes_usually_does_no_harm():
    """In some runs, clients return to the node that loses packets, and up to half of the requests are late,
    as deploy/manual/operate/unfit-nodes.md says. So the median run is judged."""
    ailment, runs = AILMENTS['heavy_loss'], []
    for _ in range(9):
        with temporary_cluster() as cluster:
            runs.append(observe(cluster, ailment, 3, {}))
        check_outcomes(runs[-1], f'{ailment.worse} overloaded')
    bad, troubled = [run.bad_share() for run in runs], [run.troubled_share() for run in runs]
    # About one run in eight exceeds each of the first two limits, but the median keeps them.
    assert statistics.median(bad) <= 0.002, bad
    assert statistics.median(troubled) <= 0.03, troubled
    assert max(bad) <= 0.05, bad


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
