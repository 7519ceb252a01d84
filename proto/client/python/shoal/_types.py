# SPDX-License-Identifier: Apache-2.0
"""Arguments and results of requests."""
import enum
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Generic, Literal, TypedDict, TypeVar
from uuid import UUID

from ._errors import ShoalError

Data = bytes | bytearray | memoryview | str
Consistency = Literal[
    'any', 'one', 'two', 'three', 'quorum', 'all', 'local_one', 'local_quorum', 'each_quorum',
    'ANY', 'ONE', 'TWO', 'THREE', 'QUORUM', 'ALL', 'LOCAL_ONE', 'LOCAL_QUORUM', 'EACH_QUORUM']
Quorum = int | Literal['one', 'quorum', 'all', 'ONE', 'QUORUM', 'ALL']
LocalQuorum = Quorum | Literal['local_one', 'local_quorum', 'LOCAL_ONE', 'LOCAL_QUORUM']
RegionQuorum = LocalQuorum | Literal['global_quorum', 'each_quorum', 'GLOBAL_QUORUM', 'EACH_QUORUM']
RegionCounts = dict[str, dict[str, int]]  # with a global or each quorum: of the other regions
Answer = dict[str, Any]
Explanation = list[dict[str, Any]]
DataType = Literal['counter', 'set', 'map']
TypedValue = int | set[bytes] | dict[bytes, Any] | list[Any] | None
Names = Data | Iterable[Data]  # a single str or bytes is one name
_Content = TypeVar('_Content')
Fields = Mapping[str, _Content] | Mapping[bytes, _Content] | Mapping[str | bytes, _Content]
Puts = (Mapping[str, _Content] | Mapping[bytes, _Content] | Mapping[str | bytes, _Content]
        | Iterable[tuple[Data, _Content] | tuple[Data, _Content, bytes | None]])  # perhaps with a context
Deletes = Iterable[Data | tuple[Data, bytes]]  # keys, perhaps with a context
RegisterPuts = (Mapping[str, _Content] | Mapping[bytes, _Content] | Mapping[str | bytes, _Content]
                | Iterable[tuple[Data, _Content] | tuple[Data, _Content, int]])  # perhaps with a version
RegisterDeletes = Iterable[Data | tuple[Data, int]]


class ReadOptions(TypedDict, total=False):
    consistency: Consistency | None
    n: int | None
    r: RegionQuorum | None
    pr: Quorum | None
    sloppy: bool | None
    lww: bool | None
    explain: bool | None
    timeout_ms: int | None


class WriteOptions(ReadOptions, total=False):
    w: RegionQuorum | None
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


class GetManyOptions(ReadOptions, total=False):
    notfound_ok: bool | None
    head: bool | None


class PutManyOptions(UpdateOptions, total=False):
    overwrite: bool | None


class BucketOptions(UpdateOptions, total=False):
    key_ttl_ms: int | timedelta | None
    notfound_ok: bool | None
    overwrite: bool | None


class TimeoutOptions(TypedDict, total=False):
    timeout_ms: int | None


class ExpiryOptions(TimeoutOptions, total=False):
    ttl_ms: int | timedelta | None
    ttl: timedelta | None


class TypedReadOptions(TimeoutOptions, total=False):
    consistency: Consistency | None
    n: int | None
    r: RegionQuorum | None
    pr: Quorum | None
    sloppy: bool | None
    explain: bool | None
    context: bytes | None
    notfound_ok: bool | None


class AddOptions(ExpiryOptions, total=False):
    consistency: Consistency | None
    n: int | None
    w: RegionQuorum | None
    pw: Quorum | None
    dw: Quorum | None
    sloppy: bool | None
    expires_ms: int | None
    key_ttl_ms: int | timedelta | None


class ChangeOptions(AddOptions, RepeatOptions, total=False):
    r: RegionQuorum | None
    pr: Quorum | None
    context: bytes | None


class ConditionOptions(RepeatOptions, total=False):
    if_exists: bool | None
    if_match: int | None


class RegisterDeleteOptions(TimeoutOptions, ConditionOptions, total=False):
    pass


class RegisterTouchOptions(ExpiryOptions, ConditionOptions, total=False):
    pass


class RegisterPutOptions(RegisterTouchOptions, total=False):
    if_absent: bool | None
    after_version: int | None
    keep_ttl: bool | None


class RegisterAddOptions(RegisterTouchOptions, total=False):
    if_absent: bool | None
    min: int | None
    max: int | None


class RegisterDeleteManyOptions(TimeoutOptions, total=False):
    if_exists: bool | None


class RegisterPutManyOptions(ExpiryOptions, total=False):
    if_absent: bool | None
    if_exists: bool | None


class PageOptions(TimeoutOptions, total=False):
    limit: int | None


class DropOptions(PageOptions, total=False):
    consistency: Consistency | None
    r: LocalQuorum | None
    w: RegionQuorum | None
    pw: Quorum | None
    dw: Quorum | None


class LockOptions(ExpiryOptions, total=False):
    wait_ms: int | None
    holder: str | None


class ScanOptions(TimeoutOptions, total=False):
    consistency: Consistency | None
    r: LocalQuorum | None


class RegisterWatchOptions(TimeoutOptions, total=False):
    wait_ms: int | None
    on_outage: Callable[[ShoalError | None], object] | None


class FollowOptions(RegisterWatchOptions, total=False):
    consistency: Consistency | None
    limit: int | None
    from_now: bool | None


class WatchOptions(ReadOptions, total=False):
    notfound_ok: bool | None
    wait_ms: int | None
    on_outage: Callable[[ShoalError | None], object] | None


class ListOptions(TypedDict, total=False):
    consistency: Consistency | None
    r: LocalQuorum | None
    limit: int | None
    return_body: bool | None
    timeout_ms: int | None


@dataclass(frozen=True, slots=True)
class Entry:
    """A listed key. `values` is empty unless they were asked for. A counter, set or map has a `type`,
    and in place of `values` the `value` that a read gives."""
    bucket: bytes
    key: bytes
    values: list[bytes]
    type: DataType | None = field(default=None, repr=False)
    value: TypedValue = field(default=None, repr=False)


Page = tuple[list[object], bytes | None]  # entries, and the cursor of the next page


def counts_of(answer: Answer) -> dict[str, Any]:
    """How many owners and fallbacks had answered the read or stored the write when the node replied. That
    varies from call to call, so these fields do not count when results are compared."""
    counts = answer.get('answers') or answer.get('acks') or {}
    return {'owners': counts.get('owners'), 'fallbacks': counts.get('fallbacks')}


@dataclass(frozen=True, slots=True)
class Read:
    """The values of a key: none if it was not found, several if they are siblings. A put or delete
    with `context` replaces exactly these."""
    values: list[bytes]
    context: bytes
    # With `head`, in place of the values.
    sizes: list[int] | None = field(default=None, kw_only=True, repr=False)
    explain: Explanation | None = field(default=None, kw_only=True, repr=False)
    regions: RegionCounts | None = field(default=None, kw_only=True, repr=False)
    owners: int | None = field(default=None, kw_only=True, repr=False, compare=False)
    fallbacks: int | None = field(default=None, kw_only=True, repr=False, compare=False)

    @property
    def siblings(self) -> int:
        return len(self.sizes or self.values)


@dataclass(frozen=True, slots=True)
class Written:
    """`siblings` is the number of values that the key has now. After a put, `context` is empty if
    the key has values that this writer has not read. If a later overwrite was sent in its place, `context`
    is read-only: a get with it shows at least that overwrite, and a write with it replaces nothing."""
    siblings: int
    context: bytes
    # With `return_body`.
    values: list[bytes] | None = field(default=None, kw_only=True, repr=False)
    explain: Explanation | None = field(default=None, kw_only=True, repr=False)
    regions: RegionCounts | None = field(default=None, kw_only=True, repr=False)
    owners: int | None = field(default=None, kw_only=True, repr=False, compare=False)
    fallbacks: int | None = field(default=None, kw_only=True, repr=False, compare=False)


@dataclass(frozen=True, slots=True)
class Typed:
    """A key of any type. `value` is an int, a set, a dict, the list of a plain key's values, or None if
    the key is absent. A delete or a remove with `context` takes only what this read saw."""
    type: DataType | Literal['plain'] | None
    value: TypedValue
    context: bytes = field(repr=False)
    expires_ms: int | None  # Unix time, if the key is a counter and all its increments expire
    expiry: dict[bytes, int]  # Unix times of the elements or fields that expire
    others: list[str]  # further types, after concurrent first writes of different types
    key_expires_ms: int | None = field(default=None, kw_only=True, repr=False)  # Unix time, with key_ttl_ms
    explain: Explanation | None = field(default=None, kw_only=True, repr=False)
    regions: RegionCounts | None = field(default=None, kw_only=True, repr=False)
    owners: int | None = field(default=None, kw_only=True, repr=False, compare=False)
    fallbacks: int | None = field(default=None, kw_only=True, repr=False, compare=False)


if TYPE_CHECKING:  # a test of `type` tells a type checker what `value` is
    class _Absent(Typed):
        type: None
        value: None

    class _Counter(Typed):
        type: Literal['counter']
        value: int

    class _Set(Typed):
        type: Literal['set']
        value: set[bytes]

    class _Map(Typed, Generic[_Content]):
        type: Literal['map']
        value: dict[bytes, _Content | int]

    class _Plain(Typed, Generic[_Content]):
        type: Literal['plain']
        value: list[_Content]

    TypedRead = _Absent | _Counter | _Set | _Map[bytes] | _Plain[bytes]
    DecodedTypedRead = _Absent | _Counter | _Set | _Map[Any] | _Plain[Any]
else:
    TypedRead = DecodedTypedRead = Typed


@dataclass(frozen=True, slots=True)
class ChangedMap:
    size: int  # the number of fields
    counters: dict[bytes, int]  # the new values of the counters in `add`
    owners: int | None = field(default=None, kw_only=True, repr=False, compare=False)
    fallbacks: int | None = field(default=None, kw_only=True, repr=False, compare=False)


@dataclass(frozen=True, slots=True)
class Register:
    """An absent register has the value None and the version 0."""
    value: bytes | None
    version: int
    expires_ms: int | None = None  # Unix time; only from a get or a listing


@dataclass(frozen=True, slots=True)
class RegisterEntry:
    """A listed register. Its `value` is None unless values were asked for."""
    bucket: bytes
    key: bytes
    value: bytes | None = None
    version: int = 0
    expires_ms: int | None = None
    unsettled: bool = False  # Its owners differ, and could not decide. So this state may be wrong.


@dataclass(frozen=True, slots=True)
class Versioned:
    """Each write of a register gets a higher version than all earlier ones."""
    version: int


@dataclass(frozen=True, slots=True)
class Sum:
    value: int
    version: int


@dataclass(frozen=True, slots=True)
class Report:
    """A request that has ended. `node` is the address that was asked last, if any was. `outcome` is
    'ok', the code of the error, or 'cancelled'. If that node is unfit, `unfit` is its reason.
    `bucket` is None if the request has none. `attempts` is one more than its repeats, or 0 if nothing
    was sent."""
    method: str
    node: str | None
    duration_ms: float
    outcome: str
    unfit: str | None = None
    bucket: bytes | None = None
    attempts: int = 0
    error: ShoalError | None = field(default=None, compare=False)


Hook = Callable[[Report], object]


def value_of(answer: Answer) -> TypedValue:
    """Takes the answer to a get with `typed`."""
    match answer['type']:
        case 'counter':
            return int(answer['value'])
        case 'set':
            return set(answer['elements'])
        case 'map':
            return dict([*answer['fields'], *answer['counters']])
        case 'plain':
            return list(answer['values'])
    return None


def value_of_items(kind: str, items: list[Answer]) -> TypedValue:
    """Takes the items of a listed key. A counter has one for each window."""
    sums: Counter[bytes | None] = Counter()
    for item in items:
        if 'count' in item:
            name = item.get('field')
            sums[name] = (sums[name] + item['count'] + (1 << 63)) % (1 << 64) - (1 << 63)
    return value_of({'type': kind, 'value': sums.pop(None, 0), 'counters': sums.items(),
                     'elements': [item['element'] for item in items if 'element' in item],
                     'fields': [(item['field'], item['value']) for item in items if 'value' in item]})


class Delete(enum.Enum):
    """The type of `shoal.DELETE`, which the function of `modify` returns to delete the register."""
    DELETE = enum.auto()


DELETE = Delete.DELETE
