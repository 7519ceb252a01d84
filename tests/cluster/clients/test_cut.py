# SPDX-License-Identifier: Apache-2.0
"""The method `cut`: which former states it reports, and to whom."""
import struct
import time
from typing import Any, NamedTuple

import pytest

from harness.bank import transfer
from harness.cluster import Skipped, refused, wait_until
from harness.tokens import needs, start_with_tokens

pytestmark = pytest.mark.quick

ASK, BEGIN, FETCH, FINISH, END = range(5)
COMPLETE, KEPT, UNREACHED, LOST, MISSED = range(5)
COMPACTION_WAITS_S = 30  # PATIENCE_MS of node/store/places.c


class Former(NamedTuple):
    member: int
    name: str  # bucket/key
    value: bytes | None
    pending: bytes | None
    is_home: bool


def formers_of(data: bytes) -> list[Former]:
    def take(layout: str) -> tuple[Any, ...]:
        nonlocal at
        at += struct.calcsize('<' + layout)
        return struct.unpack_from('<' + layout, data, at - struct.calcsize('<' + layout))

    def sized() -> bytes:
        return take(f'{take("I")[0]}s')[0]

    def state() -> bytes | None:
        has_value, value = take('BQQ')[0], sized()
        return value if has_value else None

    at, found = 0, []
    while at < len(data):
        (flags, member, *_), name, value = take('B5Q'), sized(), state()
        pending = (take('QQ'), state())[1] if flags & 1 else None
        if flags & 2:
            take('Q')
            sized()
        text = name and name[1:1 + name[0]] + b'/' + name[1 + name[0]:]
        found.append(Former(member, text.decode(), value, pending, bool(flags & 2)))
    return found


def ask(client: Any, step: int, cursor: bytes = b'', buckets: Any = (), names: Any = ()) -> dict[str, Any]:
    stored = [bytes([len(bucket)]) + (bucket + key).encode() for bucket, key in names]
    return client.call('cut', [list(buckets), step, cursor,
                               b''.join(struct.pack('<I', len(name)) + name for name in stored)])


def begin(client: Any, buckets: Any = ()) -> dict[str, Any]:
    """A loop counts only from its first tick on."""
    def begun() -> Any:
        answer = ask(client, BEGIN, buckets=buckets)
        return answer['state'] == KEPT and answer

    return wait_until('a cut is made', begun)


def finish(client: Any, answer: dict[str, Any], buckets: Any = (), names: Any = ()) -> list[Former]:
    """It updates the cursor in `answer`."""
    def is_complete() -> bool:
        answer.update(ask(client, FINISH, answer['cursor'], buckets, names))
        assert answer['state'] != LOST
        found.extend(formers_of(answer['formers']))
        return answer['state'] == COMPLETE

    found: list[Former] = []
    wait_until('all is fetched', is_complete)
    return found


def values(formers: list[Former]) -> set[tuple[str, bytes | None]]:
    return {(former.name, former.value) for former in formers}


def test_it_reports_the_first_former_state_of_each_chosen_register_that_changes(cluster):
    a, b = cluster.start('ab', partitions=16, loops=2)
    assert not ask(a, ASK)['registers']
    for bucket, key in ('bank', 'ann'), ('bank', 'bob'), ('bank', 'eve'), ('other', 'ann'):
        a.call('register_put', bucket, key, 'old')
    a.call('put', 'carts', 'ann', 'x')
    assert not ask(a, ASK, buckets=['carts'])['registers']
    cut = begin(a, ['bank'])
    assert (cut['registers'], cut['used'], cut['regions'], cut['enough']) == (True, False, 1, 2)
    for bucket, key in 2 * [('bank', 'ann'), ('bank', 'new'), ('other', 'ann')]:
        a.call('register_put', bucket, key, 'new')
    a.call('register_delete', 'bank', 'bob')
    a.call('put', 'bank', 'plain', 'x')
    found = finish(b, cut, ['bank'])
    assert values(found) == {('bank/ann', b'old'), ('bank/bob', b'old'), ('bank/new', None)}
    assert len(found) == 6
    named = finish(a, cut, ['bank'], [('bank', 'ann'), ('bank', 'eve'), ('bank', 'none'), ('other', 'ann')])
    assert values(named) == {('bank/eve', b'old'), ('bank/none', None)}
    ask(a, END, cut['cursor'], ['bank'])
    assert ask(a, FETCH, cut['cursor'], ['bank'])['state'] == ask(a, FETCH, b'no cursor')['state'] == LOST


def test_it_refuses_a_malformed_parameter(cluster):
    a, = cluster.start('a', partitions=16)
    name = struct.pack('<I', 3) + b'\1bk'
    for parameter in (None, [[], ASK, b''], [[], 5, b'', b''], [[''], ASK, b'', b''],
                      [['b'] * 65, ASK, b'', b''], [[], FETCH, b'', name], [[], FINISH, b'', name[:-1]],
                      [[], FINISH, b'', name * 4097]):
        refused('bad_request', 'cut takes', a.call, 'cut', parameter)


def test_large_values_take_no_room_while_they_wait_and_outlast_compaction(cluster):
    a, = cluster.start('a', partitions=16, loops=1)
    old = {f'bank/{number}': bytes([number]) * (1 << 20) for number in range(48)}
    for name, value in old.items():
        a.call('register_put', *name.split('/'), value)
    cut, begun = begin(a), time.monotonic()
    for name in 3 * list(old):
        a.call('register_put', *name.split('/'), bytes(1 << 20))
    try:
        formers = finish(a, cut)
    except AssertionError:
        if cut['state'] == LOST and time.monotonic() > begun + COMPACTION_WAITS_S:
            raise Skipped('this machine is so slow that compaction has stopped waiting for the cut') from None
        raise
    assert values(formers) == set(old.items())


def test_a_cut_needs_a_majority_that_has_not_restarted(cluster):
    a, b, c = cluster.start('abc', partitions=16)
    c.pause()
    cursor = begin(a)['cursor']
    b.pause()
    assert ask(a, BEGIN)['state'] != KEPT and ask(a, FETCH, cursor)['state'] == UNREACHED
    b.resume()
    c.resume()
    wait_until('it goes on', lambda: ask(c, FETCH, cursor)['state'] == KEPT)
    b.kill()
    b.start()
    wait_until('it is lost', lambda: ask(a, FETCH, cursor)['state'] == LOST)


def test_a_token_learns_only_of_its_own_buckets(cluster):
    (a,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    with tokens.connect(a, 'app') as app:
        whole, own = begin(a), begin(app)
        for bucket in 'carts.new', 'bank':
            a.call('register_put', bucket, 'ann', '1')
        assert values(finish(app, own, names=[('bank', 'ann')])) == {('carts.new/ann', None)}
        assert ask(app, FETCH, whole['cursor'])['state'] == LOST
        assert len(finish(a, whole)) == 2
        needs('bucket', ask, app, BEGIN, b'', ['carts.new', 'bank'])


def test_tokens_for_some_buckets_cannot_use_up_the_cuts_of_a_token_for_all(cluster):
    (a,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    with tokens.connect(a, 'app') as app, tokens.connect(a, 'reader') as reader:
        cuts = [begin(app) for _ in range(8)]
        wait_until('there is no room',
                   lambda: all(ask(app, FETCH, cut['cursor'])['state'] == KEPT for cut in cuts)
                   and ask(app, BEGIN)['state'] == MISSED)
        assert ask(reader, BEGIN)['state'] == KEPT


def test_touched_tells_the_tool_of_release_0_15_whether_transactions_are_in_use(cluster):
    a, b = cluster.start('ab', partitions=16, n_max=1)
    assert [a.call('touched', [[], b'', 0])[field] for field in ('state', 'used')] == [3, False]
    a.call('register_commit', transfer('bank', ['ann', 'bob']))
    assert [node.call('touched', [[], b'', 0])['used'] for node in (a, b)] == [True, True]
