# SPDX-License-Identifier: Apache-2.0
"""The locks that a client is taking or freeing. Closing the client waits briefly for them, because each
would otherwise stay held until it expires."""
from .._steps import Steps
from .._system import now

_CLOSE_S, _POLL_S = 2, 0.002


class Unsettled(set[object]):
    def __reduce__(self) -> tuple[object, ...]:
        return Unsettled, ()

    def await_all(self) -> Steps[None]:
        until = now() + _CLOSE_S
        while self and now() < until:
            yield _POLL_S

    def await_one(self, lease: object, seconds: float) -> Steps[None]:
        until = now() + seconds
        while lease in self and now() < until:
            yield _POLL_S
