# SPDX-License-Identifier: Apache-2.0
"""The steps of `commit`, `snapshot` and `transact` of both clients."""
import math
import random
import re
from collections.abc import Callable, Iterable
from dataclasses import replace

from .._base import BaseClient
from .._errors import Conflict, ShoalError, error_of
from .._functions import RunningOn, choose_expiry, refuse_own_write
from .._options import Options, check_options
from .._steps import Returned, Steps
from .._system import new_request_id, now
from .bucket import DecodedRegister
from .calls import RESERVE, Given
from .ops import CONDITIONS, Op, RegisterName, places_of, to_ops, to_reads
from .transaction_request import TransactionRequest

_PAUSE_ROUNDS, _PAUSE_MAX_S = 8, 0.5
_CHANGES = {'put', 'add', 'delete'}


def _pause(round_s: float, left_s: float) -> float:
    """The pause after a conflict. It follows the length of the lost round, which grows with the number of
    contenders. It shrinks towards the deadline, so that a call which keeps losing tries more often."""
    return random.uniform(0, min(_PAUSE_ROUNDS * round_s, _PAUSE_MAX_S, left_s / 4))


def _request(client: BaseClient, method: str, ops: list[Op], options: Given) -> TransactionRequest:
    if any(op._handle and op._handle._registers._client is not client for op in ops):
        raise TypeError('a bucket handle belongs to another client')
    refuse_own_write(client, lambda *name: any((op.bucket, op.key) == name and op._fields.keys() & _CHANGES
                                               for op in ops))
    client._notice_fork()
    request = TransactionRequest(client._cluster, method, dict(options), client._timeout_ms, now())
    items = [{'bucket': op.bucket, 'key': op.key, **op._fields} for op in ops]
    return request.commit(items, new_request_id()) if method == 'register_commit' else request.snapshot(items)


def _blame(error: ShoalError, ops: list[Op], place: int) -> None:
    """Makes the error of one item name its op by its place in the caller's list."""
    error.message = re.sub(rf'\bitem {error.details["index"]}\b', f'item {place}', error.message)
    error.details['index'] = place
    error.args = error.code, error.message, error.details
    if isinstance(error, Conflict):
        error.index, error.op = place, ops[place]


def _read(client: BaseClient, reads: list[Op], options: Given) -> Steps[list[DecodedRegister]]:
    found = (yield _request(client, 'register_snapshot', reads, options)) if reads else []
    return [read._handle._register(read.key, each) if read._handle else each
            for read, each in zip(reads, found)]


def snapshot(client: BaseClient, names: Iterable[RegisterName], given: Given) -> Steps[list[DecodedRegister]]:
    return _read(client, to_reads(names), check_options('register_snapshot', given))


def commit(client: BaseClient, given_ops: Iterable[Op], given: Given) -> Steps[None]:
    ops, options = to_ops(given_ops, 'commit takes'), check_options('register_commit', given)
    if 'request_id' in options:  # Without `retry`, an op can conflict with the effect of the first attempt.
        options['retry'] = True
    try:
        if ops:
            yield _request(client, 'register_commit', ops, options)
    except Conflict as conflict:
        _blame(conflict, ops, conflict.details['index'])
        raise


def _with_expiry(op: Op, options: Options, seen: DecodedRegister) -> Op:
    """The expiry that a put names itself wins over that of the call, and that wins over the handle's. The
    error advises the op's option, because that of the call also holds for its other registers."""
    if 'put' not in op._fields or op._names_expiry:
        return op
    fields = {name: value for name, value in op._fields.items() if name != 'ttl_ms'}
    expiry = choose_expiry('op.put', op.key, op._fields | options, bool(seen.version), bool(seen.expires_ms))
    return replace(op, _fields=fields | expiry)


def _guarded(ops: list[Op], reads: list[Op], seen: list[DecodedRegister],
             expiry: Options) -> list[tuple[int | None, Op]]:
    """Returns the ops to send, each with its place in `ops` if it has one. The registers that were read come
    first, with their versions as conditions. So the conflict of a later op proves them unchanged."""
    places, guarded = places_of(ops), []
    for read, register in zip(reads, seen):
        place = places.pop((read.bucket, read.key), None)
        op = read if place is None else _with_expiry(ops[place], expiry, register)
        if any(name in op._fields for name in CONDITIONS):
            raise TypeError(f'op {place} of the plan may have no condition, because transact has read its '
                            'register; test the value in the plan instead')
        guarded.append((place, replace(op, _fields=op._fields | {'if_match': register.version})))
    return [*guarded, *((place, ops[place]) for place in places.values())]


def _commit_unless_changed(client: BaseClient, ops: list[Op], reads: list[Op], seen: list[DecodedRegister],
                           expiry: Options, options: Given) -> Steps[bool]:
    """Returns False if a register has changed since it was read. Nothing was applied then."""
    guarded = _guarded(ops, reads, seen, expiry)
    try:
        yield _request(client, 'register_commit', [op for _, op in guarded], options)
    except ShoalError as error:
        if (index := error.details.get('index')) is None:
            raise
        place = guarded[index][0]
        # A register that still has its version has failed for the bounds of its sum.
        if isinstance(error, Conflict) and index < len(seen) and (
                place is None or error.version != seen[index].version):
            return False
        if place is None:
            del error.details['index']
        else:
            _blame(error, ops, place)
        raise
    return True


def transact(client: BaseClient, names: Iterable[RegisterName], plan: Callable[..., object],
             given: Given) -> Steps[None]:
    reads, options = to_reads(names), check_options('modify', given)
    whole = client._register_request('register_snapshot', {'timeout_ms': options.get('timeout_ms')})  # times
    last_round = whole.deadline - RESERVE * (whole.deadline - whole.submitted)

    def time_left() -> Given:
        if (left := whole.deadline - now()) <= 0:
            raise whole.timeout()
        return {'timeout_ms': math.ceil(left * 1000)}

    while True:
        begun = now()
        seen = yield from _read(client, reads, time_left())
        with RunningOn(client, [(read.bucket, read.key) for read in reads]):  # A plan may be a generator.
            ops = to_ops((yield Returned(plan(*(each.value for each in seen)))), 'the plan must return')
        if not ops or (yield from _commit_unless_changed(client, ops, reads, seen, options, time_left())):
            return
        if (ended := now()) >= last_round:
            raise error_of('timeout', 'other clients changed the registers in every round, until the time '
                                      'was over; or a task or thread that the plan has started did')
        yield _pause(ended - begun, last_round - ended)
