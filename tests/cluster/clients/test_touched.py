# SPDX-License-Identifier: Apache-2.0
"""The method `touched`: what it reports to whom, and whom its holds delay."""
import contextlib
import itertools

import pytest

from harness.bank import BUSY, HOLD, LOST, NO_HOLD, QUIET, RELEASE, touched_names, transfer
from harness.changes import repeating
from harness.cluster import Refused, refused, wait_until
from harness.tokens import needs, start_with_tokens

pytestmark = pytest.mark.quick


def ask(client, cursor=b'', hold=NO_HOLD, buckets=()):
    return client.call('touched', [list(buckets), cursor, hold])


def begin(client, buckets=()):
    """A loop counts only from its first tick on."""
    def begun():
        answer = ask(client, buckets=buckets)
        return answer['state'] <= BUSY and answer

    return wait_until('a watch begins', begun)


def until_quiet(client, answer, buckets=()):
    """The last answer, and all names on the way."""
    names = set()
    while True:
        answer = ask(client, answer['cursor'], buckets=buckets)
        names |= touched_names(answer)
        if answer['state'] == QUIET:
            return answer, names
        assert answer['state'] != LOST


def commit(client, bucket):
    client.call('register_commit', transfer(bucket, ['ann', 'bob']))


def test_it_reports_the_registers_of_commits_but_not_of_snapshots_and_single_writes(cluster):
    a, b, _ = cluster.start('abc', partitions=16, loops=2)
    first = begin(a)
    assert not first['used'] and first['regions'] == 1 and first['hold_ms'] == 450
    a.call('register_put', 'bank', 'eve', '1')
    a.call('register_snapshot', [{'bucket': 'bank', 'key': key} for key in ('eve', 'joe', 'kim')])
    a.call('register_commit', [{'bucket': 'a', 'key': 'checked', 'if_absent': True},
                               *transfer('bank', ['x', 'y'])])
    last, names = until_quiet(b, first)
    assert names == {('a', 'checked'), ('bank', 'x'), ('bank', 'y')} and last['used']
    assert until_quiet(a, first, ['a'])[1] == {('a', 'checked')}
    for parameter in None, [[], b''], [[], b'', 3], [[''], b'', 0], [['b'] * 65, b'', 0]:
        refused('bad_request', 'touched takes', a.call, 'touched', parameter)
    assert ask(a, b'no cursor')['state'] == LOST


def test_a_loop_that_has_restarted_ends_its_watches_but_finds_its_unfinished_registers(cluster):
    a, b = cluster.start('ab', partitions=16, n_max=1)
    guest, home = (next(key for key in (f'{first}{number}' for number in range(100))
                        if a.call('locate', 'bank', key, {'registers': True})['owners'][0]['name'] == owner)
                   for first, owner in (('guest', 'a'), ('home', 'b')))
    cursor = begin(a)['cursor']
    b.pause()
    with pytest.raises(Refused):
        a.call('register_commit', transfer('bank', [guest, home]), {'timeout_ms': 400})
    assert touched_names(ask(a)) == {('bank', guest)}
    a.kill()
    a.start()
    wait_until('it is found', lambda: touched_names(ask(a)) == {('bank', guest)} and ask(a)['used'])
    b.resume()
    begin(a)
    assert ask(a, cursor)['state'] == LOST


def test_a_token_learns_only_of_its_own_buckets(cluster):
    (a,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    with tokens.connect(a, 'app') as app:
        first = begin(app)
        for bucket in 'carts.new', 'bank':
            commit(a, bucket)
        assert {bucket for bucket, _ in until_quiet(app, first)[1]} == {'carts.new'}
        needs('bucket', ask, app, b'', HOLD, ['carts.new', 'bank'])


class TooSlow(Exception):
    """A request has run out of time, although no hold was the cause."""


def while_held(holder, buckets, check):
    """A hold is short, so `check` counts only if it has ended before the hold. Returns its result."""
    def attempt():
        wait_until('the rest ends', lambda: ask(holder, hold=RELEASE)['rest_ms'] == 0)
        full_rest_ms = 10 * ask(holder, hold=HOLD, buckets=buckets)['hold_ms']
        try:
            result = check()
        except TooSlow:
            return False
        return ask(holder, b'no cursor')['rest_ms'] > 0.9 * full_rest_ms and [result]

    return wait_until('a check fits into a hold', attempt, 60)[0]


def outcome(node, *request):
    try:
        node.call(*request, {'timeout_ms': 100})
        return 'done'
    except Refused as error:
        if error.code in ('timeout', 'unknown') and 'a backup has held' not in error.message:
            raise TooSlow from error
        return error.message


def test_a_hold_delays_only_the_commits_of_its_buckets(cluster):
    def check():
        return [outcome(a, *request) for request in (
            ('register_commit', transfer('bank', ['ann', 'bob'])),
            ('register_commit', transfer('other', ['ann', 'bob'])),
            ('register_snapshot', [{'bucket': 'bank', 'key': key} for key in ('ann', 'bob')]),
            ('register_add', 'bank', 'ann', 1),
            ('register_get', 'bank', 'ann'))]

    a, = cluster.start('a', partitions=16)
    commit(a, 'bank')
    held, *others = while_held(a, ['bank'], check)
    assert held == 'a backup has held this commit until its timeout' and others == ['done'] * 4
    commit(a, 'bank')  # nobody has released the hold


def test_a_hold_sends_back_the_locks_that_are_under_way(cluster):
    def is_sent_back():
        wait_until('the rest ends', lambda: ask(a, hold=RELEASE)['rest_ms'] == 0)
        answer, _ = client.pipeline([('register_commit', transfer(next(buckets)), {'timeout_ms': 200}),
                                     ('touched', [[], b'', HOLD])])
        return isinstance(answer, Refused) and 'a backup has held' in answer.message

    a, _, _ = cluster.start('abc', partitions=16, loops=1)
    buckets = map(str, itertools.count())  # a new register needs a prepare, which takes time
    with a.connect() as client:
        wait_until('the hold overtakes a lock', is_sent_back, 10)


def test_held_commits_leave_room_for_other_requests(cluster):
    def check():
        with a.connect() as client:
            for number in range(40):
                client.send('register_commit', transfer('bank', [f'{number}-{key}' for key in range(100)]),
                            {'timeout_ms': 60000})
            return outcome(a, 'register_put', 'bank', 'ann', '1')

    a, = cluster.start('a', partitions=16, loops=1)
    assert while_held(a, [], check) == 'done'


def test_a_token_for_some_buckets_neither_holds_others_nor_disturbs_a_token_for_all(cluster):
    def commits():
        return [outcome(a, 'register_commit', transfer(bucket, ['ann', 'bob'])) == 'done'
                for bucket in ('carts.new', 'bank')]

    def after_a_release():
        ask(app, hold=RELEASE)
        return commits()

    (a,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    with tokens.connect(a, 'app') as app, tokens.connect(a, 'reader') as reader:
        assert while_held(app, [], commits) == [False, True]
        assert ask(app)['rest_ms'] > 0 and ask(reader)['rest_ms'] == 0
        assert while_held(reader, [], after_a_release) == [False, False]


def test_a_hold_never_makes_a_conflict_name_a_later_item(cluster):
    order, stock = {'bucket': 'a', 'key': 'order'}, {'bucket': 'b', 'key': 'stock'}

    def client(number, orders):
        connection = stack.enter_context(nodes[number % 3].connect())
        log = {'bucket': 'c', 'key': f'{orders}{number}', 'put': 'x'}
        if not orders:  # these keep the order locked, so that locks queue up there
            return lambda: connection.call('register_commit', [{**order, 'if_exists': True}, log])
        items = [{**order, 'put': 'jam', 'if_absent': True}, {**stock, 'add': -1, 'min': 0}, log]
        return lambda: named.add(
            refused('conflict', '', connection.call, 'register_commit', items).details['index'])

    nodes, named = cluster.start('abc', partitions=16), set()
    nodes[0].call('register_put', 'a', 'order', 'jam')
    nodes[0].call('register_put', 'b', 'stock', '0')
    with contextlib.ExitStack() as stack, repeating(
            *(client(number, orders) for number in range(6) for orders in (False, True)), pace_s=0):
        for _ in range(8):
            ask(nodes[0], hold=HOLD, buckets=['a'])
            wait_until('the rest ends', lambda: ask(nodes[0], hold=RELEASE)['rest_ms'] == 0)
    assert named == {0}
