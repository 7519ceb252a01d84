# SPDX-License-Identifier: Apache-2.0
"""The request of a commit or a snapshot. It is repeated like that of a single register, and does no I/O."""
from typing import Self

from .._errors import ShoalError, error_of
from .._link import Link
from .._request import Plan
from .._types import Answer, Register
from .home import home_of, item_to_mark, name_of
from .request import RegisterRequest


class TransactionRequest(RegisterRequest):
    _items: list[Answer]
    _obstacle: ShoalError | None = None  # why the latest attempt was only a ping
    _to_mark: Answer | None = None  # the item that may become hot at the first attempt

    @property
    def bucket(self) -> None:
        """Its registers may lie in several buckets."""

    def commit(self, items: list[Answer], fresh_id: bytes) -> Self:
        self._to_mark = item_to_mark(items)
        self.changes = self.snapshot(items).name
        self._identify(fresh_id)
        return self

    def snapshot(self, items: list[Answer]) -> Self:
        """It goes to the owners of its home, because that register decides a transaction."""
        self._set_key(*name_of(self._to_mark or home_of(items)))
        self._items, self.plan = items, self._results()
        return self

    def attempt(self, link: Link, now: float) -> tuple[str, tuple[object, ...]]:
        """A node may close the connection at a request that it cannot take, so it gets a ping instead. If
        it answers, its hello still holds. If it has been restarted since, the link breaks, and the request is
        repeated."""
        self._settle_mark(link)
        self._obstacle = self._obstacle_at(link)
        if not self._obstacle:
            return super().attempt(link, now)
        self.node, self._retry = link.node, self.may_apply
        return 'ping', ()

    def _settle_mark(self, link: Link) -> None:
        """Decides only once, because all attempts must have the same home. An id of the caller may have been
        used before, at any node, so the items alone decide then."""
        if self._to_mark and (link.hot_items or not self._fresh_id):
            self._to_mark['hot'] = True
        self._to_mark = None

    def _obstacle_at(self, link: Link) -> ShoalError | None:
        size = sum(len(item['bucket']) + len(item['key']) + len(item.get('put', b'')) for item in self._items)
        for unit, amount in ('items', len(self._items)), ('bytes', size):
            if amount > (limit := link.limits.get(f'transaction_{unit}', amount)):
                return error_of('too_large', f'the transaction has {amount} {unit}, but the limit is {limit}')
        if not link.hot_items and any('hot' in item for item in self._items):
            return error_of('refused', f'{link.node.label} is too old for a commit with a hot op: upgrade '
                            'all nodes to Shoal 1.0 or later', {'reason': 'lacks_feature'})
        return None

    def _results(self) -> Plan[list[Register] | bool]:
        call = self.method, (self._items,), self._options
        answer = yield call
        while self.node and self._obstacle and self._obstacle.code == 'refused':  # another node may be newer
            self.refusals[self.node] = self._obstacle
            answer = yield call
        if self._obstacle:
            raise self._obstacle
        if self.changes:
            return True
        return [self.read(result) for result, _ in zip(answer['results'], self._items, strict=True)]
