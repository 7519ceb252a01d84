#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A node starts in the surroundings that containers give it, and mistakes do not widen access."""
from cluster import run, wait_until
from faults import Faults


def serving(node):
    wait_until('it serves', lambda: not node.running() or node.serves())
    assert node.running(), node.log_end()
    return node


def test_a_node_waits_for_its_own_name_to_resolve(cluster):
    node = cluster.add('a')
    node.settings['advertise_node'] = f'pod.test:{node.node_port}'
    Faults(node).lookups_fail = 1
    serving(node.start())
    assert 'unresolved setting=advertise_node value=pod.test' in node.log()


if __name__ == '__main__':
    run(globals())
