# SPDX-License-Identifier: Apache-2.0
"""Registers and locks in the Python client, against real nodes."""
import asyncio
import collections
import contextlib
import gc
import itertools
import json
import pickle
import threading
import time
import types
import warnings
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from unittest import mock

import pytest

from harness.client_rules import behind_proxies, fails
from harness.cluster import SLOW_S, wait_until, wait_whole
from harness.proxy import WITHHOLD
from harness.python_client import (GEVENT, HOUR_MS, Awaiting, expires_in, first_owner,
                                   kill_and_restart, says, shoal, working)


def check_calls(registers, b):
    assert registers.get(b, 'k') == shoal.Register(None, 0)
    first = registers.put(b, 'k', 'one', if_absent=True, ttl=timedelta(hours=1)).version
    taken = fails('Conflict', '', registers.put, b, 'k', 'two', if_absent=True)
    assert (pickle.loads(pickle.dumps(taken)).version, taken.may_apply) == (first, False)
    seen = registers.get(b, 'k')
    assert (seen.value, seen.version) == (b'one', first) and expires_in(seen, HOUR_MS)
    touched = registers.touch(b, 'k', ttl_ms=0, if_match=first).version
    assert registers.get(b, 'k') == shoal.Register(b'one', touched) and touched > first
    fails('Conflict', '', registers.delete, b, 'k', if_match=first)
    assert not fails('BadRequest', '', registers.add, b, 'k').may_apply
    assert registers.delete(b, 'k', if_exists=True).version > touched
    assert fails('Conflict', '', registers.touch, b, 'k', ttl_ms=1).version == 0

    assert [registers.add(b, 'n', amount, max=5).value for amount in (5, -7)] == [5, -2]
    fails('Conflict', '', registers.add, b, 'n', -1, min=-2)
    fails('BadRequest', '64 bits', registers.add, b, 'n', 1 << 63)
    fails('TypeError', 'amount', registers.add, b, 'n', 1.5)
    fails('TypeError', "'w'", registers.put, b, 'k', 'v', w=1)
    fails('BadRequest', '', registers.put, b, 'k', 'v', if_absent=True, if_exists=True)
    own = {'request_id': shoal._system.new_request_id()}
    assert registers.add(b, 'n', **own) == registers.add(b, 'n', retry=True, **own)

    done = registers.modify(b, 'm', lambda old: old or '', ttl_ms=HOUR_MS)
    assert done.value == b'' and expires_in(registers.get(b, 'm'), HOUR_MS)
    assert registers.modify(b, 'm', lambda old: shoal.DELETE).version > done.version
    for absent in None, shoal.DELETE:
        assert registers.modify(b, 'm', lambda old, result=absent: result) == shoal.Register(None, 0)
    fails('ZeroDivisionError', '', registers.modify, b, 'm', lambda old: 1 / 0)


def check_handle(registers):
    registers.put('ann', {'age': 1})
    assert registers.modify('ann', lambda old: {'age': old['age'] + 1}).value == {'age': 2}
    registers.put('bob', 1)
    assert registers.modify('bob', lambda old: shoal.DELETE).value is registers.get('bob').value is None
    registers.put('bob', None, ttl_ms=0)
    assert registers.add('count').value == registers.get('count').value == 1
    assert expires_in(registers.get('ann'), HOUR_MS) and not registers.get('bob').expires_ms
    registers.touch('bob')
    assert expires_in(registers.get('bob'), HOUR_MS)
    registers.delete('bob')
    assert sorted(each.key for each in registers.list(limit=1)) == [b'ann', b'count']
    entry, = registers.list(prefix='a', values=True)
    assert (entry.value, entry.version) == ({'age': 2}, registers.get('ann').version)
    fails('BadRequest', 'prefix', registers.drop, prefix='')
    assert registers.drop(prefix='c') == 1 and registers.add('count').value == 1
    assert registers.drop() == 2 and not list(registers.list())


def test_both_clients_have_all_calls(cluster):
    node, = cluster.start('a')
    defaults = {'codec': json, 'ttl': timedelta(hours=1), 'w': 1, 'overwrite': True}
    with shoal.Client(node.address) as db, asyncio.Runner() as runner:
        other = shoal.AsyncClient(node.address)
        db.put('users', 'ann', 'a plain key')
        check_calls(db.registers, 'blocking')
        check_calls(Awaiting(runner, other.registers), 'asyncio')
        check_handle(db.bucket('users', **defaults).registers)
        check_handle(Awaiting(runner, other.bucket('users', **defaults).registers))
        assert db.get('users', 'ann').values == [b'a plain key']
        assert sorted(each.bucket for each in db.registers.list()) == [b'asyncio', b'blocking']
        runner.run(other.close())

        def disturbed(_):
            return str(node.call('register_add', 'b', 'k', 1)['value'] - 1)
        fails('Timeout', '', db.registers.modify, 'b', 'k', disturbed, timeout_ms=200)


def check_versions_of_a_listing(registers, b):
    written = registers.put(b, 'k', 'old', ttl_ms=HOUR_MS)
    entry, = registers.list(b)
    assert (entry.value, entry.version) == (None, written.version) and expires_in(entry, HOUR_MS)


def test_no_condition_is_dropped_in_silence(cluster):
    node, = cluster.start('a')
    with shoal.Client(node.address) as db, asyncio.Runner() as runner:
        other = shoal.AsyncClient(node.address)
        for registers in db.registers, Awaiting(runner, other.registers):
            check_versions_of_a_listing(registers, 'b')
        runner.run(other.close())


def test_a_request_is_repeated_while_nodes_say_that_it_will_soon_succeed(cluster):
    proxy, = behind_proxies(cluster, 'a')

    def answering(code, retry_after_ms, count):
        errors = [[code, 'planted', {'retry_after_ms': retry_after_ms, 'may_apply': True}]] * count
        proxy.faults = types.SimpleNamespace(
            get=lambda method: errors.pop() if errors and method in ('register_add', 'change') else None)

    with shoal.Client(proxy.address) as db:
        answering('unavailable', 100, 9)
        assert db.registers.add('b', 'k').value == 1
        assert len({params[-1]['request_id'] for params in proxy.heard('register_add')}) == 1
        answering('unavailable', 100, 1000)
        with ThreadPoolExecutor(1) as pool:
            error = pool.submit(db.registers.add, 'b', 'k', timeout_ms=500).exception(SLOW_S)
        assert error.code in ('unavailable', 'timeout')
        answering('unavailable', 100, 1)
        fails('Unavailable', 'planted', db.add, 'b', 'an increment that may have counted')
        answering('unavailable', 1000, 1)
        fails('Unavailable', 'planted', db.registers.add, 'b', 'k')
        answering('overloaded', 100, 1)
        fails('Overloaded', 'planted', db.registers.add, 'b', 'k')


def test_writes_use_few_callers_the_first_owner_and_the_time_of_the_cluster(cluster):
    proxies = behind_proxies(cluster)
    node = proxies[0].node
    for proxy in proxies:
        proxy.hidden = 'unix_ms',  # like nodes that doubt their clocks

    def ids():
        return [params[-1]['request_id'] for proxy in proxies for params in proxy.heard('register_add')]

    def reaches(proxy, key):
        db.registers.get('b', key)
        return any(params[1] == key for params in proxy.heard('register_get'))

    async def crowd():
        async with shoal.AsyncClient(node.address) as db:
            adds = [asyncio.create_task(db.registers.add('b', 'crowd')) for _ in range(3100)]
            await asyncio.sleep(0)
            for task in adds[1500:1600]:
                task.cancel()
            await db.registers.put('b', 'other', 'passes them')
            assert not adds[-1].done()
            return sorted(each.value for each in await asyncio.gather(*adds[:1500], *adds[1600:]))

    with shoal.Client(proxies[0].address) as db:
        for key in b'k', b'long' * 256, *(b'%d' % i for i in range(8)):
            best = node.call('locate', 'b', key, {'registers': True})['owners'][0]['address']
            proxy, = (each for each in proxies if each.address == best)
            wait_until('the first owner gets the request', lambda: reaches(proxy, key))
        with mock.patch('time.time_ns', lambda: int(time.time() - 3600) * 10**9):
            assert [db.registers.add('b', f'late{i}').value for i in range(5)] == [1] * 5
        assert len(ids()) == 6 and len({each[8:] for each in ids()}) == 1
        with mock.patch('time.time_ns', lambda: int(time.time() + 3600) * 10**9):
            fails('BadRequest', '', db.registers.add, 'b', 'early')
        assert db.registers.add('b', 'early').value == 1 and len(ids()) == 8
        ahead = {'may_apply': False, 'after_ms': int(time.time() * 1000) + HOUR_MS}
        once = {'register_add': ['stale', 'from a wrong clock', ahead]}
        for proxy in proxies:
            proxy.faults = types.SimpleNamespace(get=lambda method: once.pop(method, None))
        assert db.registers.add('b', 'early').value == 2 and not once
    for proxy in proxies:
        proxy.requests.clear()
    assert asyncio.run(crowd()) == list(range(1, 3001))
    assert len({each[8:] for each in ids()}) <= 65


class Jobs:
    """Each method is one round of a writer."""

    def __init__(self, db):
        self.db, self.registers = db, db.registers
        self.winners, self.holders, self.tokens = collections.defaultdict(list), [], []
        self.sums, self.logged_out, self.session = [], [], 0
        self.stop = threading.Event()

    def claim(self, number):
        me, winners = str(threading.get_ident()), self.winners[f'name{number}']
        with contextlib.suppress(shoal.Conflict):
            self.registers.put('names', f'name{number}', me, if_absent=True)
            winners.append(me.encode())

    def lock(self, _):
        with self.db.lock('jobs', 'lock') as lock:
            self.holders.append(lock)
            self.tokens.append(lock.token)
            self.registers.get('jobs', 'work')
            assert self.holders.pop() is lock and not self.holders
        wait_until('another gets the lock', lambda: self.tokens[-1] != lock.token or self.stop.is_set())

    def count(self, number):
        if number % 2:
            self.sums.append(int(self.registers.modify('b', 'sum', lambda old: str(int(old) + 1)).value))
        else:
            self.sums.append(self.registers.add('b', 'sum').value)

    def log_out(self, number):
        self.registers.put('sessions', str(number), 'ann', if_absent=True)
        self.session = number
        self.registers.get('sessions', str(number))
        self.registers.delete('sessions', str(number), if_exists=True)
        self.logged_out.append(str(number))

    def renew(self, number):
        with contextlib.suppress(shoal.Conflict):
            if number % 2:
                self.registers.touch('sessions', str(self.session), ttl_ms=HOUR_MS)
            else:
                self.registers.put('sessions', str(self.session), 'ann', if_exists=True)

    def check(self):
        for name, winners in self.winners.items():
            assert winners == [self.registers.get('names', name).value], (name, winners)
        assert all(one < other for one, other in itertools.pairwise(self.tokens))
        assert sorted(self.sums) == list(range(1, int(self.registers.get('b', 'sum').value) + 1))
        assert not any(self.registers.get('sessions', key).version for key in self.logged_out)


def test_names_locks_counts_and_logouts_are_exact_while_a_node_is_killed(cluster):
    nodes = cluster.start('abc')
    with shoal.Client(nodes[0].address) as db:
        jobs = Jobs(db)
        writers = [jobs.claim, jobs.lock, jobs.count, jobs.renew] * 8 + [jobs.log_out]
        with working(writers, jobs.stop) as go_on:
            kill_and_restart(first_owner(nodes, 'jobs', 'lock'), nodes, go_on)
        jobs.check()


def test_64_writers_count_exactly_while_the_first_owner_is_killed_or_frozen(cluster):
    nodes, sums = cluster.start('abc'), []
    first = first_owner(nodes, 'b', 'sum')
    with shoal.Client(first.address) as db:
        with working([lambda _: sums.append(db.registers.add('b', 'sum').value)] * 64) as go_on:
            go_on(300)
            with mock.patch('shoal._router._SILENT_TICKS_MAX', 9999):  # writes leave it before it is given up
                first.pause()
                go_on(300)
                first.resume()
            wait_whole(nodes)
            for node in db._cluster.nodes():
                node.shunned_until = [0, 0]  # spares the test 5 s until the writers are back
            kill_and_restart(first, nodes, lambda: go_on(300))
        assert sorted(sums) == list(range(1, int(db.registers.get('b', 'sum').value) + 1))


@pytest.mark.timed
def test_a_lock_is_renewed_and_its_loss_is_reported(cluster):
    proxy, = behind_proxies(cluster, 'a')
    node, losses = proxy.node, []

    def lock(key, ttl_ms=1500, **options):
        return db.lock('b', key, ttl_ms=ttl_ms, on_lost=losses.append, **options).acquire()

    with shoal.Client(proxy.address) as db:
        kept, stolen, doubted = lock('kept', holder='ann'), lock('stolen', holder='ann'), lock('doubted')
        began = time.monotonic()
        fails('RuntimeError', 'in use', kept.acquire)
        assert fails('Conflict', 'is held', lock, 'kept', wait_ms=0).version >= kept.token
        db.registers.touch('b', 'doubted', ttl_ms=1500)  # like a renewal whose answer was lost
        db.registers.delete('b', 'stolen')
        thief = lock('stolen', holder='ann', ttl_ms=HOUR_MS)
        fails('Conflict', '', lock, 'kept', wait_ms=1600)
        assert time.monotonic() > began + 1.6 and wait_until('the theft is reported', lambda: losses)
        assert losses == [stolen] and stolen.lost and thief.token > stolen.token
        fails('LockLost', "'stolen'", stolen.release)
        assert db.registers.get('b', 'stolen').value == thief.holder.encode()
        for each in kept, kept, doubted:
            each.release()
            assert not each.lost
        assert not db.registers.get('b', 'kept').version and not db.registers.get('b', 'doubted').version

        thief.release()
        with contextlib.suppress(KeyError), db.lock('b', 'k'):
            db.registers.delete('b', 'k')
            raise KeyError('the release must not hide this')

        def outage_after(errors):
            """The put after `errors` is stored, but seems to fail."""
            def attempt(lease):
                if errors:
                    raise errors.pop()
                yield from real_try(lease)
                if not stored:
                    stored.append(lease.token)
                    raise shoal.Timeout('timeout', 'no answer')
            real_try, stored = shoal._registers.lease.Lease._try, []
            return mock.patch('shoal._registers.lease.Lease._try', attempt)

        outage = shoal.Unavailable('unavailable', 'no majority')
        with outage_after([outage]):
            fails('Unavailable', 'no majority', lock, 'waited')
        with outage_after([outage, shoal.Conflict('conflict', '')]):
            lock('waited', ttl_ms=HOUR_MS, wait_ms=20000).release()

        proxy.faults = {'register_touch': WITHHOLD}
        cut_off = lock('cut off', ttl_ms=600)
        wait_until('the loss is reported', lambda: cut_off in losses)
        proxy.faults = {}
        frozen = lock('frozen', ttl_ms=600)
        node.pause()
        with mock.patch('shoal._request._GRACE_S', 3600), \
                mock.patch.multiple('shoal._router', _DOUBT_TICKS=9999, _SILENT_TICKS_MAX=9999):
            wait_until('the loss is reported while the renewal hangs', lambda: frozen in losses, 10)
            fails('LockLost', 'not renewed', frozen.release)


def test_locks_survive_cancellation_and_a_blocked_event_loop(cluster):
    node, = cluster.start('a')

    async def hold(entered):
        async with db.lock('b', 'k', ttl_ms=HOUR_MS):
            entered.set()
            await asyncio.Event().wait()

    async def main():
        await db.ping()
        for inside in False, True:
            task = asyncio.create_task(hold(entered := asyncio.Event()))
            await (entered.wait() if inside else asyncio.sleep(0))
            task.cancel()
            await asyncio.wait([task])
            assert task.cancelled() and not (await db.registers.get('b', 'k')).version
        assert not any(task.get_name() == 'shoal lock' for task in asyncio.all_tasks())
        reported = asyncio.Queue()
        lock = await db.lock('b', 'k', ttl_ms=900, on_lost=reported.put).acquire()
        while (await db.registers.get('b', 'k')).version == lock.token:
            await asyncio.sleep(0.02)
        wait_until('the flag needs no event loop', lambda: lock.lost)
        assert await reported.get() is lock
        assert isinstance(*await asyncio.gather(lock.release(), return_exceptions=True), shoal.LockLost)
        await db.close()

    db = shoal.AsyncClient(node.address)
    with mock.patch('shoal._registers.lease._UNDO_S', SLOW_S):
        asyncio.run(asyncio.wait_for(main(), SLOW_S))


def test_the_contenders_of_one_client_take_turns(cluster):
    node, = cluster.start('a')
    reports, tokens = [], []

    def increased(values):
        return str(int(max(values, default=0)) + 1)

    async def hold():
        async with tasks.lock('b', 'lock') as lock:
            tokens.append(lock.token)

    async def crowd(count, work):
        reports.clear()
        await asyncio.gather(*(work() for _ in range(count)))
        assert len(reports) <= 4 * count

    async def hold_until(done):
        while not done.done():
            await hold()

    async def main():
        async with tasks:
            await crowd(500, hold)
            assert tokens == sorted(tokens)
            await crowd(50, lambda: tasks.registers.modify('b', 'k', lambda old: str(int(old or 0) + 1)))
            await crowd(50, lambda: tasks.update('b', 'k', increased))
            other = asyncio.create_task(asyncio.to_thread(hold_in_thread, 0))
            await asyncio.gather(other, *(hold_until(other) for _ in range(20)))

    def hold_in_thread(_):
        with threads.lock('b', 'lock', wait_ms=int(SLOW_S * 1000)):
            pass

    tasks = shoal.AsyncClient(node.address, on_request=reports.append)
    with shoal.Client(node.address, on_request=reports.append) as threads, \
            ThreadPoolExecutor(50) as pool, mock.patch('shoal._update.STALL_S', SLOW_S):
        asyncio.run(main())
        for work in (hold_in_thread, lambda _: threads.update('b', 'k', increased),
                     lambda _: threads.registers.modify('b', 'k', lambda old: str(int(old) + 1))):
            reports.clear()
            assert len(list(pool.map(work, range(50)))) * 4 >= len(reports)
        assert threads.registers.get('b', 'k').value == b'100'

        def overtaken(old):
            if old is None:  # another thread does not wait for this function to return
                pool.submit(threads.registers.modify, 'b', 'slow', lambda _: 'other').result()
            return (old or b'') + b' last'
        assert threads.registers.modify('b', 'slow', overtaken).value == b'other last'
        node.kill()
        waiters = [pool.submit(hold_in_thread, 0) for _ in range(50)]
        assert all(isinstance(each.exception(), shoal.Unavailable) for each in waiters)


def test_a_lock_is_renewed_beside_any_backlog_but_not_once_it_is_forgotten(cluster):
    proxy, = behind_proxies(cluster, 'a')
    released, losses = threading.Event(), []
    # A put holds up its whole connection.
    proxy.faults = types.SimpleNamespace(get=lambda method: method == 'put' and not released.wait(SLOW_S))

    def wait_for_renewal(key):
        wait_until('the puts are under way', lambda: proxy.heard('put'))
        version = proxy.node.call('register_get', 'b', key)['version']
        wait_until('it is renewed', lambda: proxy.node.call('register_get', 'b', key)['version'] > version)
        released.set()

    async def main():
        async with shoal.AsyncClient(proxy.address) as db:
            async with db.lock('b', 'task', ttl_ms=int(100 * SLOW_S)):
                await asyncio.gather(*(db.put('b', str(i), 'v') for i in range(600)),
                                     asyncio.to_thread(wait_for_renewal, 'task'))
            await db.lock('b', 'of a task', ttl_ms=900, on_lost=losses.append).acquire()
            await asyncio.to_thread(wait_for_end, 'of a task')

    def wait_for_end(key):
        gc.collect()
        wait_until('it expires', lambda: not proxy.node.call('register_get', 'b', key)['version'])
        wait_until('a warning names it', lambda: any(key in str(each.message) for each in said))
        assert losses.pop().lost

    with mock.patch.multiple('shoal._router', _PING_TICKS=9999, _DOUBT_TICKS=9999, _SILENT_TICKS_MAX=9999), \
            mock.patch('shoal._pool._WORKERS_MAX', 1), warnings.catch_warnings(record=True) as said:
        warnings.simplefilter('always')
        asyncio.run(main())
        released.clear()
        proxy.requests.clear()
        with shoal.Client(proxy.address) as db, ThreadPoolExecutor(1) as pool:
            with db.lock('b', 'thread', ttl_ms=3000):
                pool.submit(db.put, 'b', 'k', 'v')
                wait_for_renewal('thread')
            db.lock('b', 'of a thread', ttl_ms=900, on_lost=losses.append).acquire()
            wait_for_end('of a thread')


def test_locks_stay_with_the_parent_and_keep_no_process_alive(cluster):
    node, = cluster.start('a', loops=1)
    for first in '', GEVENT:
        says(node, 'stored\n', """
            key = str(os.getpid())

            def wait_for_renewal(version):
                assert version, 'the lock has expired'
                while db.registers.get('b', key).version == version:
                    time.sleep(0.02)

            with db.lock('b', key, ttl_ms=3000) as lock:
                child = os.fork()
                for _ in range(30):
                    db.registers.add('sums', key)
                wait_for_renewal(lock.token)
                if child:
                    assert os.waitpid(child, 0)[1] == 0
                    wait_for_renewal(db.registers.get('b', key).version)
            if not child:
                os._exit(0)
            assert db.registers.get('sums', key).value == b'60'
            kept = db.lock('b', key, wait_ms=0).acquire()
            atexit.register(db.close)

            @atexit.register
            def last():
                with db.lock('last', key):
                    print('stored')
        """, first=first)
    says(node, 'stored\n', """
        class Job:
            def __del__(self, db=db):
                with db.lock('b', 'at the end'):
                    print('stored')
                db.close()

        job = Job()
        gc.set_threshold(0)  # a collection now could put a socket's destructor before that of its owner
        kept = asyncio.run(shoal.AsyncClient(sys.argv[1]).lock('b', 'never released').acquire())
    """)
