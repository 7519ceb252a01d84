# SPDX-License-Identifier: Apache-2.0
"""The steps of `update`, shared by both clients."""
import math
import random
from collections.abc import Callable, Mapping
from typing import cast

from ._base import BaseClient
from ._errors import ShoalError, error_of
from ._functions import check_result, choose_expiry
from ._options import Options, check_options, split_options, to_bytes
from ._request import Request
from ._steps import Returned, Steps, follow
from ._system import new_request_id, now
from ._turns import STALL_S
from ._types import DELETE, Answer, Data, Read, Written

_ROUNDS = 8
Merge = Callable[[list[bytes]], object]


class _Get(Request):
    """Also learns when the values expire, which a node tells if `head` is named as false."""
    ttls_ms: list[int] | None = None  # 0 for a value that never expires; None from a node before 1.0
    bucket_has_ttl = False
    answered_at = 0.0

    def read(self, answer: Answer) -> object:
        self.ttls_ms, self.bucket_has_ttl = answer.get('ttls_ms'), 'default_ttl_ms' in answer
        self.answered_at = now()
        return super().read(answer)


def _expiry(key: bytes, options: Options, get: _Get, exists: bool) -> Options:
    """Nodes cannot keep the expiry of a plain key, so the put names the time that is left. The new value
    holds the data of all siblings, and so lives as long as the last of them would have."""
    ttls = get.ttls_ms or []
    expiry = choose_expiry('update', key, options, exists, any(ttls) and not get.bucket_has_ttl)
    if 'keep_ttl' not in expiry:
        return expiry
    if not exists:
        return {}
    if not ttls:
        raise error_of('refused', 'the node is too old for keep_ttl in update: upgrade all nodes to Shoal '
                                  '1.0 or later', {'reason': 'lacks_feature'})
    # A value that has expired meanwhile gets the shortest ttl, because 0 would mean never.
    left_ms = max(max(ttls) - math.floor((now() - get.answered_at) * 1000), 1)
    return {'ttl_ms': left_ms if all(ttls) else 0}


def _round(client: BaseClient, bucket: Data, key: bytes, merge: Merge, options: Options) -> Steps[Written]:
    read, write = split_options({name: options[name] for name in options.keys() - {'keep_ttl', 'ttl_ms'}})
    get = _Get(client._cluster, 'get', client._with_level(read) | {'head': False}, client._timeout_ms, now())
    seen: Read = yield get.get(bucket, key)
    exists = bool(seen.values)  # The function may change the list.
    value = yield Returned(merge(seen.values))
    check_result('update', value, exists)
    write['context'] = seen.context
    if value is not None and value is not DELETE:
        put = client._request('put', write)
        put.given.update(_expiry(key, options, get, exists))  # unchecked, as a kept ttl may be any number
        return cast(Written, (yield put.put(bucket, key, value, new_request_id())))
    if exists:
        return cast(Written, (yield client._request('delete', write).delete(bucket, key, new_request_id())))
    return Written(0, seen.context, values=[] if options.get('return_body') else None, explain=seen.explain,
                   owners=seen.owners, fallbacks=seen.fallbacks)


def update(client: BaseClient, bucket: Data, key: Data, merge: Merge,
           given: Mapping[str, object]) -> Steps[Written]:
    options, name = check_options('update', given), to_bytes('key', key, 1, 1024)
    with client._turn('update', bucket, name) as turn:
        yield from turn.wait(stall_s=STALL_S)
        for number in range(_ROUNDS):
            yield random.uniform(0, 0.002 * (2 ** number - 1))  # so that writers fall out of step
            try:
                done = yield from _round(client, bucket, name, merge, options)
            except ShoalError as error:
                error.may_apply |= number > 0
                raise
            if done.siblings <= 1:
                break
    return done


class _Stopped(Exception):
    """Carries a StopIteration through generators, which would turn it into a RuntimeError."""


def update_blocking(client: BaseClient, bucket: Data, key: Data, merge: Merge, given: Mapping[str, object],
                    run: Callable[[Request], object]) -> Written:
    def carrying(values: list[bytes]) -> object:
        try:
            return merge(values)
        except StopIteration as stop:
            raise _Stopped(stop) from None

    try:
        return follow(update(client, bucket, key, carrying, given), run)
    except _Stopped as stopped:
        raise stopped.args[0] from None
