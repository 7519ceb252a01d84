# SPDX-License-Identifier: Apache-2.0
"""What a transaction consists of: the names of registers, and the ops that `shoal.op` makes for them."""
from collections.abc import Iterable
from dataclasses import dataclass, field

from .._errors import error_of
from .._options import to_bytes
from .._request import Name
from .._types import Answer, Data
from .bucket import AsyncBucketRegisters, BucketRegisters

Handle = BucketRegisters | AsyncBucketRegisters
RegisterName = tuple[Data | Handle, Data]

CONDITIONS = 'if_match', 'if_absent', 'if_exists'


@dataclass(frozen=True, eq=False)
class Op:
    """One part of a commit, as the functions of `shoal.op` return it. You may use it in several commits."""
    bucket: bytes
    """The bucket of its register."""
    key: bytes
    """The key of its register."""
    _fields: Answer = field(repr=False)  # of the protocol's item
    _handle: Handle | None = field(repr=False)
    _names_expiry: bool = field(default=False, repr=False)  # its expiry does not come from the handle

    def __reduce__(self) -> tuple[object, ...]:
        """A `Conflict` is pickled with its op, for example by a pool of processes. The handle has done its
        work by then. It holds the client's token, and a codec such as `json`, which cannot be pickled."""
        return Op, (self.bucket, self.key, self._fields, None)


def named(bucket: Data | Handle, key: Data) -> Op:
    """Returns an op without a change or a condition, which is what a snapshot sends."""
    if hasattr(bucket, 'registers'):
        raise TypeError('only registers have transactions; give the .registers of a bucket handle')
    if isinstance(bucket, (BucketRegisters, AsyncBucketRegisters)):
        return Op(bucket._name, to_bytes('key', key, 1, 1024), {}, bucket)
    return Op(to_bytes('bucket', bucket, 1, 255), to_bytes('key', key, 1, 1024), {}, None)


def to_reads(names: Iterable[RegisterName]) -> list[Op]:
    if isinstance(names, Iterable):
        pairs = list(names)
        if all(isinstance(pair, (tuple, list)) and len(pair) == 2 for pair in pairs):
            return [named(*pair) for pair in pairs]
    raise TypeError('give a list of tuples (bucket, key)')


def to_ops(given: object, demand: str) -> list[Op]:
    if isinstance(given, Iterable):
        ops = list(given)
        if all(isinstance(op, Op) for op in ops):
            return ops
    raise TypeError(f'{demand} a list of ops, such as [op.put(...)], or [] to change nothing')


def places_of(ops: list[Op]) -> dict[Name, int]:
    """Returns the place of each register in the list. None may have two, or a transfer from an account to
    itself could create money."""
    places: dict[Name, int] = {}
    for place, op in enumerate(ops):
        if (first := places.setdefault((op.bucket, op.key), place)) != place:
            raise error_of('bad_request', f'items {first} and {place} name the same register',
                           {'index': place})
    return places
