# SPDX-License-Identifier: Apache-2.0
"""`commit`, `snapshot` and `transact` of the Python and Node.js clients, against real nodes. The scenarios
for Node.js are in node_transactions.mjs, and client_mistakes.txt has the mistakes in a call."""
import asyncio
import contextlib
import json
import os
import pathlib
import pickle
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from harness.client_rules import CLIENTS, behind_proxies, execute, fails
from harness.cluster import SLOW_S, patiently, wait_until, wait_voting
from harness.node_client import PACKAGE, install_tools
from harness.node_version import require_node_js
from harness.python_client import HOUR_MS, Awaiting, first_owner, shoal

op = shoal.op
SCRIPT = pathlib.Path(__file__).with_name('node_transactions.mjs')
ACCOUNTS = [('b', 'ann'), ('b', 'bob')]  # the second sorts last, so its first owner coordinates


def values(db, *keys):
    return [register.value for register in db.snapshot([('b', key) for key in keys])]


def check_ops(db, other, users):
    ann = {'n': 1}
    first = [op.put(users, 'ann', ann), op.add(users, 'count', 2), op.put('b', 'k', 'v', if_absent=False),
             op.add('b', 'n', ttl=timedelta(hours=1)), op.check(users, 'none', if_absent=True)]
    ann['n'] = 2
    assert db.commit(iter(first)) is None
    seen = db.snapshot([(users, 'ann'), (users, 'count'), ('b', 'k'), ('b', 'n'), (users, 'none')])
    assert [(each.value, bool(each.expires_ms)) for each in seen] == [
        ({'n': 1}, True), (2, True), (b'v', False), (b'1', True), (None, False)]
    assert seen[2] == other.registers.get('b', 'k') and seen[4].version == 0
    db.commit([op.put(users, 'ann', 5, if_match=seen[0].version, keep_ttl=True),
               op.put(users, 'count', 0, ttl_ms=0), op.delete('b', 'k', if_exists=True)])
    after = db.snapshot([(users, 'ann'), (users, 'count'), ('b', 'k')])
    assert [(each.value, each.expires_ms) for each in after] == [
        (5, seen[0].expires_ms), (0, None), (None, None)]
    request_id = other.unix_ms().to_bytes(6, 'big') + os.urandom(10)
    for retry in False, False, True:
        db.commit([op.add('b', 'm', max=1), op.add('b', 'n')], request_id=request_id, retry=retry)
    assert values(db, 'n', 'm') == [b'2', b'1']
    sent_on = pickle.loads(pickle.dumps(fails('Conflict', '', db.commit, [op.add(users, 'count', max=0)])))
    assert (sent_on.index, sent_on.op.key, sent_on.version) == (0, b'count', after[1].version)
    fails('Conflict', '', other.commit, [sent_on.op])


def check_conflicts(db, other):
    version = other.registers.put('b', 'taken', 'text').version
    ops = [op.put('b', 'z', 'v'), op.put('b', 'taken', 'v', if_absent=True), op.add('b', 'a', -1, min=0)]
    read = [('b', 'x'), ('b', 'y'), ('b', 'z')]
    for error in (fails('Conflict', 'item 1:', db.commit, ops),
                  fails('Conflict', 'item 1:', db.transact, read, lambda *_: ops)):
        assert (error.index, error.details['index'], error.op, error.version) == (1, 1, ops[1], version)
        assert not error.may_apply
    bound = fails('Conflict', 'item 1:', db.transact, [('b', 'a')], lambda _: [ops[0], ops[2]])
    assert (bound.index, bound.op) == (1, ops[2])
    no_number = fails('BadRequest', 'item 0:', db.transact, read, lambda *_: [op.add('b', 'taken')])
    assert no_number.details['index'] == 0 and values(db, 'z', 'a') == [None, None]


def check_rounds(db, other):
    def plan(*seen):
        got.append(seen)
        if len(got) == 1:
            other.registers.put('b', changed, changed)
        return [op.put('b', 'once', changed, if_absent=True), op.put('b', 'written', f'round {len(got)}')]

    def book(booked):
        """The seat is taken too, but the snapshot is out of date, so that is not the answer."""
        if booked:
            return []
        other.commit([op.put('b', 'booked', 'other'), op.put('b', 'a seat', 'other')])
        return [op.put('b', 'a seat', 'mine', if_absent=True)]

    def loses(_):
        other.registers.add('b', 'busy')
        return [op.put('b', 'never', 'v')]

    for changed in 'read', 'written':
        got = []
        db.transact([('b', 'read'), ('b', 'written')], plan)
        assert len(got) == 2 and values(db, 'written', 'once') == [b'round 2', changed.encode()]
        other.registers.delete('b', 'once')
    db.transact([('b', 'booked')], book)
    own = fails('Conflict', '', db.transact, ACCOUNTS, lambda *_: other.registers.touch('b', 'x', ttl_ms=1))
    assert own.index is None and own.op is None
    fails('Timeout', '', db.transact, [('b', 'busy')], loses, timeout_ms=200)
    assert values(db, 'a seat', 'never') == [b'other', None]


def check_fence(db, other):
    def write(text):
        db.transact([('b', 'lock')], lambda seen: [op.put('b', 'fenced', text)] if seen == holder else [])

    with other.lock('b', 'lock', ttl_ms=HOUR_MS) as lock:
        holder = lock.holder.encode()
        write('held')
    write('freed')
    assert values(db, 'fenced') == [b'held']


def check_limits(db, _):
    """A node would close the connection at the last two."""
    db.commit(op.put('many', str(i), 'v') for i in range(100))
    for count, size in (101, 1), (20_000, 0), (12, 1 << 20):
        ops = [op.put('many', str(i), bytes(size)) for i in range(count)]
        assert not fails('TooLarge', 'the limit is', db.commit, ops).may_apply


@pytest.mark.quick
@pytest.mark.parametrize('kind', ['Client', 'AsyncClient'])
def test_pythons_calls(cluster, patient_clients, kind):
    async def plan(ann):
        return [op.put(users, 'ann', ann + 1)]

    node, = cluster.start('a', n_max=1)
    reports = []
    with shoal.Client(node.address) as other, asyncio.Runner() as runner:
        client = getattr(shoal, kind)(node.address, on_request=reports.append)
        db = client if kind == 'Client' else Awaiting(runner, client)
        users = client.bucket('users', codec=json, ttl_ms=HOUR_MS, timeout_ms=20_000).registers
        check_ops(db, other, users)
        assert [(each.method, each.outcome, each.bucket) for each in reports[:2]] == [
            ('register_commit', 'ok', None), ('register_snapshot', 'ok', None)]
        for check in check_conflicts, check_rounds, check_fence, check_limits:
            check(db, other)
        if kind == 'AsyncClient':
            db.transact([(users, 'ann')], plan)
            assert other.registers.get('users', 'ann').value == b'6'
        db.close()


@pytest.mark.quick
def test_the_calls_of_node_js(cluster, patient_clients):
    node, = cluster.start('a', n_max=1)
    execute(cluster.directory, 'node', SCRIPT, 'calls', node.address)


def test_a_follower_that_commits_only_what_is_missing_comes_to_rest(cluster):
    def plan(order, copy):
        if copy == order:
            return []
        return [op.delete('copies', key) if order is None else op.put('copies', key, order)]

    node, = cluster.start('a', n_max=1)
    with shoal.Client(node.address, timeout_ms=20_000) as db:
        db.commit([op.put('orders', name, name) for name in 'abc'])
        changes = (change for batch in db.registers.follow('orders', wait_ms=500) for change in batch.changes)
        for count, change in enumerate(changes):
            assert count < 40
            key = change.key
            db.transact([('orders', key), ('copies', key)], plan)
            if count == 2:
                db.registers.delete('orders', 'b')
        assert [db.registers.get('copies', name).value for name in 'abc'] == [b'a', None, b'c']


def test_typescript_knows_the_type_of_each_value(tmp_path):
    install_tools()
    (tmp_path / 'node_modules').mkdir()
    (tmp_path / 'node_modules/shoal-client').symlink_to(CLIENTS / 'node')
    program = shutil.copy(SCRIPT.with_name('transaction_types.mts'), tmp_path)
    execute(tmp_path, PACKAGE / 'node_modules/.bin/tsc', '--noEmit', '--strict', '--module', 'nodenext',
            '--lib', 'es2022', '--typeRoots', PACKAGE / 'node_modules/@types', '--types', 'node',
            '--skipLibCheck', '--noUncheckedIndexedAccess', program)


def transfer(db, how, padding):
    """Moves 1 from Ann to Bob. A commit also stores two notes of `padding` bytes."""
    def plan(ann, bob):
        plans.append((ann := int(ann or 0), bob := int(bob or 0)))
        assert ann + bob == 0
        return [op.put('b', 'ann', str(ann - 1)), op.put('b', 'bob', str(bob + 1))]

    plans, notes = [], [op.put('b', key, bytes(padding)) for key in ('a note', 'another note') if padding]
    try:
        if how == 'commit':
            db.commit([op.add('b', 'ann', -1), op.add('b', 'bob', 1), *notes])
        else:
            db.transact(ACCOUNTS, plan)
    except shoal.ShoalError as error:
        return dict(code=error.code, message=error.message, may_apply=error.may_apply, plans=len(plans))
    return dict(code='ok', message='', may_apply=False, plans=len(plans))


@contextlib.contextmanager
def python(nodes):
    """Yields a function that makes one transfer for each of its arguments, all at once, and returns their
    outcomes."""
    with shoal.Client([node.address for node in nodes]) as db, ThreadPoolExecutor(8) as pool:
        yield lambda *ways, padding=0: list(pool.map(lambda how: transfer(db, how, padding), ways))


@contextlib.contextmanager
def node_js(nodes):
    def transfers(*ways, padding=0):
        print(json.dumps([ways, padding]), file=process.stdin, flush=True)
        return json.loads(process.stdout.readline())

    require_node_js()
    command = ['timeout', str(8 * SLOW_S), 'node', SCRIPT, 'transfers', ','.join(it.address for it in nodes)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield transfers


each_library = pytest.mark.parametrize('library', [python, node_js])


def codes(outcomes):
    return [outcome['code'] for outcome in outcomes]


def balances(node):
    # After a kill, the node may first ask the dead owner.
    found = patiently(node.call, 'register_snapshot', [{'bucket': b, 'key': key} for b, key in ACCOUNTS],
                      despite='unavailable unknown timeout')
    return [int(each['value'] or 0) for each in found['results']]


def lose_next_answer(proxies, kills):
    """The next commit succeeds, but its connection falls silent instead of answering."""
    def watch(proxy):
        def edit(result):
            if 'versions' in result and not lost.is_set():
                lost.set()
                if kills:
                    proxy.node.kill()
                raise ConnectionError
        proxy.edit = edit

    lost = threading.Event()
    for proxy in proxies:
        proxy.requests.clear()
        watch(proxy)


@each_library
def test_a_commit_whose_answer_is_lost_is_repeated_elsewhere_and_counts_once(cluster, library):
    proxies = behind_proxies(cluster)
    with library(proxies) as transfers:
        for count, (how, kills) in enumerate([('commit', False), ('transact', True)], 1):
            lose_next_answer(proxies, kills)
            outcome, = transfers(how)
            assert (outcome['code'], outcome['plans']) == ('ok', how == 'transact')
            heard = [[params[-1] for params in proxy.heard('register_commit')] for proxy in proxies]
            attempts = sum(heard, [])
            assert sum(map(bool, heard)) > 1 and len({each['request_id'] for each in attempts}) == 1
            assert [each['retry'] for each in attempts].count(False) == 1
            assert balances(next(it.node for it in proxies if it.node.running())) == [-count, count]


@each_library
def test_transfers_count_once_while_their_coordinator_is_killed(cluster, library):
    def work():
        while not stop.is_set():
            outcomes.extend(transfers(*['commit', 'transact'] * 4))

    nodes, outcomes, stop = cluster.start('abc'), [], threading.Event()
    wait_voting(nodes)
    victim = first_owner(nodes, *ACCOUNTS[1])
    with library(nodes) as transfers, ThreadPoolExecutor(1) as pool:
        worker = pool.submit(work)
        try:
            wait_until('transfers succeed', lambda: len(outcomes) >= 16 or worker.done())
            victim.kill()
            goal = len(outcomes) + 16
            wait_until('they go on', lambda: len(outcomes) >= goal or worker.done(), 4 * SLOW_S)
        finally:
            stop.set()
        worker.result()
    assert set(codes(outcomes)) == {'ok'}, outcomes
    assert balances(next(node for node in nodes if node is not victim)) == [-len(outcomes), len(outcomes)]


@pytest.mark.quick
@each_library
def test_a_plan_does_not_run_again_after_a_commit_that_may_apply(cluster, library):
    proxy, = behind_proxies(cluster, 'a')
    proxy.faults['register_commit'] = ['timeout', 'too late', {}]
    with library([proxy]) as transfers:
        assert transfers('transact') == [dict(code='timeout', message='too late', may_apply=True, plans=1)]
