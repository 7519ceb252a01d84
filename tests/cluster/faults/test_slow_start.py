# SPDX-License-Identifier: Apache-2.0
"""A member whose start takes long tells the others how far it has come, and keeps its place."""
import re

from harness.cluster import wait_until, wait_voting
from harness.faults import Faults
from harness.loops import add_with_loops, wait_current

KEYS = [f'k{number}' for number in range(64)]
VALUE = bytes(400 << 10)
MISSED = r'given up|\bd does not answer'  # On a busy machine, another member may be silent for a moment.


def start_filled(cluster):
    """The last node has a disk whose reads can be slowed, and two dozen segments."""
    nodes = add_with_loops(cluster, [1, 1, 1, 1])
    faults = Faults(nodes[-1])
    faults.no_nowait = 1
    for node in nodes:
        node.settings.update(segment_bytes='1 MiB', purge_delay='2 s')
        node.start()
    wait_voting(nodes)
    for key in KEYS:
        nodes[0].call('put', 'b', key, VALUE, {'w': 'all', 'pw': 'all'})
    return nodes, faults


def wait_advancing(observer, verb):
    """Waits until the status has shown three percentages, and returns its last advice. That on registers
    is left out: while a second member is silent, it may name d as the owner that does not answer."""
    percents, texts = set(), []

    def has_advanced():
        texts[:] = [advice['text'] for advice in observer.status()['advice']
                    if advice['about'] != 'registers']
        percents.update(re.findall(rf'd is starting, and has {verb} (\d+) %', ' '.join(texts)))
        return len(percents) >= 3
    wait_until(f'd has {verb} more of its store', has_advanced)
    return ' '.join(texts)


def test_the_others_see_a_change_of_loops_advance(cluster):
    (first, *_, slow), faults = start_filled(cluster)
    wait_current([slow])
    held = slow.status()['keys']
    slow.stop()
    slow.settings['loops'] = 2
    faults.read_ms = 400
    slow.start()
    assert not re.search(MISSED, wait_advancing(first, 'copied'))
    faults.read_ms = 0
    wait_until('it has all its keys', lambda: slow.serves() and slow.status()['keys'] == held)
    assert slow.status()['loops'] == 2 and 'store-copying percent=' in slow.log()


def test_the_others_see_a_start_without_a_checkpoint_advance(cluster):
    (first, *_, slow), faults = start_filled(cluster)
    slow.stop()
    for checkpoint in (slow.data / 'store').glob('*.index'):
        checkpoint.unlink()
    faults.read_ms = 400
    slow.start()
    assert not re.search(MISSED, wait_advancing(first, 'read'))
    assert 'is still reading its store, and has done' in slow.status()['waiting_for']
    faults.read_ms = 0
    wait_until('it serves', slow.serves)
    assert 'store-reading percent=' in slow.log()


def test_a_stop_ends_the_copy_and_leaves_the_store_as_it_was(cluster):
    (first, *_, slow), faults = start_filled(cluster)
    slow.stop()
    files = set((slow.data / 'store').iterdir())
    slow.settings['loops'] = 2
    faults.read_ms = 400
    slow.start()
    wait_advancing(first, 'copied')
    slow.stop()
    assert set((slow.data / 'store').iterdir()) == files and 'loops-changed' not in slow.log()
