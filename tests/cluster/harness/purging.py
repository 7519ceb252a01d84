# SPDX-License-Identifier: Apache-2.0
"""Clusters that purge their tombstones within seconds."""
from harness.cluster import wait_until, wait_whole

FAST = {'epoch_ms': 100, 'purge_delay': '200 ms'}


def restart(some, nodes):
    for node in some:
        node.stop()
    for node in some:
        node.start()
    wait_whole(nodes)


def wait_purged(nodes, count):
    wait_until(f'{count} keys are purged', lambda: all(
        purge['purged'] >= count and purge['waiting'] == purge['waiting_strip'] == 0
        for purge in (node.status()['purge'] for node in nodes)))
