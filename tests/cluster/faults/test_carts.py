# SPDX-License-Identifier: Apache-2.0
"""Eight writers count and fill carts through splits and kills, and the results are right."""
import itertools
import random
import threading
import time

from harness.cluster import Client, Refused, wait_delivered, wait_until, wait_whole
from harness.faults import Faults

WRITERS = 8
CARTS = ['ann', 'bob', 'eve']
ANYWHERE = {'w': 1, 'pw': 0, 'timeout_ms': 500}  # so that both sides of a split accept writes
EVERY_OWNER = {'typed': True, 'r': 'all', 'pr': 'all', 'sloppy': False}


def digit(index):
    """Each writer counts in its own digits of a counter that all share."""
    return f'hits{index // 4}', 1 << 15 * (index % 4)


class Writer(threading.Thread):
    """Stays with one node. It alone adds and removes its items, and counts in its digits."""

    def __init__(self, index, node):
        super().__init__(daemon=True)
        self.index, self.node = index, node
        self.over, self.fault = threading.Event(), None
        self.counted = self.unsure = self.rounds = 0
        self.items = {}  # (cart, item): whether it must be there, or None if a write failed

    def count(self, client):
        key, amount = digit(self.index)
        self.unsure += 1
        try:
            client.call('change', 'shop', key, 'counter', {'add': amount}, ANYWHERE)
            self.counted += 1
        except Refused as error:
            self.unsure += error.details['may_apply']
        self.unsure -= 1

    def change(self, client, cart, part, item, **options):
        self.items[cart, item] = None
        client.call('change', 'shop', cart, 'set', {part: [item]}, {**ANYWHERE, **options})
        self.items[cart, item] = part == 'add'

    def shop(self, client):
        cart, item = random.choice(CARTS), b'%d-%d' % (self.index, len(self.items))
        self.change(client, cart, 'add', item,
                    request_id=int(time.time() * 1000).to_bytes(6, 'big') + random.randbytes(10))
        seen = client.call('get', 'shop', cart,
                           {'typed': True, 'r': 1, 'pr': 0, 'notfound_ok': True, 'timeout_ms': 500})
        mine = [item for item in seen.get('elements', []) if self.items.get((cart, item))]
        if mine and random.random() < 0.6:
            self.change(client, cart, 'remove', random.choice(mine), context=seen['context'])

    def run(self):
        while not self.fault and not self.over.wait(0.01):
            try:
                with Client(self.node.client_port, timeout=1) as client:
                    while not self.over.wait(0.01):
                        self.count(client)
                        self.shop(client)
                        self.rounds += 1
            except (OSError, Refused):
                continue
            except Exception as error:  # pylint: disable=broad-except
                self.fault = error

    def check(self, read):
        key, amount = digit(self.index)
        assert self.counted <= read[key]['value'] // amount % (1 << 15) <= self.counted + self.unsure
        for (cart, item), there in self.items.items():
            assert there in (None, item in read[cart].get('elements', [])), (cart, item, there)


def wait_rounds(writers, but=None):
    goals = {writer: writer.rounds + 10 for writer in writers if writer.node is not but}
    wait_until('the writers go on', lambda: all(w.fault or w.rounds >= goal for w, goal in goals.items()))


def test_eight_writers_count_and_fill_carts(cluster):
    nodes = cluster.add_group('abcd', io_uring=False, epoch_ms=100, purge_delay='1 s',
                              default_consistency='sloppy_quorum')
    faults = {node: Faults(node) for node in nodes}
    for node in nodes:
        node.start()
    wait_whole(nodes)
    writers = [Writer(index, node) for index, node in zip(range(WRITERS), itertools.cycle(nodes))]
    for writer in writers:
        writer.start()
    for cut, killed in nodes[:2], nodes[2:]:
        wait_rounds(writers)
        faults[cut].only_port = cut.client_port
        wait_rounds(writers)
        killed.kill()
        wait_rounds(writers, but=killed)
        killed.start()
        cut.kill()  # with writes that no other node has
        cut.start()
        wait_rounds(writers)
        faults[cut].only_port = 0
        wait_whole(nodes)
    wait_rounds(writers)
    for writer in writers:
        writer.over.set()
    for writer in writers:
        writer.join()
        assert not writer.fault, writer.fault
    wait_delivered(nodes)
    read = {key: nodes[0].call('get', 'shop', key, EVERY_OWNER)
            for key in ['hits0', 'hits1', *CARTS]}
    for writer in writers:
        writer.check(read)
        assert writer.unsure < writer.counted and {True, False} <= set(writer.items.values())
