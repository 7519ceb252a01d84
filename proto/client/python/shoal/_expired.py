# SPDX-License-Identifier: Apache-2.0
"""Tells a node how many calls have expired before they could be sent. No node has seen those, so the cluster
would otherwise call itself healthy (client-protocol.md, "Reporting expired calls")."""
import math

from ._router import Router

_FAIR_TIMEOUT_S = 0.0195  # 20 ms, with a margin for rounding. A healthy cluster may miss a shorter timeout.
_GATHER_S = 0.5
_LATE_S = 5  # A blocking client cannot report between its calls, and an old report would mislead.


class ExpiredCalls:
    """The threads of a blocking client share one, and whichever runs at the time sends the report."""

    def __init__(self) -> None:
        self.report_at = math.inf
        self._count = 0
        self._reports = 0  # The nodes take turns, so that each one's status shows the trouble soon.

    def note(self, timeout_s: float, now: float) -> None:
        if timeout_s >= _FAIR_TIMEOUT_S:
            self._count += 1
            self.report_at = min(self.report_at, now + _GATHER_S)

    def report_if_due(self, router: Router, now: float) -> None:
        if now < (due_at := self.report_at):
            return
        count, self._count, self.report_at = self._count, 0, math.inf  # before another thread can send it too
        if count and now < due_at + _LATE_S and (links := router.links_for_reports()):
            router.now = now
            self._reports += 1
            link = links[self._reports % len(links)]
            router.call(link, 'ping', ({'expired_calls': count},), lambda _: None)
