# SPDX-License-Identifier: Apache-2.0
"""The ids of register writes: 48 bits of Unix milliseconds, a serial of 16 bits, and 8 random bytes
that name a caller. A caller has one write under way, and its ids grow. A register keeps the outcome
of the last write of only 128 callers, so a client uses as few as it can."""
import math

_AHEAD_MAX_MS = 1000


class Caller:
    def __init__(self, name: bytes) -> None:
        self.name = name
        self.last = 0  # time and serial

    def is_ahead_of(self, time_ms: float) -> bool:
        return self.last >> 16 > time_ms + _AHEAD_MAX_MS

    def next_id(self, time_ms: int) -> bytes:
        self.last = max(self.last + 1, time_ms << 16)
        return self.last.to_bytes(8, 'big') + self.name


class Callers:
    """Threads share it without a lock: each change is one operation."""

    def __init__(self) -> None:
        self._idle: list[Caller] = []
        # From the monotonic clock, so that it stays right when somebody corrects the wall clock.
        self._offset_ms = -math.inf
        self._epoch_ms: float | None = None  # the cluster's time minus the monotonic clock

    def follow_node(self, unix_ms: int, asked: float, answered: float) -> None:
        """Corrects the estimate of the cluster's time only as far as is needed to agree with a node's answer.
        So a slow answer changes nothing."""
        least, most = unix_ms - answered * 1000, unix_ms + 1 - asked * 1000
        self._epoch_ms = min(max(self._epoch_ms or least, least), most)

    def unix_ms(self, own_ms: float, now: float) -> float:
        """The cluster's time, or `own_ms` until a node has told it."""
        return own_ms if self._epoch_ms is None else self._epoch_ms + now * 1000

    def restamp(self, request_id: bytes, now: float) -> bytes:
        """Puts the cluster's time into an id that no node has applied."""
        if self._epoch_ms is None:
            return request_id
        return int(self._epoch_ms + now * 1000).to_bytes(6, 'big') + request_id[6:]

    def time_ms(self, wall_ms: float, now: float) -> int:
        """The time for a new id."""
        return int(max(wall_ms, now * 1000 + self._offset_ms))

    def note_stale(self, after_ms: int, now: float) -> None:
        """From now on, the times of ids are above `after_ms`."""
        self._offset_ms = max(self._offset_ms, math.ceil(after_ms + 1 - now * 1000))

    def forget_offset(self) -> None:
        self._offset_ms = -math.inf

    def take(self, time_ms: int, new_name: bytes) -> Caller:
        try:
            caller = self._idle.pop()
            if not caller.is_ahead_of(time_ms):  # a clock was set back, and nodes would refuse its ids
                return caller
        except IndexError:
            pass
        return Caller(new_name)

    def give_back(self, caller: Caller) -> None:
        self._idle.append(caller)
