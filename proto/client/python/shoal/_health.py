# SPDX-License-Identifier: Apache-2.0
"""Whether a client avoids a node because it is unfit or slow, and when it returns to it
(client-protocol.md, "Choosing a node")."""
import math

LOOK_S = 0.02  # between two looks at the links that owe answers
LATE_LOOKS = 2  # a node is slow if a ping stays unanswered for so many
ROUND_TRIPS = 3  # each limit grows by so many of the client's shortest round trip
PING_S = 0.25  # between two pings that check a node, or that ask whether a slow one has recovered
_UNFIT_PING_S = 1
_QUICK_PINGS = 5  # in a row, before a slow node is used again
_PAUSE_S, _PAUSE_MAX_S = 1, 32  # before the first of those pings
_RELAPSE_S = 30  # trouble within this time after a recovery doubles the pause


class Health:
    def __init__(self) -> None:
        self.unfit = ''  # the node's own word for the cause
        self.slow = False
        self.avoided = False  # for either reason
        self.ping_at = 0.0
        self._pause_s = _PAUSE_S
        self._quick_pings = 0
        self._recovered_at = -math.inf

    def avoid(self, unfit: str, now: float) -> None:
        """The node has said that it is unfit. Without such a word, it was found slow."""
        if not self.avoided:
            relapse = now < self._recovered_at + _RELAPSE_S
            self._pause_s = min(2 * self._pause_s, _PAUSE_MAX_S) if relapse else _PAUSE_S
            self.avoided, self.ping_at = True, now + self._pause_s
        if unfit:
            self.unfit = unfit
        else:
            self.slow, self._quick_pings = True, 0

    def note_ping(self, now: float) -> None:
        self.ping_at = now + (_UNFIT_PING_S if self.unfit else PING_S)

    def note_answer(self, unfit: bool, quick: bool, now: float) -> bool:
        """Takes the answer to such a ping. Returns whether the node has recovered with it."""
        if not unfit:
            self.unfit = ''
        self._quick_pings = self._quick_pings + 1 if quick else 0
        self.slow &= self._quick_pings < _QUICK_PINGS
        if not self.avoided or self.unfit or self.slow:
            return False
        self.avoided, self._recovered_at = False, now
        return True
