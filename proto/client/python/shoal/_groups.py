# SPDX-License-Identifier: Apache-2.0
"""Declares the groups of a bucket, for both clients."""
from ._base import BaseClient
from ._cluster import Node
from ._errors import ShoalError, error_of
from ._link import Link
from ._options import check_options, to_bytes
from ._request import Call, Plan, Request
from ._steps import Steps
from ._system import now
from ._types import Data

_POLL_S = 0.05
_TIMEOUT_MS = 60000


class _GroupRequest(Request):
    """Only the node that has begun a declaration learns that the bucket is not empty. So each request is
    routed like a write of the same key, and a refusal is final."""
    writes = True

    def begin(self, call: Call | None) -> None:
        self.call = call

    def attempt(self, link: Link, now: float) -> tuple[str, tuple[object, ...]]:
        assert self.call
        self.node = link.node
        return 'group', (*self.call[1], {'timeout_ms': self._left_ms(now)})

    def repeats(self, node: Node, error: ShoalError, now: float) -> bool:
        return error.code not in ('refused', 'unknown_method') and super().repeats(node, error, now)

    def ask(self, bucket: bytes, separator: bytes) -> Plan[list[bool]]:
        answer = yield 'group', self._set_key(bucket, separator), {}
        return [answer['grouped']]  # A result that is false would count as a cancellation.


def declare_groups(client: BaseClient, bucket: Data, separator: Data, timeout_ms: int | None) -> Steps[None]:
    names = to_bytes('bucket', bucket, 1, 255), to_bytes('separator', separator, 1, 1)
    options = check_options('ping', {'timeout_ms': timeout_ms})
    limit_ms = timeout_ms or _TIMEOUT_MS
    until = now() + limit_ms / 1000
    client._notice_fork()
    while True:
        request = _GroupRequest(client._cluster, 'group', options, client._timeout_ms, now())
        request.plan = request.ask(*names)
        try:
            if (yield request) == [True]:
                return
        except ShoalError as error:  # A node before 0.8 takes one declaration at a time.
            if error.code != 'overloaded' or now() >= until:
                raise
        if now() >= until:
            raise error_of('timeout', f'the members have not confirmed within {limit_ms} ms that the '
                                      'bucket is empty; look at `shoal status`, and then repeat this call')
        yield _POLL_S
