# SPDX-License-Identifier: Apache-2.0
"""The Python client, against real nodes."""
import asyncio
import itertools
import json
import logging
import multiprocessing
import shlex
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from unittest import mock

import pytest

from harness.client_rules import (CACHE, CLIENTS, LICENCE, adding, behind_proxies, examples, execute, fails,
                                  publish)
from harness.cluster import SLOW_S, shoal as tool, wait_until
from harness.python_client import shoal

pytestmark = pytest.mark.quick

PACKAGE = CLIENTS / 'python'
PRECISE_TYPES = """
from typing import assert_type
import shoal
seen = shoal.Client().read('b', 'k')
assert_type(seen.value, None | int | set[bytes] | dict[bytes, bytes | int] | list[bytes])
if seen.type == 'counter':
    assert_type(seen.value, int)
elif seen.type == 'set':
    assert_type(seen.value, set[bytes])
"""


@pytest.mark.nightly
def test_it_installs_from_git_and_its_manual_runs_and_type_checks(cluster):
    node, = cluster.start('a')
    here = cluster.directory
    _, from_git = publish(PACKAGE, here / 'repository')
    execute(here, sys.executable, '-m', *shlex.split(from_git, comments=True), '--no-index', '--no-deps',
            '--target=site', '--no-build-isolation')
    assert (here / 'site/shoal/py.typed').exists()
    assert next(here.glob('site/*.dist-info/**/LICENSE')).read_text() == LICENCE
    execute(here, sys.executable, '-m', 'pip', 'wheel', '--no-index', '--no-deps', '--no-build-isolation',
            here / 'repository/proto/client/python')
    wheel, = here.glob('*.whl')  # Python can import from it as it is
    execute(here, sys.executable, '-c', f'import shoal; shoal.Client("{node.address}").ping()',
            PYTHONPATH=str(wheel))
    for number, (text, output) in enumerate(examples(PACKAGE, node)):
        (here / f'site/example{number}.py').write_text(text)
        said = execute(here, sys.executable, '-W', 'always', f'site/example{number}.py')
        assert said == output, said
    (here / 'site/precise.py').write_text(PRECISE_TYPES)
    (here / 'site/cart.py').write_text((CLIENTS / '../../deploy/cart/cart.py').read_text())
    execute(here / 'site', 'mypy', '--config-file', PACKAGE / 'pyproject.toml', '--cache-dir',
            CACHE / 'mypy', '.')


def test_tasks_are_pipelined(cluster, patient_clients):
    proxy, = behind_proxies(cluster, 'a')
    proxy.faults['get'] = b''  # no answer

    async def main():
        async with shoal.AsyncClient(proxy.address) as db:
            tasks = []
            for key in b'0 1 2 3 4 5 6 7 8 9'.split():
                tasks.append(asyncio.create_task(db.get('b', key, timeout_ms=60_000)))
                await asyncio.to_thread(wait_until, f'get {len(tasks)} is sent',
                                        lambda: key in [params[1] for params in proxy.heard('get')])
            assert len(proxy.heard('hello')) == 1, 'they share one connection'
            assert all(task.cancel() for task in tasks), 'they are all still under way'

    asyncio.run(main())


def test_many_tasks_share_a_client_and_may_be_cancelled(cluster):
    node, = cluster.start('a')

    async def merge(values):
        if not values:
            await db.put('b', 'k', 'meanwhile')
        return adding(b'own')(values)

    async def main():
        async with db:
            await db.update('b', 'k', merge)
            cancelled = asyncio.create_task(db.get('b', 'k'))
            await asyncio.sleep(0)
            cancelled.cancel()
            await asyncio.gather(*(db.put('b', key, key) for key in keys))
            assert {entry.key async for entry in db.list('b')} == {*keys, b'k'}
            return await asyncio.gather(*(db.get('b', key) for key in [*keys, 'k']))

    db = shoal.AsyncClient(node.address)
    keys = [b'%d' % i for i in range(1500)]
    assert [read.values for read in asyncio.run(main())] == [[v] for v in [*keys, b'meanwhile own']]
    fails('RuntimeError', 'another event loop', asyncio.run, db.get('b', 'k'))


def test_a_forked_process_connects_by_itself(cluster):
    node, = cluster.start('a')
    with shoal.Client(node.address) as db:
        db.put('b', 'k', 'parent')
        child = multiprocessing.get_context('fork').Process(
            target=lambda: (db.put('b', 'k', 'child'), db.close()), daemon=True)
        child.start()
        child.join(SLOW_S)
        assert child.exitcode == 0 and sorted(db.get('b', 'k').values) == [b'child', b'parent']


def test_a_closed_or_dropped_client_leaves_no_thread_waiting(cluster):
    node, = cluster.start('a')
    port = int(shoal._layout.Layout(node.call('layout')).owners(b'b', b'k')[0].rpartition(':')[2])
    shoal.Client(node.address).get('b', 'k')
    with ThreadPoolExecutor(1) as pool, shoal.Client(node.address) as db:
        db.get('b', 'k')
        node.pause()
        waiting = pool.submit(db.get, 'b', 'k')
        wait_until('the request is sent', lambda: node.unread(port))
    assert waiting.exception().code == 'closed'
    wait_until('the threads end', lambda: all(t.name != 'shoal' for t in threading.enumerate()))


def test_the_hash_is_that_of_the_protocol():
    layout = shoal._layout.Layout({
        'version': 1, 'digest': 1, 'seed': bytes(range(16)), 'partitions': 1024, 'owner_count': 1,
        'members': [{'address': 'others:1'}, {'address': 'owner:1'}],
        'owners': b''.join(int(partition == 946).to_bytes(2, 'big') for partition in range(1024))})
    assert layout.owners(b'b', b'k') == layout.owners(b'b', b'k') == ['owner:1']


def test_keys_that_are_hashed_side_by_side_have_the_same_owners():
    answer = {'version': 1, 'digest': 1, 'seed': bytes(range(16)), 'partitions': 1024, 'owner_count': 1,
              'members': [{'address': f'node:{number}'} for number in range(1024)],
              'owners': b''.join(number.to_bytes(2, 'big') for number in range(1024)),
              'groups': [{'bucket': b'grouped', 'separator': b'/'}]}
    alone, together = shoal._layout.Layout(answer), shoal._layout.Layout(answer)
    keys = [byte * size + end for byte in (b'\0', b'\xff', b'k') for size in (*range(1, 300), 1022)
            for end in (b'', b'/x')]
    for bucket in b'b', b'grouped', b'b' * 255:  # the last one overflows the cache
        expected = [alone.owners(bucket, key) for key in keys]
        with mock.patch('shoal._layout._siphash', side_effect=AssertionError):
            assert together.owners_of(bucket, keys) == together.owners_of(bucket, keys) == expected


def test_a_client_with_enough_connections_still_leaves_its_seeds(cluster):
    *seeds, other = behind_proxies(cluster, 'abcd')
    with mock.patch('shoal._router._LINKS_ENOUGH', 0), shoal.Client([each.address for each in seeds]) as db:
        numbers = itertools.count()

        def writes_at_the_other_node():
            db.put('b', str(next(numbers)), 'v')
            return other.heard('put')
        wait_until('a fourth node is used', writes_at_the_other_node)


def test_only_a_series_of_small_gets_may_go_to_any_node(cluster):
    proxies = behind_proxies(cluster, 'abcd')

    def asks_the_other_node(**options):
        proxies[3].requests.clear()
        for _ in range(200):
            db.get('b', 'k', **options)
        return bool(proxies[3].heard('get'))

    with shoal.Client(proxies[0].address) as db:
        db.put('b', 'k', 'small')
        wait_until('any node is asked', asks_the_other_node)
        wait_until('r=1 goes to owners', lambda: not asks_the_other_node(r=1))
        db.put('b', 'k', bytes(5000))
        wait_until('large values come from owners', lambda: not asks_the_other_node())


def test_a_lone_overwrite_that_is_too_late_blames_no_other_write(cluster):
    with (shoal.Client(cluster.start('a')[0].address) as db,
          mock.patch('shoal._order.now', return_value=float('inf')),
          pytest.raises(shoal.ShoalError, match='not sent in time')):
        db.put('b', 'k', 'v', overwrite=True)


def test_a_url_has_a_default_port():
    assert shoal._settings.parse_url('shoal://a%2Fb@one,[::1],two:1') == (
        ['one:7401', '[::1]:7401', 'two:1'], {'token': 'a/b'})


def test_requests_are_reported_and_failures_are_logged(cluster):
    node, = cluster.start('a', loops=1)
    reports, records = [], []

    def hook(report):
        reports.append(report)
        raise OSError('of the hook')

    async def cancel():
        async with shoal.AsyncClient(node.address, on_request=reports.append) as db:
            task = asyncio.create_task(db.get('b', 'k'))
            await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait([task])

    with mock.patch.object(logging.getLogger('shoal'), 'handle', records.append), \
            shoal.Client(node.address, on_request=hook) as db:
        db.put('b', 'k', 'v', overwrite=True)
        db.get('b', 'k')
        fails('BadRequest', '`r`', db.get, 'b', 'k', r=2)
        node.kill()
        fails('Unavailable', '', db.ping)
        asyncio.run(cancel())
    assert [(each.method, each.outcome) for each in reports] == [
        ('put', 'ok'), ('get', 'ok'), ('get', 'bad_request'), ('ping', 'unreachable'), ('get', 'cancelled')]
    assert all(each.node == node.address and each.duration_ms > 0 for each in reports[:3])
    assert any(each.levelname == 'WARNING' and node.address in each.getMessage() for each in records)
    assert sum('on_request failed' in each.getMessage() for each in records) == 4


def test_a_bucket_has_defaults_and_a_codec(cluster):
    node, = cluster.start('a')

    async def with_asyncio():
        async with shoal.AsyncClient(node.address) as db:
            carts = db.bucket('carts', codec=json, r=1)
            await carts.put('async', [1])
            await carts.update('async', lambda values: asyncio.sleep(0, [*values[0], 2]))
            assert [each.values async for each in carts.list(prefix='as', values=True)] == [[[1, 2]]]
            assert (await carts.get('async')).values == [[1, 2]]
            assert (await carts.delete('async')).siblings == 0

    with shoal.Client(node.address) as db:
        carts = db.bucket('carts', codec=json, r=1, w=1, overwrite=True, ttl=timedelta(days=1))
        carts.put('k', ['milk'])
        carts.put('k', ['tea'], overwrite=None, request_id=uuid.uuid4())
        assert sorted(carts.put('k', ['jam'], overwrite=False, return_body=True).values) == [['jam'], ['tea']]
        carts.update('k', lambda values: sorted(sum(values, [])))
        seen = carts.get('k')
        assert seen.values == [['jam', 'tea']] and db.get('carts', 'k').values == [b'["jam", "tea"]']
        done = carts.put('k', {}, context=seen.context)
        assert [each.values for each in carts.list(values=True)] == [[{}]]
        value, = json.loads(tool('export', 'carts', '--node', node.address).stdout.splitlines()[1])['values']
        assert abs(value['expires_ms'] / 1000 - time.time() - 86400) < SLOW_S
        assert carts.delete('k', context=done.context).siblings == 0
        carts.put('k', None, ttl_ms=timedelta(microseconds=1))
        wait_until('it expires', lambda: not carts.get('k').values)
        fails('BadRequest', 'positive', carts.put, 'k', 1, ttl=timedelta(0))
        fails('TypeError', 'timedelta, or milliseconds as ttl_ms', carts.put, 'k', 1, ttl=60)
        fails('TypeError', 'only registers', carts.put, 'k', 1, if_absent=True)
        fails('TypeError', 'only registers', carts.add, 'k', min=0)
        fails('TypeError', 'tll', db.bucket, 'carts', tll=1)
        fails('BadRequest', '`w`', db.bucket('carts', w=2).put, 'k', 'v')
    asyncio.run(with_asyncio())


def test_a_lookup_that_succeeds_at_any_moment_does_not_make_a_call_give_up():
    # The lookup's thread may run between any two lines of the caller's.
    def trace(*_):
        if next(steps) == moment:
            known.looked_up(known.hosts['name:7401'], ['127.0.0.1'], 2)
        return trace

    for moment in itertools.count():
        with shoal.Client('name:7401') as db:
            known, steps, tracer = db._cluster, itertools.count(), sys.gettrace()
            known.hosts['name:7401'].lookup_begun = 1
            sys.settrace(trace)
            try:
                since = known.failing_since()
            finally:
                sys.settrace(tracer)
            assert since < 0, moment
            if not known.nodes():  # The moment came after the last line.
                break
