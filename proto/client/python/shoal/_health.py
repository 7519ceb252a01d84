# SPDX-License-Identifier: Apache-2.0
"""Whether a client avoids a node because it is unfit or slow, and when it returns to it
(FAILOVER.md, "Choosing a node")."""
import math

LOOK_S = 0.02  # the interval between checks of the connections that have unanswered calls
LATE_LOOKS = 2  # a node is slow if a ping stays unanswered for this many checks
ROUND_TRIPS = 3  # each time limit grows by this many times the shortest round trip to the node's zone
PING_S = 0.25  # between two pings that check a node, or that ask whether a slow one has recovered
_UNFIT_PING_S = 1
_QUICK_PINGS = 5  # in a row, before a slow node is used again
_PAUSE_S, _PAUSE_MAX_S = 1, 32  # the pause before the first ping that checks for a recovery
_RELAPSE_S = 30  # trouble within this time after a recovery doubles the pause
_ROUND_TRIP_MAX_S = 0.5


class Zone:
    """The nodes of a zone are equally far away, so one that takes much longer than the others is slow."""
    round_trip = _ROUND_TRIP_MAX_S  # the shortest time in which any of them has answered


class Health:
    def __init__(self) -> None:
        self.unfit = ''  # the reason that the node gives for being unfit
        self.slow = False
        self.ailing = False  # the node is unfit or slow
        self.avoided = False  # it is ailing, and enough other nodes are not (`limit_avoidance`)
        self.avoided_as_unfit = False
        self.ping_at = 0.0
        self._pause_s = _PAUSE_S
        self._quick_pings = 0
        self._recovered_at = -math.inf

    def note_ailment(self, unfit: str, now: float) -> None:
        """Notes that the node is unfit for the reason `unfit`, or that it is slow if `unfit` is empty."""
        if not self.ailing:
            relapse = now < self._recovered_at + _RELAPSE_S
            self._pause_s = min(2 * self._pause_s, _PAUSE_MAX_S) if relapse else _PAUSE_S
            self.ailing, self.ping_at = True, now + self._pause_s
        if unfit:
            self.unfit = unfit
        else:
            self.slow, self._quick_pings = True, 0

    def note_ping(self, now: float) -> None:
        self.ping_at = now + (_UNFIT_PING_S if self.unfit else PING_S)

    def note_answer(self, unfit: bool, quick: bool, now: float) -> bool:
        """Processes the answer to a ping of an ailing node. Returns whether the node has now recovered."""
        if not unfit:
            self.unfit = ''
        self._quick_pings = self._quick_pings + 1 if quick else 0
        self.slow &= self._quick_pings < _QUICK_PINGS
        if not self.ailing or self.unfit or self.slow:
            return False
        self.ailing, self._recovered_at = False, now
        return True


def limit_avoidance(everybody: list[Health], serving: list[Health], busy: bool) -> None:
    """Avoids at most half of the `serving` nodes, because the rest could not carry the load. A node that
    is cut off is not among them, and is always avoided. A `busy` cluster needs its slow nodes too."""
    few_unfit = 2 * sum(bool(each.unfit) for each in serving) <= len(serving)
    few_ailing = 2 * sum(each.slow or few_unfit and bool(each.unfit) for each in serving) <= len(serving)
    for each in everybody:
        each.avoided_as_unfit = each.unfit == 'cut_off' or few_unfit and bool(each.unfit)
        each.avoided = each.avoided_as_unfit or few_ailing and not busy and each.slow
