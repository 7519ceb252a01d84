# SPDX-License-Identifier: Apache-2.0
"""A request for up to a thousand registers. A key that fails in its batch, or cannot go in one, goes on as
a request of its own. It does no I/O.

One node gets the batch and forwards its keys, because that costs less than hashing them in Python.
Only large values go to their first owners.

A register knows only its own request ids. So the writes of different keys share one caller and one id."""
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, Self, TypeVar

from .._cluster import Cluster
from .._errors import ShoalError, error_of
from .._options import Options
from .._registers.request import RegisterRequest
from .._request import REPEATABLE, Plan
from .._system import new_request_id
from .._types import Answer, Register, Versioned
from .batch_request import BATCH_BYTES_MAX, BULK_KEYS, ELEMENT_BYTES_MAX

_CONDITIONS = 'if_absent', 'if_exists'
_FORWARDED_BYTES_MAX = 4096
Part = TypeVar('Part', bound=RegisterRequest)


class RegisterWrite(NamedTuple):
    key: bytes
    values: tuple[bytes, ...]  # empty for a delete
    if_match: int | None
    size: int


class _Batch(RegisterRequest):
    """It is routed and repeated like a request for its first key. Its outcome has an answer for each key."""
    indexes: Sequence[int]  # the positions of its keys in the whole request

    def send(self, bucket: bytes, first_key: bytes, indexes: Sequence[int], elements: list[Any]) -> Self:
        self.is_batch, self.indexes, self._key = True, indexes, (bucket, first_key)
        self.keys, self.is_bulk = len(elements), len(elements) >= BULK_KEYS
        self.changes = None if self.method == 'register_get_many' else self._key
        self.plan = self._send(bucket, elements)
        return self

    def _send(self, bucket: bytes, elements: list[Any]) -> Plan[list[Answer]]:
        results: list[Answer] = (yield self.method, (bucket, elements), self._options)['results']
        if len(results) != len(elements):
            raise ValueError('a batch has the wrong number of results')
        layout = self._cluster.layout
        if layout and results[0].get('layout', layout.digest) != layout.digest:
            self._cluster.doubt_layout()
        return results

    def error(self, code: str, message: str, details: Answer) -> ShoalError:
        """The error of one key. A conflict is the outcome of all attempts."""
        error = error_of(code, message, dict(details or ()))
        error.may_apply = bool(self.changes) and code != 'conflict' and (
            self._retry or code == 'unknown' or error.details.get('may_apply') is not False)
        return error


def _goes_on_alone(error: ShoalError) -> bool:
    """A `bad_request` may be about the time in the shared id, which a single write corrects."""
    return error.code in REPEATABLE or error.code == 'bad_request' or 'batch_answer_bytes' in error.details


class ManyRegisters(RegisterRequest):
    """A request for many registers. Its outcome has a result or an error for each key."""
    _bucket: bytes

    def __init__(self, cluster: Cluster, method: str, bucket: bytes, options: Options, timeout_ms: int,
                 now: float) -> None:
        super().__init__(cluster, method, options, timeout_ms, now)
        self._bucket, self._single = bucket, method.removesuffix('_many')
        self._results: list[Any] = []

    def get_all(self, keys: list[bytes]) -> Self:
        self._results, self.plan = [None] * len(keys), self._get_all(keys)
        return self

    def write_all(self, writes: list[RegisterWrite], in_doubt: set[bytes]) -> Self:
        """`in_doubt` collects the keys with a failed write that may still apply."""
        self._fresh_id = new_request_id()
        self._results, self.plan = [None] * len(writes), self._write_all(writes, in_doubt)
        return self

    def _get_all(self, keys: list[bytes]) -> Plan[list[Any]]:
        batch = self._part(_Batch, self.method, self._options)
        failed = yield from self._run_batches([batch.send(self._bucket, keys[0], range(len(keys)), keys)])
        yield from self._run_singles({
            index: self._part(RegisterRequest, self._single, self._options).get(self._bucket, keys[index])
            for index in failed})
        return self._results

    def _write_all(self, writes: list[RegisterWrite], in_doubt: set[bytes]) -> Plan[list[Any]]:
        """A repeated key waits until its earlier write has ended, with all its attempts."""
        yield None  # until the layout and the cluster's time are known
        keys = [write.key for write in writes]
        for turn in _turns(keys):
            for index in turn if in_doubt else ():
                if keys[index] in in_doubt:
                    self._results[index] = error_of('not_sent', 'an earlier write of the key may still apply')
            turn = [index for index in turn if self._results[index] is None]
            yield from self._write_once(writes, turn)
            in_doubt.update(keys[index] for index in turn
                            if isinstance(result := self._results[index], ShoalError) and result.may_apply)
        return self._results

    def _write_once(self, writes: list[RegisterWrite], indexes: list[int]) -> Plan[None]:
        """Writes distinct keys under one id. This request holds on to its caller, so no later id can make the
        shared one too old."""
        request_id = self._next_id(self.submitted)
        large = [index for index in indexes if writes[index].size > ELEMENT_BYTES_MAX]
        small = [index for index in indexes if writes[index].size <= ELEMENT_BYTES_MAX] if large else indexes
        failed = yield from self._run_batches([
            self._write_batch(writes, piece, request_id)
            for group in self._groups(writes, small) for piece in _pieces(writes, group)])
        yield from self._run_singles({
            index: self._single_write(writes[index], request_id if may_apply else None)
            for index, may_apply in (failed | dict.fromkeys(large, False)).items()})

    def _write_batch(self, writes: list[RegisterWrite], indexes: list[int], request_id: bytes) -> _Batch:
        common = self._unconditional()
        usual = {name: self._options[name] for name in self._options.keys() - common.keys()}
        usual['request_id'] = request_id
        elements = [(key, *values, usual if match is None else {'request_id': request_id, 'if_match': match})
                    for key, values, match, _ in map(writes.__getitem__, indexes)]
        batch = self._part(_Batch, self.method, common)
        return batch.send(self._bucket, writes[indexes[0]].key, indexes, elements)

    def _single_write(self, write: RegisterWrite, repeated_id: bytes | None) -> RegisterRequest:
        options = self._options
        if write.if_match is not None:
            options = {**self._unconditional(), 'if_match': write.if_match}
        if repeated_id:
            options = {**options, 'request_id': repeated_id, 'retry': True}
        return self._part(RegisterRequest, self._single, options).write(
            self._bucket, write.key, write.values, self._fresh_id[:6] + new_request_id()[6:])

    def _unconditional(self) -> Options:
        return {name: value for name, value in self._options.items() if name not in _CONDITIONS}

    def _part(self, kind: type[Part], method: str, options: Options) -> Part:
        return kind(self._cluster, method, dict(options), self._timeout_ms, self.submitted)

    def _groups(self, writes: list[RegisterWrite], indexes: list[int]) -> Iterable[list[int]]:
        layout, prefix = self._cluster.layout, bytes([len(self._bucket)]) + self._bucket
        assert layout
        groups: dict[str, list[int]] = {}
        for index in indexes:
            write = writes[index]
            owner = layout.owners(b'', prefix + write.key)[0] if write.size > _FORWARDED_BYTES_MAX else ''
            groups.setdefault(owner, []).append(index)
        return groups.values()

    def _run_batches(self, batches: list[_Batch]) -> Plan[dict[int, bool]]:
        """Returns the keys that go on alone, and whether an attempt of each may have been applied."""
        failed: dict[int, bool] = {}
        results, reads = self._results, self._single == 'register_get'
        if batches:
            self.parts = [*batches]
            yield None
        for batch in batches:
            if isinstance(whole := batch.outcome, ShoalError):  # it has had all its attempts
                for index in batch.indexes:
                    results[index] = whole
                continue
            for index, each in zip(batch.indexes, batch.outcome):
                if 'error' in each:
                    error = results[index] = batch.error(*each['error'][:3])
                    if _goes_on_alone(error):
                        failed[index] = error.may_apply
                elif reads:
                    results[index] = Register(each['value'], each['version'], each.get('expires_ms'))
                else:
                    results[index] = Versioned(each['version'])
        return failed

    def _run_singles(self, singles: dict[int, RegisterRequest]) -> Plan[None]:
        if singles:
            self.parts = [*singles.values()]
            yield None
        for index, single in singles.items():
            self._results[index] = single.outcome


def _turns(keys: list[bytes]) -> list[list[int]]:
    """The indexes of the first write of each key, those of the second ones, and so on."""
    if len(set(keys)) == len(keys):
        return [list(range(len(keys)))]
    turns: dict[int, list[int]] = {}
    seen: Counter[bytes] = Counter()
    for index, key in enumerate(keys):
        seen[key] += 1
        turns.setdefault(seen[key], []).append(index)
    return list(turns.values())


def _pieces(writes: list[RegisterWrite], indexes: list[int]) -> Iterable[list[int]]:
    first = size = 0
    for place, index in enumerate(indexes):
        if size >= BATCH_BYTES_MAX:
            yield indexes[first:place]
            first, size = place, 0
        size += writes[index].size
    yield indexes[first:]
