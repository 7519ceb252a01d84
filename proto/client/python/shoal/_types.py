# SPDX-License-Identifier: Apache-2.0
"""Arguments and results of requests."""
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Literal, TypedDict
from uuid import UUID

Data = bytes | bytearray | memoryview | str
Quorum = int | Literal['one', 'quorum', 'all']
Answer = dict[str, Any]
Explanation = list[dict[str, Any]]


class ReadOptions(TypedDict, total=False):
    n: int | None
    r: Quorum | None
    pr: Quorum | None
    sloppy: bool | None
    lww: bool | None
    explain: bool | None
    timeout_ms: int | None


class WriteOptions(ReadOptions, total=False):
    w: Quorum | None
    pw: Quorum | None
    dw: Quorum | None
    return_body: bool | None


class GetOptions(ReadOptions, total=False):
    context: bytes | None
    notfound_ok: bool | None
    head: bool | None


class UpdateOptions(WriteOptions, total=False):
    ttl_ms: int | timedelta | None
    ttl: timedelta | None


class RepeatOptions(TypedDict, total=False):
    request_id: bytes | UUID | None
    retry: bool | None


class PutOptions(UpdateOptions, RepeatOptions, total=False):
    context: bytes | None
    overwrite: bool | None


class DeleteOptions(WriteOptions, RepeatOptions, total=False):
    context: bytes


class BucketOptions(UpdateOptions, total=False):
    notfound_ok: bool | None
    overwrite: bool | None


class ListOptions(TypedDict, total=False):
    r: Quorum | None
    limit: int | None
    return_body: bool | None
    timeout_ms: int | None


@dataclass(frozen=True, slots=True)
class Entry:
    """A listed key. `values` is empty unless they were asked for."""
    bucket: bytes
    key: bytes
    values: list[bytes]


Page = tuple[list[Entry], bytes | None]  # with the cursor of the next one


@dataclass(frozen=True, slots=True)
class Read:
    """The values of a key: none if it was not found, several if they are siblings. A put or delete
    with `context` replaces exactly these."""
    values: list[bytes]
    context: bytes
    # With `head`, in place of the values.
    sizes: list[int] | None = field(default=None, kw_only=True, repr=False)
    explain: Explanation | None = field(default=None, kw_only=True, repr=False)

    @property
    def siblings(self) -> int:
        return len(self.sizes or self.values)


@dataclass(frozen=True, slots=True)
class Written:
    """`siblings` is the number of values that the key has now. After a put, `context` is empty if
    the key has values that this writer has not read."""
    siblings: int
    context: bytes
    # With `return_body`.
    values: list[bytes] | None = field(default=None, kw_only=True, repr=False)
    explain: Explanation | None = field(default=None, kw_only=True, repr=False)


@dataclass(frozen=True, slots=True)
class Report:
    """A request that has ended. `node` is the address that was asked last, if any was. `outcome` is
    'ok', the code of the error, or 'cancelled'."""
    method: str
    node: str | None
    duration_ms: float
    outcome: str


Hook = Callable[[Report], object]
