# SPDX-License-Identifier: Apache-2.0
"""`update`, `modify` and `transact` change only what their function has changed: no expiry, and no number.
client_mistakes.txt has the calls that they refuse, and go/tests/functions_test.go has Go's side."""
import asyncio
import dataclasses
import functools
import json
import threading

import pytest

from harness.client_rules import behind_proxies, execute
from harness.client_tables import HERE
from harness.cluster import wait_until, wait_voting
from harness.python_client import shoal

pytestmark = pytest.mark.quick
HOUR_MS = 3_600_000
op = shoal.op


@pytest.fixture
def node(cluster):
    started, = cluster.start('a', n_max=1, **{'[bucket cache]\nttl_ms': 2 * HOUR_MS})
    wait_voting([started])
    return started


@pytest.fixture
def db(node):
    with shoal.Client(node.address, timeout_ms=20_000) as client:
        yield client


def hours(node, bucket, key):
    """For each value of a plain key, the hours that it has left."""
    return sorted(round(ms / HOUR_MS) for ms in node.call('get', bucket, key, {'head': False})['ttls_ms'])


def test_a_changed_register_gets_the_expiry_that_is_named_nearest_to_it(db):
    def left(key):
        expires_ms = db.registers.get('b', key).expires_ms
        return round((expires_ms - db.unix_ms()) / HOUR_MS) if expires_ms else 0

    def transact(bucket, key, own, **options):
        db.transact([('b', key)], lambda _: [op.put(bucket, key, 'new', **own)], **options)

    plain, lasting = db.bucket('b').registers, db.bucket('b', ttl_ms=2 * HOUR_MS).registers
    keep, never = {'keep_ttl': True}, {'ttl_ms': 0}
    for number, (handle, options, of_present, of_absent) in enumerate([
            (plain, keep, 1, 0), (plain, never, 0, 0), (lasting, {}, 2, 2), (lasting, keep, 1, 2),
            (lasting, never, 0, 0), (plain, keep | {'ttl_ms': 3 * HOUR_MS}, 1, 3)]):
        for way, change in enumerate([lambda key: handle.modify(key, lambda _: 'new', **options),
                                      lambda key: transact(handle, key, {}, **options)]):
            present, absent = f'present {number} {way}', f'absent {number} {way}'
            plain.put(present, 'old', ttl_ms=HOUR_MS)
            change(present)
            change(absent)
            assert (left(present), left(absent)) == (of_present, of_absent), (options, way)
    plain.put('k', 'old', ttl_ms=HOUR_MS)
    transact(lasting, 'k', keep, **never)
    assert left('k') == 1
    transact(lasting, 'k', never, **keep)
    assert left('k') == 0
    transact(lasting, 'absent', keep)
    assert left('absent') == 0
    for number, options in enumerate([keep, never, {'ttl_ms': 3 * HOUR_MS}]):
        code, order = f'code {number}', f'order {number}'
        db.transact([], lambda: [op.put(lasting, code, 'new'), op.put(plain, order, 'new')], **options)
        assert (left(code), left(order)) == (2, 0), options
    with pytest.raises(shoal.BadRequest, match="'code 0' expires, so tell op.put"):
        transact(plain, 'code 0', {})


def test_an_update_keeps_the_longest_expiry_of_the_siblings(db, node):
    for key, ttls, kept in ('both', (1, 3), 3), ('one', (1, 0), 0), ('absent', (), 0):
        for ttl in ttls:
            db.put('b', key, str(ttl), ttl_ms=ttl * HOUR_MS)
        if ttls:
            with pytest.raises(shoal.BadRequest, match='keep_ttl=True.*ttl_ms=0'):
                db.update('b', key, lambda _: 'new')
        assert hours(node, 'b', key) == sorted(ttls)
        db.update('b', key, lambda _: 'new', keep_ttl=True)
        assert hours(node, 'b', key) == [kept]
    db.update('b', 'both', lambda _: 'new', ttl_ms=0)
    assert hours(node, 'b', 'both') == [0]
    db.update('b', 'both', lambda _: shoal.DELETE)
    assert db.update('b', 'both', lambda _: None).siblings == 0 and hours(node, 'b', 'both') == []


def test_an_update_passes_on_a_stop_iteration(db):
    with pytest.raises(StopIteration):
        db.update('b', 'missing', lambda values: next(iter(values)))


def test_a_function_may_refuse_with_a_frozen_exception(db, node):
    @dataclasses.dataclass(frozen=True)
    class SoldOut(Exception):
        pass

    def refuse(_):
        raise SoldOut

    async def awaited(call):
        async with shoal.AsyncClient(node.address, timeout_ms=20_000) as tasks:
            with pytest.raises(SoldOut):
                await call(tasks)

    for call in (lambda it: it.update('b', 'k', refuse), lambda it: it.registers.modify('b', 'k', refuse),
                 lambda it: it.transact([('b', 'k')], refuse)):
        with pytest.raises(SoldOut):
            call(db)
        asyncio.run(awaited(call))
    db.registers.put('b', 'k', 'no longer refused')


def test_a_section_names_an_expiry_only_for_plain_keys(db, node):
    for ttl, options, expected in (1, {}, 2), (1, {'keep_ttl': True}, 1), (0, {'keep_ttl': True}, 0):
        db.put('cache', 'k', 'old', ttl_ms=ttl * HOUR_MS, overwrite=True)
        db.update('cache', 'k', lambda _: 'new', **options)
        assert hours(node, 'cache', 'k') == [expected]
    db.registers.put('cache', 'k', 'old', ttl_ms=HOUR_MS)
    with pytest.raises(shoal.BadRequest, match='keep_ttl'):
        db.registers.modify('cache', 'k', lambda _: 'new')


def test_a_value_that_expires_during_its_update_stays_expired(db):
    def outlasting(values):
        wait_until('the value has expired', lambda: not db.get('b', 'k').values)
        seen.extend(values)
        return 'new' if values else None

    seen = []
    for ttl_ms in 300, 3000, 15_000:  # On a busy machine, the value may be gone before the update reads it.
        if not seen:
            db.put('b', 'k', 'old', ttl_ms=ttl_ms)
            db.update('b', 'k', outlasting, keep_ttl=True)
    assert seen == [b'old']
    wait_until('its successor has expired', lambda: not db.get('b', 'k').values)


def test_keep_ttl_is_refused_at_a_node_that_tells_no_ttls(cluster, patient_clients):
    proxy, = behind_proxies(cluster, 'a')
    proxy.node.call('put', 'b', 'k', 'old', {'ttl_ms': HOUR_MS})
    proxy.edit = lambda result: result.pop('ttls_ms', None)  # as a node of 0.15 answers
    with shoal.Client(proxy.address, timeout_ms=20_000) as db:
        with pytest.raises(shoal.Unavailable, match='too old for keep_ttl'):
            db.update('b', 'k', lambda _: 'new', keep_ttl=True)
        execute(cluster.directory, 'node', HERE / 'node_functions.mjs', 'oldNode', proxy.address)
        assert db.update('b', 'k', lambda values: values[0] + b'er', return_body=True).values == [b'older']


def test_other_threads_and_tasks_may_write_the_register_of_a_plan(db, node):
    def overtaken(old):
        if old is None:
            other = threading.Thread(target=db.registers.put, args=('b', 'k', 'thread'))
            other.start()
            other.join()
        db.registers.put('b', 'another', 'v')
        db.commit([op.check('b', 'k', if_exists=True)])
        return old or 'lost'

    async def main():
        async def write_after(event, value):
            await event.wait()
            await tasks.registers.put('b', 't', value)

        async def plan(old):
            if old is None:
                with pytest.raises(shoal.BadRequest, match='own register'):
                    await asyncio.gather(tasks.registers.put('b', 't', 'own'))
                started.append(asyncio.create_task(write_after(ended, 'later')))
                running.set()
                await other
            return [op.put('b', 'seen', old or 'lost')]

        async with shoal.AsyncClient(node.address, timeout_ms=20_000) as tasks:
            running, ended, started = asyncio.Event(), asyncio.Event(), []
            other = asyncio.create_task(write_after(running, 'task'))
            await tasks.transact([('b', 't')], plan)
            ended.set()
            await started[0]

    assert db.registers.modify('b', 'k', overtaken).value == b'thread'
    asyncio.run(main())
    assert [db.registers.get('b', key).value for key in ('seen', 't')] == [b'task', b'later']


def test_a_value_that_cannot_be_decoded_names_its_key(db):
    handle = db.bucket('b', codec=json)
    for target in db, db.registers:
        target.put_many('b', {'good': '1', 'bad': '{'})
    db.change_map('maps', 'bad', set={'field': '{'})
    reads = [functools.partial(call, each) for each in (handle, handle.registers) for call in (
        lambda it: it.get('bad'), lambda it: it.get_many(iter(['good', 'bad'])),
        lambda it: next(it.watch('bad')), lambda it: list(it.list(values=True)),
        lambda it: list(it.scan(values=True)))]
    reads += [lambda: handle.update('bad', str), lambda: handle.registers.modify('bad', str),
              lambda: db.snapshot([(handle.registers, 'bad')]),
              lambda: db.bucket('maps', codec=json).read('bad')]
    writes = [lambda: handle.put('bad', 1, return_body=True),
              lambda: handle.put_many({'good': 1, 'bad': 1}, return_body=True),
              lambda: handle.delete_many(iter([('bad', b'')]), return_body=True)]
    for call in reads + writes:
        with pytest.raises(shoal.ShoalError, match="undecodable.*'bad'") as failed:
            call()
        assert isinstance(failed.value.__cause__, ValueError) and failed.value.may_apply == (call in writes)


def test_the_functions_of_node_js(cluster, node, patient_clients):
    execute(cluster.directory, 'node', HERE / 'node_functions.mjs', 'functions', node.address)


def test_node_js_changes_no_number(cluster, node, patient_clients):
    execute(cluster.directory, 'node', HERE / 'node_functions.mjs', 'numbers', node.address)
