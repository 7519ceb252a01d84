# SPDX-License-Identifier: Apache-2.0
"""A commit's home that does not exist yet prepares its ballot while the guests are locked."""
import pytest

from harness.admin import metrics, with_admin
from harness.cluster import refused, wait_until
from harness.faults import Faults
from harness.raw_transactions import item, value_at, wait_transactions


def started(cluster, sync_ms):
    nodes = with_admin(cluster, 'abc', partitions=16, loops=1)
    disks = [Faults(node) for node in nodes]
    wait_transactions([node.start() for node in nodes])
    for node in nodes:  # The first intent and the first decision sync small files too.
        node.call('register_commit', [item(f'first {node.name}{place}', put='v') for place in range(2)])
    wait_until('only the values are left', lambda: rounds(nodes, 'accepts') >= 4 * len(nodes))
    for disk in disks:
        disk.sync_ms = sync_ms
    return nodes


def rounds(nodes, kind):
    return sum(metrics(node)[f'shoal_register_{kind}_total'] for node in nodes)


@pytest.mark.parametrize('count, marks', [(2, {}), (3, {'hot': True})])
def test_all_registers_prepare_before_any_sync_has_ended(cluster, count, marks):
    nodes = started(cluster, 600_000)
    before = rounds(nodes, 'prepares')
    items = [*(item(f'guest{place}', put='v') for place in range(count - 1)), item('home', put='v', **marks)]
    with nodes[0].connect() as client:
        client.send('register_commit', items, {'timeout_ms': 60_000})
        wait_until('all prepare', lambda: rounds(nodes, 'prepares') >= before + count)
    for node in nodes:
        node.kill()


def test_the_early_prepare_adds_no_round(cluster):
    """A busy machine can make the `decide` come too late, so the best of some tries counts."""
    def takes_no_further_round():
        key = next(keys)
        prepares, accepts = rounds(nodes, 'prepares'), rounds(nodes, 'accepts')
        nodes[0].call('register_commit', [item(f'guest{key}', put='v'), item(f'home{key}', put='v')])
        assert value_at(nodes[1], f'guest{key}') == value_at(nodes[1], f'home{key}') == b'v'
        wait_until('it is forgotten', lambda: rounds(nodes, 'accepts') >= accepts + 4, steady=True)
        return (rounds(nodes, 'prepares'), rounds(nodes, 'accepts')) == (prepares + 2, accepts + 4)

    nodes, keys = started(cluster, 50), iter(range(5))
    assert any(takes_no_further_round() for _ in range(5))


def test_a_home_whose_decide_never_comes_stays_absent(cluster):
    nodes = started(cluster, 0)
    before = rounds(nodes, 'accepts')
    refused('conflict', '', nodes[0].call, 'register_commit',
            [item('guest', 'c', put='v', if_exists=True), item('home', 'c', put='v')])
    wait_until('the home has ended its turn', lambda: rounds(nodes, 'accepts') > before)
    assert value_at(nodes[1], 'home', 'c') is None
    assert nodes[1].call('scan', 'c', {'registers': True})['entries'] == []
    nodes[2].call('register_put', 'c', 'home', 'v', {'if_absent': True})
