# SPDX-License-Identifier: Apache-2.0
"""One get, put, delete or page of a listing, from its first attempt to its result."""
import asyncio
import contextlib
import math
import os
from collections.abc import AsyncIterator, Mapping
from time import monotonic, time_ns
from typing import Any

from ._cluster import Cluster
from ._connection import Answer, Connection
from ._errors import MALFORMED, ShoalError, error_of
from ._types import Data, Entry, Page, Read, ReadOptions, Written

_ATTEMPTS_MAX = 8
_REFUSALS_MAX = 3
_PAUSE_S = 0.01  # before the second attempt; doubles
_GRACE_S = 0.5  # after the deadline, for the node's own answer

_WRITES = {'put', 'delete'}
_TRANSIENT = {'unreachable', 'not_ready', 'unknown'}
# Another node may not have these troubles. Not `overloaded`: overload must not create load.
_CANNOT_WRITE = {'disk_full', 'disk_failed', 'memory_full', 'clock_skew'}
_CANNOT_SERVE = {'unavailable', 'incomplete', 'stale', 'refused', 'unknown_method'}
_READ_INCOMPLETE = {'unavailable', 'incomplete', 'timeout', 'too_large'}


def to_bytes(name: str, data: Data, least: int, most: int) -> bytes:
    if not isinstance(data, (bytes, bytearray, memoryview, str)):
        raise TypeError(f'{name} must be bytes or str, not {type(data).__name__}')
    encoded = data.encode() if isinstance(data, str) else bytes(data)
    if not least <= len(encoded) <= most:
        raise error_of('too_large' if name == 'value' else 'bad_request',
                       f'{name} has {len(encoded)} bytes; it must have {least} to {most}')
    return encoded


def check_options(options: Mapping[str, object], known: type) -> None:
    for name, value in options.items():
        if name not in known.__annotations__:
            raise TypeError(f'unknown option {name!r}; known: {", ".join(known.__annotations__)}')
        kind = known.__annotations__[name]
        if not isinstance(value, kind if isinstance(kind, type) else (int, str)):
            raise TypeError(f'option {name!r} cannot be {type(value).__name__}')


def split_options(options: Mapping[str, object]) -> tuple[dict[str, Any], dict[str, Any]]:
    """The options of a read, and those of the write that follows it."""
    return ({name: options[name] for name in options.keys() & ReadOptions.__annotations__},
            {name: options[name] for name in options.keys() - {'r', 'pr', 'overwrite'}})


class Request:
    def __init__(self, cluster: Cluster, names: tuple[Data, Data] | None,
                 options: dict[str, Any]) -> None:
        """`names` are bucket and key; a listing has none."""
        self._cluster = cluster
        if names:
            self._key = to_bytes('bucket', names[0], 1, 255), to_bytes('key', names[1], 1, 1024)
        else:
            self._key = b'', os.urandom(8)  # any node can list
        self._options = options
        if not 1 <= options['timeout_ms'] <= 60000:
            raise error_of('bad_request', 'timeout_ms must be 1 to 60000')
        if 'context' in options:
            options['context'] = to_bytes('context', options['context'], 0, 1 << 19) or None
        self._submitted = monotonic()
        self._deadline: float = self._submitted + options['timeout_ms'] / 1000
        # Fixed now: a repeated attempt must not overtake writes that were submitted later.
        self._after_us = cluster.timestamp_us
        self._may_apply = False

    async def get(self) -> Read:
        async with self._under_way():
            answer = await self._call('get', self._options, *self._key)
            return Read(list(answer['values']), answer['context'] or b'')

    async def put(self, value: Data) -> Written:
        value = to_bytes('value', value, 0, 8 << 20)
        if self._options.get('overwrite') and 'context' in self._options:
            raise error_of('bad_request', 'overwrite and context exclude each other')
        async with self._under_way():
            if self._options.get('overwrite') and not await self._is_lww():
                await self._read_context(overwrite=True)
            return await self._write('put', value)

    async def delete(self) -> Written:
        async with self._under_way():
            if 'context' not in self._options and not await self._is_lww():
                await self._read_context(overwrite=False)
            if 'context' in self._options and not self._options['context']:
                return Written(0, b'')  # nothing was read, so nothing may be removed
            return await self._write('delete')

    async def page(self, bucket: Data | None, prefix: Data, values: bool, cursor: bytes) -> Page:
        name = None if bucket is None else to_bytes('bucket', bucket, 1, 255)
        options = {**self._options, 'prefix': to_bytes('prefix', prefix, 0, 1024),
                   'return_body': values, 'cursor': cursor}
        async with self._under_way():
            answer = await self._call('list', options, name)
            return [Entry(each['bucket'], each['key'], [v['value'] for v in each.get('values', ())])
                    for each in answer['entries']], answer['cursor']

    @contextlib.asynccontextmanager
    async def _under_way(self) -> AsyncIterator[None]:
        try:
            try:
                async with asyncio.timeout(self._left() + _GRACE_S), self._cluster.slots:
                    yield
            except TimeoutError:
                raise self._timeout() from None
            except MALFORMED as error:
                raise error_of('malformed', 'the answer is not what the protocol says') from error
        except ShoalError as error:
            error.may_apply = self._may_apply
            raise

    def _left(self) -> float:
        return self._deadline - monotonic()

    def _timeout(self) -> ShoalError:
        return error_of('timeout', f'no answer within {self._options["timeout_ms"]} ms')

    async def _is_lww(self) -> bool:
        if 'lww' in self._options:
            return bool(self._options['lww'])
        connection = await self._cluster.pick(*self._key, True, (), self._deadline)
        return self._key[0] in connection.lww_buckets

    async def _read_context(self, overwrite: bool) -> None:
        """Fixes what the write replaces, so that a late attempt removes nothing newer. An
        overwrite goes on with whatever can be read; a delete needs its quorum."""
        read, self._options = split_options(self._options)
        read.update(head=True, notfound_ok=overwrite)
        for options in read, {**read, 'r': 1, 'pr': 0}:
            try:
                self._options['context'] = (await self._call('get', options, *self._key))['context']
                return
            except ShoalError as error:
                if not overwrite or error.code not in _READ_INCOMPLETE:
                    raise

    async def _write(self, method: str, *value: bytes) -> Written:
        request_id = (time_ns() // 1_000_000).to_bytes(6, 'big') + os.urandom(10)
        answer = await self._call(method, {**self._options, 'request_id': request_id},
                                  *self._key, *value)
        stamp, known = answer.get('timestamp_us'), self._cluster.timestamp_us
        # A node answers below `after_us` if that came from a clock that was far ahead.
        if stamp and (stamp > known or known == self._after_us):
            self._cluster.timestamp_us = stamp
        return Written(answer['siblings'], answer['context'] or b'')

    async def _call(self, method: str, options: dict[str, Any], *params: bytes | None) -> Answer:
        refusals: dict[str, ShoalError] = {}
        for attempt in range(_ATTEMPTS_MAX):
            connection = await self._pick(method in _WRITES, refusals)
            try:
                return await self._attempt(connection, method, options, *params)
            except ShoalError as error:
                failure = error
            if failure.code not in _TRANSIENT | _CANNOT_WRITE | _CANNOT_SERVE:
                break
            self._cluster.shun(connection.address, reads_too=failure.code not in _CANNOT_WRITE)
            if failure.code in _TRANSIENT:
                await asyncio.sleep(min(_PAUSE_S * 2 ** attempt, self._left()))
            else:
                refusals[connection.address] = failure
            if len(refusals) > _REFUSALS_MAX or self._left() <= 0:
                break
        raise failure

    async def _pick(self, writes: bool, refusals: dict[str, ShoalError]) -> Connection:
        """After a refusal, waits only briefly for another node; then the refusal is final."""
        until = monotonic() + min(self._left() / 4, 1) if refusals else self._deadline
        try:
            return await self._cluster.pick(*self._key, writes, refusals, until)
        except ShoalError as error:
            raise next(reversed(refusals.values()), error) from None

    async def _attempt(self, connection: Connection, method: str, options: dict[str, Any],
                       *params: bytes | None) -> Answer:
        writes, retry = method in _WRITES, self._may_apply
        if writes:
            times = await connection.time_options(self._submitted, self._deadline, self._after_us)
            options = {**options, **times, 'retry': retry}
        # The read before a write leaves half of the time to the write.
        timeout_ms = math.ceil(self._left() * (500 if 'head' in options else 1000))
        if timeout_ms <= 0:
            raise self._timeout()
        self._may_apply = writes
        try:
            answer = await connection.call(method, *params, {**options, 'timeout_ms': timeout_ms})
        except ShoalError as error:
            if error.details.get('may_apply') is False and error.code != 'unknown':
                self._may_apply = retry
            if error.code == 'not_ready':  # perhaps its clock has jumped past the deadline
                connection.doubt_clock()
            raise
        self._cluster.saw_layout(answer['layout'])
        return answer
