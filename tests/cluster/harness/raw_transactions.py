# SPDX-License-Identifier: Apache-2.0
"""Transactions in the raw protocol: busy ones, and those that their coordinator has abandoned."""
import collections
import contextlib
import itertools
import threading
from collections.abc import Iterator
from typing import Any

from harness.admin import with_admin
from harness.cluster import Cluster, Node, Refused, wait_until, wait_voting

Item = dict[str, Any]
REFUSED_VALUE = b'{"n": -1, "refused": true}'


def item(key: str, bucket: str = 'b', **fields: Any) -> Item:
    return {'bucket': bucket, 'key': key, **fields}


def value_at(node: Node, key: str, bucket: str = 'b') -> bytes | None:
    value: bytes | None = node.call('register_get', bucket, key)['value']
    return value


def wait_transactions(nodes: list[Node]) -> None:
    wait_voting(nodes)
    wait_until('all have transactions',
               lambda: all('transactions' in node.call('hello')['features'] for node in nodes))


class Abandoning:
    """Three nodes with one replica, so that the guests, the home and the coordinator can fail apart."""

    def __init__(self, cluster: Cluster, **settings: Any) -> None:
        self.nodes = with_admin(cluster, 'abc', n_max=1, partitions=16, loops=1, **settings)
        self.guests, self.home, self.coordinator = self.nodes

    def start(self) -> 'Abandoning':
        wait_transactions([node.start() for node in self.nodes])
        return self

    def key_at(self, node: Node, prefix: str, bucket: str = 'b') -> str:
        keys = (f'{prefix}{number}' for number in itertools.count())
        return next(key for key in keys if self.guests.call(
            'locate', bucket, key, {'registers': True})['owners'][0]['name'] == node.name)

    def guest(self, prefix: str, bucket: str = 'b') -> str:
        return self.key_at(self.guests, prefix, bucket)

    def lock(self, guest: Item, commits: bool = True) -> Item:
        """Returns the home's item when the guest is locked. The home and the coordinator then stand still,
        and `decide` is in the home's socket."""
        bucket = guest['bucket']
        home = item(self.key_at(self.home, f'z{guest["key"]}-', bucket), bucket, put=b'h' * 20000,
                    **{'if_absent' if commits else 'if_exists': True})
        self.home.pause()
        with self.coordinator.connect() as client:
            client.send('register_commit', [guest, home])
            wait_until('decide is sent', lambda: self.home.unread(self.home.node_port) > 20000, steady=True)
            self.coordinator.pause()
        return home

    def abandon(self, guest: Item, commits: bool = True) -> str:
        """Leaves the guest with an intent, and after a commit the home with a decision. Returns the home."""
        home = self.lock(guest, commits)
        self.home.resume()
        if commits:
            wait_until('it has committed', lambda: value_at(self.home, home['key'], home['bucket']))
        self.coordinator.kill()
        self.coordinator.start()
        wait_transactions(self.nodes)
        return str(home['key'])


@contextlib.contextmanager
def busy_commits(nodes: list[Node], keys: list[str]) -> Iterator[collections.Counter[str]]:
    """Meanwhile, one client commits ever higher numbers to all keys, and another one's commits are refused.
    The counter has the outcomes, so 'ok' is also the last number that was acknowledged."""
    outcomes: collections.Counter[str] = collections.Counter()
    ended = threading.Event()

    def commit(node: Node, succeeds: bool) -> None:
        with node.connect() as client:
            while not ended.is_set():
                value = b'{"n": %d}' % (outcomes['ok'] + 1) if succeeds else REFUSED_VALUE
                last = [] if succeeds else [item('~absent', if_exists=True)]
                try:
                    client.call('register_commit', [item(key, put=value) for key in keys] + last)
                    outcomes['ok'] += 1
                except Refused as error:
                    outcomes[error.code] += 1

    threads = [threading.Thread(target=commit, args=each) for each in zip(nodes, (True, False))]
    for thread in threads:
        thread.start()
    try:
        wait_until('both are at work', lambda: outcomes['ok'] and outcomes['conflict'])
        yield outcomes
    finally:
        ended.set()
        for thread in threads:
            thread.join()
