# SPDX-License-Identifier: Apache-2.0
"""The request of a commit or a snapshot. It is repeated like that of a single register, and does no I/O."""
from .._errors import ShoalError, error_of
from .._link import Link
from .._request import Plan
from .._types import Answer, Register
from .._typing import Self
from .request import RegisterRequest


class TransactionRequest(RegisterRequest):
    _items: list[Answer]
    _obstacle: ShoalError | None = None  # why the latest attempt was only a ping

    @property
    def bucket(self) -> None:
        """Its registers may lie in several buckets."""

    def commit(self, items: list[Answer], fresh_id: bytes) -> Self:
        self.changes = self.snapshot(items).name
        self._identify(fresh_id)
        return self

    def snapshot(self, items: list[Answer]) -> Self:
        """It goes to the owners of the register that sorts last, because that one decides a transaction."""
        self._set_key(*max((item['bucket'], item['key']) for item in items))
        self._items, self.plan = items, self._results()
        return self

    def attempt(self, link: Link, now: float) -> tuple[str, tuple[object, ...]]:
        """A node may close the connection at a request that it cannot take, so it gets a ping instead. If
        it answers, its hello still holds. If it has been restarted since, the link breaks, and the request is
        repeated."""
        self._obstacle = self._obstacle_at(link)
        if not self._obstacle:
            return super().attempt(link, now)
        self.node, self._retry = link.node, self.may_apply
        return 'ping', ()

    def _obstacle_at(self, link: Link) -> ShoalError | None:
        size = sum(len(item['bucket']) + len(item['key']) + len(item.get('put', b'')) for item in self._items)
        for unit, amount in ('items', len(self._items)), ('bytes', size):
            if amount > (limit := link.limits.get(f'transaction_{unit}', amount)):
                return error_of('too_large', f'the transaction has {amount} {unit}, but the limit is {limit}')
        return None

    def _results(self) -> Plan[list[Register] | bool]:
        answer = yield self.method, (self._items,), self._options
        if self._obstacle:
            raise self._obstacle
        if self.changes:
            return True
        return [self.read(result) for result, _ in zip(answer['results'], self._items, strict=True)]
