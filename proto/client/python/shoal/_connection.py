# SPDX-License-Identifier: Apache-2.0
"""One pipelined MessagePack-RPC connection, and what the node has told about itself on it."""
import asyncio
import math
from collections.abc import Callable
from time import monotonic
from typing import Any, cast

import msgpack

from ._errors import MALFORMED, ShoalError, error_of

Answer = dict[str, Any]

# Silence is counted in ticks, not in time, so that a blocked event loop is not blamed on the node.
_TICK_S = 0.25
_SILENT_TICKS_MAX = 5
_CLOCK_AGE_MAX_S = 10
_ANSWER_BYTES_MAX = 64 << 20
_ANSWER_VALUES_MAX = 1 << 17


class Connection(asyncio.Protocol):
    _transport: asyncio.Transport

    def __init__(self, address: str) -> None:
        self.address = address
        self.on_lost: Callable[[ShoalError], None] | None = None  # set once the node is verified
        self.lww_buckets: set[bytes] = set()
        self._loop = asyncio.get_running_loop()
        self._unpacker = msgpack.Unpacker(
            max_buffer_size=_ANSWER_BYTES_MAX, max_array_len=_ANSWER_VALUES_MAX,
            max_map_len=_ANSWER_VALUES_MAX, unicode_errors='replace')
        self._partial_bytes = 0
        self._calls: dict[int, asyncio.Future[Answer | ShoalError]] = {}
        self._msgid = 0
        self._lost = ''
        self._timer: asyncio.TimerHandle | None = None
        self._silent_ticks = 0
        self._unsent_bytes = 0
        # The node's clock showed _clock_ms at some moment between _asked and _answered.
        self._clock_ms: int | None = None
        self._asked = self._answered = 0.0
        self._clock_lock = asyncio.Lock()

    @property
    def responsive(self) -> bool:
        return not self._lost and self._silent_ticks < 2

    async def call(self, method: str, *params: object) -> Answer:
        if self._lost:
            raise error_of('unreachable', self._lost)
        answer = await self._send(method, params)
        if isinstance(answer, ShoalError):
            raise answer
        return answer

    async def hello(self, **options: str) -> Answer:
        hello = await self._sample_clock('hello', options)
        self.lww_buckets = {name.encode() for name, defaults in hello['defaults']['buckets'].items()
                            if defaults.get('lww')}
        return hello

    async def time_options(self, submitted: float, deadline: float, after_us: int) -> Answer:
        """The times of a write, on the node's clock. An older node takes none."""
        if self._clock_ms is None:
            return {}
        now = monotonic()
        vague = self._answered - self._asked > min((deadline - now) / 4, _TICK_S)
        if vague or now > self._asked + _CLOCK_AGE_MAX_S:
            async with self._clock_lock:
                if self._answered <= now:  # else another write has asked meanwhile
                    await self._sample_clock('ping', {'clock': True})
        deadline_ms = self._clock_ms + math.floor((deadline - self._answered) * 1000)
        sent_ms = self._clock_ms + math.ceil((submitted - self._asked) * 1000) + 1
        return {'deadline_ms': max(deadline_ms, 1), 'sent_ms': max(sent_ms, 1),
                'after_us': after_us}

    def doubt_clock(self) -> None:
        self._asked -= _CLOCK_AGE_MAX_S

    async def _sample_clock(self, method: str, options: Answer) -> Answer:
        asked = monotonic()
        answer = await self.call(method, options)
        if 'clock_ms' in answer:
            self._clock_ms, self._asked, self._answered = answer['clock_ms'], asked, monotonic()
        return answer

    def close(self, reason: str) -> None:
        if self._lost:
            return
        self._lost = f'{self.address} {reason}'
        self._transport.abort()
        if self._timer:
            self._timer.cancel()
        for msgid in list(self._calls):
            self._resolve(msgid, error_of('unreachable', self._lost))
        if self.on_lost:
            self.on_lost(error_of('unreachable', self._lost))

    def _send(self, method: str, params: object) -> asyncio.Future[Answer | ShoalError]:
        self._msgid = (self._msgid + 1) & 0xffffffff
        request = msgpack.packb([0, self._msgid, method, params])
        if not self._transport.is_closing():  # else connection_lost is about to fail the call
            self._transport.write(request)
        self._calls[self._msgid] = self._loop.create_future()
        self._timer = self._timer or self._loop.call_later(_TICK_S, self._tick)
        return self._calls[self._msgid]

    def _resolve(self, msgid: int, answer: Answer | ShoalError) -> None:
        future = self._calls.pop(msgid)
        if not future.cancelled():
            future.set_result(answer)

    def _tick(self) -> None:
        """Pings a node that owes answers and is silent; gives it up a second later."""
        if not self._calls:
            self._timer = None
            return
        self._timer = self._loop.call_later(_TICK_S, self._tick)
        unsent = self._transport.get_write_buffer_size()
        self._silent_ticks = 0 if unsent < self._unsent_bytes else self._silent_ticks + 1
        self._unsent_bytes = unsent
        if self._silent_ticks > _SILENT_TICKS_MAX:
            self.close('did not answer for a second')
        elif self._silent_ticks == 2 and self.on_lost:
            self._send('ping', [])

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, exc: Exception | None) -> None:
        self.close('closed the connection')

    def data_received(self, data: bytes) -> None:
        self._silent_ticks = 0
        self._partial_bytes += len(data)
        try:
            self._unpacker.feed(data)
            for kind, msgid, error, result in self._unpacker:
                if kind != 1:
                    raise ValueError(kind)
                self._partial_bytes = 0
                self._resolve(msgid, error_of(*error) if error else dict(result))
        except (msgpack.UnpackException, *MALFORMED):
            self.close('answered something that is not MessagePack-RPC')
        if self._partial_bytes > _ANSWER_BYTES_MAX:
            self.close('sent an answer of more than 64 MiB')
