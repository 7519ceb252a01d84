# SPDX-License-Identifier: Apache-2.0
"""Requests for counters, sets and maps, and how the rules for repeating them differ. It does no I/O."""
import itertools
import sys
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Self, TypeVar

import msgpack

from ._cluster import Node
from ._contexts import EMPTY
from ._errors import ShoalError, error_of
from ._link import Link
from ._options import split_options, to_amount, to_bytes
from ._request import Call, Plan, Request
from ._types import Answer, ChangedMap, Data, Fields, Names, Typed, counts_of, value_of

_ITEMS_MAX = 8192
_BYTES_MAX = 8 << 20  # of any request; the nodes check the limits of the key itself
# A key that is far beyond the limits has no context, so this one stands in. Nodes refuse it, which is better
# than an empty context that silently removes nothing.
_NO_CONTEXT = b'\0'

T = TypeVar('T')


def _names(part: str, names: Names | None) -> list[bytes]:
    """A single str or bytes is one name."""
    if names is None:
        return []
    each: Iterable[Any] = [names] if isinstance(names, (str, bytes, bytearray, memoryview)) else names
    if not isinstance(each, Iterable):
        raise TypeError(f'{part} must be a collection or a single name, not {type(names).__name__}')
    encoded = [to_bytes(f'a name in {part}', name, 0, 1024, 'too_large')
               for name in itertools.islice(each, _ITEMS_MAX + 1)]
    if len(encoded) > _ITEMS_MAX:
        raise error_of('too_large', f'a set or map may have 4096 items, and a change may name {_ITEMS_MAX}')
    return encoded


def convert_fields(part: str, fields: Fields[Any] | None, convert: Callable[[Any], T]) -> dict[bytes, T]:
    if fields is None:
        return {}
    if not isinstance(fields, Mapping):
        raise TypeError(f'{part} must be a dict, not {type(fields).__name__}')
    converted = dict(zip(_names(part, fields.keys()), map(convert, fields.values())))
    if len(converted) < len(fields):
        raise error_of('bad_request', f'{part} names a field twice, as str and as bytes')
    return converted


class TypedRequest(Request):
    _increments = False

    def get(self, bucket: Data, key: Data) -> Request:
        self._options['typed'] = True
        return super().get(bucket, key)

    def add(self, bucket: Data, key: Data, amount: int) -> Self:
        self._increments = True
        self.plan = self._change(self._set_key(bucket, key), 'counter', {'add': to_amount(amount)})
        return self

    def change_set(self, bucket: Data, key: Data, add: Names | None, remove: Names | None,
                   request_id: bytes) -> Self:
        parts = {'add': _names('add', add), 'remove': _names('remove', remove)}
        self.plan = self._change(self._set_key(bucket, key), 'set', parts)
        self._identify(request_id)
        return self

    def change_map(self, bucket: Data, key: Data, values: Fields[Data] | None, add: Fields[int] | None,
                   remove: Names | None, request_id: bytes) -> Self:
        parts = {'set': convert_fields('set', values, lambda value: to_bytes('value', value, 0, sys.maxsize)),
                 'add': convert_fields('add', add, to_amount), 'remove': _names('remove', remove)}
        self._increments = bool(parts['add'])
        if not self._increments:
            self._identify(request_id)
        elif self._retry:
            raise error_of('bad_request', 'retry excludes add: an increment would count twice')
        self.plan = self._change(self._set_key(bucket, key), 'map', parts)
        return self

    def begin(self, call: Call | None) -> None:
        super().begin(call)
        self.writes = call is not None and call[0] == 'change'

    def attempt(self, link: Link, now: float) -> tuple[str, tuple[object, ...]]:
        method, params = super().attempt(link, now)
        options: Any = params[-1]
        if self.writes:
            options.pop('sent_ms', None)  # these two order lww writes
            options.pop('after_us', None)
            if self._increments:
                del options['retry']
        return method, params

    def repeats(self, node: Node, error: ShoalError, now: float) -> bool:
        if self.writes and error.code == 'refused':  # it lasts until all members are upgraded
            return False
        return super().repeats(node, error, now) and not (self._increments and self.may_apply)

    def read(self, answer: Answer) -> Typed:
        context = answer['context'] or (_NO_CONTEXT if answer['type'] else EMPTY)
        return Typed(answer['type'], value_of(answer), context, key_expires_ms=answer.get('key_expires_ms'),
                     expires_ms=answer.get('expires_ms'), expiry=dict(answer.get('expiry', ())),
                     others=list(answer['others']), explain=answer.get('explain'),
                     regions=answer.get('regions'), **counts_of(answer))

    def _change(self, key: tuple[bytes, bytes], kind: str, parts: dict[str, Any]) -> Plan[object]:
        read, self._options = split_options(self._options)
        if parts.get('remove'):
            if 'context' not in self._options:
                seen = yield from self._read_first(key, read)
                if seen['context'] or not seen['sizes']:  # a key that is far beyond the limits has none
                    self._options['context'] = seen['context'] or None
            if self._options.get('context', True) is None:  # it covers nothing, but the node would read again
                del parts['remove']
        packed = msgpack.packb(parts)  # a request may have only 256 MessagePack values
        if len(packed) > _BYTES_MAX:
            raise error_of('too_large',
                           f'the change has {len(packed)} bytes, but a set or map may have 256 KiB')
        self._share = 1
        try:
            answer = yield 'change', (*key, kind, packed), self._options
        except ShoalError as error:
            if self._increments and self.may_apply and error.code == 'unreachable':
                raise error_of('unknown', f'the increment may have counted: {error.message}') from None
            raise
        if kind == 'map':
            return ChangedMap(answer['size'], dict(answer.get('counters', ())), **counts_of(answer))
        return int(answer['value' if kind == 'counter' else 'size'])
