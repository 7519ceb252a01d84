# SPDX-License-Identifier: Apache-2.0
"""What the callers in Python share. ways.py describes their arguments and their input. A further argument
comes first, and says which kind of client to use."""
import asyncio
import inspect
import os
import sys
from collections.abc import Callable, Sized
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

KIND, ADDRESS, NAME = sys.argv[1:4]
HOST, PORT = ADDRESS.split(':')
KEYS = [f'user:{number:08}' for number in range(int(sys.argv[4]))]
VALUE, CALLERS = b'v' * int(sys.argv[5]), int(sys.argv[6])
CA_FILE = os.environ.get('SHOAL_CA_FILE')


class Call(NamedTuple):
    size: int
    number: int

    @property
    def own(self) -> str:
        """A key that no other caller uses."""
        return f'{NAME}:{self.number % CALLERS}'

    @property
    def new(self) -> str:
        return f'{NAME}:new{self.number}'

    @property
    def value(self) -> bytes:
        return b'v' * self.size

    @property
    def keys(self) -> list[str]:
        first = self.number % (len(KEYS) // self.size) * self.size
        return KEYS[first:first + self.size]

    @property
    def item(self) -> str:
        """One that its set or map has already."""
        return KEYS[self.number % self.size]

    @property
    def registers(self) -> list[str]:
        own = self.own
        return [f'{own}:{index}' for index in range(self.size)]


class Operation(NamedTuple):
    """`found` picks the part of the result that must have the call's size. It may be larger,
    because a follower can get a key twice."""
    make: Callable[[Call], Any]
    found: Callable[[Any], Sized] | None = None

    def check(self, call: Call, result: Any) -> None:
        if self.found and (size := len(self.found(result))) < call.size:
            raise ValueError(f'the result has the size {size}')


def whole(result: Any) -> Any:
    return result


def serve(operations: dict[str, Operation]) -> None:
    def call_all(operation: Operation, calls: list[Call]) -> None:
        for call in calls:
            operation.check(call, operation.make(call))

    async def await_all(operation: Operation, calls: list[Call]) -> None:
        for call in calls:
            made = operation.make(call)
            operation.check(call, await made if inspect.isawaitable(made) else [it async for it in made])

    async def await_shares(operation: Operation, shares: list[list[Call]]) -> None:
        await asyncio.gather(*(await_all(operation, calls) for calls in shares))

    def run(operation: Operation, size: int, first: int, count: int) -> str:
        calls = [Call(size, number) for number in range(first, first + count)]
        shares = [calls[caller::CALLERS] for caller in range(CALLERS)]
        if KIND == 'asyncio':
            runner.run(await_shares(operation, shares))
        else:
            list(threads.map(call_all, [operation] * CALLERS, shares))
        return 'ok'

    with asyncio.Runner() as runner, ThreadPoolExecutor(CALLERS) as threads:
        for name, *numbers in map(str.split, sys.stdin):
            try:
                print(run(operations[name], *map(int, numbers)) if name in operations else 'none', flush=True)
            except Exception as error:
                print(repr(error)[:300], flush=True)
