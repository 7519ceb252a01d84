# SPDX-License-Identifier: Apache-2.0
"""How many calls a connection may have under way, and which waiting call goes next. LOAD.md gives the
reasons for both rules. All libraries share them, and are tested with proto/vectors/pacing.txt."""
import bisect
import math
from collections import deque
from operator import attrgetter
from typing import Literal, Protocol, TypeVar

CALLS_MAX = 512  # a node stops reading from a connection at 1,024
_CALLS_MIN = 2
_CUT = 2
_SLOW_ANSWERS = 32  # so many widen a window by one call

End = Literal['answered', 'refused', 'timed_out']


class Paced(Protocol):
    submitted: float
    sent_at: float
    deadline: float
    load: int
    served_before: int
    done: bool


_Call = TypeVar('_Call', bound=Paced)


class Window:
    def __init__(self) -> None:
        self._answered = -math.inf  # when the last of the calls was sent that were answered in time
        self._usual = math.inf  # what the last call took that had hardly any others before it
        self._slow_answers = 0
        self.open()

    def open(self) -> None:
        """For a connection that is idle, and for which no call waits."""
        self.size, self.narrow = CALLS_MAX, False

    def note_end(self, call: Paced, end: End, under_way: int, now: float) -> bool:
        """Takes the end of an attempt, which `under_way` includes. Returns whether the window was cut."""
        if end == 'answered' and now < call.deadline:
            if self.narrow:
                self._widen(call, now - call.sent_at)
            return False
        if end != 'refused' and self._answered > call.sent_at:
            return False  # a call that was sent later was in time, so the connection has not held this one up
        if not self.narrow:
            self._usual = math.inf  # a full window learns nothing
        self.size, self.narrow = max(min(self.size, under_way) - _CUT, _CALLS_MIN), True
        return True

    def _widen(self, call: Paced, took: float) -> None:
        if call.load <= _CALLS_MIN:
            self._usual = took
        is_slow = took - self._usual > (call.deadline - call.submitted) / 8
        self._slow_answers += is_slow
        if not is_slow or self._slow_answers % _SLOW_ANSWERS == 0:
            self.size += 1
            self.narrow = self.size < CALLS_MAX
        self._answered = max(self._answered, call.sent_at)


class Line(deque[_Call]):
    """Calls that wait for their turn. Threads may share it."""
    _served = 0

    def join(self, call: _Call) -> None:
        call.served_before = self._served
        self.append(call)

    def join_by_age(self, call: _Call) -> None:
        """For a call that may be older than others."""
        call.served_before = self._served
        bisect.insort(self, call, key=attrgetter('submitted'))

    def take(self, now: float) -> _Call | None:
        """Removes the call whose turn it is, and skips those that have ended."""
        try:
            while True:
                call = self.popleft()
                if not call.done and self and self._newest_first(call, len(self) + 1, now):
                    self.appendleft(call)
                    call = self.pop()
                if not call.done:
                    self._served += 1
                    return call
        except IndexError:
            return None

    def _newest_first(self, oldest: _Call, waiting: int, now: float) -> bool:
        timeout, waited = oldest.deadline - oldest.submitted, now - oldest.submitted
        served = self._served - oldest.served_before
        return 2 * waited > timeout and (
            8 * waited > 7 * timeout or 4 * waited * waiting > 3 * timeout * served)
