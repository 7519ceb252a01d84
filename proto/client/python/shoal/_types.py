# SPDX-License-Identifier: Apache-2.0
"""Arguments and results of requests."""
from dataclasses import dataclass
from typing import Literal, TypedDict

Data = bytes | bytearray | memoryview | str
Quorum = int | Literal['one', 'quorum', 'all']


class ReadOptions(TypedDict, total=False):
    n: int
    r: Quorum
    pr: Quorum
    sloppy: bool
    lww: bool
    timeout_ms: int


class WriteOptions(ReadOptions, total=False):
    w: Quorum
    pw: Quorum
    dw: Quorum


class GetOptions(ReadOptions, total=False):
    context: bytes
    notfound_ok: bool


class UpdateOptions(WriteOptions, total=False):
    ttl_ms: int


class PutOptions(UpdateOptions, total=False):
    context: bytes
    overwrite: bool


class DeleteOptions(WriteOptions, total=False):
    context: bytes


class ListOptions(TypedDict, total=False):
    r: Quorum
    limit: int
    timeout_ms: int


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


@dataclass(frozen=True, slots=True)
class Written:
    """`siblings` is the number of values that the key has now. After a put, `context` is empty if
    the key has values that this writer has not read."""
    siblings: int
    context: bytes
