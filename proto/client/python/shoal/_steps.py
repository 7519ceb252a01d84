# SPDX-License-Identifier: Apache-2.0
"""Runs operations of several requests, which are written once for both clients, as generators.

Such a generator yields a request to run, seconds to wait, or the result of a user's function. It
gets the outcome back, or any exception, also that of a cancellation."""
import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Generator, Iterator
from dataclasses import dataclass
from typing import Any, TypeVar

from ._request import Request

_PAUSE_FIRST_S, _PAUSE_MAX_S = 0.004, 0.25


@dataclass(frozen=True, slots=True)
class Returned:
    """Wraps the result of a user's function. The asyncio client awaits it if it is awaitable."""
    result: object


T = TypeVar('T')
Steps = Generator[Request | float | Returned, Any, T]


def pauses() -> Iterator[float]:
    """Yields random, growing pauses, so that contenders fall out of step."""
    most = _PAUSE_FIRST_S
    while True:
        yield random.uniform(0, most)
        most = min(2 * most, _PAUSE_MAX_S)


def follow(steps: Steps[T], run: Callable[[Request], Any],
           sleep: Callable[[float], object] | None = None) -> T:
    resume: Callable[[Any], Request | float | Returned] = steps.send
    outcome: object = None
    while True:
        try:
            step = resume(outcome)
        except StopIteration as end:
            result: T = end.value
            return result
        try:
            resume = steps.send
            if isinstance(step, Request):
                outcome = run(step)
            elif isinstance(step, Returned):
                outcome = step.result
            else:
                outcome = (sleep or time.sleep)(step)  # looked up now, as gevent may have replaced it
        except BaseException as error:
            resume, outcome = steps.throw, error


async def follow_async(steps: Steps[T], run: Callable[[Request], Awaitable[Any]]) -> T:
    resume: Callable[[Any], Request | float | Returned] = steps.send
    outcome: object = None
    while True:
        try:
            step = resume(outcome)
        except StopIteration as end:
            result: T = end.value
            return result
        try:
            resume = steps.send
            if isinstance(step, Request):
                outcome = await run(step)
            elif isinstance(step, Returned):
                outcome = await step.result if isinstance(step.result, Awaitable) else step.result
            else:
                outcome = await asyncio.sleep(step, None)
        except BaseException as error:
            resume, outcome = steps.throw, error
