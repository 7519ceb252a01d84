# SPDX-License-Identifier: Apache-2.0
"""Counters, sets and maps in the Python and Node.js clients, against real nodes. The scenarios for
Node.js are in node_types.mjs; client_repeats.txt has the rules for repeating a change."""
import asyncio
import itertools
import json
import pathlib
import time
from datetime import timedelta

from harness.client_rules import behind_proxies, execute, fails
from harness.cluster import SLOW_S, wait_until
from harness.python_client import HOUR_MS, Awaiting, shoal

YEAR_MS = 365 * 24 * HOUR_MS
FAR_MS = 4_000_000_000_000


def play(cluster, scenario, addresses, **facts):
    execute(cluster.directory, 'node', pathlib.Path(__file__).with_name('node_types.mjs'), scenario,
            json.dumps({'nodes': addresses, **facts}))


def check_counters(db, b):
    absent = db.read(b, 'n')
    assert (absent.type, absent.value, absent.expires_ms, absent.expiry) == (None, None, None, {})
    assert [db.add(b, 'n'), db.add(b, 'n', -3), db.add(b, 'n', (1 << 63) - 1)] == [1, -2, (1 << 63) - 3]
    seen = db.read(b, 'n')
    db.add(b, 'n', 2)
    db.delete(b, 'n', context=seen.context)
    assert (seen.type, seen.value, db.read(b, 'n').value) == ('counter', (1 << 63) - 3, 2)
    db.add(b, 'window', ttl=timedelta(days=365))
    assert db.read(b, 'window').expires_ms % YEAR_MS == 0
    fails('BadRequest', '64 bits', db.add, b, 'n', 1 << 63)
    fails('TypeError', 'amount', db.add, b, 'n', 1.5)
    fails('TypeError', 'retry', db.add, b, 'n', retry=True)


def check_sets(db, b):
    assert db.change_set(b, 's', remove='absent') == 0
    assert db.change_set(b, 's', add='milk') == 1 and db.change_set(b, 's', add=b'\xfftea') == 2
    seen = db.read(b, 's')
    assert (seen.type, seen.value) == ('set', {b'milk', b'\xfftea'})
    assert db.change_set(b, 's', add={'milk', ''}, expires_ms=FAR_MS) == 3
    assert db.change_set(b, 's', remove=seen.value, context=seen.context) == 2
    assert db.change_set(b, 's', remove='milk', context=b'') == 2
    assert db.read(b, 's').expiry == {b'milk': FAR_MS, b'': FAR_MS}
    assert db.change_set(b, 's', remove='milk', add=map(str, range(1000)), r=1) == 1001
    assert not fails('TooLarge', '1024', db.change_set, b, 's', add='e' * 1025).may_apply
    fails('TooLarge', '8192', db.change_set, b, 's', add=itertools.repeat('e'))
    fails('TypeError', 'add', db.change_set, b, 's', add=5)
    assert not fails('WrongType', 'set', db.add, b, 's').may_apply


def check_maps(db, b):
    changed = db.change_map(b, 'm', set={'city': 'Oslo', b'\xff': b''}, add={'visits': -2})
    assert changed == shoal.ChangedMap(3, {b'visits': -2})
    assert db.change_map(b, 'm', remove=['visits', b'\xff'], add={'visits': 5}).counters == {b'visits': 5}
    seen = db.read(b, 'm')
    assert (seen.type, seen.value, seen.others) == ('map', {b'city': b'Oslo', b'visits': 5}, [])
    fails('WrongType', '', db.change_map, b, 'm', add={'city': 1})
    fails('TypeError', 'dict', db.change_map, b, 'm', add=['ab'])
    fails('TypeError', 'value', db.change_map, b, 'm', set={'age': 5})
    fails('BadRequest', 'twice', db.change_map, b, 'm', add={'visits': 1, b'visits': 1})
    fails('BadRequest', 'twice', db.change_map, b, 'm', add={'visits': 1}, retry=True, request_id=b'1' * 16)
    fails('TooLarge', 'the change has', db.change_map, b, 'm', set=dict.fromkeys('ab', bytes(5 << 20)))


def check_large_map(db, b):
    """Its context is larger than that of any plain key."""
    db.change_map(b, 'large', add={f'{i:56}': 1 for i in range(4096)}, key_ttl_ms=timedelta(days=365))
    seen = db.read(b, 'large')
    assert abs(seen.key_expires_ms - time.time() * 1000 - YEAR_MS) < 1000 * SLOW_S
    assert db.change_map(b, 'large', remove=f'{0:56}').size == 4095
    db.change_map(b, 'large', add={f'{1:56}': 5})
    db.delete(b, 'large', context=seen.context)
    assert db.read(b, 'large').value == {f'{1:56}'.encode(): 5}
    db.change_map(b, 'large', key_ttl_ms=0)
    assert db.read(b, 'large').key_expires_ms is None


def check_handle(handle):
    handle.put('plain', [1])
    assert (handle.read('plain').type, handle.read('plain').value) == ('plain', [[1]])
    assert [handle.add('n', 2), handle.add('n', 3, expires_ms=FAR_MS)] == [2, 5]
    assert handle.change_set('s', add='tea') == 1
    assert abs(handle.read('s').expiry[b'tea'] - time.time() * 1000 - YEAR_MS) < 1000 * SLOW_S
    handle.change_map('m', set={'tags': ['a'], 'age': 7}, add={'n': 1})
    handle.change_map('m', add={'n': 1}, expires_ms=0)
    values = {b'n': 5, b's': {b'tea'}, b'm': {b'tags': ['a'], b'age': 7, b'n': 2}}
    assert {key: handle.read(key).value for key in values} == values
    listed = {entry.key: (entry.type, entry.value, entry.values) for entry in handle.list(values=True)}
    assert listed == {b'plain': (None, None, [[1]]), b'n': ('counter', 5, []), b's': ('set', {b'tea'}, []),
                      b'm': ('map', values[b'm'], [])}
    assert {entry.type for entry in handle.list()} == {None, 'counter', 'set', 'map'}


def test_calls_give_native_values_and_name_mistakes(cluster, patient_clients):
    node, = cluster.start('a')
    defaults = {'codec': json, 'ttl_ms': YEAR_MS, 'r': 1, 'return_body': True, 'lww': False}
    with shoal.Client(node.address) as blocking, asyncio.Runner() as runner:
        client = shoal.AsyncClient(node.address)
        for db, bucket in (blocking, 'blocking'), (Awaiting(runner, client), 'asyncio'):
            for check in check_counters, check_sets, check_maps, check_large_map:
                check(db, bucket)
        check_handle(blocking.bucket('one', **defaults))
        check_handle(Awaiting(runner, client.bucket('other', **defaults)))
        runner.run(client.close())
    play(cluster, 'calls', [node.address])


def test_changes_go_to_the_first_owner(cluster, patient_clients):
    first, *others = proxies = behind_proxies(cluster)
    addresses = [proxy.address for proxy in proxies]
    with shoal.Client(addresses) as db:
        wait_until('the first owner gets changes', lambda: db.add('b', 'k') and first.heard('change'))
        for proxy in others:
            proxy.requests.clear()
        for _ in range(150):
            db.add('b', 'k')
        assert not any(proxy.heard('change') for proxy in others)
        play(cluster, 'routes', addresses, first=first.address)


async def count_and_fill(addresses, victim):
    """Returns the numbers of increments that succeeded, and of those with an unknown outcome."""
    outcomes = []

    async def write(writer):
        for number in range(20):
            if (writer, number) == (0, 5):
                victim.kill()
            await db.change_set('b', 'cart', add=f'{writer} {number}', remove=f'{writer} {number - 1}')
            try:
                await db.add('b', 'k')
                outcomes.append(True)
            except shoal.Unavailable as error:
                assert error.may_apply
                outcomes.append(False)

    async with shoal.AsyncClient(addresses) as db:
        await asyncio.gather(*map(write, range(8)))
    return outcomes.count(True), outcomes.count(False)


def test_counts_and_carts_are_right_after_the_first_owner_is_killed(cluster):
    nodes = cluster.start('abc')
    addresses = [node.address for node in nodes]
    owner = nodes[0].call('locate', 'b', 'k')['owners'][0]['name']
    victim, = (node for node in nodes if node.name == owner)
    counted, unknown = asyncio.run(count_and_fill(addresses, victim))
    with shoal.Client(addresses) as db:
        assert unknown <= 16 and counted <= db.read('b', 'k').value <= counted + unknown
        cart = db.read('b', 'cart').value
        assert cart >= {f'{writer} 19'.encode() for writer in range(8)}
        assert len(cart) <= 16, 'only an add that was repeated after the kill can outlive its remove'
