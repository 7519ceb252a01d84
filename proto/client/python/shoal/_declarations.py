# SPDX-License-Identifier: Apache-2.0
"""Declares the groups and the secondary indexes of a bucket, for both clients."""
from collections.abc import Callable

from ._base import BaseClient
from ._cluster import Node
from ._errors import ShoalError, error_of, is_temporary
from ._link import Link
from ._options import check_options, to_bytes
from ._request import Call, Plan, Request
from ._steps import Steps
from ._system import now
from ._types import Answer, Data, Index

_POLL_S = 0.05
_TIMEOUT_MS = 60000
_FIELDS_BYTES_MAX = 16384  # Nodes name their lower limit, but close the connection at a huge request.
# For each method: the field of its answer that tells its end, and what the members must confirm.
_GOALS = {'group': ('grouped', 'the bucket is empty'), 'declare_index': ('declared', 'they have the index'),
          'drop_index': ('dropped', 'the index is dropped')}


class _DeclarationRequest(Request):
    """Only the node that has begun a declaration learns that it has failed, as when the bucket is not empty.
    So all requests of one declaration are routed like writes of the same key, and a refusal is final."""
    writes = True

    def begin(self, call: Call | None) -> None:
        self.call = call

    def attempt(self, link: Link, now: float) -> tuple[str, tuple[object, ...]]:
        assert self.call
        self.node = link.node
        return self.method, (*self.call[1], {'timeout_ms': self._left_ms(now)})

    def repeats(self, node: Node, error: ShoalError, now: float) -> bool:
        return error.code != 'refused' and super().repeats(node, error, now)

    def ask(self, bucket: bytes | None, params: tuple[object, ...],
            read: Callable[[Answer], object]) -> Plan[list[object]]:
        if bucket:
            self._set_key(bucket, self.method)
        answer = yield self.method, (bucket, *params), {}
        return [read(answer)]  # A result that is false would count as a cancellation.


def _request(client: BaseClient, method: str, timeout_ms: int | None) -> _DeclarationRequest:
    client._notice_fork()
    options = check_options('ping', {'timeout_ms': timeout_ms})
    return _DeclarationRequest(client._cluster, method, options, client._timeout_ms, now())


def _repeat(client: BaseClient, method: str, bucket: Data, subject: object,
            timeout_ms: int | None) -> Steps[bool]:
    """Repeats the request until it has taken effect. Returns False if it had nothing to change."""
    name, (end, goal) = to_bytes('bucket', bucket, 1, 255), _GOALS[method]
    request = _request(client, method, timeout_ms)
    limit_ms = timeout_ms or _TIMEOUT_MS
    until, has_changed, lacks_answer = now() + limit_ms / 1000, False, False
    while True:
        request.plan = request.ask(name, (subject,), lambda answer: answer[end])
        try:
            if (yield request) == [True]:
                return has_changed
            has_changed = True
            if now() >= until:
                raise error_of('timeout', f'the members have not confirmed within {limit_ms} ms that {goal}; '
                                          'look at `shoal status`, and then repeat this call')
        except ShoalError as error:
            lacks_answer |= request.repeated > 0
            if error.code != 'overloaded' or now() >= until:
                # A change that has begun may end later, such as when a member is back.
                lacks_answer |= request.node is not None and (error.code == 'closed' or is_temporary(error))
                is_given_up = error.details.get('reason') == 'not_empty'
                error.may_apply = (has_changed or lacks_answer) and not is_given_up
                raise
        yield _POLL_S
        request = _request(client, method, timeout_ms)


def _field_list(fields: tuple[str, ...]) -> list[str]:
    for field in fields:
        if not isinstance(field, str):
            raise TypeError(f'a field must be str, not {type(field).__name__}; give each field as an '
                            'argument of its own')
    to_bytes('the list of fields', ''.join(fields), 0, _FIELDS_BYTES_MAX)  # It also refuses a lone surrogate.
    return [field.encode().decode() for field in fields]  # plain strings, in place of enums


def declare_groups(client: BaseClient, bucket: Data, separator: Data, timeout_ms: int | None) -> Steps[bool]:
    return _repeat(client, 'group', bucket, to_bytes('separator', separator, 1, 1), timeout_ms)


def declare_index(client: BaseClient, bucket: Data, fields: tuple[str, ...],
                  timeout_ms: int | None) -> Steps[bool]:
    return _repeat(client, 'declare_index', bucket, _field_list(fields), timeout_ms)


def drop_index(client: BaseClient, bucket: Data, fields: tuple[str, ...],
               timeout_ms: int | None) -> Steps[bool]:
    return _repeat(client, 'drop_index', bucket, _field_list(fields), timeout_ms)


def list_indexes(client: BaseClient, bucket: Data | None, timeout_ms: int | None) -> Steps[list[Index]]:
    request = _request(client, 'indexes', timeout_ms)
    request.plan = request.ask(
        None if bucket is None else to_bytes('bucket', bucket, 1, 255), (),
        lambda answer: [Index(each['bucket'], list(each['fields'])) for each in answer['indexes']])
    found: list[Index] = (yield request)[0]
    return found
