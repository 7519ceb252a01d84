# SPDX-License-Identifier: Apache-2.0
"""How many calls one connection may have under way (LOAD.md, "The window")."""
import math

CALLS_MAX = 512  # a node stops reading from a connection at 1,024
_CALLS_MIN = 2
_QUICK_SHARE = 1 / 8  # a call is quick if it takes at most this fraction of its timeout
_SLOW_GROWTH = 1 / 16
_FORGET_S = 1
_MARGIN = 1.25
_OVERLOAD_S = 2  # how long a node counts as overloaded after a refusal


class Window:
    """Limits the calls under way on one connection. A slow call alone never narrows the window, because that
    call may have to wait for another region."""

    def __init__(self) -> None:
        self.size: float = CALLS_MAX
        self.narrow = False
        self._quick_at = self._refused_at = self.cut_at = -math.inf
        self._pinged_at = math.inf  # when the unanswered ping was sent, if there is one
        self._ping_s = 0.0
        self._answer_s = 0.0  # how long the latest call has taken

    def note_ping(self, now: float) -> None:
        self._pinged_at = min(self._pinged_at, now)

    def note_pong(self, now: float) -> None:
        self._ping_s, self._pinged_at = max(now - self._pinged_at, 0), math.inf

    def note_answer(self, sent_at: float, timeout_s: float, round_trip: float, timed_out: bool,
                    under_way: int, now: float) -> None:
        self._answer_s = now - sent_at
        quick_s = _QUICK_SHARE * timeout_s + round_trip
        if not timed_out and now - sent_at <= quick_s:
            self._quick_at = now
            self._resize(self.size + 1)
        elif self._answer_s > quick_s and (timed_out and self._quick_at < sent_at
                                           or max(self._ping_s, now - self._pinged_at) > 2 * quick_s):
            self._cut(0.5, under_way, now)
        elif not timed_out:
            self._resize(self.size + _SLOW_GROWTH)

    def note_refusal(self, under_way: int, now: float) -> None:
        self._refused_at = now
        self._cut(1, under_way, now)

    def _cut(self, calls: float, under_way: int, now: float) -> None:
        self.cut_at = now
        self._resize(min(self.size, under_way) - calls)

    def is_late(self, submitted: float, deadline: float, now: float) -> bool:
        """Whether a call that is sent now would probably be answered too late. An overloaded node
        cannot serve all calls, so it gets those that have at least half of their time left."""
        share = 1 / 2 if now < self._refused_at + _OVERLOAD_S else _QUICK_SHARE
        return deadline - now < max(_MARGIN * self._answer_s, share * (deadline - submitted))

    def is_hopeless(self, deadline: float, under_way: int, now: float) -> bool:
        """Whether a call has less time left than the latest one took. A few such calls are sent all the same,
        because only their answers can show that the node has become quicker."""
        return deadline - now < self._answer_s and under_way >= _CALLS_MIN

    def note_idle(self, now: float) -> None:
        if now > self.cut_at + _FORGET_S:
            self._ping_s = 0
            self._resize(CALLS_MAX)

    def _resize(self, size: float) -> None:
        self.size = min(max(size, _CALLS_MIN), CALLS_MAX)
        self.narrow = self.size < CALLS_MAX
