# SPDX-License-Identifier: Apache-2.0
"""get_many, put_many and delete_many of registers. Like those of plain keys, they check all arguments,
and then work through the keys in slices."""
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, TypeVar

from .._errors import error_of
from .._functions import refuse_own_write
from .._options import to_bytes
from .._steps import Steps
from .._types import Data, Register, RegisterDeletes, RegisterPuts, Versioned
from .many import key_names, key_slices, maker, run_slices, several, write_slices
from .register_request import ManyRegisters, RegisterWrite

if TYPE_CHECKING:
    from .._base import BaseClient

T = TypeVar('T')


def get_many(client: 'BaseClient', bucket: Data, keys: Iterable[Data],
             options: Mapping[str, object]) -> Steps[list[Register]]:
    names = key_names(keys)
    make = maker(ManyRegisters, client, 'register_get_many', bucket, options)
    return run_slices(lambda piece: make().get_all(piece), key_slices(names), names)


def put_many(client: 'BaseClient', bucket: Data, items: RegisterPuts[Data],
             options: Mapping[str, object]) -> Steps[list[Versioned]]:
    writes = []
    for row in rows(items):
        key, value = to_bytes('key', row[0], 1, 1024), to_bytes('value', row[1], 0, 8 << 20)
        writes.append(RegisterWrite(key, (value,), _version(row[2]) if len(row) == 3 else None,
                                    len(key) + len(value)))
    return _write(client, 'register_put_many', bucket, writes, options)


def delete_many(client: 'BaseClient', bucket: Data, keys: RegisterDeletes,
                options: Mapping[str, object]) -> Steps[list[Versioned]]:
    writes = []
    if isinstance(keys, Mapping):  # its values would be ignored
        raise TypeError('give a list of keys or of (key, version), not a mapping')
    for each in several(keys):
        if isinstance(each, tuple) and len(each) != 2:
            raise TypeError('an item must be a key or (key, version)')
        given, version = (each[0], _version(each[1])) if isinstance(each, tuple) else (each, None)
        key = to_bytes('key', given, 1, 1024)
        writes.append(RegisterWrite(key, (), version, len(key)))
    return _write(client, 'register_delete_many', bucket, writes, options)


def rows(items: RegisterPuts[T]) -> Iterator[Any]:
    """Yields the key, the value and the optional version of each item."""
    given: Iterable[Any] = items.items() if isinstance(items, Mapping) else several(items)
    for row in given:
        if not isinstance(row, (tuple, list)) or not 2 <= len(row) <= 3:
            raise TypeError('an item must be (key, value) or (key, value, version)')
        yield row


def _version(version: object) -> int:
    """None is refused, because the write would lose its condition."""
    if not isinstance(version, int) or isinstance(version, bool):
        raise TypeError(f'a version cannot be {type(version).__name__}')
    if not 0 <= version <= 1 << 53:
        raise error_of('bad_request', 'a version must be 0 to 2^53')
    return version


def _write(client: 'BaseClient', method: str, bucket: Data, writes: list[RegisterWrite],
           options: Mapping[str, object]) -> Steps[list[Versioned]]:
    make = maker(ManyRegisters, client, method, bucket, options)
    name = to_bytes('bucket', bucket, 1, 255)
    refuse_own_write(client, lambda its, key: its == name and any(write.key == key for write in writes))
    in_doubt: set[bytes] = set()
    return run_slices(lambda piece: make().write_all(piece, in_doubt), write_slices(writes),
                      (write.key for write in writes))
