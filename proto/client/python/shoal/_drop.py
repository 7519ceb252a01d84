# SPDX-License-Identifier: Apache-2.0
"""Deletes the plain keys or the registers of a bucket, a page at a time."""
from collections.abc import Mapping
from typing import Any

from ._base import BaseClient
from ._cluster import Node
from ._errors import ShoalError
from ._link import Link
from ._options import check_options, to_bytes
from ._request import Call, Plan, Request
from ._steps import Steps
from ._system import now
from ._types import Data

ALL: Any = object()  # the prefix of a drop that was given none


class DropRequest(Request):
    """Drops one page."""
    writes = True
    unanswered = False  # a node may still be working on an attempt

    def begin(self, call: Call | None) -> None:
        self.call = call

    def attempt(self, link: Link, now: float) -> tuple[str, tuple[object, ...]]:
        assert self.call
        self.node = link.node
        method, params, options = self.call
        options = {**options, 'timeout_ms': self._left_ms(now)}
        self._retry, self.may_apply = self.may_apply, True
        if times := link.time_options(self.submitted, self.deadline, 0):
            options['deadline_ms'] = times['deadline_ms']
        return method, (*params, options)

    def repeats(self, node: Node, error: ShoalError, now: float) -> bool:
        self.unanswered |= error.code == 'unreachable' and self.may_apply
        return error.code not in ('refused', 'unknown_method') and super().repeats(node, error, now)

    def one_page(self, bucket: bytes, cursor: bytes) -> Plan[tuple[int, bytes | None]]:
        answer = yield 'drop', (bucket,), {**self._options, 'cursor': cursor}
        return answer['dropped'], answer['cursor']


def drop(client: BaseClient, method: str, bucket: Data, prefix: Data,
         given: Mapping[str, object]) -> Steps[int]:
    name, options = to_bytes('bucket', bucket, 1, 255), check_options(method, given)
    if prefix is not ALL:  # an empty one is refused, because an unset variable must not drop all keys
        options['prefix'] = to_bytes('prefix', prefix, 1, 1024)
    if method == 'register_drop':
        options['registers'] = True
    client._notice_fork()
    total, cursor, quiet_at = 0, b'', 0.0
    while cursor is not None:
        request = DropRequest(client._cluster, method, options, client._timeout_ms, now())
        request.plan = request.one_page(name, cursor)
        try:
            dropped, cursor = yield request
        except ShoalError as error:
            error.may_apply |= bool(cursor)
            raise
        total += dropped
        if request.unanswered:
            quiet_at = request.deadline
    # A silent node may go on until the deadline, and must not remove what the program writes next.
    if (seconds := quiet_at - now()) > 0:
        yield seconds
    return total
