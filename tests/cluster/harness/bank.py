# SPDX-License-Identifier: Apache-2.0
"""Accounts whose total is 0 as long as no transaction is torn."""
import contextlib
import random
import threading
from collections.abc import Iterator
from typing import Any

from harness.backups import Backups
from harness.cluster import Node, Refused

ACCOUNTS = [f'{number:03}' for number in range(100)]


def transfer(bucket: str = 'bank', keys: list[str] | None = None) -> list[dict[str, Any]]:
    """The items of a commit."""
    keys = keys or random.sample(ACCOUNTS, random.choice([2, 2, 4]))
    amounts = [random.randint(1, 10**6) for _ in keys[1:]]
    return [{'bucket': bucket, 'key': key, 'add': amount}
            for key, amount in zip(keys, [-sum(amounts), *amounts])]


@contextlib.contextmanager
def transferring(*nodes: Node) -> Iterator[None]:
    """A client for each node. A commit may fail, because the total holds whatever becomes of it."""
    def run(node: Node) -> None:
        with node.connect() as client:
            while not over.wait(0.005):
                with contextlib.suppress(Refused):
                    client.call('register_commit', transfer(), {'timeout_ms': 5000})

    over = threading.Event()
    nodes[0].call('register_commit', transfer(keys=ACCOUNTS))
    threads = [threading.Thread(target=run, args=(node,)) for node in nodes]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        over.set()
        for thread in threads:
            thread.join()


def balances(backups: Backups, number: int) -> dict[str, int]:
    """The numbers in the registers of a backup's bucket `bank`."""
    return {key.decode(): int(values[0][0])
            for (bucket, key, _), (_, _, _, values, _) in backups.keys(number).items()
            if bucket == b'bank' and values}


def take_whole(backups: Backups, *arguments: str) -> dict[str, Any]:
    taken: dict[str, Any] = backups.take(*arguments)
    saved = balances(backups, taken['number'])
    assert taken['one_moment'] and not taken['may_be_torn'], taken
    assert sum(saved[key] for key in ACCOUNTS) == 0, taken
    return taken
