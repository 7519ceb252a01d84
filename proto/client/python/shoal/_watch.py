# SPDX-License-Identifier: Apache-2.0
"""Follows a key or a register by gets that wait for a change, for both clients."""
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from typing import Any, TypeVar

from ._base import BaseClient
from ._cluster import log
from ._errors import ShoalError, error_of, is_temporary
from ._options import Options, check_options, to_bytes
from ._request import Request
from ._steps import Returned, Steps, follow, follow_async, pauses
from ._system import now
from ._types import Data, Read, Register, Typed

State = Read | Typed | Register
Report = Callable[[ShoalError | None], object]
T = TypeVar('T')

_WAIT_S = 30
_OUTDATED = 'stale', 'context_expired'


class Watch:
    def __init__(self, get: Callable[[Options], Request], version: int | None = None,
                 report: Report = lambda _: None) -> None:
        """`version` is that of a register, if the caller knows it. `report` gets the error with which an
        outage begins, and None at its end."""
        self._get, self._report = get, report
        self._cut_off = False
        self._version = version  # None: nothing was read yet
        self._context = b''

    def next(self, until: float) -> Steps[State | None]:
        """Returns the first state that differs from the last one, or None if `until` comes first."""
        waits = pauses()
        while True:
            seconds = 0 if self._version is None or self._cut_off else min(max(until - now(), 0), _WAIT_S)
            request = self._get({'context': self._context} if self._context else {})
            try:
                state: State = yield request.waiting(seconds, self._version)
            except ShoalError as error:
                if self._context and error.code in _OUTDATED:
                    self._context = b''
                    continue
                if self._version is None or not is_temporary(error) or now() >= until:
                    raise
                if not self._cut_off:
                    self._cut_off = True
                    yield Returned(self._report(error))
                pause = next(waits) + error.details.get('retry_after_ms', 0) / 1000
            else:
                if self._cut_off:  # before the state is taken, so that an exception here cannot lose it
                    self._cut_off = False
                    yield Returned(self._report(None))
                if self._differs(state, request):
                    return state
                if now() >= until:
                    return None
                pause = 0 if seconds and now() >= request.submitted + seconds else next(waits)
            yield max(min(pause, until - now()), 0)

    def _differs(self, state: State, request: Request) -> bool:
        if not isinstance(state, Register):
            self._context = state.context
        known, self._version = self._version, request.version
        return known != self._version


class AsyncCalls(AsyncIterator[T]):
    """The asynchronous form of iter(call, None). Unlike a generator, it stays usable after an exception
    or a cancellation."""

    def __init__(self, call: Callable[[], Awaitable[T | None]]) -> None:
        self._call = call
        self._ended = False

    async def __anext__(self) -> T:
        if self._ended or (result := await self._call()) is None:
            self._ended = True
            raise StopAsyncIteration
        return result


def map_async(convert: Callable[[Any], T], states: AsyncIterator[Any]) -> AsyncIterator[T]:
    async def call() -> T:
        return convert(await anext(states))

    return AsyncCalls(call)


def outage_reporter(subject: str, on_outage: Report | None) -> Report:
    def report(error: ShoalError | None) -> object:
        if error:
            log.warning('%s is cut off, and keeps trying: %s', subject, error)
        else:
            log.info('%s works again', subject)
        return on_outage and on_outage(error)

    return report


class Changes:
    """The arguments of `watch`, checked at once."""

    def __init__(self, client: BaseClient, method: str, bucket: Data, key: Data,
                 given: Mapping[str, object], typed: bool = False) -> None:
        name = to_bytes('bucket', bucket, 1, 255), to_bytes('key', key, 1, 1024)
        options = check_options(method, given)
        self._wait_s = options.pop('wait_ms', math.inf) / 1000
        on_outage = options.pop('on_outage', None)
        if typed:
            options.pop('lww', None)
        if self._wait_s < 0:
            raise error_of('bad_request', 'wait_ms must not be negative')

        def get(more: Options) -> Request:
            if method == 'register_watch':
                return client._register_request('register_get', options).get(*name)
            if typed:
                return client._typed_request('read', options | more).get(*name)
            return client._request('get', options | more).get(*name)

        self._watch = Watch(get, report=outage_reporter(f'the watch of {key!r} in {bucket!r}', on_outage))

    def follow(self, run: Callable[[Request], Any]) -> Iterator[Any]:
        return iter(lambda: follow(self._watch.next(now() + self._wait_s), run), None)

    def follow_async(self, run: Callable[[Request], Awaitable[Any]]) -> AsyncIterator[Any]:
        return AsyncCalls(lambda: follow_async(self._watch.next(now() + self._wait_s), run))
