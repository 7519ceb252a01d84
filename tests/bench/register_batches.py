# SPDX-License-Identifier: Apache-2.0
"""The time that a Python program waits for 100 registers, beside redis-py's MGET and MSET. A part of
clients.py. Redis syncs each write here, as the owners of a register do."""
import statistics
import time
from collections.abc import Callable
from typing import Any

import redis

BATCH = 100
LIMIT = 3  # times as long as with Redis
Call = Callable[[list[str]], object]


def take_turns(keys: list[str], rounds: int, *calls: Call) -> list[float]:
    """For each call, the median of its microseconds for a batch. A first round warms up."""
    times: list[list[float]] = [[] for _ in calls]
    for warm in range(rounds + 1):
        for call, each in zip(calls, times):
            for first in range(0, len(keys), BATCH):
                begun = time.perf_counter()
                call(keys[first:first + BATCH])
                if warm:
                    each.append((time.perf_counter() - begun) * 1e6)
    return [statistics.median(each) for each in times]


def compare(registers: Any, port: int, keys: list[str], value: bytes, rounds: int) -> bool:
    """Prints a table. False: a ratio is above the limit."""
    def get_many(batch: list[str]) -> None:
        assert [each.value for each in registers.get_many('b', batch)] == [value] * BATCH

    def mget(batch: list[str]) -> None:
        assert peer.mget(batch) == [value] * BATCH

    def put_many(batch: list[str]) -> None:
        registers.put_many('b', dict.fromkeys(batch, value))

    def mset(batch: list[str]) -> None:
        peer.mset(dict.fromkeys(batch, value))

    print(f'\n| wait for {BATCH} registers | Shoal, us | redis, us | ratio | limit |\n|---|---|---|---|---|')
    within = True
    with redis.Redis('127.0.0.1', port) as peer:
        peer.config_set('appendfsync', 'always')
        for name, *calls in ('put_many, MSET', put_many, mset), ('get_many, MGET', get_many, mget):
            ours, theirs = take_turns(keys, rounds, *calls)
            print(f'| {name} | {ours:.0f} | {theirs:.0f} | {ours / theirs:.2f} | {LIMIT} |', flush=True)
            within &= ours / theirs <= LIMIT
    return within
